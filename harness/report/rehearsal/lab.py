"""Describe the lab that a verdict is based on: its input files, its releases, and the problems that it did not copy.

A report warns about the releases that were not examined, and about the problems of the user's cluster that the lab does
not have.
"""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime

from harness.cluster import ClusterView, Versions
from harness.cluster.kube_ovn_releases import parse_release
from harness.cluster.preflight import UNKNOWN_SCRIPTS
from harness.cluster.running_releases import (
    describe_modeled_release,
    describe_unexamined,
    find_modeled_release,
    find_unexamined,
)
from harness.cluster.script_caveats import (
    UNKNOWN_SCRIPTS_PROBLEM,
    describe_unaccepted,
    describe_uncompared_checker,
    find_unaccepted_scripts,
)
from harness.cluster.script_recognition import serialize_scripts
from harness.cluster.spec import ClusterSpec
from harness.report.rehearsal.brief import Remark
from harness.util.phrases import count_noun, join_names
from harness.util.quoting import clean

UNCOPIED_LABEL = "not copied to the lab"


@dataclass(frozen=True, slots=True)
class LabOrigin:
    """The age, the gaps and the content of the files that a lab was modeled on.

    Attributes:
        collected_at: The time at which the newest cluster file was collected, or None if no file records it.
        assumptions: One sentence for each value that was assumed because the files lack it.
        is_stated: Whether ovnswap.toml supplied the lab's defaults.
        view: The cluster that the files describe, or None if they have no Raft status.
    """

    collected_at: datetime | None = None
    assumptions: tuple[str, ...] = ()
    is_stated: bool = False
    view: ClusterView | None = None


UNKNOWN_ORIGIN = LabOrigin()


def list_release_remarks(
    versions: Collection[Versions], *, is_emulated: bool = False, has_real_image: bool = False
) -> list[Remark]:
    """Return the ``tested`` remark and its caveats. Return no remarks if ``versions`` is empty.

    Set ``is_emulated`` if real pods ran the offline image, which could otherwise be mistaken for Kube-OVN. Set
    ``has_real_image`` if they ran Kube-OVN's own image, so that no other release was modeled in its place.
    """
    if not versions:
        return []
    ordered = sorted(versions, key=lambda entry: (parse_release(entry.kube_ovn), entry.kube_ovn, entry.kubernetes))
    kube_ovn = dict.fromkeys(entry.kube_ovn or "unknown" for entry in ordered)
    names = kube_ovn if has_real_image else map(describe_modeled_release, kube_ovn)
    kubernetes = [_format_kubernetes(release) for release in sorted({entry.kubernetes for entry in versions})]
    product = "emulated Kube-OVN" if is_emulated else "Kube-OVN"
    remarks = [Remark("tested", f"{product} {join_names(names)}; Kubernetes {join_names(kubernetes)}")]
    if unexamined := describe_unexamined(ordered):
        remarks.append(Remark("warning", unexamined, f"not examined: {join_names(find_unexamined(ordered))}"))
    return [*remarks, *list_script_remarks(ordered)]


def list_script_remarks(versions: Collection[Versions]) -> list[Remark]:
    """Return the remarks about a copied cluster whose scripts are unknown, or were needed to identify its release."""
    caveats = dict.fromkeys(filter(None, map(describe_uncompared_checker, versions)))
    remarks = [Remark("limits", clean(caveat), "leader checker not compared") for caveat in caveats]
    if (scripts := find_unaccepted_scripts(versions)) is not None:
        remarks.append(Remark("warning", describe_unaccepted(scripts), UNKNOWN_SCRIPTS))
    elif any(entry.scripts is not None and not entry.scripts.releases for entry in versions):
        remarks.append(Remark("limits", f"{UNKNOWN_SCRIPTS_PROBLEM} (accepted)", f"{UNKNOWN_SCRIPTS} accepted"))
    return remarks


def format_releases(
    versions: Collection[Versions], *, is_emulated: bool = False, has_real_image: bool = False
) -> list[str]:
    """Return one unabbreviated line for each remark of :func:`list_release_remarks`."""
    remarks = list_release_remarks(versions, is_emulated=is_emulated, has_real_image=has_real_image)
    return [f"{remark.label}: {clean(remark.text)}" for remark in remarks]


def serialize_releases(versions: Versions | None) -> dict[str, object]:
    """Return the JSON fields for the releases of a lab. ``versions`` is None if no lab was created."""
    if versions is None:
        return {"releases": None, "modeledKubeOvn": None, "unexamined": None, "scripts": None}
    return {
        "releases": {"kubernetes": _format_kubernetes(versions.kubernetes), "kubeOvn": versions.kube_ovn},
        "modeledKubeOvn": find_modeled_release(versions.kube_ovn),
        "unexamined": describe_unexamined([versions]) or None,
        "scripts": serialize_scripts(versions.scripts),
    }


def _format_kubernetes(release: tuple[int, int]) -> str:
    return ".".join(map(str, release))


def list_omitted_remarks(count: int) -> list[Remark]:
    """Return the remark about the ``count`` workers that the lab did not simulate, if there are any."""
    if not count:
        return []
    workers = count_noun(count, "worker")
    text = f"{workers} not simulated; their ovs-ovn restarts and rollout time are derived"
    return [Remark("lab", text, f"{workers} not simulated")]


def describe_uncopied(spec: ClusterSpec) -> list[str]:
    return [clean(f"{finding}: {description}") for finding, description in spec.uncopied_problems]


def list_uncopied_remarks(spec: ClusterSpec) -> list[Remark]:
    return [
        Remark("warning", clean(f"{UNCOPIED_LABEL}: {finding}: {description}"), f"{UNCOPIED_LABEL}: {finding}")
        for finding, description in spec.uncopied_problems
    ]


def format_uncopied(spec: ClusterSpec) -> list[str]:
    return [f"{remark.label}: {remark.text}" for remark in list_uncopied_remarks(spec)]


def serialize_uncopied(spec: ClusterSpec) -> dict[str, object]:
    return {"notCopied": [{"id": finding, "seen": description} for finding, description in spec.uncopied_problems]}
