"""Tests that output belongs only to the member that it names, because a repair kicks that member."""

import pytest

from harness.cluster import DATABASES, Database, Fact
from harness.cluster.preflight import REFUSED, Check
from harness.errors import BadInput, NothingToDo, Refused
from harness.pasted.merge import KnownCluster
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures import documented, guarded
from harness.procedures.advice.search import diagnose
from harness.procedures.repair import repair
from tests.support.pasted.outputs import ADDRESSES, NODE_TABLE, POD_TABLE, PODS, SIDS, status

A, B, C = ADDRESSES
NB = Database.NB
OLD_POD = "ovn-central-5c9d7-zzzzz"
ERROR = "ovsdb error: inconsistent data"
STORAGE_QUERY = f"ovn-appctl -t {NB.control} ovsdb-server/get-db-storage-status {NB.schema}"
STATUS_QUERY = f"ovn-appctl -t {NB.control} cluster/status {NB.schema}"
FILE_CHECK = "ovsdb-tool check-cluster /etc/ovn/ovnnb_db.db"
FILE_ERROR = "ovsdb-tool: ovsdb error: unexpected file format\n"
LISTINGS = f"$ kubectl get pod -o wide\n{POD_TABLE}$ kubectl get node -o wide --show-labels\n{NODE_TABLE}"
STATUSES = "".join(
    f"$ kubectl exec {pod} -- ovn-appctl -t {db.control} cluster/status {db.schema}\n{status(db, node, log_end=42)}"
    for node, pod in PODS.items()
    for db in DATABASES
)
CLUSTER = LISTINGS + STATUSES
DAMAGE = pytest.mark.parametrize(
    ("query", "output"), [(STORAGE_QUERY, f"status: {ERROR}\n"), (FILE_CHECK, FILE_ERROR)], ids=["storage", "file"]
)


def read(text: str) -> KnownCluster:
    return read_cluster([Text("input", text)], partly=True)


def find_refusals(text: str) -> list[Check]:
    return [check for check in diagnose(read(text).view) if check.verdict == REFUSED]


def find_repairable(text: str) -> list[str]:
    """Return the nodes whose repair is allowed with the most permissive options."""
    view, nodes = read(text).view, []
    for node in ADDRESSES:
        try:
            plan = repair(view, node, reconcile=True, accept_stall=True)
        except NothingToDo, Refused:
            continue
        if not plan.refusals:
            nodes.append(node)
    return nodes


def assert_unidentified(text: str) -> None:
    refusals = find_refusals(text)
    assert refusals
    for check in refusals:
        assert check.id in ("inconsistent-data", "file-check-failed")
        assert (check.hosts, check.forbids_all, bool(check.commands)) == ((), True, True)
    assert find_repairable(text) == []


def dbstatus(pod: str, nb: str = "ok") -> str:
    return f"$ kubectl ko nb dbstatus\nget dbstatus in pod {pod}\nnb db status status: {nb}\nsb db status status: ok\n"


@pytest.mark.parametrize(
    "error", [ERROR, "No space left on device", "ovnnb_db.db is standalone", "ovnnb_db.db belongs to another cluster"]
)
def test_storage_error_of_replaced_pod_has_no_member(error: str) -> None:
    assert_unidentified(CLUSTER + dbstatus(OLD_POD, error))


@pytest.mark.parametrize("command", ["", "$ kubectl ko nb dbstatus | grep -v pod\n"], ids=["no command", "grep"])
def test_storage_error_without_any_heading_has_no_member(command: str) -> None:
    healthy = "nb db status status: ok\nsb db status status: ok\n"
    assert find_refusals(CLUSTER + command + healthy) == []
    assert_unidentified(f"{CLUSTER}{command}nb db status status: {ERROR}\n{healthy}")


def test_healthy_storage_of_replaced_pod_neither_blocks_nor_clears() -> None:
    assert find_refusals(CLUSTER + dbstatus(OLD_POD)) == []
    assert find_repairable(CLUSTER + dbstatus(PODS[A], ERROR) + dbstatus(OLD_POD)) == [A]


def test_unidentified_damage_blocks_repair_of_identified_damage() -> None:
    text = CLUSTER + dbstatus(PODS[B], ERROR)
    assert find_repairable(text) == [B]
    assert find_repairable(text + dbstatus(OLD_POD, ERROR)) == []


def test_unidentified_damage_is_superseded_only_by_later_results_of_all_servers() -> None:
    text = CLUSTER + dbstatus(OLD_POD, ERROR) + dbstatus(PODS[A]) + dbstatus(PODS[B])
    assert_unidentified(text)
    assert read(text).unread == ()
    text += dbstatus(PODS[C])
    assert find_refusals(text) == []
    assert [item.text for item in read(text).unread] == [f"status: {ERROR}"]


@pytest.mark.parametrize(("statuses", "hosts"), [(status(NB), ()), (STATUSES, (ADDRESSES[C],))], ids=["bare", "named"])
def test_pod_is_identified_only_by_own_status_without_pod_list(statuses: str, hosts: tuple[str, ...]) -> None:
    refusals = find_refusals(statuses + dbstatus(PODS[C], ERROR))
    assert [check.hosts for check in refusals if check.id == "inconsistent-data"] == [hosts]


def test_unidentified_damage_is_reported_without_raft_status() -> None:
    assert "inconsistent-data" in {check.id for check in find_refusals(LISTINGS + dbstatus(OLD_POD, ERROR))}


@DAMAGE
@pytest.mark.parametrize(
    "command",
    [
        "$ {0}",
        "root@bastion:~# {0}",
        "$ kubectl exec deploy/ovn-central -- {0}",
        f"root@{B}:~# k3s kubectl exec {OLD_POD} -- {{0}}",
        f"root@{B}:~# kc exec $POD -- {{0}}",
        f"root@{B}:~# tsh ssh {C} {{0}}",
        f"$ ssh {B} kubectl exec {OLD_POD} -- {{0}}",
        f"$ ssh {B} ssh {C} {{0}}",
        f"$ kubectl exec {PODS[B]} -- {{0}}; kubectl exec {PODS[C]} -- {{0}}",
    ],
)
def test_damage_has_no_member_if_command_does_not_identify_one(command: str, query: str, output: str) -> None:
    assert_unidentified(f"{CLUSTER}{command.format(query)}\n{output}")


@DAMAGE
@pytest.mark.parametrize(
    "command",
    [
        f"root@{B}:~# {{0}}",
        f"root@{B}:~# crictl exec 4f2a {{0}}",
        f"root@{A}:~# ssh {B} {{0}}",
        f"root@{A}:~# k3s kubectl exec {PODS[B]} -- {{0}}",
        f"$ kubectl exec {PODS[B]} -- {{0}}; kubectl exec {PODS[B]} -- {{0}}",
    ],
)
def test_damage_is_repairable_if_command_identifies_member(command: str, query: str, output: str) -> None:
    assert find_repairable(f"{CLUSTER}{command.format(query)}\n{output}") == [B]


def test_file_error_that_fits_both_databases_is_resolved_by_suggested_checks() -> None:
    text = f"{CLUSTER}root@{B}:~# {FILE_CHECK}; {FILE_CHECK.replace('nb_db', 'sb_db')}\n{FILE_ERROR}"
    assert_unidentified(text)
    commands = [command for check in find_refusals(text) for command in check.commands]
    assert find_refusals(text + "".join(f"$ {command}\n" for command in commands)) == []
    for command in commands:
        text += f"$ {command}\n"
        if PODS[B] in command and NB.file in command:
            text += FILE_ERROR
    assert find_repairable(text) == [B]


@pytest.mark.parametrize(
    ("heading", "block"),
    [
        ("get dbstatus in pod {}\n", "nb db status status: {}\nsb db status status: ok\n"),
        ("Database storage on {}\n", "status: {}\nstatus: ok\n"),
    ],
)
def test_damage_without_heading_does_not_belong_to_previous_pod(heading: str, block: str) -> None:
    text = f"{CLUSTER}$ kubectl ko db health\n{heading.format(PODS[B])}{block.format('ok')}"
    assert_unidentified(text + block.format(ERROR))
    assert find_repairable(text + heading.format(PODS[C]) + block.format(ERROR)) == [C]


def test_status_without_command_does_not_belong_to_previous_pod() -> None:
    text = f"{CLUSTER}$ kubectl exec {PODS[B]} -- {STATUS_QUERY}\n{status(NB, B)}"
    text += status(NB, C, storage=ERROR)
    assert find_repairable(text) == [C]


@pytest.mark.parametrize(("pod", "repairable"), [(OLD_POD, []), (PODS[C], [C])])
def test_failed_query_does_not_belong_to_host_that_ran_kubectl(pod: str, repairable: list[str]) -> None:
    text = f"{CLUSTER}root@{B}:~# k3s kubectl exec {pod} -- {STATUS_QUERY}\nunknown cluster\n"
    assert find_repairable(text) == repairable
    assert bool(read(text).view.remarks) == (pod == OLD_POD)


@pytest.mark.parametrize(("server_id", "storage"), [("f9f9", None), (SIDS[NB][C], ERROR)])
def test_rebuilt_member_does_not_inherit_storage_error(server_id: str, storage: str | None) -> None:
    old = status(NB, C, storage=ERROR, term=2).replace(SIDS[NB][C], server_id)
    assert dict(read(LISTINGS + old + status(NB)).view.statuses(NB))[C].storage == storage


@pytest.mark.parametrize(("pod", "nodes"), [(OLD_POD, []), (PODS[C], [C])])
def test_listing_does_not_belong_to_host_that_ran_kubectl(pod: str, nodes: list[str]) -> None:
    text = f"{CLUSTER}root@{B}:~# k3s kubectl exec {pod} -- ls /etc/ovn\novnnb_db.db\n"
    assert list(read(text).files or ()) == nodes


def node_output(hostname: str, directory: str = "/etc/origin/ovn") -> str:
    return f"$ ovnswap-node-files\nhostname: {hostname}\ndirectory: {directory}\nend of node files\n"


def test_node_output_from_other_domain_is_rejected() -> None:
    text = CLUSTER.replace(B, f"{B}.prod")
    for hostname in (B, f"{B}.prod"):
        assert list(read(text + node_output(hostname)).files) == [f"{B}.prod"]
    with pytest.raises(BadInput, match=f"{B}.staging"):
        read(text + node_output(f"{B}.staging"))


def test_plan_does_not_move_files_in_only_listed_directory() -> None:
    view = read(f"{CLUSTER}$ ssh {B} ls /root/ovn-backup\novnnb_db.db\n{dbstatus(PODS[B], ERROR)}").view
    assert not view.knows(Fact.DIRECTORY)
    for plan in (guarded.remove(view, B), documented.remove(view, B), repair(view, B)):
        assert not plan.refusals
        assert [line for step in plan.steps for line in step.commands(view) if "/root/ovn-backup" in line] == []


@pytest.mark.parametrize(("directory", "is_inspected"), [("/srv/ovn", True), ("/etc/origin/ovn", False)])
def test_node_output_counts_only_for_listed_directory(directory: str, is_inspected: bool) -> None:
    text = f"{CLUSTER}$ ssh {B} ls /srv/ovn\novnnb_db.db\n{node_output(B, directory)}"
    assert read(text).files[B].is_inspected is is_inspected
