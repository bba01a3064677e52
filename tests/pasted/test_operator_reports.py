"""Tests for output that operators paste next to the statuses: file checks, client logs, labels and extra listings."""

from pathlib import Path

import pytest
import yaml

from harness.cli.inputs.files import read_directory
from harness.cluster import DATABASES, ClusterView, Fact
from harness.cluster.preflight import REFUSED, WARN, Check
from harness.errors import BadInput, ExitCode
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures import guarded
from harness.procedures.advice.search import diagnose
from harness.procedures.membership import PlanOptions
from harness.report.status import build_status_report
from harness.report.status_text import headline
from tests.support import views
from tests.support.cli import ovnswap
from tests.support.pasted.outputs import (
    NODE_HEAD,
    NODE_ROWS,
    NODE_TABLE,
    POD_HEAD,
    POD_ROWS,
    POD_TABLE,
    PODS,
    SIDS,
    WORKER,
    deployment,
    status,
    table,
)

NB, SB = (status(database, log_end=42) for database in DATABASES)
POD_LISTING = f"$ kubectl get pod -o wide\n{POD_TABLE}"
NODE_LISTING = f"$ kubectl get node -o wide --show-labels\n{NODE_TABLE}"
STATUSES = f"$ kubectl ko nb status\n{NB}$ kubectl ko sb status\n{SB}"
CLUSTER = POD_LISTING + NODE_LISTING + STATUSES
REPLACE = ("replace", "ctl-a", "--with", WORKER[0])
NARROW_NODES = table(*(row[:5] for row in (NODE_HEAD, *NODE_ROWS)))


def read(*texts: str) -> ClusterView:
    return read_cluster([Text(f"{number}.txt", text) for number, text in enumerate(texts)], partly=True).view


def findings(*texts: str) -> dict[str, Check]:
    return {check.id: check for check in diagnose(read(*texts)) if check.id != "storage-not-asked"}


def in_pod(node: str, command: str, output: str = "") -> str:
    return f"$ kubectl exec {PODS[node]} -- {command}\n{output}"


# -- File checks --

CHECK = "ovsdb-tool check-cluster /etc/ovn/ovnnb_db.db"
GAP = "ovsdb-tool: /etc/ovn/ovnnb_db.db: record 9 with index 61 skips past expected index 58\n"
DAMAGE = {
    "in a pod": in_pod("ctl-b", CHECK, GAP),
    "on the node": "[root@ctl-b ovn]# ovsdb-tool show-log ovnsb_db.db\n"
    "ovsdb-tool: syntax error: ovnsb_db.db: 311 bytes at offset 90 have SHA-1 hash 1f but should have hash 2e\n",
    "over ssh": "$ ssh ctl-b ovsdb-tool check-cluster /etc/origin/ovn/ovnnb_db.db\n"
    "ovsdb-tool: /etc/origin/ovn/ovnnb_db.db: record 4 advances commit index to 70 but last log index is 60\n",
}


@pytest.mark.parametrize("damage", DAMAGE.values(), ids=DAMAGE)
def test_damaged_file_blocks_change_but_allows_repair(damage: str) -> None:
    text = POD_LISTING + NODE_LISTING + damage + STATUSES  # A later healthy status does not clear the damage.
    assert "plan repair ctl-b" in findings(text)["file-check-failed"].todo
    assert ovnswap("check", *REPLACE, stdin=text).exit_code == ExitCode.REFUSED
    assert ovnswap("check", "repair", "ctl-b", stdin=text).exit_code == ExitCode.OK


@pytest.mark.parametrize("text", [GAP, f"$ for p in $PODS; do kubectl exec $p -- {CHECK}; done\n{GAP}"])
def test_damage_on_unknown_node_blocks_until_every_file_passes(text: str) -> None:
    finding = findings(text + CLUSTER)["file-check-failed"]
    assert (finding.verdict, finding.hosts) == (REFUSED, ())
    assert not findings(text + CLUSTER + "".join(f"$ {command}\n" for command in finding.commands))


@pytest.mark.parametrize(("node", "is_cleared"), [("ctl-b", True), ("ctl-c", False)])
def test_later_check_clears_damage_only_on_same_node(node: str, is_cleared: bool) -> None:
    assert (not findings(CLUSTER + DAMAGE["in a pod"] + in_pod(node, CHECK))) == is_cleared


def test_new_server_id_clears_damage() -> None:
    rebuilt = STATUSES.replace(SIDS[DATABASES[0]]["ctl-b"], "7777")
    assert "file-check-failed" not in findings(CLUSTER + DAMAGE["in a pod"] + rebuilt)


@pytest.mark.parametrize(
    "text",
    [
        in_pod("ctl-b", CHECK, "/etc/ovn/ovnnb_db.db: record 5 truncates log from 9 to 8 entries\n"),
        in_pod("ctl-b", CHECK, GAP).replace("_db.db", "_db.db.aside-1"),
        in_pod("ctl-b", CHECK, GAP).replace("/etc/ovn/", "/tmp/"),
        f"$ kubectl logs {PODS['ctl-b']}\n{GAP}",
    ],
    ids=["informational", "renamed file", "copy", "startup log"],
)
def test_other_tool_output_is_not_damage(text: str) -> None:
    assert "file-check-failed" not in findings(CLUSTER + text)


def test_several_damaged_members_are_compacted_instead_of_repaired() -> None:
    finding = findings(CLUSTER + in_pod("ctl-b", CHECK, GAP) + in_pod("ctl-c", CHECK, GAP))["file-check-failed"]
    assert "ovsdb-server/compact" in finding.commands[0]


def test_unfinished_check_warns_in_plan() -> None:
    view = read(CLUSTER + in_pod("ctl-b", CHECK, "ovsdb-tool: virtual memory exhausted\n"))
    assert ("file-not-verified", WARN) in [(c.id, c.verdict) for c in guarded.remove(view, "ctl-c").checks]


# -- Installations --


@pytest.mark.parametrize(
    "command",
    [
        "$ kubectl exec {pod} -- ",
        "root@ctl-a:/kube-ovn# ",
        "$ kubectl -n kube-system exec -it {pod} -c ovn-central -- ",
    ],
)
def test_raft_on_second_network_is_recognized(command: str) -> None:
    prefix = command.format(pod=PODS["ctl-a"])
    text = POD_LISTING + "".join(
        f"{prefix}ovn-appctl -t {db.control} cluster/status {db.schema}\n{output.replace('10.44.0.', '10.55.0.')}"
        for db, output in zip(DATABASES, (NB, SB), strict=True)
    )
    assert list(findings(text)) == ["second-network"]
    assert ovnswap("plan", "remove", "ctl-c", stdin=text).exit_code == ExitCode.REFUSED


@pytest.mark.parametrize("form", ["object", "object with managedFields", "list"])
def test_plan_warns_about_owner_in_yaml(form: str) -> None:
    item = deployment()
    item["metadata"] = {
        "name": "ovn-central",
        "ownerReferences": [{"apiVersion": "kubeovn.io/v1", "controller": True, "kind": "Configuration", "name": "k"}],
        **({"managedFields": [{"apiVersion": "apps/v1", "manager": "m"}]} if "managedFields" in form else {}),
    }
    document = {"apiVersion": "v1", "items": [item], "kind": "List"} if form == "list" else item
    view = read(f"{POD_LISTING}{STATUSES}$ kubectl get deployment ovn-central -o yaml\n{yaml.safe_dump(document)}")
    [warning] = [check for check in guarded.remove(view, "ctl-c").checks if check.id == "DEPLOYMENT"]
    assert "Configuration/k" in warning.seen
    assert "--replicas=0" in warning.todo


WIDE_NODES = f"$ kubectl get node -o wide\n{table(*(row[:-1] for row in (NODE_HEAD, *NODE_ROWS)))}"


@pytest.mark.parametrize(
    "later",
    [
        f"$ kubectl get node\n{NARROW_NODES}",
        f"$ kubectl get node --show-labels\n{table(*((*row[:5], row[-1]) for row in (NODE_HEAD, *NODE_ROWS)))}",
        f"$ kubectl get node -o wide --show-labels -l kube-ovn/role=master\n{table(NODE_HEAD, *NODE_ROWS[:3])}",
    ],
    ids=["fewer columns", "other columns", "selector"],
)
def test_narrower_node_listing_keeps_earlier_addresses(later: str) -> None:
    node = read(POD_LISTING + WIDE_NODES + STATUSES + later).node(WORKER[0])
    assert node is not None
    assert node.address == WORKER[1]


def test_labels_are_not_reused_after_node_change() -> None:
    labels = f"$ kubectl get node --show-labels\n{table(*((*row[:5], row[-1]) for row in (NODE_HEAD, *NODE_ROWS)))}"
    assert read(POD_LISTING + labels + WIDE_NODES + STATUSES).knows(Fact.LABELLED)
    change = "$ kubectl label node work-d kube-ovn/role=master\n"
    assert not read(POD_LISTING + labels + change + WIDE_NODES + STATUSES).knows(Fact.LABELLED)


@pytest.mark.parametrize(("members", "verb"), [(1, "add"), (2, "add"), (3, "remove")])
def test_status_suggests_removal_only_if_cluster_is_large_enough(members: int, verb: str) -> None:
    assert f"plan {verb} NODE" in headline(build_status_report(views.healthy(members, 1).view()))[1]


def test_removal_of_only_member_suggests_addition_that_is_allowed() -> None:
    view, (member, spare) = views.healthy(1, 1).view(), views.names_of(2)
    assert all("plan add NODE --accept-stall" in check.todo for check in guarded.remove(view, member).refusals)
    assert not guarded.add(view, spare, PlanOptions(accept_stall=True)).refusals


# -- Clients, ovn-northd and leader labels --

LOG = "2031-05-04T11:22:33.444Z|00041|"
STALE = LOG + "ovsdb_cs|WARN|ssl:10.44.0.21:{}: clustered database server has stale data; trying another server\n"


@pytest.mark.parametrize(
    ("text", "reset"),
    [
        ("$ kubectl logs ovs-ovn-x7k2p\n" + STALE.format(6642), "ovn-controller sb-cluster-state-reset"),
        (in_pod("ctl-b", "tail /var/log/ovn/ovn-northd.log", STALE.format(6642)), "ovn-northd sb-cluster-state-reset"),
        (STALE.format(6641), "ovn-northd nb-cluster-state-reset"),
    ],
)
def test_stale_client_gets_matching_reset_command(text: str, reset: str) -> None:
    [finding] = findings(CLUSTER, text).values()
    assert finding.id == "stale-client"
    assert reset in finding.commands[0]


@pytest.mark.parametrize(
    "text",
    [
        in_pod("ctl-a", "tail /var/log/ovn/ovn-northd.log", f"{LOG}daemon_unix(monitor)|ERR|3 crashes: pid 412 died\n"),
        f"{LOG}util|EMER|northd/northd.c:812: assertion op->od failed in join_logical_ports()\n",
        "$ dmesg\n[9123.4] ovn-northd[412]: segfault at 8 ip 000055 sp 00007f error 4\n",
        "$ kubectl get event\n2m   Warning   Unhealthy   Readiness probe failed: ovn-northd is not running\n",
    ],
)
def test_northd_crash_is_reported(text: str) -> None:
    assert list(findings(text + CLUSTER)) == ["northd-failure"]


def test_northd_startup_message_is_not_reported() -> None:
    assert not findings(f"{CLUSTER}$ kubectl logs {PODS['ctl-a']}\n * ovn-northd is not running\n")


@pytest.mark.parametrize("holders", [(), ("ctl-b",), ("ctl-a", "ctl-c"), ("ctl-a",)])
def test_leader_label_is_compared_with_raft(holders: tuple[str, ...]) -> None:
    rows = ((*row, f"app=ovn-central,ovn-nb-leader={str(row[6] in holders).lower()}") for row in POD_ROWS)
    expected = [] if holders == ("ctl-a",) else ["leader-label"]
    assert list(findings(table((*POD_HEAD, "LABELS"), *rows) + STATUSES)) == expected


NO_LEADER = "$ kubectl ko nb status\nnb leader not exists\n"


@pytest.mark.parametrize(
    "texts",
    [(CLUSTER + NO_LEADER,), (CLUSTER, NO_LEADER), (CLUSTER + "$ kubectl ko sbctl show\nsb leader not exists\n",)],
)
def test_missing_leader_label_after_status_blocks_changes(texts: tuple[str, ...]) -> None:
    assert findings(*texts)["leader-label"].verdict == REFUSED


def test_missing_leader_label_is_superseded_by_statuses() -> None:
    assert not findings(NO_LEADER + CLUSTER)
    assert "leader-label" not in findings(CLUSTER, NO_LEADER, "".join(status(DATABASES[0], node) for node in PODS))


# -- Input forms --


@pytest.mark.parametrize(
    "prose",
    ["Can I replace the first one?", "We run v1.14.10 here. " * 15, "Thanks!", "work-d Ready since this morning"],
)
@pytest.mark.parametrize("columns", [5, 6, 11])
def test_node_table_may_be_followed_by_prose(prose: str, columns: int) -> None:
    nodes = table(*(row[:columns] for row in (NODE_HEAD, *NODE_ROWS)))
    expected = read(f"{POD_LISTING}{STATUSES}$ kubectl get node\n{nodes}").nodes
    assert read(f"{POD_LISTING}{STATUSES}$ kubectl get node\n{nodes}{prose}\n").nodes == expected


def test_unknown_log_alone_is_quoted_in_rejection() -> None:
    with pytest.raises(BadInput) as caught:
        read(f"see below\n{LOG}memory|INFO|peak resident set size grew 51%\n")
    assert "peak resident" in caught.value.why


@pytest.mark.parametrize(
    ("names", "expected"),
    [
        (["2031-05-04/a"], ["2031-05-04/a"]),
        (["notes", "run-20310504-0900/a", "run-20310504-1130/b"], ["notes", "run-20310504-1130/b"]),
        (["bundle/2031_05_04/pods/a", "bundle/.git/b"], ["bundle/2031_05_04/pods/a"]),
        (["a", "source/b"], ["a"]),
    ],
)
def test_directory_is_expanded_to_newest_dated_files(tmp_path: Path, names: list[str], expected: list[str]) -> None:
    for name in names:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(CLUSTER)
    assert read_directory(tmp_path).inputs == [tmp_path / name for name in expected]
    assert ovnswap("status", "--exit-code", str(tmp_path)).exit_code == ExitCode.OK
