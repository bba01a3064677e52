"""Tests for the decision whether nodes may go down, on the simulator and on input files."""

import re
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from ci.searches.state import SearchCase
from harness import executors
from harness.cluster import CENTRAL, Database, DatabaseCopy, NodeFiles
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.file_states import FileSource
from harness.cluster.preflight import FILE_NOT_VERIFIED, WARN, Acceptance, Check
from harness.cluster.run_record import DONE, STOPPED, RunRecord
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode
from harness.procedures.stop.checks import check_deletion, is_allowed
from harness.procedures.stop.live import check_live_stop
from harness.report.stop_verdict import format_stop_verdict
from tests.support.cli import SIM, TEXT, error_of, ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.known_failures import KnownFailure, stored_cases
from tests.support.maintenance.truth import Comparison, choose_state, compare, describe_state

A, B, C, D, E = ClusterSpec(members=5, versions=V1_13_OVS_3_1).node_names()


@pytest.fixture
def create_lab():
    labs = []

    def create(members: int = 3):
        labs.append(executors.create("sim", ClusterSpec(members=members, spares=1, versions=V1_16_2)))
        return labs[-1]

    yield create
    for lab in labs:
        lab.close()


def refusals(lab, *names: str) -> set[str]:
    return {check.id for check in check_live_stop(lab, names) if check.verdict == "refused"}


@pytest.mark.parametrize(("members", "stopping"), [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2)])
def test_healthy_cluster_may_stop_minority(create_lab, members: int, stopping: int) -> None:
    lab = create_lab(members)
    names = lab.spec.node_names()
    assert refusals(lab, names[-1], *names[:stopping]) == set()
    assert refusals(lab, *names[: stopping + 1]) == {"Q-STOP"}


@pytest.mark.parametrize(
    "fault",
    [Fault(FaultKind.SB_CUT, (C,)), Fault(FaultKind.ONE_WAY, (C,)), Fault(FaultKind.BRIDGE, (B, C))],
    ids=str,
)
def test_stop_is_refused_right_after_network_fault(create_lab, fault: Fault) -> None:
    lab = create_lab()
    lab.inject(fault)
    assert "Q-STOP" in refusals(lab, A)


def test_stop_is_refused_if_remaining_member_replicates_slowly(create_lab) -> None:
    lab = create_lab()
    lab.client().start()
    assert refusals(lab, B) == set()
    lab.inject(Fault(FaultKind.DELAY, (C,)))
    assert refusals(lab, B) == {"Q-STOP"}
    assert refusals(lab, C) == {"RESTART"}


def test_five_members_may_stop_one_while_another_is_down(create_lab) -> None:
    lab = create_lab(5)
    lab.inject(Fault(FaultKind.NODE_DOWN, (E,)))
    lab.sleep(90)
    assert refusals(lab, B) == set()
    assert refusals(lab, B, C) == {"Q-STOP"}
    assert refusals(lab, E) == set()


@pytest.mark.parametrize("kind", [FaultKind.NODE_DOWN, FaultKind.PAUSE], ids=str)
def test_member_that_is_down_may_reboot_only_if_others_have_quorum(create_lab, kind: FaultKind) -> None:
    lab = create_lab()
    lab.inject(Fault(kind, (C,)))
    lab.sleep(20)
    assert (refusals(lab, C), refusals(lab, B)) == (set(), {"Q-STOP"})
    lab.inject(Fault(kind, (B,)))
    lab.sleep(20)
    assert "Q-STOP" in refusals(lab, C)


@pytest.mark.parametrize("members", ["1", "2"])
@pytest.mark.parametrize("command", ["check", "apply"])
def test_accept_stall_allows_stop_in_small_cluster(command: str, members: str) -> None:
    arguments = command, "stop", A, "--backend", "sim", "--members", members
    refused = ovnswap(*arguments)
    assert (refused.exit_code, "--accept-stall" in refused.stdout) == (ExitCode.REFUSED, True)
    assert ovnswap(*arguments, "--accept-stall").exit_code == ExitCode.OK


def test_accept_stall_does_not_allow_other_quorum_losses(create_lab) -> None:
    lab = create_lab()
    assert not is_allowed(check_live_stop(lab, (A, B), accept_stall=True))
    lab.inject(Fault(FaultKind.NODE_DOWN, (C,)))
    lab.sleep(60)
    assert not is_allowed(check_live_stop(lab, (B,), accept_stall=True))


def test_node_may_be_deleted_only_if_leaders_do_not_list_it(create_lab) -> None:
    lab = create_lab()

    def may_delete(name: str) -> bool:
        return is_allowed(check_deletion(lab.view(), [lab.view().node(name)], lab.files))

    assert (may_delete(C), may_delete(D)) == (False, True)
    lab.inject(Fault(FaultKind.NODE_DOWN, (C,)))
    lab.sleep(400)
    assert not may_delete(C)
    lab.inject(Fault(FaultKind.NODE_DOWN, (B,)))
    lab.sleep(60)
    assert not may_delete(D)


def test_stop_is_refused_if_another_member_was_kicked_from_one_database(create_lab) -> None:
    lab = create_lab(5)
    lab.kick(Database.NB, A, lab.view().leader(Database.NB)[1].entry_at(lab.spec.address(E))[0].sid4)
    lab.sleep(15)
    assert "DRIFT" in refusals(lab, B)


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed", [3182, 4199, 4774], ids=["rejoins without data", "full disk", "only the label is left"]
)
def test_stop_is_refused_if_member_looks_harmless(seed: int) -> None:
    result = compare(choose_state(seed), seed=seed)
    assert (result.is_allowed, bool(result.effect.harm)) == (False, True), result


def test_node_without_member_may_stop_during_outage(create_lab) -> None:
    lab = create_lab()
    lab.inject(Fault(FaultKind.NODE_DOWN, (A, B, C)))
    lab.sleep(90)
    assert refusals(lab, lab.spec.node_names()[-1]) == set()
    assert "Q-STOP" in refusals(lab, A)


@pytest.mark.parametrize("problem", ["damaged file", "label", "address", "rollout"])
def test_stop_is_refused_if_member_might_not_return(create_lab, problem: str) -> None:
    lab = create_lab()
    if problem == "damaged file":
        lab.inject(Fault(FaultKind.NB_DAMAGED, (B,)))
    elif problem == "label":
        lab.label_node(B, lab.spec.label[0], None)
    else:
        lab.pause(CENTRAL)
    if problem == "address":
        lab.set_env("Deployment", CENTRAL, "NODE_IPS", f"{lab.spec.address(A)},{lab.spec.address(C)}")
    assert ("ROLLOUT" if problem == "rollout" else "RESTART") in refusals(lab, B)


@pytest.mark.slow
def test_check_stop_reads_collected_file(tmp_path) -> None:
    with closing(executors.create("sim", ClusterSpec(versions=V1_16_2))) as lab:
        text = create_fake_kubectl(lab, tmp_path).collect().stdout
    (path := tmp_path / "cluster.txt").write_text(text)
    assert ovnswap("check", "stop", A, str(path)).exit_code == ExitCode.OK
    assert ovnswap("check", "stop", A, B, str(path)).exit_code == ExitCode.REFUSED
    assert error_of(ovnswap("check", "stop", A, str(path), "--wait", "1m"), BadInput)
    assert error_of(ovnswap("apply", "stop", A, str(path), *SIM), BadInput)
    path.write_text(re.sub(r"(?m)^.* check-cluster .*\n", "", text, count=1))
    codes = [ovnswap("check", "stop", node, str(path)).exit_code for node in (A, B)]
    assert codes == [ExitCode.REFUSED, ExitCode.OK], "the first member's file check is missing"
    path.write_text(re.sub(r"20\d\d(?=-\d\d-\d\d)", "2021", text))
    assert ovnswap("check", "stop", A, str(path)).exit_code == ExitCode.REFUSED, "the file is too old"


def test_check_stop_refuses_pasted_output_without_file_checks() -> None:
    assert ovnswap("check", "stop", A, *TEXT).exit_code == ExitCode.REFUSED


@pytest.mark.parametrize(
    "arguments",
    [
        ("check", "stop", A),
        ("apply", "stop", A),
        ("check", "stop", "cluster.txt"),
        ("check", "stop", A, "--backend", "sim", "--wait", "soon"),
        ("apply", "stop", A, "--backend", "sim", "--hold", "5s"),
    ],
)
def test_stop_rejects_bad_arguments(arguments) -> None:
    assert ovnswap(*arguments).exit_code == ExitCode.USAGE


def evaluate_allowed_stop(result: Comparison) -> list[str]:
    """Assert that an allowed stop is harmless without ovn-northd's back-off. Return the stalls that include it."""
    if not result.is_allowed:
        return []
    assert not result.effect.lost_rows
    assert not result.effect.harm
    stall = result.effect.stall_with_backoff
    return [f"the stop was allowed, but {stall} including the back-off"] if stall else []


@pytest.mark.slow
@pytest.mark.search("check-stop", sample=100, new=2000, at_least={"allowed": 0.15, "harmful": 0.4})
def test_check_stop_never_allows_harmful_stop_in_random_states(search: SearchCase) -> None:
    state = search.keep("cluster", lambda: choose_state(search.seed))
    print(describe_state(state))
    result = compare(state, seed=search.seed)
    search.count(allowed=result.is_allowed, harmful=result.effect.harm)
    stalls = evaluate_allowed_stop(result)
    search.expect(not stalls, "".join(stalls))


@pytest.mark.slow
@pytest.mark.parametrize("failure", stored_cases("check-stop"))
def test_check_stop_refuses_stop_that_stalls_writes_over_30_seconds_including_backoff(failure: KnownFailure) -> None:
    failure.raise_if_reproduced(evaluate_allowed_stop(compare(failure.state, seed=failure.state["seed"])))


def test_stop_verdict_is_conditional_if_logged_error_has_unknown_age() -> None:
    assert format_stop_verdict([A], [Check("possible-error", WARN, "a message")], None).startswith("GO if ")
    assert format_stop_verdict([A], [], None).startswith("GO: ")


RENAMED = "ovnnb_db.db.aside-7"
OTHER_CLUSTER = DatabaseCopy(
    Database.NB, RENAMED, "0" * 36, "aaaa", 2, 900, 900, (("aaaa", ClusterSpec(versions=V1_13_OVS_3_1).address(A)),)
)


@pytest.mark.parametrize(
    ("members", "files", "expected"),
    [
        (3, NodeFiles("", ()), [True, True]),
        (3, NodeFiles("", ("ovnsb_db.db",)), [False, False]),
        (3, NodeFiles("", None), [False, True]),
        (3, NodeFiles("", (), source=FileSource.LISTING), [False, True]),
        (3, NodeFiles("", (), source=FileSource.UNCHECKED), [False, True]),
        (3, NodeFiles("", (RENAMED,)), [True, True]),
        (1, NodeFiles("", (RENAMED,)), [False, True]),
        (3, NodeFiles("", (RENAMED,), (OTHER_CLUSTER,)), [False, True]),
    ],
)
def test_deletion_depends_on_files_and_acceptance(create_lab, members, files, expected) -> None:
    view = create_lab(members).view()
    node = view.nodes[-1]
    views = view, replace(view, accepted=(Acceptance(FILE_NOT_VERIFIED, node.name),))
    inspect = {node.name: replace(files, node=node.name)}.get
    assert [is_allowed(check_deletion(item, [node], inspect)) for item in views] == expected


def test_deletion_without_listing_needs_finished_removal(create_lab) -> None:
    def may_delete(view, *runs: RunRecord) -> bool:
        return is_allowed(check_deletion(view, [view.nodes[-1]], None, runs))

    view, removal = create_lab().view(), RunRecord("1", "remove", D, state=DONE)
    assert may_delete(view, removal, RunRecord("2", "repair", A, state=DONE))
    assert not may_delete(view, replace(removal, state=STOPPED))
    assert not may_delete(view, replace(removal, procedure="documented"))
    nb, sb = (view.cluster_id(database) for database in Database)
    for procedure in ("guarded", "documented", "team:remove"):
        assert may_delete(view, replace(removal, procedure=procedure, cluster_ids=(nb, sb)))
        assert not may_delete(view, replace(removal, procedure=procedure, cluster_ids=(nb, "another")))
    assert not may_delete(view, removal, RunRecord("2", "add", D, state=DONE))
    assert not may_delete(view, removal, RunRecord("2", "recover", A, state=DONE))
    assert not may_delete(create_lab(1).view(), replace(removal, node=B))


@pytest.mark.parametrize(
    ("kind", "name", "listed", "may_stop"),
    [
        ("DaemonSet", "ovs-ovn", (), [A, B, C]),
        ("DaemonSet", "ovs-ovn", (B,), [A, C]),
        ("DaemonSet", "ovs-ovn", (D,), []),
        ("Deployment", "kube-ovn-controller", (A, B), [C]),
    ],
    ids=["Service", "one member", "no member", "write client"],
)
def test_client_drift_refuses_only_stops_that_leave_client_without_server(create_lab, kind, name, listed, may_stop):
    lab = create_lab()
    lab.set_env(kind, name, "OVN_DB_IPS", ",".join(map(lab.spec.address, listed)) or "10.96.4.2")
    lab.sleep(200)
    for node in (A, B, C):
        assert refusals(lab, node) == (set() if node in may_stop else {"DRIFT"})


def test_service_address_does_not_hide_drift_of_labels(create_lab) -> None:
    lab = create_lab()
    lab.set_env("DaemonSet", "ovs-ovn", "OVN_DB_IPS", "10.96.4.2")
    lab.label_node(D, *lab.spec.label)
    assert "DRIFT" in refusals(lab, A)
