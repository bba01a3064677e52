"""ovs-release: the release of ovsdb-server has faults that a change of members can meet."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from harness.cluster import ClusterView
from harness.cluster.kube_ovn_releases import numbers
from harness.cluster.preflight import Check
from harness.diagnosis.base import Files, Seen, condition


class Fault(NamedTuple):
    """What goes wrong, the commit that mended it, and the first release of each branch that has the commit.

    ``images`` are the first and the last release of Kube-OVN (1.x) whose image may have been built from a branch that
    had that number already, and not yet the commit.
    """

    words: str
    commit: str
    fixed: tuple[tuple[int, int, int], ...]
    images: tuple[tuple[int, int], tuple[int, int]] = ((0, 0), (0, 0))


FAULTS = (
    Fault(
        "a server whose join was interrupted is refused for ever",
        "999ba294f",
        ((2, 13, 7), (2, 14, 5), (2, 15, 4), (2, 16, 3), (2, 17, 1), (3, 0, 0)),
    ),
    Fault(
        "a server can stay in the state joining although it is a member, and can't join a large database",
        "af5a99737",
        ((2, 17, 10), (3, 0, 7), (3, 1, 5), (3, 2, 3), (3, 3, 1), (3, 4, 0)),
        ((12, 5), (12, 11)),
    ),
    Fault(
        "a server that leaves while another is down calls itself out too early and costs the majority",
        "9d15da43b",
        ((3, 3, 5), (3, 4, 3), (3, 5, 1), (3, 6, 0)),
        ((13, 4), (13, 7)),
    ),
)
"""From the history of ovsdb/raft.c; the releases by the tags that have each commit. Kube-OVN builds the tip of a branch
(dist/images/Dockerfile.base), which has the next number from the day of a release on ("Prepare for 3.3.5.")."""


def is_affected(release: tuple[int, int, int], fault: Fault, kube_ovn: str = "") -> bool:
    """Whether ``release`` lacks the fix: its branch got it later or never, and it is older than the first branch that
    has had it from the start. Or it may, as the image of ``kube_ovn`` is older than the fix."""
    branch = next((fixed for fixed in fault.fixed if fixed[:2] == release[:2]), None)
    if release == branch and fault.images[0] <= numbers(kube_ovn) <= fault.images[1] != (0, 0):
        return True
    return release < branch if branch is not None else release < fault.fixed[-1]


@condition("ovs-release", forbids=False)
def ovs_release(view: ClusterView, files: Files) -> Iterator[Check]:
    """At most one warning, and only where the whole release is known: a branch alone does not tell."""
    match = re.fullmatch(r"v?(\d+)\.(\d+)\.(\d+)(?:\D.*)?", view.versions.ovs)
    if match is None:
        return
    release = int(match[1]), int(match[2]), int(match[3])
    found = [fault for fault in FAULTS if is_affected(release, fault, view.versions.kube_ovn)]
    if found:
        yield Seen(
            f"OVS {view.versions.ovs}: {'; '.join(fault.words for fault in found)}",
            "ovnswap's procedures avoid these; a change by hand may meet them",
            "upgrade Kube-OVN, which brings OVS with it, when there is time",
            evidence=tuple(f"mended by openvswitch/ovs {fault.commit}" for fault in found),
        )
