"""``verify`` and ``status`` after changes that an export has made, finished or reversed."""

import json
import tempfile
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster import CENTRAL, DATABASES, Database, Versions, health, run_record
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.run_record import DONE, RUNNING, STOPPED, RunRecord
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.export.script import render_script
from harness.procedures.custom.own_steps import PendingSteps
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import RunCommand
from harness.runner import run
from harness.tape import Tape
from tests.support.operations.operators import LEASE, Operators
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import PlanOperator
from tests.support.truth.terminal import Terminal
from tests.support.views import LABEL, names_of

pytestmark = pytest.mark.slow

A, B, C, D = names_of(4)
APPLY = ("--yes", "--no-write-probe")
SPEC = ClusterSpec(members=3, spares=1, versions=Versions((1, 34), "v1.16.2", "3.5.4"))
ADDED_C = RunRecord("1", "add", C, members=(A, B), state=DONE)
STOPPED_ADDITION = RunRecord("1", "add", D, members=(A, B, C), state=STOPPED, step="9/24 roll pod 1 of 4")


@pytest.fixture
def operators(tmp_path, monkeypatch):
    with closing(Lab(SPEC, Tape(seed=5), since=0.0)) as lab:
        lab.sleep(60)
        yield Operators(lab, tmp_path, monkeypatch)


def store_records(operators, *records):
    kind, namespace, name = LEASE
    metadata = {"name": name, "annotations": {run_record.ANNOTATION: run_record.dump(records)}}
    operators.lab.kube.store.create(kind, namespace, {"kind": kind, "metadata": metadata, "spec": {}})


def read_records(operators):
    return run_record.load(operators.lab.kube.store.get(*LEASE)["metadata"]["annotations"][run_record.ANNOTATION])


def create_plan(operators, *words):
    view = operators.lab.view()
    plan = build_plan(PlanRequest("guarded", *words), view, operators.lab.files)
    assert not plan.refusals, plan.refusals
    return plan, view


def run_runbook(operators, *words):
    PlanOperator(operators.lab, *create_plan(operators, *words)).work()


def run_script(operators, *words, interrupt_after=""):
    plan, view = create_plan(operators, *words)
    folder = Path(tempfile.mkdtemp(dir=operators.state.parent))
    (folder / "plan.sh").write_text(render_script(plan, plan.forecast(view), view))
    # The simulated kubectl keeps the script's records in lab.notes, so copy them from and to the Lease.
    if operators.lab.kube.store.find(*LEASE) is None:
        store_records(operators)
    operators.lab.notes.append(run_record.dump(read_records(operators)))
    with Terminal(operators.lab, folder) as terminal:
        terminal.interrupt_after = interrupt_after
        code = terminal.run(("sh", "plan.sh"))
    assert bool(code) == bool(interrupt_after), terminal.screen
    operators.edit_lock({"runs": operators.lab.notes[-1]})


def stop_apply(operators):
    assert operators.type("apply", "add", D, *APPLY, "--until", "roll pod 1 of").exit_code == ExitCode.STOPPED_SAFE


def stop_script(operators):
    run_script(operators, "add", D, interrupt_after="NODE_IPS=")


def stop_guide(operators):
    operators.type("guide", "add", D, stdin="r\n" * 7 + "q\n")
    assert operators.lab.view().workload(CENTRAL).paused


def verify(operators):
    """Return the exit code and the checks, by ID."""
    result = operators.type("verify", "-o", "json")
    return result.exit_code, {check["id"]: check for check in json.loads(result.stdout)["checks"]}


def assert_finished(operators):
    """Check that both commands accept the cluster, and that neither mentions resuming a run."""
    for result in (operators.type("verify"), operators.type("status", "--exit-code")):
        assert result.exit_code == ExitCode.OK, result.output
        assert "ovnswap resume" not in result.output


def assert_unfinished(operators, advice="ovnswap resume"):
    code, checks = verify(operators)
    assert (code, checks["RUN"]["verdict"]) == (ExitCode.FAILED, "refused")
    assert advice in checks["RUN"]["todo"]
    status = operators.type("status", "--exit-code")
    assert status.exit_code == ExitCode.REFUSED
    assert advice in " ".join(status.stdout.split())


# -- A finished run, and a later change without a record --


def test_verify_warns_about_runbook_removal_after_recorded_addition(operators):
    assert operators.type("apply", "add", D, *APPLY).exit_code == ExitCode.OK
    assert verify(operators)[1]["MEMBERS"]["verdict"] == "ok"
    run_runbook(operators, "remove", A)
    code, checks = verify(operators)
    assert (code, checks["MEMBERS"]["verdict"]) == (ExitCode.OK, "warn")
    assert "NODE_IPS" in checks["MEMBERS"]["why"]
    assert_finished(operators)


def test_verify_accepts_members_after_script(operators):
    run_script(operators, "replace", B, D)
    assert [record.state for record in read_records(operators)] == [DONE]
    code, checks = verify(operators)
    assert (code, checks["MEMBERS"]["verdict"]) == (ExitCode.OK, "ok")


@pytest.mark.parametrize(
    "disturb",
    [
        lambda lab: lab.label_node(B, *LABEL),
        lambda lab: lab.scale(CENTRAL, 4),
        lambda lab: lab.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(lab.view().node_ips[:2])),
        lambda lab: lab.kick(Database.SB, *find_follower(lab, Database.SB)),
        lambda lab: lab.kick(Database.NB, *find_follower(lab, Database.NB)),
    ],
    ids=["label", "replicas", "NODE_IPS", "sb", "nb"],
)
def test_verify_fails_with_advice_if_later_change_is_inconsistent(operators, disturb):
    store_records(operators, ADDED_C)
    run(operators.lab, create_plan(operators, "replace", B, D)[0])
    assert verify(operators)[0] == ExitCode.OK
    operators.lab.pause(CENTRAL)
    disturb(operators.lab)
    operators.lab.sleep(3)
    code, checks = verify(operators)
    assert (code, checks["MEMBERS"]["verdict"]) == (ExitCode.FAILED, "refused")
    assert "ovnswap status" in checks["MEMBERS"]["todo"]


def find_follower(lab, database):
    """Return the leader's node and the ID of one of its followers."""
    node, leader = lab.view().leader(database)
    return node, next(entry.sid4 for entry in leader.servers if not entry.is_self)


def test_verify_fails_for_stopped_member_after_consistent_change(operators):
    store_records(operators, ADDED_C)
    run(operators.lab, create_plan(operators, "replace", B, D)[0])
    operators.lab.inject(Fault(FaultKind.NODE_DOWN, (D,)))
    operators.lab.sleep(60)
    assert verify(operators)[0] == ExitCode.FAILED


# -- A stopped run --


@pytest.mark.parametrize("verb", ["add", "remove"], ids=["finished", "reversed"])
@pytest.mark.parametrize("export", [run_runbook, run_script])
@pytest.mark.parametrize("stop", [stop_apply, stop_guide, stop_script])
def test_stopped_addition_is_unfinished_only_until_export_ends_it(operators, stop, export, verb):
    stop(operators)
    assert [record.state for record in read_records(operators)] == [STOPPED]
    operators.lab.sleep(60)
    assert_unfinished(operators)
    export(operators, verb, D)
    assert [len(health.member_hosts(operators.lab.view(), db)) for db in DATABASES] == [4 if verb == "add" else 3] * 2
    assert_finished(operators)
    if export is run_runbook:
        assert verify(operators)[1]["RUN"]["verdict"] == "warn"


@pytest.mark.parametrize(
    ("change", "until", "reverse"),
    [(("remove", B), "roll pod 1 of", ("add", B)), (("replace", B, "--with", D), "from sb", ("replace", D, B))],
    ids=["remove", "replace"],
)
def test_runbook_reverses_stopped_change(operators, change, until, reverse):
    assert operators.type("apply", *change, *APPLY, "--until", until).exit_code == ExitCode.STOPPED_SAFE
    assert_unfinished(operators)
    if change[0] == "replace":  # The old node can rejoin only after it has left completely.
        run_runbook(operators, "replace", B, D)
        assert_finished(operators)
    run_runbook(operators, *reverse)
    assert health.all_member_hosts(operators.lab.view()) == {operators.lab.view().node(n).address for n in (A, B, C)}
    assert_finished(operators)


def test_later_failure_does_not_bring_reversed_run_back(operators):
    store_records(operators, STOPPED_ADDITION)
    operators.lab.inject(Fault(FaultKind.NODE_DOWN, (B,)))
    operators.lab.sleep(60)
    code, checks = verify(operators)
    assert (code, checks["RUN"]["verdict"]) == (ExitCode.FAILED, "warn")


def test_reservation_for_reboot_does_not_bring_reversed_run_back(operators):
    store_records(operators, STOPPED_ADDITION)
    stop = operators.type("apply", "stop", B)
    assert stop.exit_code == ExitCode.OK, stop.output
    code, checks = verify(operators)
    assert (code, checks["RUN"]["verdict"]) == (ExitCode.OK, "warn")


@pytest.mark.parametrize(
    "leave",
    [
        lambda lab: lab.pause(CENTRAL),
        lambda lab: lab.label_node(D, *LABEL),
        lambda lab: lab.set_env("Deployment", "kube-ovn-controller", "OVN_DB_IPS", lab.view().node(D).address),
    ],
    ids=["pause", "label", "clients"],
)
def test_run_stays_unfinished_while_one_of_its_changes_remains(operators, leave):
    store_records(operators, STOPPED_ADDITION)
    assert_finished(operators)
    leave(operators.lab)
    assert_unfinished(operators)


def test_run_stays_unfinished_if_only_min_ready_seconds_was_changed(operators):
    result = operators.type("apply", "add", D, *APPLY, "--until", "set minReadySeconds")
    assert result.exit_code == ExitCode.STOPPED_SAFE
    assert not operators.lab.view().workload(CENTRAL).paused
    assert_unfinished(operators)


def test_own_replacement_stays_unfinished_if_both_nodes_are_members(operators):
    store_records(operators, RunRecord("1", "replace", B, C, procedure="site:replace", state=STOPPED))
    assert_unfinished(operators, "ovnswap resume --procedure site:replace")


@pytest.mark.parametrize("effect", ["", run_record.STARTED])
def test_guarded_replacement_with_both_members_is_unfinished(operators, effect):
    store_records(operators, RunRecord("1", "replace", B, C, state=STOPPED, effect=effect))
    assert_unfinished(operators)


def test_replacement_is_reversed_if_kicked_node_is_member_again(operators):
    store_records(operators, RunRecord("1", "replace", B, C, state=STOPPED, effect=run_record.KICKED))
    code, checks = verify(operators)
    assert (code, checks["RUN"]["verdict"]) == (ExitCode.OK, "warn")
    operators.lab.pause(CENTRAL)
    assert_unfinished(operators)


@pytest.mark.parametrize("node", [C, D], ids=["finished", "reversed"])
@pytest.mark.parametrize("is_cleanup", [False, True], ids=["step", "cleanup"])
def test_run_with_pending_command_stays_unfinished(operators, node, is_cleanup):
    pending = PendingSteps((RunCommand("end the silence", ("true",), cleanup=is_cleanup),)).serialize()
    store_records(operators, replace(STOPPED_ADDITION, node=node, steps_from="site:add", pending_steps=pending))
    assert_unfinished(operators, "ovnswap resume --procedure site:add")


def test_running_script_is_in_progress_before_its_first_change(operators):
    store_records(operators, replace(STOPPED_ADDITION, command="sh plan.sh", state=RUNNING))
    assert_unfinished(operators, "sh plan.sh")


def test_verify_fails_and_skips_file_check_while_apply_holds_lock(operators):
    results = []
    operators.before("pause", lambda: results or results.append(verify(operators)))
    operators.type("apply", "add", D, *APPLY, "--until", "pause ovn-central")
    ((code, checks),) = results
    assert (code, checks["RUN"]["verdict"], checks["MEMBER-FILES"]["verdict"]) == (ExitCode.FAILED, "refused", "warn")


@pytest.mark.parametrize(
    ("progress", "advice"),
    [({"unconfirmed": ("nb",)}, "ovnswap resume"), ({}, "ovnswap abort")],
    ids=["replaced data", "changed nothing"],
)
def test_restore_stays_unfinished_in_consistent_cluster(operators, progress, advice):
    restore = RunRecord("1", "restore", "nb.db", "nb", state=STOPPED, method=run_record.ONLINE, **progress)
    store_records(operators, restore, *([replace(ADDED_C, run_id="2")] if progress else []))
    assert_unfinished(operators, advice)


def test_finished_repair_does_not_hide_unfinished_change(operators):
    store_records(operators, STOPPED_ADDITION, RunRecord("2", "repair", A, state=DONE))
    assert_finished(operators)
    operators.lab.label_node(D, *LABEL)
    assert_unfinished(operators)
