"""Determine whether Kube-OVN is configured to use TLS."""

from __future__ import annotations

from harness.cluster import CENTRAL, ClusterView


def is_tls_enabled(view: ClusterView) -> bool | None:
    """Return whether ovn-central has ENABLE_SSL set, as start-db.sh reads it, or None if the input does not show it."""
    central = view.workload(CENTRAL)
    environments = [central.env] if central is not None else []
    environments += [pod.env for pod in view.pods_of(CENTRAL) if pod.active]
    return next((env["ENABLE_SSL"] not in ("", "false") for env in environments if "ENABLE_SSL" in env), None)


def find_real_tls(view: ClusterView) -> bool | None:
    """Return whether the user's cluster uses TLS, or None if that is unknown.

    A lab never has ENABLE_SSL set, so its view says nothing about the cluster that it stands for.
    """
    has_tls = is_tls_enabled(view)
    return has_tls if has_tls or view.from_input else None
