"""Find the releases that a cluster runs or is about to run, and those that were not compared with ovnswap's model.

A workload has several Kube-OVN releases while an upgrade is unfinished. A lab that stands for a real cluster gets its
releases from here.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact, Pod, Versions, kube_ovn_releases
from harness.cluster.kube_ovn_releases import controller_fails_after_leader_change, ovs_patch_release, parse_release
from harness.cluster.names import CONTROLLER
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES, Acceptance
from harness.cluster.script_recognition import ClusterScripts
from harness.cluster.spec import TODAY
from harness.util.phrases import join_names

_DEVELOPMENT_BRANCH = "master"
"""The simulator's profile of Kube-OVN's development branch. It is part of the model, and is not a release."""


def add_scripts(versions: Versions, scripts: ClusterScripts | None) -> Versions:
    """Return ``versions`` with ``scripts``, and with the release that they identify.

    ``versions`` has the tag of ovn-central's template. That tag stays if the scripts come from a pod with another one.
    """
    if scripts is None or scripts.tag != versions.kube_ovn:
        return replace(versions, scripts=scripts)
    return replace(versions, kube_ovn=scripts.select_release(), scripts=scripts)


def accept_scripts(versions: Versions, accepted: Collection[Acceptance]) -> Versions:
    """Return ``versions``, with its scripts marked as accepted if a value of ``--accept-finding`` names them."""
    if versions.scripts is None or versions.scripts.acceptance not in accepted:
        return versions
    return replace(versions, scripts=replace(versions.scripts, is_accepted=True))


def resolve_tag(view: ClusterView, tag: str) -> str:
    """Return the release of an ovn-central image with ``tag``. If the scripts of that image were read, they decide."""
    scripts = view.versions.scripts
    return scripts.select_release(view.versions.kube_ovn) if scripts is not None and scripts.tag == tag else tag


def find_running_pods(view: ClusterView) -> list[Pod]:
    """Return the ovn-central pods whose servers run or can start again.

    A deleted pod stays Terminating on a dead node. It counts only if one of its servers responds.
    """
    responding = {node for database in DATABASES for node, _ in view.statuses(database)}
    return [pod for pod in view.pods_of(CENTRAL) if pod.active or (pod.terminating and pod.node in responding)]


def find_template_releases(view: ClusterView) -> tuple[str, ...]:
    """Return the release of ovn-central's template, and the one that the user specified if it differs."""
    central = view.workload(CENTRAL)
    return _distinct(view.versions.kube_ovn, resolve_tag(view, central.release) if central is not None else "")


def find_central_releases(view: ClusterView) -> tuple[str, ...]:
    """Return the known releases of ovn-central's template and pods, starting with that of the template."""
    return _distinct(
        *find_template_releases(view), *(resolve_tag(view, pod.release) for pod in find_running_pods(view))
    )


def find_controller_releases(view: ClusterView) -> tuple[str, ...]:
    """Return the releases of kube-ovn-controller's template and pods. If they are unknown, assume ovn-central's."""
    controller, central = view.workload(CONTROLLER), view.workload(CENTRAL)
    pods = (pod for pod in view.pods_of(CONTROLLER) if pod.active)
    own = _distinct(controller.release if controller is not None else "", *(pod.release for pod in pods))
    is_specified_by_user = central is None or central.release != view.versions.kube_ovn
    return _distinct(*own, view.versions.kube_ovn if is_specified_by_user else "") or find_central_releases(view)


def find_deleting_release(view: ClusterView) -> str:
    """Return a release of ovn-central in which the leader deletes its database after an early kick, or ""."""
    return next((release for release in find_central_releases(view) if release in INTEGRITY_CHECK_RELEASES), "")


def find_failing_controller_release(view: ClusterView) -> str:
    """Return a release of kube-ovn-controller that stops working after a leader change, or ""."""
    return next(filter(controller_fails_after_leader_change, find_controller_releases(view)), "")


def select_simulated_release(view: ClusterView) -> str:
    """Return the release for a simulated copy of the cluster, or "" if it is unknown.

    A lab runs a single release. A release with a known bug takes precedence, so that a rehearsal includes that bug.
    """
    known = find_central_releases(view)
    return find_deleting_release(view) or find_failing_controller_release(view) or next(iter(known), "")


def _distinct(*releases: str) -> tuple[str, ...]:
    return tuple(dict.fromkeys(filter(None, releases)))


def find_modeled_release(release: str) -> str:
    """Return the release whose rules a lab applies for ``release``. It differs only for a newer, unexamined one."""
    newest = kube_ovn_releases.newest_examined(release)
    return newest if parse_release(release) > parse_release(newest) else release


def describe_modeled_release(release: str) -> str:
    """Return ``release`` for a report on a lab, such as ``v1.17.6`` or ``v1.17.6 (in place of v1.17.9)``."""
    modeled = find_modeled_release(release)
    return release if modeled == release else f"{modeled} (in place of {release})"


def describe_unexamined(versions: Iterable[Versions]) -> str:
    """Return a sentence that names the unexamined releases in ``versions``, or "" if there are none.

    The sentence has no final period, so that it can follow ``warning:``.
    """
    unexamined = find_unexamined(versions)
    return f"ovnswap has not been checked against {join_names(unexamined)}" if unexamined else ""


def find_unexamined(versions: Iterable[Versions]) -> dict[str, str]:
    """Map the name of each unexamined release to the range of examined releases to compare it with.

    Kube-OVN releases come first. An unknown Kube-OVN release is skipped, because there is no release to name.
    A newer patch release is skipped if it is known to have the scripts of an examined one.
    """
    kube_ovn: dict[str, str] = {}
    kubernetes: dict[str, str] = {}
    for entry in versions:
        is_known = kube_ovn_releases.is_examined(entry.kube_ovn) or is_recognized_patch(entry)
        if entry.kube_ovn not in ("", _DEVELOPMENT_BRANCH) and not is_known:
            kube_ovn[f"Kube-OVN {entry.kube_ovn}"] = f"Kube-OVN {kube_ovn_releases.describe_examined(entry.kube_ovn)}"
        if entry.kubernetes > kube_ovn_releases.NEWEST_KUBERNETES:
            examined = f"{_name_kubernetes(kube_ovn_releases.NEWEST_KUBERNETES)} and earlier"
            kubernetes[_name_kubernetes(entry.kubernetes)] = examined
    return kube_ovn | kubernetes


def is_recognized_patch(versions: Versions) -> bool:
    """Check whether the Kube-OVN release is a newer patch release with the scripts of the last examined one."""
    scripts = versions.scripts
    return scripts is not None and scripts.is_newer_patch and scripts.tag == versions.kube_ovn


def _name_kubernetes(release: tuple[int, int]) -> str:
    return f"Kubernetes {release[0]}.{release[1]}"


def select_lab_versions(view: ClusterView, defaults: Versions = TODAY) -> Versions:
    """Return the cluster's versions, and those of ``defaults`` where they are unknown."""
    versions = view.versions
    kubernetes = versions.kubernetes if view.knows(Fact.KUBERNETES) else defaults.kubernetes
    ovs = versions.ovs or ovs_patch_release(versions.kube_ovn) or defaults.ovs
    return Versions(kubernetes, select_simulated_release(view) or defaults.kube_ovn, ovs)
