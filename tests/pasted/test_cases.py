"""Tests for pasted output from real-world situations. Each input is either parsed correctly or rejected."""

import re
from dataclasses import replace

import pytest

from harness.cluster import Database, Fact, ServerEntry, health
from harness.cluster.problems import NO_LEADER
from harness.cluster.raft_status import render
from harness.errors import BadInput
from harness.pasted.merge import KnownCluster
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from tests.support.messages import mentions
from tests.support.pasted.outputs import (
    ADDRESSES,
    NB,
    NODE_HEAD,
    NODE_ROWS,
    NODE_TABLE,
    POD_HEAD,
    POD_ROWS,
    POD_TABLE,
    PODS,
    SB,
    SIDS,
    node_row,
    pod_row,
    server,
    status,
    table,
)
from tests.support.paths import TRANSCRIPTS_DIR

POD_PREFIX = "ovn-central-5c9d7-"


def read(*texts: str, **options) -> KnownCluster:
    return read_cluster([Text(f"file {n}", text) for n, text in enumerate(texts, 1)], **options)


def assert_rejected(pattern: str, *texts: str) -> BadInput:
    with pytest.raises(BadInput) as caught:
        read(*texts)
    assert re.search(pattern, caught.value.seen), caught.value.seen
    assert caught.value.todo
    return caught.value


# -- servers ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("follower", ["ctl-b", "ctl-c"])
def test_leader_is_inferred_from_follower_status(follower: str) -> None:
    view = read(POD_TABLE, status(Database.NB, follower), SB).view
    leader = view.leader(Database.NB)
    assert leader is not None
    assert leader[0] == "ctl-a"
    report = view.report(Database.NB, "ctl-a")
    assert report is not None
    assert report.derived
    assert not any(problem.symptom == NO_LEADER for problem in health.leader_problems(view, Database.NB))


def test_highest_term_determines_leader_if_followers_disagree() -> None:
    old = status(Database.NB, "ctl-b").replace("Leader: a1a1", "Leader: c1c1")
    assert read(POD_TABLE, status(Database.NB, "ctl-c", term=4), old, SB).view.leader(Database.NB)[0] == "ctl-a"


def leader_status_with_ages(**ages: int) -> str:
    """Return the nb leader's status, with the given age in milliseconds for each node's last message."""
    entries = []
    for entry in server(Database.NB, "ctl-a").servers:
        node = next(node for node, sid in SIDS[Database.NB].items() if sid == entry.nickname)
        entries.append(entry._replace(last_msg_ms=ages.get(node.replace("-", "_"), entry.last_msg_ms)))
    return status(Database.NB, servers=tuple(entries))


@pytest.mark.parametrize(
    ("ages", "unresponsive_node"),
    [
        ({"ctl_b": 1500, "ctl_c": 1600}, ""),
        ({"ctl_b": 1700, "ctl_c": 9196}, "ctl-c"),
        ({"ctl_b": 200, "ctl_c": 3300}, "ctl-c"),
        ({"ctl_b": 5000, "ctl_c": 20}, "ctl-b"),
        ({"ctl_b": 4200, "ctl_c": 4300}, ""),
    ],
)
def test_member_is_unresponsive_after_missed_heartbeats(ages: dict[str, int], unresponsive_node: str) -> None:
    view = read(POD_TABLE, leader_status_with_ages(**ages), SB).view
    assert {node for node in ADDRESSES if view.report(Database.NB, node) is None} == (
        {unresponsive_node} if unresponsive_node else set()
    )


FIELDS_ADDED_IN_OVS_2_15 = re.compile(r"Last Election.*\n|Disconnections.*\n| last msg \d+ ms ago")


def test_liveness_is_inferred_without_message_times_before_ovs_2_15() -> None:
    """These versions do not report message times, so a member counts as alive if it is connected and caught up."""
    nb, sb = (FIELDS_ADDED_IN_OVS_2_15.sub("", text) for text in (NB, SB))
    known = read(POD_TABLE, nb, sb)
    assert len(known.view.reports) == 6
    assert any(mentions(assumption, "OVS", "2.15") for assumption in known.assumptions)
    disconnected = nb.replace("<-c1c1 ->c1c1", "(->c1c1)")
    assert read(POD_TABLE, disconnected, sb).view.report(Database.NB, "ctl-c") is None
    lagging = re.sub(r"(c1c1 at.*match_index=)40", r"\g<1>0", nb)
    assert read(POD_TABLE, lagging, sb).view.report(Database.NB, "ctl-c") is None


def test_storage_status_is_known_once_every_pod_reports_it() -> None:
    def read_with_storage(*states: str) -> KnownCluster:
        lines = [
            f"pod/{pod} {db} status: {state}\n"
            for db in Database
            for pod, state in zip(PODS.values(), states, strict=True)
        ]
        return read(POD_TABLE, NB, SB, "".join(lines))

    assert not read(POD_TABLE, NB, SB).view.knows(Fact.STORAGE)
    assert read_with_storage("ok", "ok", "ok").view.knows(Fact.STORAGE)
    view = read_with_storage("ok", "ovsdb error: inconsistent data", "ok").view
    damaged = [node for node, status in view.statuses(Database.SB) if status.storage != "ok"]
    assert damaged == ["ctl-b"]


def test_error_is_attributed_to_pod_named_above_it() -> None:
    follower_status = status(Database.NB, "ctl-b")
    error = 'error: unable to upgrade connection: container not found ("ovn-central")'
    output = (
        f"pod/{PODS['ctl-a']} nb\n{error}\npod/{PODS['ctl-b']} nb\n{follower_status}pod/{PODS['ctl-c']} nb\n{error}\n"
    )
    known = read(POD_TABLE, output, SB)
    assert known.unread == ()
    reports = {node: known.view.report(Database.NB, node) for node in ADDRESSES}
    assert {node: report.error for node, report in reports.items() if report is not None and report.error} == {
        "ctl-a": error,
        "ctl-c": error,
    }


def test_wrapped_angle_bracket_is_not_treated_as_quote_marker() -> None:
    row = next(line for line in POD_TABLE.splitlines() if line.endswith("<none>"))
    wrapped = POD_TABLE.replace(row, f"{row[:-1]}\n>")
    assert [pod.name for pod in read(wrapped, NB, SB).view.pods] == [
        pod.name for pod in read(POD_TABLE, NB, SB).view.pods
    ]


def test_servers_with_different_cluster_id_are_kept_separate() -> None:
    alone = server(Database.NB, "ctl-c", leader="ctl-c", cluster_id="77770000-1111-4222-8333-444455556666", term=1)
    alone = replace(alone, servers=alone.servers[2:], connections=())
    view = read(POD_TABLE, NB, SB, render(alone)).view
    assert {node for node, _ in view.leaders(Database.NB)} == {"ctl-a", "ctl-c"}
    assert view.report(Database.NB, "ctl-b") is not None, "the leader of its own cluster is in contact with it"


def test_status_is_accepted_if_stale_member_shares_address_and_has_no_connection() -> None:
    leader = server(Database.NB, "ctl-a")
    for node in ("ctl-a", "ctl-c"):
        address = next(entry.address for entry in leader.servers if entry.nickname == SIDS[Database.NB][node])
        stale_member = ServerEntry("9999", "9999", address, next_index=41, match_index=0)
        view = read(POD_TABLE, render(replace(leader, servers=(*leader.servers, stale_member))), SB).view
        assert len(view.leader(Database.NB)[1].servers) == 4


def test_status_is_accepted_if_stale_member_shares_connection_with_placeholder_id() -> None:
    """The follower joined through that address, so its outgoing connection still has the placeholder ID 0000."""
    follower = server(Database.NB, "ctl-b")
    peer_id = SIDS[Database.NB]["ctl-c"]
    address = next(entry.address for entry in follower.servers if entry.nickname == peer_id)
    links = tuple(
        link._replace(nickname="0000") if link.outgoing and link.nickname == peer_id else link
        for link in follower.connections
    )
    with_stale_member = replace(
        follower, servers=(*follower.servers, ServerEntry("9999", "9999", address)), connections=links
    )
    view = read(POD_TABLE, NB, render(with_stale_member), SB).view
    assert {node for node, _ in view.statuses(Database.NB)} >= {"ctl-a", "ctl-b"}
    truncated = replace(with_stale_member, connections=tuple(link for link in links if link.nickname != "0000"))
    assert_rejected("file 3, line 1: .*incomplete: Connections:", POD_TABLE, NB, render(truncated), SB)


def test_status_of_joining_server_is_parsed() -> None:
    joining = server(Database.NB, "ctl-c", status="joining cluster", term=0, remotes=("tcp:[10.44.0.21]:6643",))
    joining = replace(joining, leader="unknown", vote="unknown", servers=(), cluster_id=None)
    view = read(POD_TABLE, NB, SB, render(joining)).view
    report = view.report(Database.NB, "ctl-c")
    assert report is not None
    assert report.status == joining


@pytest.mark.parametrize(
    "storage_error", ["ovsdb error: inconsistent data", "ovsdb error: /etc/ovn/ovnnb_db.db: I/O error"]
)
def test_storage_error_is_attributed_to_its_server(storage_error: str) -> None:
    bad = NB.replace("status: ok", f"status: {storage_error}")
    assert read(POD_TABLE, bad, SB).view.leader(Database.NB)[1].storage == storage_error
    command = f"$ kubectl exec -n x {PODS['ctl-a']} -- ovn-appctl -t /var/run/ovn/ovnnb_db.ctl"
    storage_output = f"{command} ovsdb-server/get-db-storage-status OVN_Northbound\nstatus: {storage_error}\n"
    assert (
        read(POD_TABLE, NB.replace("status: ok\n", ""), SB, storage_output).view.leader(Database.NB)[1].storage
        == storage_error
    )


@pytest.mark.parametrize(
    "error",
    [
        "unknown cluster\novn-appctl: /var/run/ovn/ovnnb_db.ctl: server returned an error",
        'ovn-appctl: cannot connect to "/var/run/ovn/ovnnb_db.ctl" (Connection refused)',
    ],
)
def test_error_instead_of_status_is_recorded_for_queried_pod(error: str) -> None:
    command = f"kubectl -n x exec {PODS['ctl-c']} -c ovn-central -- ovn-appctl cluster/status OVN_Northbound"
    report = read(POD_TABLE, NB, SB, f"# {command}\n{error}\n").view.report(Database.NB, "ctl-c")
    assert report is not None
    assert (report.status, report.error) == (None, error.partition("\n")[0])
    unattributed = read(POD_TABLE, NB, SB, f"# kubectl ko nb status\n{error}\n")
    assert [remark.line for remark in unattributed.view.remarks] == [error.partition("\n")[0]]


def test_file_with_only_error_does_not_invalidate_other_files() -> None:
    text = '[2031-03-14 09:26:53] error: unable to upgrade connection: container not found ("ovn-central")\n'
    (remark,) = read(POD_TABLE, NB, SB, text).view.remarks
    assert (remark.place, remark.outdated) == ("file 4, line 1", ())
    assert_rejected("file 3, line 1: .*: error: unable to upgrade", POD_TABLE, NB, text)


def test_input_without_sb_status_is_rejected_unless_all_servers_returned_errors() -> None:
    command = "$ kubectl exec {} -- ovn-appctl cluster/status OVN_Southbound\nunknown cluster\n"
    assert_rejected("sb server .*: unknown cluster", POD_TABLE, NB, command.format(PODS["ctl-b"]))
    view = read(POD_TABLE, NB, "".join(command.format(pod) for pod in PODS.values())).view
    assert [report.error for report in view.reports if report.database is Database.SB] == ["unknown cluster"] * 3


@pytest.mark.parametrize("database", list(Database))
@pytest.mark.parametrize("missing_line", [-2, -3, -4])
def test_status_with_missing_server_line_is_rejected(database: Database, missing_line: int) -> None:
    lines = status(database).splitlines(keepends=True)
    del lines[missing_line]
    other = SB if database is Database.NB else NB
    assert_rejected("file 2, line 1: .*incomplete: Servers:", POD_TABLE, "".join(lines), other)


# -- pods ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "state", ["ContainerStatusUnknown", "Error", "Completed", "Evicted", "Terminated", "NodeShutdown", "Failed"]
)
@pytest.mark.parametrize("first", [True, False])
def test_terminated_pods_are_not_counted_as_replicas(state: str, first: bool) -> None:
    terminated = pod_row(f"{POD_PREFIX}zzzzz", "ctl-b", "10.44.0.22", state, "40d")
    rows = (terminated, *POD_ROWS) if first else (*POD_ROWS, terminated)
    view = read(table(POD_HEAD, *rows), NB, SB).view
    assert view.workloads[0].replicas == 3
    assert [pod.reason for pod in view.pods if not pod.active] == [state]
    assert view.central_pod("ctl-b").name == PODS["ctl-b"]


def test_failing_pod_counts_as_active_but_not_ready() -> None:
    for state in ("CrashLoopBackOff", "Error", "Completed", "ImagePullBackOff"):
        rows = (*POD_ROWS[:2], pod_row(PODS["ctl-c"], "ctl-c", "10.44.0.23", state))
        pod = read(table(POD_HEAD, *rows), NB, SB).view.pods[2]
        assert (pod.active, pod.ready, pod.reason) == (True, False, state)


def test_replacement_for_drained_pod_has_no_node() -> None:
    rows = (
        *POD_ROWS[:2],
        pod_row(PODS["ctl-c"], "ctl-c", "10.44.0.23", "Terminating"),
        pod_row(f"{POD_PREFIX}zzzzz", "<none>", "<none>", "Pending", "5m"),
    )
    view = read(table(POD_HEAD, *rows), leader_status_with_ages(ctl_c=900_000), SB, NODE_TABLE).view
    assert [(pod.node, pod.terminating, pod.reason) for pod in view.pods[2:]] == [
        ("ctl-c", True, ""),
        (None, False, "Pending"),
    ]


def test_new_node_address_is_taken_from_its_pod() -> None:
    rows = (*POD_ROWS[:2], pod_row(PODS["ctl-c"], "ctl-c", "10.44.0.77", "CrashLoopBackOff"))
    statuses = leader_status_with_ages(ctl_c=900_000), re.sub(r"(c2c2 at.*last msg) \d+", r"\1 900000", SB)
    view = read(table(POD_HEAD, *rows), *statuses).view
    assert view.node("ctl-c").address == "10.44.0.77"
    assert "10.44.0.23" in health.member_hosts(view, Database.NB)


@pytest.mark.parametrize("missing_row", [0, 1, 2])
def test_pod_listing_with_missing_row_is_rejected(missing_row: int) -> None:
    rows = [row for n, row in enumerate(POD_ROWS) if n != missing_row]
    address = list(ADDRESSES.values())[missing_row]
    assert_rejected(f"no ovn-central pod .*{address}", table(POD_HEAD, *rows), NB, SB)


def test_truncated_node_name_is_rejected() -> None:
    truncated = POD_TABLE.replace("ctl-c   <none>           <none>", "ctl")
    assert_rejected("file 1, line 4", truncated, NB, SB)
    without_head = "".join(truncated.splitlines(keepends=True)[1:])
    assert_rejected("10.44.0.23 .* ctl-c .* ctl .*", without_head, NB, SB, NODE_TABLE)


# -- nodes -----------------------------------------------------------------------------------------------------------


def test_member_stays_in_node_ips_after_node_object_is_deleted() -> None:
    statuses = leader_status_with_ages(ctl_c=900_000), re.sub(r"(c2c2 at.*last msg) \d+", r"\1 900000", SB)
    nodes = table(NODE_HEAD, *NODE_ROWS[:2], NODE_ROWS[3])
    view = read(table(POD_HEAD, *POD_ROWS[:2]), *statuses, nodes).view
    assert [node.name for node in view.nodes] == ["ctl-a", "ctl-b", "work-d"]
    assert "10.44.0.23" in view.node_ips


def test_custom_node_label_is_not_guessed() -> None:
    labels = "node-role.kubernetes.io/control-plane=,kubernetes.io/os=linux"
    view = read(POD_TABLE, NB, SB, table(NODE_HEAD, *(node_row(n, a, labels) for n, a in ADDRESSES.items()))).view
    assert {Fact.LABEL, Fact.DIRECTORY} <= view.unknown
    assert len(view.labelled()) == 3, "the default label is assumed instead"


def test_nodes_without_address_are_reported_as_unread() -> None:
    narrow = "NAME STATUS ROLES AGE VERSION\n" + "".join(
        f"{n} Ready <none> 9d v1.29.4\n" for n in (*ADDRESSES, "work-d")
    )
    known = read(POD_TABLE, NB, SB, narrow)
    assert [node.name for node in known.view.nodes] == list(ADDRESSES)
    assert not known.view.knows(Fact.NODES)
    assert [(entry.text, entry.line) for entry in known.unread] == [("work-d", 5)]


# -- Versions, addresses and files ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "text",
    [
        "NODE_IPS: 10.44.0.22,10.44.0.21,10.44.0.23",
        'NODE_IPS="10.44.0.22,10.44.0.21,10.44.0.23"',
        "      NODE_IPS:                    10.44.0.22,10.44.0.21,10.44.0.23",
        "        - name: NODE_IPS\n          value: 10.44.0.22,10.44.0.21,10.44.0.23",
        '"name": "NODE_IPS",\n"value": "10.44.0.22,10.44.0.21,10.44.0.23"',
        "- NODE_IPS=10.44.0.22, 10.44.0.21, 10.44.0.23",
        "$ kubectl get deploy -o jsonpath='{..[?(@.name==\"NODE_IPS\")].value}'\n10.44.0.22,10.44.0.21,10.44.0.23",
    ],
)
def test_node_ips_is_parsed_in_every_format(text: str) -> None:
    view = read(POD_TABLE, NB, SB, text + "\n").view
    assert view.node_ips == ("10.44.0.22", "10.44.0.21", "10.44.0.23")
    assert view.knows(Fact.NODE_IPS)


def test_node_ips_is_not_taken_from_command_or_pod_description() -> None:
    for text in (
        '$ kubectl set env deployment/ovn-central NODE_IPS="10.44.0.22"\ndeployment.apps/ovn-central env updated\n',
        f"$ kubectl describe pod {PODS['ctl-a']}\n  NODE_IPS: 10.44.0.22\n",
    ):
        assert not read(POD_TABLE, NB, SB + text).view.knows(Fact.NODE_IPS)


def test_conflicting_node_ips_values_are_rejected() -> None:
    error = assert_rejected(
        "file 5, line 1: NODE_IPS", POD_TABLE, NB, SB, "NODE_IPS: 10.44.0.21", "NODE_IPS: 10.44.0.22"
    )
    assert "file 4, line 1" in error.seen


@pytest.mark.parametrize(
    ("text", "kubernetes"),
    [
        ("Client Version: v1.31.0\nKustomize Version: v5.4.2\nServer Version: v1.28.9\n", (1, 28)),
        ('Server Version: version.Info{Major:"1", Minor:"20", GitVersion:"v1.20.15", GitCommit:"8"}\n', (1, 20)),
        ('{"clientVersion": {"gitVersion": "v1.31.0"}, "serverVersion": {"gitVersion": "v1.30.1+k3s1"}}\n', (1, 30)),
    ],
)
def test_kubernetes_server_version_is_parsed(text: str, kubernetes: tuple[int, int]) -> None:
    view = read(POD_TABLE, NB, SB, text).view
    assert view.versions.kubernetes == kubernetes
    assert view.knows(Fact.KUBERNETES)


def test_kube_ovn_and_ovs_versions_are_parsed() -> None:
    text = (
        "$ kubectl get deploy -o wide\novn-central 3/3 3 3 90d ovn-central docker.io/kubeovn/kube-ovn:v1.12.30 app=x\n"
    )
    text += "$ ovsdb-server --version\novsdb-server (Open vSwitch) 3.1.2\n"
    view = read(POD_TABLE, NB, SB, text).view
    assert (view.versions.kube_ovn, view.versions.ovs) == ("v1.12.30", "3.1.2")
    daemonset = view.workload("ovs-ovn")
    assert daemonset is not None
    assert daemonset.strategy == "RollingUpdate", "this is the installer's default since v1.12.0"


@pytest.mark.parametrize(("release", "strategy"), [("v1.11.24", "OnDelete"), ("v1.12.0", "RollingUpdate")])
def test_assumed_ovs_ovn_strategy_follows_release(release: str, strategy: str) -> None:
    text = f"$ kubectl get deploy -o wide\novn-central 3/3 3 3 90d ovn-central kubeovn/kube-ovn:{release} app=x\n"
    assert read(POD_TABLE, NB, SB, text).view.workload("ovs-ovn").strategy == strategy


LONG_LISTING = """\
total 2316
drwxr-xr-x 2 nobody nogroup   4096 Mar  1 09:00 .
-rw-r----- 1 nobody nogroup 903402 Mar  1 09:00 ovnnb_db.db
-rw-r----- 1 nobody nogroup    412 Mar  1 09:00 ovnnb_db.hdr
"""


@pytest.mark.parametrize("output", [LONG_LISTING, "ovnnb_db.db  ovnnb_db.hdr\n", "ovnnb_db.db\novnnb_db.hdr\n"])
@pytest.mark.parametrize(
    "command",
    [f"kubectl exec {PODS['ctl-b']} -- ls -la /etc/ovn", "ssh root@ctl-b ls /srv/ovn", "ssh 10.44.0.22 ls /srv/ovn/"],
)
def test_directory_listing_is_attributed_to_its_node(command: str, output: str) -> None:
    known = read(POD_TABLE, NB, SB, f"$ {command}\n{output}$ \n")
    assert known.files is not None
    assert known.files["ctl-b"].names == ("ovnnb_db.db", "ovnnb_db.hdr")
    assert not known.view.knows(Fact.DIRECTORY), "only the Deployment shows which directory the servers use"
    assert known.view.directory == "/etc/origin/ovn"


# -- Output from different points in time -----------------------------------------------------------------------------

LATER_POD_TABLE = table(
    POD_HEAD,
    *(pod_row(f"{POD_PREFIX}new0{n}", node, address, age="3m") for n, (node, address) in enumerate(ADDRESSES.items())),
)


def test_later_pod_listing_in_session_takes_precedence() -> None:
    log = f"$ kubectl get pod -o wide\n{POD_TABLE}$ kubectl get pod -o wide\n{LATER_POD_TABLE}"
    assert {pod.name[-5:-1] for pod in read(log, NB, SB).view.pods} == {"new0"}


def test_pod_ages_determine_which_listing_is_newer() -> None:
    older = POD_TABLE.replace("12d", "11d").replace("1/1", "0/1")
    for texts in ((older, POD_TABLE), (POD_TABLE, older)):
        assert all(pod.ready for pod in read(*texts, NB, SB).view.pods)


def test_listing_truncated_inside_node_names_is_rejected() -> None:
    """After truncation, all nodes appear to have the same name."""
    end = POD_TABLE.index("ctl-a") - POD_TABLE.rindex("\n", 0, POD_TABLE.index("ctl-a")) + 2
    truncated = "".join(f"{line[:end]}\n" for line in POD_TABLE.splitlines())
    error = assert_rejected("node ctl .*10.44.0.21 .*10.44.0.22", truncated, NB, SB)
    assert mentions(error.why, "truncated")
    assert ">FILE" in error.todo


def test_contradictory_pod_listings_are_rejected() -> None:
    error = assert_rejected(
        "file 2, line 2: this pod listing differs from the one at file 1, line 2", POD_TABLE, LATER_POD_TABLE, NB, SB
    )
    assert "get pod -o wide" in error.todo


def test_newer_cluster_file_supersedes_older_one() -> None:
    """The newer file has no status from a dead server, so merging the files would make that server appear alive."""
    older = (TRANSCRIPTS_DIR / "clusters" / "version-1.txt").read_text()
    dead = re.compile(r"(\$ kubectl \S+ \S+ exec ovn-central-9jtm5fs6dv-kbvzx .*\n)(?:[^$].*\n|\n)*")
    newer = dead.sub("", older).replace("2026-11-24T09:30:00Z", "2026-11-24T09:51:00Z", 1)
    alone = read_cluster([Text("newer", newer)])
    for texts in ([Text("older", older), Text("newer", newer)], [Text("newer", newer), Text("older", older)]):
        both = read_cluster(texts)
        assert both.view == alone.view
        assert [(entry.name, entry.text) for entry in both.unread] == [("older", "2026-11-24 09:30:00 UTC")]
    assert alone.view != read_cluster([Text("older", older)]).view


def test_status_overrides_error_from_same_server_only_if_it_shows_no_leader() -> None:
    error = "$ kubectl exec POD -- ovn-appctl -t /run/ovn/ovnsb_db.ctl cluster/status OVN_Southbound\n"
    error = (
        error.replace("POD", PODS["ctl-b"]) + 'ovn-appctl: cannot connect to "/run/ovn/ovnsb_db.ctl" (No such file)\n'
    )
    following = status(Database.SB, "ctl-b")
    leaderless = re.sub("Leader: .*", "Leader: unknown", following)
    for texts in ((error, leaderless), (leaderless, error)):
        report = read(POD_TABLE, NB, *texts).view.report(Database.SB, "ctl-b")
        assert report is not None
        assert report.status is not None
    assert_rejected("sb server .*: ovn-appctl: cannot connect", POD_TABLE, NB, error, following)
