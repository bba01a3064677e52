"""The logic of ovn-central's readiness and liveness probes (dist/images/ovn-healthcheck.sh in kubeovn/kube-ovn)."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from fake_kube.profile import KubeOvnProfile
from fake_kube.script_requests import DATABASE_NAMES, FileInspection, FileKind


@dataclass(frozen=True, slots=True)
class HealthFacts:
    """The ``Status:`` and ``Role:`` lines of one server's ``cluster/status``, as printed."""

    status: str
    role: str


def is_central_healthy(
    statuses: Mapping[str, HealthFacts | None],
    profile: KubeOvnProfile,
    *,
    inspect_file: Callable[[str], FileInspection],
    processes_run: bool = True,
    has_node_ips: bool = True,
) -> bool:
    """Return whether the health probe passes, given the statuses of ``nb`` and ``sb``.

    ``processes_run`` is whether northd and both servers are running. The start script starts northd last. A status of
    None represents an error, such as ``unknown cluster``. ``inspect_file`` describes the file that is now at a
    database's path, which need not be the file that its server has open. Only the releases that read files call it.
    """
    if not (processes_run and profile.health_checks_status):
        return processes_run
    if profile.health_accepts_standalone and not profile.selects_mode_by_files and not has_node_ips:
        return True
    if profile.health_checks_files:
        files = [inspect_file(db) for db in DATABASE_NAMES]
        if profile.selects_mode_by_files and all(file.kind is FileKind.STANDALONE for file in files):
            return True
        if not all(file.is_intact(accepts_zero_tail=profile.accepts_zero_tail) for file in files):
            return False
    return all(_is_server_healthy(statuses.get(db), profile) for db in DATABASE_NAMES)


def _is_server_healthy(facts: HealthFacts | None, profile: KubeOvnProfile) -> bool:
    if facts is None or "failed" in facts.status:
        return False
    if "disconnected" in facts.status and facts.role == "candidate":
        return False
    return profile.joining_is_healthy or "joining" not in facts.status
