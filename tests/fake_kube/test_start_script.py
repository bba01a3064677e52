"""Tests for the decisions of the simulated ovn-central start script (see fake_kube/README.md)."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace

import pytest

from fake_kube.profile import KubeOvnProfile, kube_ovn_profile
from fake_kube.script_requests import (
    ArchiveFile,
    AwaitConnected,
    ConvertStandalone,
    CreateCluster,
    CreateStandalone,
    DeleteFile,
    FileInspection,
    FileKind,
    FixCluster,
    InspectFile,
    JoinCluster,
    LeaderQueryResult,
    Print,
    QueryClusterIds,
    QueryLeader,
    RaftHeaderFile,
    Rejoin,
    Request,
    Serve,
    SleepFor,
    StartNorthd,
    StartServer,
    StopAll,
    WriteGlobal,
)
from fake_kube.script_runner import ScriptRunner
from fake_kube.start_script import start_script
from tests.support.fake_kube.cluster import VirtualClock

NO_HEADER = kube_ovn_profile("v1.13.15")
HEADER = kube_ovn_profile("v1.16.2")
LIVE = kube_ovn_profile("v1.15.24")
ALL_PROFILES = (NO_HEADER, HEADER, LIVE)

MISSING = FileInspection(FileKind.MISSING)
GARBAGE = FileInspection(FileKind.GARBAGE)
STANDALONE = FileInspection(FileKind.STANDALONE)
MEMBER = FileInspection(FileKind.CLUSTERED, sid="5a5a")
JOINING = FileInspection(FileKind.CLUSTERED, joined=False, age=30, sid="5a5a")
STUCK = replace(JOINING, age=120)
BROKEN = FileInspection(FileKind.CLUSTERED, healthy=False, sid="5a5a")
LEFT = FileInspection(FileKind.CLUSTERED, sid="dead")
SAVED_HEADER = RaftHeaderFile("c1c1", "5a5a")
ZERO = "00000000-0000-0000-0000-000000000000"


@dataclass
class FakeNode:
    """A fake node that handles the script's requests immediately, from its own files and scripted peer responses."""

    address: str = "3"
    files: dict[str, FileInspection] = field(default_factory=lambda: {"nb": MISSING, "sb": MISSING})
    leaders: dict[str, str] = field(default_factory=dict)
    live: tuple[str, ...] = ()
    fixable: bool = False
    rejoinable: bool = True
    requests: list[Request] = field(default_factory=list)
    slept: float = 0.0
    serve: bool = False

    def run(self, node_ips: str, profile: KubeOvnProfile, env: dict[str, str] | None = None) -> int | None:
        """Run the script and return its exit code, or None if it starts serving."""
        script = start_script({"NODE_IPS": node_ips, "POD_IP": self.address, **(env or {})}, profile)
        response: object = None
        try:
            while True:
                request = script.send(response)
                self.requests.append(request)
                if isinstance(request, Serve) and not self.serve:
                    return None
                response = self.respond(request)
        except StopIteration as end:
            return int(end.value)

    def respond(self, request: Request) -> object:  # noqa: PLR0911
        match request:
            case InspectFile(db=db):
                return self.files[db]
            case QueryLeader(address=address, db=db):
                return LeaderQueryResult.LEADER if self.leaders.get(db) == address else LeaderQueryResult.NOT_LEADER
            case QueryClusterIds():
                return self.live
            case DeleteFile(db=db, header=header) | ArchiveFile(db=db, header=header):
                old = self.files[db]
                self.files[db] = replace(old, header=None) if header else replace(MISSING, header=old.header)
            case CreateCluster(db=db) | ConvertStandalone(db=db):
                self.files[db] = replace(MEMBER, header=self.files[db].header)
                return ""
            case CreateStandalone(db=db):
                self.files[db] = STANDALONE if self.files[db].kind is FileKind.MISSING else self.files[db]
                return ""
            case JoinCluster(db=db, remotes=remotes):
                if self.address in remotes:
                    return "ovsdb-tool: remote addresses cannot be the same as the local address"
                self.files[db] = replace(JOINING, header=self.files[db].header)
                return ""
            case Rejoin(db=db):
                if not self.rejoinable:
                    return "ovsdb-tool: failed"
                self.files[db] = replace(JOINING, header=self.files[db].header)
                return ""
            case FixCluster(db=db):
                if self.fixable:
                    self.files[db] = replace(self.files[db], healthy=True)
                return self.fixable
            case StartServer(db=db):
                left = self.files[db].sid == LEFT.sid
                return "ovsdb-server: ovsdb error: server has left the cluster; it cannot be added back" if left else ""
            case AwaitConnected(db=db):
                return self.files[db].sid != LEFT.sid
            case SleepFor(seconds=seconds):
                self.slept += seconds
        return None

    def requests_of(self, *kinds: type) -> list[Request]:
        return [request for request in self.requests if isinstance(request, kinds)]

    def file_operations(self, db: str = "nb") -> list[Request]:
        changing = (
            *(DeleteFile, ArchiveFile, FixCluster, CreateCluster, CreateStandalone, JoinCluster, Rejoin),
            ConvertStandalone,
        )
        return [request for request in self.requests_of(*changing) if request.db == db]  # type: ignore[union-attr]


def create_node(
    own: str = "3", nb: FileInspection = MISSING, sb: FileInspection | None = None, **fields: object
) -> FakeNode:
    return FakeNode(own, {"nb": nb, "sb": nb if sb is None else sb}, **fields)  # type: ignore[arg-type]


# -- NODE_IPS check ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("profile", ALL_PROFILES)
def test_script_exits_with_code_0_if_node_is_not_in_node_ips(profile: KubeOvnProfile) -> None:
    node = create_node("5", MEMBER)
    assert node.run("3,4", profile) == 0
    assert node.requests == [Print("ERROR! host ip 5 not in env NODE_IPS 3,4"), StopAll()]


@pytest.mark.parametrize(
    ("release", "passes"), [("v1.10.10", True), ("v1.12.4", True), ("v1.12.5", False), ("v1.16.2", False)]
)
def test_node_ips_check_accepts_address_substring_in_old_releases(release: str, passes: bool) -> None:
    node = create_node("10.0.0.3", MEMBER)
    assert (node.run("10.0.0.30,10.0.0.4", kube_ovn_profile(release)) is None) is passes


@pytest.mark.parametrize(
    ("release", "own", "passes"),
    [
        ("v1.12.5", "3", True),
        ("v1.12.5", "4", False),
        ("v1.15.18", "4", True),
        ("v1.16.3", "4", True),
        ("v1.16.2", "4", False),
        ("v1.10.10", "4", True),
        ("master", "4", True),
    ],
)
def test_some_releases_reject_addresses_that_follow_space_in_node_ips(release: str, own: str, passes: bool) -> None:
    node = create_node(own, MEMBER)
    assert (node.run("3, 4, 5", kube_ovn_profile(release)) is None) is passes


def test_db_cluster_addr_overrides_pod_ip() -> None:
    node = create_node("9", MEMBER)
    assert node.run("3,4", HEADER, {"DB_CLUSTER_ADDR": "3"}) is None


# -- leader discovery and bootstrap -----------------------------------------------------------------------------------


@pytest.mark.parametrize("profile", ALL_PROFILES)
def test_first_node_in_node_ips_bootstraps_if_no_leader_responds(profile: KubeOvnProfile) -> None:
    node = create_node("3")
    assert node.run("3,4,5", profile) is None
    assert node.file_operations("nb") == [CreateCluster("nb")]
    assert node.file_operations("sb") == [CreateCluster("sb")]
    assert node.requests_of(StartServer) == [StartServer("nb", bootstrap=True), StartServer("sb", bootstrap=True)]
    assert node.requests_of(StartNorthd, WriteGlobal, Serve) == [StartNorthd(("3", "4", "5")), WriteGlobal(), Serve()]


@pytest.mark.parametrize("profile", ALL_PROFILES)
def test_other_nodes_join_first_node_if_no_leader_responds(profile: KubeOvnProfile) -> None:
    node = create_node("5")
    assert node.run("3,4,5", profile) is None
    assert node.file_operations("nb") == [JoinCluster("nb", ("3",))]
    assert node.requests_of(WriteGlobal) == []


@pytest.mark.parametrize("own", ["3", "5"])
def test_any_node_joins_existing_leader(own: str) -> None:
    node = create_node(own, leaders={"nb": "4", "sb": "5" if own == "3" else "3"})
    assert node.run("3,4,5", HEADER) is None
    assert node.file_operations("nb") == [JoinCluster("nb", ("4",))]
    assert node.file_operations("sb") == [JoinCluster("sb", (node.leaders["sb"],))]


def test_cluster_discovery_queries_only_nb_and_stops_at_first_leader() -> None:
    node = create_node("5", MEMBER, leaders={"sb": "3"})
    node.run("3,4,5", HEADER)
    assert [request.db for request in node.requests_of(QueryLeader)] == ["nb"] * 3  # type: ignore[union-attr]
    node = create_node("5", MEMBER, leaders={"nb": "4", "sb": "3"})
    node.run("3,4,5", HEADER)
    assert [(request.db, request.address) for request in node.requests_of(QueryLeader)] == [  # type: ignore[union-attr]
        *[("nb", "3"), ("nb", "4")],
        *[("nb", "3"), ("nb", "4"), ("sb", "3")],
    ]
    assert {request.timeout for request in node.requests_of(QueryLeader)} == {10.0}  # type: ignore[union-attr]


def test_sb_server_joins_first_node_if_sb_has_no_leader() -> None:
    node = create_node("5", leaders={"nb": "4"})
    node.run("3,4,5", HEADER)
    assert node.file_operations("sb") == [JoinCluster("sb", ("3",))]


def test_first_node_does_not_start_sb_if_it_would_have_to_join_itself() -> None:
    node = create_node("3", MEMBER, MISSING, leaders={"nb": "4"})
    assert node.run("3,4,5", HEADER) == 0
    assert node.requests_of(StartServer) == [StartServer("nb")]
    assert node.requests[-1] == StopAll()


def test_existing_files_are_started_unchanged() -> None:
    for own, leaders in (("3", {}), ("5", {}), ("5", {"nb": "4", "sb": "4"})):
        node = create_node(own, MEMBER, leaders=leaders)
        assert node.run("3,4,5", HEADER) is None
        assert node.file_operations("nb") == node.file_operations("sb") == []


@pytest.mark.parametrize("profile", ALL_PROFILES)
def test_wiped_first_node_bootstraps_second_cluster_if_no_leader_responds(profile: KubeOvnProfile) -> None:
    """Hazard H-SPLIT: the other members have lost quorum, and a wiped node is first in NODE_IPS."""
    node = create_node("5")
    assert node.run("5,3,4", profile) is None
    assert CreateCluster("nb") in node.requests
    assert CreateCluster("sb") in node.requests


def test_only_missing_database_is_bootstrapped() -> None:
    node = create_node("3", MEMBER, MISSING)
    node.run("3,4,5", NO_HEADER)
    assert node.file_operations("nb") == []
    assert node.file_operations("sb") == [CreateCluster("sb")]


def test_saved_raft_header_prevents_bootstrap_on_first_node() -> None:
    node = create_node("3", replace(MISSING, header=SAVED_HEADER))
    node.run("3,4,5", HEADER)
    assert node.file_operations() == [Rejoin("nb", ("4", "5"))]


# -- standalone files ------------------------------------------------------------------------------------------------


def test_bootstrapping_node_converts_standalone_file() -> None:
    node = create_node("3", STANDALONE)
    node.run("3,4,5", HEADER)
    assert node.file_operations() == [ConvertStandalone("nb")]


@pytest.mark.parametrize("own", ["3", "5"])
def test_joining_node_archives_standalone_file(own: str) -> None:
    node = create_node(own, STANDALONE, leaders={"nb": "4", "sb": "4"})
    node.run("3,4,5", HEADER)
    assert node.file_operations() == [ArchiveFile("nb"), JoinCluster("nb", ("4",))]


def test_empty_node_ips_creates_standalone_database() -> None:
    node = create_node("3")
    assert node.run("", HEADER) is None
    assert node.file_operations() == [CreateStandalone("nb")]
    assert node.requests_of(QueryLeader) == []


# -- files of a server that has left the cluster ----------------------------------------------------------------------


@pytest.mark.parametrize("profile", ALL_PROFILES)
def test_script_exits_with_code_0_after_connection_timeouts_if_server_left_cluster(profile: KubeOvnProfile) -> None:
    node = create_node("5", LEFT, leaders={"nb": "3", "sb": "3"})
    assert node.run("3,4,5", profile) == 0
    assert node.file_operations() == []
    assert node.requests_of(AwaitConnected) == [AwaitConnected("nb", 30.0), AwaitConnected("sb", 30.0)]
    assert any("left the cluster" in request.text for request in node.requests_of(Print))  # type: ignore[union-attr]
    assert node.requests[-1] == StopAll()


def test_script_exits_if_server_left_only_one_database() -> None:
    node = create_node("5", MEMBER, LEFT, leaders={"nb": "3", "sb": "3"})
    assert node.run("3,4,5", HEADER) == 0


# -- pre_start -------------------------------------------------------------------------------------------------------

ARCHIVED = [ArchiveFile("nb")]
JOINED = [JoinCluster("nb", ("4",))]
HEADER_ONLY = replace(MISSING, header=SAVED_HEADER)


@pytest.mark.parametrize(
    ("profile", "file", "expected"),
    [
        (NO_HEADER, MISSING, JOINED),
        (HEADER, MISSING, JOINED),
        (LIVE, MISSING, JOINED),
        (NO_HEADER, HEADER_ONLY, JOINED),
        (HEADER, HEADER_ONLY, [Rejoin("nb", ("3", "4"))]),
        (HEADER, GARBAGE, ARCHIVED + JOINED),
        (HEADER, replace(GARBAGE, header=SAVED_HEADER), [*ARCHIVED, Rejoin("nb", ("3", "4"))]),
        (LIVE, GARBAGE, ARCHIVED + JOINED),
        (NO_HEADER, JOINING, []),
        (NO_HEADER, STUCK, [DeleteFile("nb"), *JOINED]),
        (HEADER, replace(STUCK, header=SAVED_HEADER), [DeleteFile("nb"), *JOINED]),
        (LIVE, STUCK, ARCHIVED + JOINED),
        (LIVE, replace(STUCK, header=SAVED_HEADER), [*ARCHIVED, ArchiveFile("nb", header=True), *JOINED]),
        (kube_ovn_profile("v1.11.17"), STUCK, [FixCluster("nb"), JoinCluster("nb", ("3", "4"), sid="5a5a")]),
        (NO_HEADER, BROKEN, [FixCluster("nb"), JoinCluster("nb", ("3", "4"), sid="5a5a")]),
        (kube_ovn_profile("v1.11.9"), BROKEN, [JoinCluster("nb", ("3", "4"), sid="5a5a")]),
        (kube_ovn_profile("v1.10.6"), BROKEN, []),
        (HEADER, BROKEN, [FixCluster("nb"), JoinCluster("nb", ("3", "4"), sid="5a5a")]),
        (HEADER, replace(BROKEN, header=SAVED_HEADER), [FixCluster("nb"), Rejoin("nb", ("3", "4"))]),
        (NO_HEADER, MEMBER, []),
        (HEADER, replace(MEMBER, header=SAVED_HEADER), []),
        (LIVE, replace(MEMBER, header=SAVED_HEADER), []),
    ],
)
def test_file_operations_before_start_depend_on_file_state_and_release(
    profile: KubeOvnProfile, file: FileInspection, expected: list[Request]
) -> None:
    node = create_node("5", file, leaders={"nb": "4", "sb": "4"})
    node.run("3,4,5", profile)
    assert node.file_operations() == expected


@pytest.mark.parametrize("profile", ALL_PROFILES)
def test_damaged_file_is_kept_if_fix_cluster_succeeds(profile: KubeOvnProfile) -> None:
    node = create_node("5", BROKEN, fixable=True)
    assert node.run("3,4,5", profile) is None
    assert node.file_operations() == [FixCluster("nb")]


def test_file_of_joining_server_is_deleted_if_its_creation_time_is_unknown() -> None:
    node = create_node("5", replace(JOINING, age=float("inf")))
    node.run("3,4,5", NO_HEADER)
    assert node.file_operations()[0] == DeleteFile("nb")


def test_stale_raft_header_is_used_in_releases_that_do_not_query_cluster_id() -> None:
    node = create_node("5", HEADER_ONLY, live=("c2c2",))
    node.run("3,4,5", HEADER)
    assert node.requests_of(QueryClusterIds) == []
    assert node.file_operations() == [Rejoin("nb", ("3", "4"))]


# -- pre_start with a lookup of the live cluster ID -------------------------------------------------------------------

DROP_HEADER = ArchiveFile("nb", header=True)


@pytest.mark.parametrize(
    ("header", "live", "expected"),
    [
        (SAVED_HEADER, ("c1c1",), [Rejoin("nb", ("3", "4"))]),
        (SAVED_HEADER, (), [Rejoin("nb", ("3", "4"))]),
        (SAVED_HEADER, ("c2c2",), [JoinCluster("nb", ("3", "4"), "c2c2", "5a5a"), DROP_HEADER]),
        (RaftHeaderFile(ZERO, "5a5a"), ("c2c2",), [JoinCluster("nb", ("3", "4"), "c2c2", "5a5a"), DROP_HEADER]),
        (RaftHeaderFile(ZERO, "5a5a"), (), [DROP_HEADER, *JOINED]),
        (RaftHeaderFile("c1c1", ZERO), ("c1c1",), [DROP_HEADER, *JOINED]),
    ],
)
def test_missing_file_is_rebuilt_from_header_and_live_cluster_id(
    header: RaftHeaderFile, live: tuple[str, ...], expected: list[Request]
) -> None:
    node = create_node("5", replace(MISSING, header=header), MEMBER, live=live, leaders={"nb": "4", "sb": "4"})
    assert node.run("3,4,5", LIVE) is None
    assert node.file_operations() == expected


def test_cluster_id_lookup_is_attempted_seven_times() -> None:
    node = create_node("5", HEADER_ONLY, MEMBER)
    node.run("3,4,5", LIVE)
    assert len(node.requests_of(QueryClusterIds)) == 7
    assert node.slept == 60


def test_script_exits_on_conflicting_cluster_ids() -> None:
    node = create_node("5", HEADER_ONLY, MEMBER, live=("c1c1", "c2c2"))
    assert node.run("3,4,5", LIVE) == 0
    assert node.file_operations() == []
    assert node.requests_of(StartServer) == []


def test_failed_rejoin_falls_back_to_joining_with_cluster_id_of_running_peers() -> None:
    node = create_node("5", HEADER_ONLY, MEMBER, live=("c1c1",), rejoinable=False)
    node.run("3,4,5", LIVE)
    assert node.file_operations() == [
        Rejoin("nb", ("3", "4")),
        ArchiveFile("nb"),
        JoinCluster("nb", ("3", "4"), "c1c1", "5a5a"),
        DROP_HEADER,
    ]


def test_script_exits_on_failed_rejoin_in_releases_without_cluster_id_lookup() -> None:
    node = create_node("5", HEADER_ONLY, MEMBER, rejoinable=False)
    assert node.run("3,4,5", HEADER) == 0
    assert node.requests_of(StartServer) == []


def test_damaged_file_is_rebuilt_only_if_cluster_is_reachable() -> None:
    node = create_node("5", BROKEN, MEMBER, live=("c1c1",))
    assert node.run("3,4,5", LIVE) is None
    assert node.file_operations() == [FixCluster("nb"), JoinCluster("nb", ("3", "4"), "c1c1", "5a5a")]
    node = create_node("5", BROKEN, MEMBER)
    assert node.run("3,4,5", LIVE) == 0
    assert node.file_operations() == [FixCluster("nb")]


def test_script_exits_if_damaged_file_has_no_server_id() -> None:
    node = create_node("5", replace(BROKEN, sid=""), MEMBER)
    assert node.run("3,4,5", NO_HEADER) == 0


# -- the runner ------------------------------------------------------------------------------------------------------


class TimedNode:
    """Runs the script on a virtual clock. ``delays`` returns each request's delay, or None to never respond."""

    def __init__(self, node: FakeNode, delays: Callable[[Request], float | None]) -> None:
        self.clock = VirtualClock()
        self.node = node
        self.delays = delays
        self.codes: list[int] = []

    def run(self, node_ips: str, profile: KubeOvnProfile) -> ScriptRunner:
        script = start_script({"NODE_IPS": node_ips, "POD_IP": self.node.address}, profile)
        return ScriptRunner(self.clock, script, self.perform, self.codes.append)

    def perform(self, request: Request, respond: Callable[[object], None]) -> None:
        self.node.requests.append(request)
        delay = self.delays(request)
        if delay is None:
            return
        value = self.node.respond(request)
        if delay == 0:
            respond(value)
            respond(value)
        else:
            self.clock.call_later(delay, lambda: respond(value))


def kicked_server_delay(request: Request) -> float | None:
    return 30.0 if isinstance(request, AwaitConnected) else 0


def test_script_of_kicked_server_exits_after_one_minute() -> None:
    timed = TimedNode(create_node("5", LEFT, leaders={"nb": "3", "sb": "3"}), kicked_server_delay)
    timed.run("3,4,5", HEADER)
    assert timed.codes == []
    timed.clock.run(59)
    assert timed.codes == []
    timed.clock.run(2)
    assert timed.codes == [0]


def test_script_keeps_running_until_foreground_process_exits() -> None:
    timed = TimedNode(create_node("3", MEMBER), lambda request: 100.0 if isinstance(request, Serve) else 0)
    runner = timed.run("3,4,5", HEADER)
    timed.clock.run(99)
    assert runner.running
    timed.clock.run(2)
    assert timed.codes == [0]
    assert timed.node.requests[-1] == StopAll()
    assert not runner.running


def test_stopped_runner_ignores_late_responses() -> None:
    timed = TimedNode(create_node("5", MEMBER), lambda request: 10.0 if isinstance(request, QueryLeader) else 0)
    runner = timed.run("3,4,5", HEADER)
    timed.clock.run(15)
    request_count = len(timed.node.requests)
    runner.stop()
    timed.clock.run(100)
    assert len(timed.node.requests) == request_count
    assert timed.codes == []


def test_script_runner_sleeps_on_its_own_clock_instead_of_asking_node() -> None:
    timed = TimedNode(create_node("5", HEADER_ONLY, MEMBER), lambda request: None if isinstance(request, Serve) else 0)
    timed.run("3,4,5", LIVE)
    timed.clock.run(59)
    assert timed.node.requests_of(StartServer) == []
    timed.clock.run(2)
    assert len(timed.node.requests_of(StartServer)) == 2
    assert timed.node.requests_of(SleepFor) == []


# -- Releases that rebuild a file only with a live quorum --------------------------------------------------------------

CURRENT = kube_ovn_profile("v1.17.6")


@pytest.mark.parametrize(
    ("node_ips", "responses", "is_rebuilt"),
    [("3,4,5", 2, True), ("3,4,5", 1, False), ("3,4,5,6", 2, False), ("3,4,5,6", 3, True), ("3,4", 1, False)],
)
def test_rebuild_needs_responses_from_more_than_half_of_node_ips(node_ips, responses, is_rebuilt) -> None:
    node = create_node("3", replace(BROKEN, header=SAVED_HEADER), MEMBER, live=("c1c1",) * responses)
    assert node.run(node_ips, CURRENT) == (None if is_rebuilt else 1)
    assert [type(request) for request in node.file_operations()] == ([Rejoin] if is_rebuilt else [])


@pytest.mark.parametrize(
    ("file", "live"),
    [
        (BROKEN, ("c1c1", "c1c1")),
        (replace(BROKEN, header=RaftHeaderFile(ZERO, "5a5a")), ("c1c1", "c1c1")),
        (replace(BROKEN, header=SAVED_HEADER), ("c2c2", "c2c2")),
        (replace(BROKEN, header=SAVED_HEADER), ("c1c1", "c2c2")),
        (replace(GARBAGE, header=SAVED_HEADER), ("c1c1", "c1c1")),
    ],
    ids=["no-header", "incomplete-header", "other-cluster", "two-clusters", "unreadable"],
)
def test_script_keeps_file_that_it_cannot_rebuild(file, live) -> None:
    node = create_node("3", file, MEMBER, live=live, fixable=True)
    assert node.run("3,4,5", CURRENT) == 1
    assert node.file_operations() == []


@pytest.mark.parametrize(
    ("nb", "sb", "node_ips", "code", "created"),
    [
        (MISSING, MISSING, "4", None, [CreateStandalone]),
        (replace(MISSING, header=SAVED_HEADER), MISSING, "3", None, [ArchiveFile, CreateCluster]),
        (MEMBER, MEMBER, "3", None, []),
        (MEMBER, MEMBER, "", 1, []),
        (STANDALONE, MEMBER, "3", 1, []),
        (MEMBER, MEMBER, "3,4,", 1, []),
    ],
    ids=["foreign-address", "header", "member", "no-address", "mixed", "empty-address"],
)
def test_files_select_mode_if_node_ips_has_one_address(nb, sb, node_ips, code, created) -> None:
    node = create_node("3", nb, sb)
    assert node.run(node_ips, CURRENT) == code
    assert [type(request) for request in node.file_operations()] == created
