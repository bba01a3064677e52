"""The logic of ovn-central's readiness and liveness probes (dist/images/ovn-healthcheck.sh in kubeovn/kube-ovn)."""

from collections.abc import Mapping
from dataclasses import dataclass

from fake_kube.profile import KubeOvnProfile


@dataclass(frozen=True, slots=True)
class HealthFacts:
    """The ``Status:`` and ``Role:`` lines of one server's ``cluster/status``, as printed."""

    status: str
    role: str


def is_central_healthy(
    statuses: Mapping[str, HealthFacts | None], profile: KubeOvnProfile, *, processes_run: bool = True
) -> bool:
    """Return whether the health probe passes, given the statuses of ``nb`` and ``sb``.

    ``processes_run`` is whether northd and both servers are running. The start script starts northd last. A status of
    None represents an error, such as ``unknown cluster``. Before Kube-OVN 1.17 (the development branch), a joining
    server passes, so a Ready pod is not necessarily a member.
    """
    if not (processes_run and profile.health_checks_status):
        return processes_run
    return all(_is_server_healthy(statuses.get(db), profile) for db in ("nb", "sb"))


def _is_server_healthy(facts: HealthFacts | None, profile: KubeOvnProfile) -> bool:
    if facts is None or "failed" in facts.status:
        return False
    if "disconnected" in facts.status and facts.role == "candidate":
        return False
    return profile.joining_is_healthy or "joining" not in facts.status
