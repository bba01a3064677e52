"""Profiles that describe how behavior differs between Kubernetes releases and between Kube-OVN releases."""

import re
from dataclasses import dataclass
from enum import Enum

ORIGINAL_NODE_GRACE_PERIOD = 40.0
"""The default of kube-controller-manager's ``--node-monitor-grace-period`` before Kubernetes 1.32, in seconds."""


@dataclass(frozen=True, slots=True)
class KubernetesProfile:
    """The version-specific behavior of one Kubernetes minor release.

    Attributes:
        logarithmic_rank: Scale-down compares pod ages by powers of two and breaks ties randomly.
        random_first_probe: Every new pod's first probe is delayed by up to one period. Otherwise, this happens only
            after a kubelet starts.
        keeps_ready: A kubelet restart preserves pod readiness (kubernetes/kubernetes#134746).
        ends_deleted_pods: A deleted pod becomes Failed when its processes exit (kubernetes/kubernetes#115331). The
            scheduler and DaemonSets then stop waiting for it.
        node_grace_period: The seconds without a heartbeat after which a node becomes NotReady
            (kubernetes/kubernetes#126287).
        counts_unavailable_old_pods: A DaemonSet counts an outdated, unavailable pod against ``maxUnavailable`` when it
            deletes that pod (kubernetes/kubernetes#123233, backported to 1.28.15, 1.29.10 and 1.30.6).
    """

    version: tuple[int, int]
    pod_deletion_cost: bool
    logarithmic_rank: bool
    random_first_probe: bool
    daemonset_surge: bool
    keeps_ready: bool = False
    ends_deleted_pods: bool = False
    node_grace_period: float = ORIGINAL_NODE_GRACE_PERIOD
    counts_unavailable_old_pods: bool = True


def kubernetes_profile(version: tuple[int, int]) -> KubernetesProfile:
    """Return the version-specific behavior of Kubernetes ``(1, 20)`` or later. Raise ValueError for other versions."""
    if version[0] != 1 or not 20 <= version[1] < 100:
        raise ValueError(
            f"no profile for Kubernetes {'.'.join(map(str, version))}: the simulator supports 1.20 and later"
        )
    return KubernetesProfile(
        version,
        pod_deletion_cost=version >= (1, 22),
        logarithmic_rank=version >= (1, 22),
        random_first_probe=version < (1, 21),
        daemonset_surge=version >= (1, 22),
        keeps_ready=version >= (1, 35),
        ends_deleted_pods=version >= (1, 27),
        node_grace_period=50.0 if version >= (1, 32) else ORIGINAL_NODE_GRACE_PERIOD,
        counts_unavailable_old_pods=not (1, 21) <= version < (1, 28),
    )


class ScriptGeneration(Enum):
    """The generations of start-db.sh, which differ in how they handle a missing or damaged database file.

    - ``NO_HEADER``: the server's cluster ID and server ID are stored only in the database file.
    - ``HEADER``: the IDs are also saved in a header file (``.hdr``), from which the script re-creates the file.
    - ``LIVE_CID``: the script also asks the running servers for the cluster ID, and prefers it to the saved one.
    """

    NO_HEADER = "no_header"
    HEADER = "header"
    LIVE_CID = "live_cid"


class DuplicateLeader(Enum):
    """The leader checker's reaction when a peer also reports being the leader."""

    IGNORED = "none"
    AT_ONCE = "at once"
    THREE_STRIKES = "3 strikes"

    @property
    def detections_before_restart(self) -> int:
        """How many consecutive polls must find a second leader before the pod restarts, or 0 if it never does."""
        return {DuplicateLeader.IGNORED: 0, DuplicateLeader.AT_ONCE: 1, DuplicateLeader.THREE_STRIKES: 3}[self]


@dataclass(frozen=True, slots=True)
class KubeOvnProfile:
    """The version-specific behavior of one Kube-OVN release.

    Attributes:
        gate_exact: The start script runs only if the pod's address equals an item of NODE_IPS. Before 1.12.5, a
            substring was enough.
        gate_strips_spaces: Whitespace is removed from NODE_IPS before that check.
        purge_unjoined: The age in seconds after which the start script removes the database file of a server that never
            finished joining, or None if it never does.
        fix_cluster: The start script runs ``ovsdb-tool fix-cluster`` on a damaged file.
        rebuild_cluster: The start script replaces a damaged file with an empty one that rejoins the cluster.
        joining_is_healthy: The health check passes for a server that has not joined yet.
        liveness_failures: The failureThreshold of ovn-central's liveness probe.
        integrity_check: A leader deletes its database if the cluster has fewer servers than NODE_IPS lists.
        ovs_surge: The ovs-ovn DaemonSet rolls out automatically, with surge. Otherwise, its strategy is OnDelete.
        affinity: ovn-central selects its nodes with node affinity instead of a nodeSelector.
        chart_v2_repeats_label: Chart v2 also puts that label in the nodeSelector of ovn-central.
        monitor_uses_affinity: kube-ovn-monitor and ovn-ic-controller select the members' nodes with node affinity.
        agents_see_databases: ovs-ovn also mounts ovn-central's database directory.
        sets_version_compatibility: The start script writes a non-empty OVN_VERSION_COMPATIBILITY to the nb leader, and
            exits if that leader is not in NODE_IPS.
        rewrites_version_compatibility: If nb already has that option, the script reads it again and then writes it.
            Otherwise, the script leaves an existing option unchanged.
        nbctl_probe_interval: The inactivity probe interval of ``ovn-nbctl`` in seconds. It gives up on a frozen server
            after two intervals.
        server_probe_interval: The seconds after which a database server probes an idle client. It drops an unresponsive
            client after two intervals, which releases that client's locks.
        rejects_unclustered_file: The start script exits if a file is standalone or is not a database at all.
        replaces_unreadable_file: The start script renames a file that is not a database, and starts without it.
        bootstrap_writes: The databases in which the first node of NODE_IPS sets global options at startup, if it found
            no leader of nb. The start script exits if that write fails.
        bootstrap_writes_with_tls: The value that replaces ``bootstrap_writes`` if ENABLE_SSL is set.
        passes_tls_keys: The start script gives its TLS keys to the tools that connect to other servers. Without the
            keys, every such connection fails if ENABLE_SSL is set.
        raft_uses_tls: ENABLE_SSL also applies to the Raft addresses of new files.
        health_checks_status: The health check reads ``cluster/status``. Otherwise, running processes are enough.
        checker_period: The default interval between the leader checker's polls, in seconds.
        always_compacts: The leader checker compacts both databases at every poll, regardless of ENABLE_COMPACT.
        has_hostpath_init: The workloads have the init container ``hostpath-init``, except for ovs-ovn-dpdk.
        rejects_unreadable_file: The start script exits if a file is not a database, and keeps that file.
        rebuild_needs_quorum: The start script replaces a damaged file only if it has a saved header, and more than half
            of the addresses in NODE_IPS are other servers of that cluster.
        keeps_exit_code: The container exits with the code of the command that failed. Otherwise, the code is always 0.
        health_checks_files: The health check runs ``ovsdb-tool check-cluster`` on both files.
        accepts_zero_tail: The start script and the health check accept an intact file that ends in zeros.
        health_accepts_standalone: The health check does not ask standalone servers for ``cluster/status``.
        selects_mode_by_files: With one address in NODE_IPS, the servers are standalone unless the node has Raft files.
        kicks_duplicate_members: The leader checker kicks an unresponsive member whose address another member has.
    """

    release: str
    generation: ScriptGeneration
    gate_exact: bool
    gate_strips_spaces: bool
    purge_unjoined: float | None
    fix_cluster: bool
    rebuild_cluster: bool
    joining_is_healthy: bool
    liveness_failures: int
    duplicate_leader: DuplicateLeader
    integrity_check: bool
    ovs_surge: bool
    affinity: bool
    has_ic_controller: bool
    agents_see_databases: bool
    sets_version_compatibility: bool = True
    rejects_unclustered_file: bool = False
    replaces_unreadable_file: bool = True
    bootstrap_writes: tuple[str, ...] = ("nb", "sb")
    bootstrap_writes_with_tls: tuple[str, ...] = ("nb",)
    passes_tls_keys: bool = True
    raft_uses_tls: bool = True
    health_checks_status: bool = True
    checker_period: float = 5.0
    always_compacts: bool = False
    rewrites_version_compatibility: bool = True
    nbctl_probe_interval: float = 120.0
    has_hostpath_init: bool = True
    server_probe_interval: float = 60.0
    rejects_unreadable_file: bool = False
    rebuild_needs_quorum: bool = False
    keeps_exit_code: bool = False
    health_checks_files: bool = False
    accepts_zero_tail: bool = False
    health_accepts_standalone: bool = False
    selects_mode_by_files: bool = False
    kicks_duplicate_members: bool = False
    chart_v2_repeats_label: bool = False
    monitor_uses_affinity: bool = False

    @property
    def writes_header(self) -> bool:
        """Whether the leader checker saves each server's cluster ID and server ID in a header file (``.hdr``)."""
        return self.generation is not ScriptGeneration.NO_HEADER

    @property
    def saves_joining_header(self) -> bool:
        """Whether the leader checker also writes the header file (``.hdr``) of a server that has not joined yet.

        Such a header may lack the cluster ID, because these releases do not validate it.
        """
        return self.generation is ScriptGeneration.HEADER


MASTER_BRANCH = "master"
_RELEASE_PATTERN = re.compile(r"v?(\d+)\.(\d+)\.(\d+)")
_INTEGRITY_CHECK_RELEASES = frozenset({(1, 15, 9), (1, 15, 10), (1, 16, 0), (1, 16, 1)})


def image_has_integrity_check(image: str, *, default: bool) -> bool:
    """Return ``integrity_check`` for the release in the tag of ``image``, or ``default`` if the tag has none."""
    match = _RELEASE_PATTERN.match(image.partition("@")[0].rpartition(":")[2])
    return default if match is None else tuple(map(int, match.groups())) in _INTEGRITY_CHECK_RELEASES


def kube_ovn_profile(release: str) -> KubeOvnProfile:
    """Return the behavior of a Kube-OVN release such as ``v1.13.15``, or of the development branch (``master``).

    Raise ValueError unless the release is between 1.10 and 1.20. fake_kube/README.md lists the differences and their
    sources.
    """
    master = release == MASTER_BRANCH
    match = _RELEASE_PATTERN.fullmatch(release)
    if not master and match is None:
        raise ValueError(f"not a Kube-OVN release: {release!r} (expected a version such as v1.13.15, or master)")
    version = (1, 99, 0) if match is None else (int(match[1]), int(match[2]), int(match[3]))
    if version[0] != 1 or not (10 <= version[1] <= 20 or master):
        raise ValueError(f"no profile for Kube-OVN {release!r}: the simulator supports 1.10 to 1.20, and master")
    since = _ReleaseComparison(version)
    has_pre_start = since(11, branches={10: 7})
    preserves_files = since(16, 18)
    writes_connection_rows = not since(11, 1, branches={10: 10})
    return KubeOvnProfile(
        release=release if master else "v" + ".".join(map(str, version)),
        generation=_script_generation(since),
        gate_exact=since(12, 5),
        gate_strips_spaces=since(16, 3, branches={15: 18}),
        purge_unjoined=120.0 if since(12) else None,
        fix_cluster=since(12, branches={11: 10}) and not preserves_files,
        rebuild_cluster=has_pre_start,
        joining_is_healthy=not since(17),
        liveness_failures=10 if since(17) else 5,
        duplicate_leader=_duplicate_leader_policy(since),
        integrity_check=version in _INTEGRITY_CHECK_RELEASES,
        ovs_surge=since(12),
        affinity=since(16, branches={15: 18}),
        chart_v2_repeats_label=since(16, 3, branches={15: 18}) and not since(17, 4, branches={16: 23}),
        monitor_uses_affinity=since(16),
        has_ic_controller=since(12, 5, branches={11: 15}),
        agents_see_databases=not since(14),
        sets_version_compatibility=since(12, 5) and not since(16, 4, branches={15: 25}),
        rejects_unclustered_file=has_pre_start and not since(11, 5),
        replaces_unreadable_file=since(15, branches={14: 25}) and not preserves_files,
        bootstrap_writes=("nb", "sb") if writes_connection_rows or since(12, 1) else ("nb",),
        bootstrap_writes_with_tls=("nb", "sb") if writes_connection_rows else ("nb",),
        passes_tls_keys=since(12, 20) or not since(12, 5),
        raft_uses_tls=since(12),
        health_checks_status=since(11, branches={10: 7}),
        checker_period=5.0 if since(11, 6) else 15.0,
        always_compacts=not since(12, 3, branches={11: 12}),
        rewrites_version_compatibility=since(13),
        nbctl_probe_interval=_nbctl_probe_interval(since),
        has_hostpath_init=since(13),
        server_probe_interval=60.0 if since(12, 20) else 5.0,  # Kube-OVN patches the default of OVS.
        rejects_unreadable_file=preserves_files,
        rebuild_needs_quorum=preserves_files,
        keeps_exit_code=preserves_files,
        health_checks_files=since(16, 18, branches={15: 36}),
        accepts_zero_tail=since(17, 2, branches={15: 36, 16: 21}),
        health_accepts_standalone=since(16, 3, branches={15: 18}),
        selects_mode_by_files=since(17),
        kicks_duplicate_members=since(17, 2, branches={15: 36, 16: 21}),
    )


class _ReleaseComparison:
    """Tests whether a Kube-OVN release includes a change.

    Call it with the minor and patch number of the first 1.x release that has the change. ``branches`` lists backports,
    as a map from a minor version to its first patch release with the change.
    """

    def __init__(self, version: tuple[int, int, int]) -> None:
        self._version = version

    def __call__(self, minor: int, patch: int = 0, *, branches: dict[int, int] | None = None) -> bool:
        _, own_minor, own_patch = self._version
        first = (branches or {}).get(own_minor)
        if first is not None:
            return own_patch >= first
        return (own_minor, own_patch) >= (minor, patch)


def _script_generation(since: _ReleaseComparison) -> ScriptGeneration:
    if since(16, 3, branches={15: 21}):
        return ScriptGeneration.LIVE_CID
    if since(15, branches={14: 25}):
        return ScriptGeneration.HEADER
    return ScriptGeneration.NO_HEADER


def _nbctl_probe_interval(since: _ReleaseComparison) -> float:
    if since(13):
        return 120.0  # OVN 24.03 and later set this interval in utilities/ovn-dbctl.c.
    if since(12, 20):
        return 60.0  # Kube-OVN patches the default of OVS.
    return 5.0


def _duplicate_leader_policy(since: _ReleaseComparison) -> DuplicateLeader:
    if since(16, 3, branches={15: 22}):
        return DuplicateLeader.THREE_STRIKES
    if since(15, branches={14: 21}):
        return DuplicateLeader.AT_ONCE
    return DuplicateLeader.IGNORED
