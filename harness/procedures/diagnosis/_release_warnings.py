"""Warnings about releases that ovnswap was not checked against, or that have a known bug."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from harness.cluster import ClusterView
from harness.cluster.names import CONTROLLER
from harness.cluster.preflight import WARN, Check
from harness.cluster.running_releases import find_central_releases, find_failing_controller_release
from harness.cluster.unexamined import describe_unexamined, find_unexamined
from harness.util.phrases import join_names
from harness.util.quoting import word


def find_release_warnings(view: ClusterView) -> Iterator[Check]:
    """Yield the VERSION warnings that apply to every plan on the cluster in ``view``."""
    if release := find_failing_controller_release(view):
        restart = f"kubectl rollout restart deployment/{CONTROLLER} -n {word(view.namespace)}"
        yield Check(
            "VERSION",
            WARN,
            f"in Kube-OVN {release}, {CONTROLLER} stops working when the leader of nb changes",
            "it stays Ready, but new pods get no address until it restarts",
            "upgrade Kube-OVN. New plans restart the controller near their end. "
            f"After any other leader change, restart it yourself: {restart}",
        )
    versions = [view.versions, *(replace(view.versions, kube_ovn=release) for release in find_central_releases(view))]
    if unexamined := find_unexamined(versions):
        yield Check(
            "VERSION",
            WARN,
            describe_unexamined(versions),
            f"its plans and its simulator are based on {join_names(dict.fromkeys(unexamined.values()))}",
            "upgrade ovnswap, or try the change on a test cluster with the same releases first",
        )
