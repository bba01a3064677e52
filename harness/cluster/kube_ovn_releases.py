"""Differences between Kube-OVN releases that affect membership changes (see fake_kube/README.md)."""

import re

_RELEASE_PATTERN = re.compile(r"v?1\.(\d+)\.(\d+)")
_TAG_PATTERN = re.compile(r"v\d+\.\d+\.\d+")
_OVS_PATCH_RELEASES = (
    ((10, 0), "2.17"),
    ((11, 17), "2.17.10"),
    ((12, 0), "3.1"),
    ((12, 12), "3.1.5"),
    ((13, 0), "3.3.1"),
    ((13, 8), "3.3.5"),
    ((14, 21), "3.3.8"),
    ((14, 31), "3.3.9"),
    ((15, 0), "3.5.3"),
    ((15, 5), "3.5.4"),
    ((17, 0), "3.7.1"),
)
"""The first Kube-OVN release with each set of Raft fixes, as (minor, patch), and the first OVS release with that set.

Kube-OVN builds the tip of an OVS branch, so its image has the fixes that were committed before its tag. v1.14.21 to
v1.14.26 have the pre-vote fix of OVS 3.3.8, but may lack the two other Raft fixes of that release.
"""

NEWEST_KUBE_OVN = ("v1.14.49", "v1.15.39", "v1.16.24", "v1.17.6")
"""The newest release of each maintained Kube-OVN branch whose source was compared with ovnswap's model."""
OLDEST_KUBE_OVN = "v1.10.0"
DEFAULT_KUBERNETES = (1, 36)
"""The Kubernetes release of a lab for which none is stated."""
NEWEST_KUBERNETES = (1, 38)
"""The newest Kubernetes release whose source was compared with ovnswap's model."""


def is_examined(kube_ovn: str) -> bool:
    """Check whether the source of this Kube-OVN release was compared with ovnswap's model."""
    return parse_release(OLDEST_KUBE_OVN) <= parse_release(kube_ovn) <= parse_release(newest_examined(kube_ovn))


def describe_examined(kube_ovn: str) -> str:
    """Return the range of examined releases to compare ``kube_ovn`` with, such as ``v1.10.0 to v1.16.2``."""
    return f"{OLDEST_KUBE_OVN} to {newest_examined(kube_ovn)}"


def newest_examined(kube_ovn: str) -> str:
    """Return the newest examined release on the branch of ``kube_ovn``, or the newest of all for other branches."""
    minor, _ = parse_release(kube_ovn)
    return next((newest for newest in NEWEST_KUBE_OVN if parse_release(newest)[0] == minor), NEWEST_KUBE_OVN[-1])


def controller_fails_after_leader_change(kube_ovn: str) -> bool:
    """Check whether kube-ovn-controller loses its cache of nb when the leader changes, as in v1.16.4 to v1.16.7.

    The controller stays Ready, but assigns no addresses until it restarts (kubeovn/kube-ovn#7519).
    """
    return (16, 4) <= parse_release(kube_ovn) <= (16, 7)


def get_controller_hang_seconds(kube_ovn: str) -> float:
    """Return how long kube-ovn-controller hangs after a silent loss of nb's leader, or 0 before v1.14.0.

    Its health check pauses for 15 s, and then waits 60 s for an echo. The controller exits after 5 such failures, or
    after 11 since v1.15.24 and v1.16.3. See :mod:`harness.cluster.controller_hang`.
    """
    release = parse_release(kube_ovn)
    if release < (14, 0):
        return 0.0
    failures = 11 if (15, 24) <= release < (16, 0) or release >= (16, 3) else 5
    return failures * (15.0 + 60.0)


def ovs_release(kube_ovn: str) -> str:
    """Return the OVS branch of a Kube-OVN release, such as ``3.5``, or "" if it is unknown or older than v1.10."""
    return ".".join(ovs_patch_release(kube_ovn).split(".")[:2])


def ovs_patch_release(kube_ovn: str) -> str:
    """Return the OVS release with the same Raft fixes as a Kube-OVN release, or "" if the release is unknown."""
    release = parse_release(kube_ovn)
    return next((ovs for first, ovs in reversed(_OVS_PATCH_RELEASES) if release >= first), "")


def allows_spaces_in_node_ips(kube_ovn: str) -> bool:
    """Check whether the release's start script finds its own address in a NODE_IPS that contains spaces.

    Before v1.12.5, the script searches for a substring. Since v1.15.18 and v1.16.3, it removes spaces first
    (``normalize_raft_addrs``).
    """
    release = parse_release(kube_ovn)
    return (0, 0) < release < (12, 5) or (15, 18) <= release < (16, 0) or release >= (16, 3)


def omits_tls_keys(kube_ovn: str) -> bool:
    """Check whether the start script queries other servers without its TLS keys, as from v1.12.5 to v1.12.19."""
    return (12, 5) <= parse_release(kube_ovn) < (12, 20)


def keeps_raft_on_tcp(kube_ovn: str) -> bool:
    """Check whether new servers get ``tcp:`` Raft addresses even if ENABLE_SSL is set, as before v1.12.0."""
    return (0, 0) < parse_release(kube_ovn) < (12, 0)


def keeps_kicked_pod_ready(kube_ovn: str) -> bool:
    """Check whether the health check only tests that the processes are running, as it does before v1.10.7."""
    return (0, 0) < parse_release(kube_ovn) < (10, 7)


def always_compacts(kube_ovn: str) -> bool:
    """Check whether kube-ovn-leader-checker compacts the databases on every check, as before v1.11.12 and v1.12.3."""
    release = parse_release(kube_ovn)
    return (0, 0) < release < (11, 12) or (12, 0) <= release < (12, 3)


def ignores_version_compatibility(kube_ovn: str) -> bool:
    """Check whether the start script ignores OVN_VERSION_COMPATIBILITY, as since v1.15.25 and v1.16.4."""
    release = parse_release(kube_ovn)
    return (15, 25) <= release < (16, 0) or release >= (16, 4)


def rebuild_needs_quorum(kube_ovn: str) -> bool:
    """Check whether the start script keeps a damaged file unless most addresses in NODE_IPS are other live members.

    These releases, since v1.16.18, also never replace a file that is not a database.
    """
    return parse_release(kube_ovn) >= (16, 18)


def probes_check_files(kube_ovn: str) -> bool:
    """Check whether both probes fail for a damaged, missing or not yet joined file, as since v1.15.36 and v1.16.18."""
    release = parse_release(kube_ovn)
    return (15, 36) <= release < (16, 0) or release >= (16, 18)


def kicks_duplicate_members(kube_ovn: str) -> bool:
    """Check whether the leader checker kicks a node's previous server ID, as since v1.15.36, v1.16.21 and v1.17.2."""
    release = parse_release(kube_ovn)
    return (15, 36) <= release < (16, 0) or (16, 21) <= release < (17, 0) or release >= (17, 2)


def is_standalone_with_one_address(kube_ovn: str) -> bool:
    """Check whether a pod without Raft files serves standalone databases if NODE_IPS has one address, as since v1.17.0.

    That address does not have to be the pod's own.
    """
    return parse_release(kube_ovn) >= (17, 0)


def plugin_waits(kube_ovn: str) -> bool:
    """Check whether ``kubectl ko`` waits until the leader pods of nb, sb and ovn-northd are labeled and Ready.

    It does so since v1.16.0 (``getLeaderPod``). Earlier releases fail immediately, and do not require the pod of
    ovn-northd to be Ready.
    """
    return parse_release(kube_ovn) >= (16, 0)


def release_of_image(image: str) -> str:
    """Return the release in the tag of ``image``, such as ``v1.16.2``, or "" if the tag has none."""
    match = _TAG_PATTERN.match(image.partition("@")[0].rpartition(":")[2])
    return match[0] if match is not None else ""


def parse_release(release: str) -> tuple[int, int]:
    """Return the (minor, patch) version, or (0, 0) if ``release`` is not a valid release name."""
    match = _RELEASE_PATTERN.fullmatch(release)
    return (int(match[1]), int(match[2])) if match is not None else (0, 0)
