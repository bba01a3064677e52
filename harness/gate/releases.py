"""The releases on which the gate ran a procedure, and the supported ones on which it did not.

Each release that the team has not ruled out gets one fault-free run, and a failure there is only a warning. That run
repeats the procedure's first case. Nothing else differs, so the releases are the cause of a failure.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from harness.cluster import Versions
from harness.cluster.kube_ovn_releases import NEWEST_KUBE_OVN, OLDEST_KUBE_OVN, parse_release
from harness.cluster.running_releases import describe_modeled_release
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict

_FIRST_ROLLING_UPDATE = "v1.12.0"
"""The first release in which the ovs-ovn DaemonSet has the RollingUpdate strategy instead of OnDelete."""


def describe_versions(versions: Versions, *, has_ovs: bool = True) -> str:
    kube_ovn = describe_modeled_release(versions.kube_ovn)
    text = f"Kubernetes {'.'.join(map(str, versions.kubernetes))}, Kube-OVN {kube_ovn}"
    return f"{text}, OVS {versions.ovs}" if has_ovs else text


def name_versions(versions: Versions) -> str:
    """Return a short form of :func:`describe_versions`, such as ``v1.15.9/k8s 1.20``."""
    return f"{versions.kube_ovn}/k8s {'.'.join(map(str, versions.kubernetes))}"


def find_untested_branches(tested: Iterable[str]) -> list[str]:
    """Return the supported minor releases, such as ``v1.14``, that have no patch release in ``tested``."""
    tested_minors = {parse_release(release)[0] for release in tested}
    minors = range(parse_release(OLDEST_KUBE_OVN)[0], parse_release(NEWEST_KUBE_OVN[-1])[0] + 1)
    return [f"v1.{minor}" for minor in minors if minor not in tested_minors]


def describe_tested_releases(tested: Sequence[str]) -> str:
    """List the releases in ``tested``, and name the difference that most often breaks a procedure on older ones."""
    description = f"Kube-OVN {', '.join(map(describe_modeled_release, tested))}; use --kube-ovn to test another"
    if any((0, 0) < parse_release(release) < parse_release(_FIRST_ROLLING_UPDATE) for release in tested):
        return description
    return f"{description} (before {_FIRST_ROLLING_UPDATE}, ovs-ovn pods do not restart automatically)"


@dataclass(frozen=True, slots=True)
class OtherReleaseRun:
    """A fault-free run on releases that do not decide the verdict."""

    summary: RunSummary

    @property
    def versions(self) -> Versions:
        return self.summary.case.spec.versions

    @property
    def problem(self) -> str:
        """The reason why the run would fail the gate, or "" if it passed."""
        if self.summary.has_failed or self.summary.verdict is Verdict.REFUSED:
            return self.summary.reasons[0]
        return ""
