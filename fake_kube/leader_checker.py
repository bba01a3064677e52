"""Model kube-ovn-leader-checker, which runs in each ovn-central pod and maintains the pod's leader labels.

In some releases, it also saves each server's Raft header (the cluster ID and server ID) to a file, kicks stale members,
and terminates the pod if it detects a problem. It is the start script's foreground process.
Source: pkg/ovn_leader_checker/ovn.go in kubeovn/kube-ovn.
"""

from collections.abc import Callable
from dataclasses import dataclass

from fake_kube.cluster import Cluster
from fake_kube.duplicate_members import DETECTIONS_BEFORE_KICK, MemberLine, find_stale_duplicate
from fake_kube.objects import Pod
from fake_kube.profile import DuplicateLeader, KubeOvnProfile, image_has_integrity_check
from fake_kube.timers import Timers

POLL_INTERVAL = 5.0
"""The poll interval of current releases, in seconds. See :attr:`KubeOvnProfile.checker_period`."""

_STALE_FLAG_SECONDS = (*(0.0,) * 9, 0.3, 0.9, 3.0)
"""The possible times from a leadership transfer until the former leader's checker queries its peers.

0 means that the transfer falls between two polls. On real pods, 1 of 15 transfers fell inside a poll, which took up to
0.8 s. A poll takes 3 s longer if the active ovn-northd does not respond. A quarter of these values are inside a poll,
so that short searches find the race.
"""

CENTRAL = "ovn-central"
NB_LABEL = "ovn-nb-leader"
SB_LABEL = "ovn-sb-leader"
NORTHD_LABEL = "ovn-northd-leader"
_LABEL_VALUES = {True: "true", False: "false"}
_GO_TRUE_STRINGS = ("1", "t", "T", "true", "True", "TRUE")


@dataclass(frozen=True, slots=True)
class LeaderFlags:
    """Whether each of a pod's servers is the leader, and whether its northd is active."""

    nb: bool
    sb: bool
    northd: bool


@dataclass(frozen=True, slots=True)
class PeerObservation:
    """The cluster as observed from a pod whose server is the leader of ``db``.

    ``leaders`` lists the other addresses in the pod's NODE_IPS whose servers also report being the leader. ``servers``
    is the number of servers in the local ``cluster/status``, or None if that is unavailable.
    ``has_failed_query`` is whether any of the other addresses did not respond. ``members`` is the local server's
    configuration. It is empty unless that server is a connected leader with no membership change in progress.
    """

    db: str
    leaders: tuple[str, ...] = ()
    servers: int | None = None
    has_failed_query: bool = False
    members: tuple[MemberLine, ...] = ()


type LeaderQuery = Callable[[Pod, Callable[[LeaderFlags | None], None]], None]


@dataclass(frozen=True, slots=True)
class LeaderCheckerHooks:
    """Callbacks for the actions that some releases' leader checkers take in addition to setting labels.

    Attributes:
        ask_peers: Query the other servers of a database. It is called only if this pod's server is the leader.
        destroy: Delete the pod's file for a database, because the cluster has fewer servers than NODE_IPS lists.
        fatal: Report that the pod's checker has exited, which also ends the start script.
        write_header: Save the Raft headers (cluster ID and server ID) of both databases to their ``.hdr`` files.
        compact: Run ``ovsdb-server/compact`` on both servers.
        log: Append a line to the log of the pod's container.
        kick: Run ``cluster/kick`` on the pod's server, for a database and a member.
    """

    ask_peers: Callable[[Pod, str, Callable[[PeerObservation], None]], None] | None = None
    destroy: Callable[[Pod, str], None] | None = None
    fatal: Callable[[Pod, str], None] | None = None
    write_header: Callable[[Pod], None] | None = None
    compact: Callable[[Pod], None] | None = None
    log: Callable[[Pod, str], None] | None = None
    kick: Callable[[Pod, str, MemberLine], None] | None = None


class LeaderChecker:
    """The leader checkers of all running ovn-central pods.

    ``ask(pod, done)`` queries the pod's own servers, and passes the result to ``done`` synchronously or later. A server
    that is not running counts as a follower.

    The query can fail, in which case the result is None or never arrives. This happens if the start script has not
    started the checker yet, if northd is not running, or if a server is frozen. The checker then does nothing, and the
    pod keeps its labels.
    """

    def __init__(
        self, cluster: Cluster, ask: LeaderQuery, profile: KubeOvnProfile, hooks: LeaderCheckerHooks | None = None
    ) -> None:
        self._cluster = cluster
        self._query = ask
        self._profile = profile
        self._hooks = hooks or LeaderCheckerHooks()
        self._timers = Timers(cluster.clock)
        self._strikes: dict[tuple[str, int, str], int] = {}
        self._stale_members: dict[tuple[str, int, str], tuple[str, int]] = {}
        """The stale member that each checker last found, and the number of consecutive polls that found it."""
        self._detects_duplicates = profile.duplicate_leader.detections_before_restart > 0
        self._timers.later(profile.checker_period, self._tick)

    def stop(self) -> None:
        """Stop all checkers."""
        self._timers.close()

    def notice_transfer(self, pod: Pod, db: str) -> None:
        """Let the schedule decide whether the server of ``db`` in ``pod`` has transferred leadership during a poll.

        The real checker reads its own server's role, sends up to three API requests, and then queries its peers. After
        a transfer in between, it takes the successor for a second leader. The polls of this model take no time, so the
        race is decided here instead.

        Releases that require three detections are not affected, because their next poll resets the count.
        """
        ask_peers = self._hooks.ask_peers
        if ask_peers is None or self._profile.duplicate_leader is not DuplicateLeader.AT_ONCE:
            return
        delay = _STALE_FLAG_SECONDS[self._cluster.choose_index("leader checker polls", len(_STALE_FLAG_SECONDS))]
        restarts = pod.restarts

        def finish_poll() -> None:
            if pod.running and pod.restarts == restarts:
                ask_peers(pod, db, lambda peers: self._check_peers(pod, peers))

        if delay:
            self._timers.later(delay, finish_poll)

    def _tick(self) -> None:
        self._timers.later(self._profile.checker_period, self._tick)
        for pod in self._cluster.pods_of(CENTRAL):
            if pod.running:
                self._poll_pod(pod)

    def _poll_pod(self, pod: Pod) -> None:
        restarts = pod.restarts

        def on_result(flags: LeaderFlags | None) -> None:
            if flags is not None and pod.running and pod.restarts == restarts:
                self._handle_flags(pod, flags)

        self._query(pod, on_result)

    def _handle_flags(self, pod: Pod, flags: LeaderFlags) -> None:
        """Update the pod's leader labels to match ``flags``, then run the release's other periodic tasks."""
        if pod.name not in self._cluster.pods:
            return
        flags_by_label = ((NB_LABEL, flags.nb), (SB_LABEL, flags.sb), (NORTHD_LABEL, flags.northd))
        labels = {
            label: _LABEL_VALUES[value]
            for label, value in flags_by_label
            if pod.labels.get(label) != _LABEL_VALUES[value]
        }
        if labels:
            self._cluster.store.patch("Pod", self._cluster.namespace, pod.name, {"metadata": {"labels": labels}})
        compacts = self._profile.always_compacts or pod.env.get("ENABLE_COMPACT") in _GO_TRUE_STRINGS
        if self._hooks.compact is not None and compacts:
            self._hooks.compact(pod)
        if self._hooks.write_header is not None and self._profile.writes_header:
            self._hooks.write_header(pod)
        for db, is_leader in (("nb", flags.nb), ("sb", flags.sb)):
            if not is_leader:
                self._strikes.pop((pod.name, pod.restarts, db), None)
            elif self._hooks.ask_peers is not None and (self._detects_duplicates or self._has_integrity_check(pod)):
                self._hooks.ask_peers(pod, db, lambda peers: self._check_peers(pod, peers))

    def _has_integrity_check(self, pod: Pod) -> bool:
        """Return whether the checker in ``pod`` can delete a database. No other behavior follows the image."""
        if not pod.template.more:  # The pod has the image that was installed.
            return self._profile.integrity_check
        image = str(pod.item["spec"]["containers"][0].get("image", ""))
        return image_has_integrity_check(image, default=self._profile.integrity_check)

    def _check_peers(self, pod: Pod, peers: PeerObservation) -> None:
        """Terminate a leader's pod if the release's checker considers the observation ``peers`` fatal.

        Some releases do so if another server also reports being the leader. Others do so if the cluster has fewer
        servers than NODE_IPS lists, and they also delete the database file.
        """
        if not pod.running:
            return
        key = (pod.name, pod.restarts, peers.db)
        if peers.leaders:
            self._strikes[key] = self._strikes.get(key, 0) + 1
        elif not peers.has_failed_query:
            # Reset the count of duplicate leaders only if all peers responded. Otherwise, one may still be a leader.
            self._strikes.pop(key, None)
        needed = self._profile.duplicate_leader.detections_before_restart
        expected = len([item for item in pod.env.get("NODE_IPS", "").split(",") if item.strip()])
        if needed and self._strikes.get(key, 0) >= needed:
            self._strikes[key] = 0
            self._log(pod, f"found another ovn-{peers.db} leader at {peers.leaders[0]}, exiting process to restart")
            self._terminate_pod(pod, f"{peers.db}: multiple leaders, also {', '.join(peers.leaders)}")
        elif self._has_integrity_check(pod) and peers.servers is not None and peers.servers < expected:
            self._log(pod, f"removing db file /etc/ovn/ovn{peers.db}_db.db to force clean rejoin on restart")
            if self._hooks.destroy is not None:
                self._hooks.destroy(pod, peers.db)
            self._terminate_pod(pod, f"{peers.db}: {peers.servers} servers, {expected} in NODE_IPS")
        elif self._profile.kicks_duplicate_members:
            self._kick_stale_duplicate(pod, peers)

    def _kick_stale_duplicate(self, pod: Pod, peers: PeerObservation) -> None:
        key = (pod.name, pod.restarts, peers.db)
        previous_sid, count = self._stale_members.pop(key, ("", 0))
        stale = find_stale_duplicate(peers.members)
        if stale is None or self._hooks.kick is None:
            return
        count = count + 1 if stale.sid == previous_sid else 1
        if count < DETECTIONS_BEFORE_KICK:
            self._stale_members[key] = stale.sid, count
            return
        self._hooks.kick(pod, peers.db, stale)
        self._log(pod, f"kicked stale duplicate {peers.db} member {stale.sid} at {stale.address}")

    def _log(self, pod: Pod, line: str) -> None:
        if self._hooks.log is not None:
            self._hooks.log(pod, line)

    def _terminate_pod(self, pod: Pod, reason: str) -> None:
        if self._hooks.fatal is not None:
            self._hooks.fatal(pod, reason)
