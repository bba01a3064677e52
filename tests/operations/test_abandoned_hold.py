"""A rollout that a killed run has left delayed is paused before an upgrade can delete two members."""

from contextlib import closing

import pytest

from harness import diagnose, scenario
from harness.cluster import CENTRAL, DATABASES, Versions, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.rollout_order import HOLD_SECONDS
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors.kube.executor import KubernetesExecutor
from harness.tape import Tape
from tests.support.operations.operators import LEASE, Killed, Operators
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab
from tests.support.views import names_of

pytestmark = pytest.mark.slow

A, B, C, D = names_of(4)
SPEC = ClusterSpec(members=3, spares=1, versions=Versions((1, 34), "v1.15.24", "3.5.4"))
REPLACE = ("apply", "replace", C, "--with", D, "--yes", "--no-write-probe")
FEWEST_RESTARTS = ("--fewest-restarts",)
"""The order in which the first replaced pod is a fourth member, so that an upgrade also scales down."""
CONTINUATIONS = [
    ("resume", "--yes", "--no-write-probe"),
    ("abort", "--yes", "--no-write-probe"),
    ("abort", "--rollback", "--yes", "--no-write-probe"),
    REPLACE,
    (*REPLACE, "--unattended"),
]


@pytest.fixture
def operators(tmp_path, monkeypatch):
    with closing(Lab(SPEC, Tape())) as lab:
        yield Operators(lab, tmp_path, monkeypatch)


def read_spec(lab):
    return lab.kube.store.get("Deployment", "kube-system", CENTRAL)["spec"]


def read_records(lab):
    return lab.kube.store.get(*LEASE)["metadata"]["annotations"]["ovnswap/runs"]


def kill_in_hold(operators, hold=1, options=()):
    """Kill a replacement right after its patch for the given hold, and let the new pod become Ready."""
    lab, holds = operators.lab, []

    def pause(executor, workload):
        if len(holds) < hold:
            real_pause(executor, workload)

    def resume(executor, workload):
        real_resume(executor, workload)
        if read_spec(lab)["minReadySeconds"] == HOLD_SECONDS:
            holds.append(workload)
        if len(holds) == hold:
            raise Killed

    real_pause, real_resume = KubernetesExecutor.pause, KubernetesExecutor.resume
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(KubernetesExecutor, "pause", pause)  # A killed process runs no cleanup code.
        patch.setattr(KubernetesExecutor, "resume", resume)
        operators.killed_at(0, *REPLACE, *options)
    lab.sleep(120)
    assert lab.view().workload(CENTRAL).is_held


def apply_chart(lab):
    """Apply the original members with a changed template, as an upgrade does, and return the clients' outcome."""
    original = [node.address for node in lab.view().nodes if node.name != D]
    with scenario.observe(lab, settle=False) as observation:
        lab.sleep(5)
        lab.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(original))
        lab.set_env("Deployment", CENTRAL, "OVN_NORTHD_N_THREADS", "4")
        lab.scale(CENTRAL, len(original))
        lab.sleep(150)
    return observation.outcome


def find_first_command(operators):
    """Return the command below the line ``first:`` of ``ovnswap status``, or None if there is no such line."""
    lines = operators.type("status").stdout.partition("\n\n")[0].splitlines()
    if not any(line.startswith("first: ") for line in lines):
        return None
    return next(line.strip() for line in lines if line.strip().startswith("kubectl"))


@pytest.mark.parametrize("has_record", [True, False])
@pytest.mark.parametrize(("hold", "options"), [(1, ()), (2, ()), (1, FEWEST_RESTARTS)], ids=["first", "second", "only"])
def test_status_prints_pause_that_keeps_quorum_during_upgrade(operators, hold, options, has_record):
    kill_in_hold(operators, hold, options)
    if not has_record:
        operators.lab.kube.store.delete(*LEASE)
    assert run_command(operators.lab, find_first_command(operators)).code == 0
    assert read_spec(operators.lab)["paused"]
    assert find_first_command(operators) is None
    assert not apply_chart(operators.lab).quorum_losses


def test_upgrade_without_pause_loses_quorum(operators):
    kill_in_hold(operators, options=FEWEST_RESTARTS)
    assert apply_chart(operators.lab).quorum_losses


def test_schedule_can_place_pod_of_upgrade_on_unlisted_node(tmp_path, monkeypatch):
    def is_outage_lasting(seed):
        with closing(Lab(SPEC, Tape(seed=seed))) as lab:
            kill_in_hold(Operators(lab, tmp_path, monkeypatch), options=FEWEST_RESTARTS)
            stall, pod = apply_chart(lab).stall(), lab.view().central_pod(D)
            return stall > 120 and pod is not None and pod.address not in pod.env["NODE_IPS"].split(",")

    assert any(map(is_outage_lasting, range(40)))


def test_status_prints_pause_before_fix_of_another_problem(operators):
    kill_in_hold(operators)
    operators.lab.inject(Fault(FaultKind.NODE_DOWN, (A,)))
    operators.lab.sleep(90)
    assert run_command(operators.lab, find_first_command(operators)).code == 0
    assert read_spec(operators.lab)["paused"]


def test_finding_advises_pause_only_while_rollout_is_delayed(operators):
    def list_commands():
        return next(check.commands for check in diagnose(operators.lab.view()) if check.id == "ROLLOUT")

    kill_in_hold(operators)
    (command,) = list_commands()
    assert run_command(operators.lab, command).code == 0
    assert read_spec(operators.lab)["paused"]
    assert list_commands() == ()


@pytest.mark.parametrize("hold", [1, 2])
def test_resume_finishes_after_printed_pause(operators, hold):
    kill_in_hold(operators, hold)
    run_command(operators.lab, find_first_command(operators))
    result = operators.type(*CONTINUATIONS[0])
    assert result.exit_code == ExitCode.OK, result.output
    view, spec = operators.lab.view(), read_spec(operators.lab)
    assert (spec.get("minReadySeconds", 0), spec["progressDeadlineSeconds"]) == (0, 600)
    for database in DATABASES:
        assert {view.name_at(host) for host in health.member_hosts(view, database)} == {A, B, D}


@pytest.mark.parametrize("command", CONTINUATIONS, ids=" ".join)
def test_refused_command_pauses_delayed_rollout_and_keeps_record(operators, command):
    lab = operators.lab
    kill_in_hold(operators)
    for node in (A, B):
        lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    lab.sleep(90)
    records = read_records(lab)
    result = operators.type(*command)
    assert result.exit_code in (ExitCode.REFUSED, ExitCode.NEEDS_ATTENTION), result.output
    spec = read_spec(lab)
    assert (spec.get("paused"), spec["minReadySeconds"], spec["progressDeadlineSeconds"]) == (True, 30, 600)
    assert read_records(lab) == records


def test_dry_run_does_not_pause_delayed_rollout(operators):
    kill_in_hold(operators)
    result = operators.type(*CONTINUATIONS[0], "--dry-run=server")
    assert result.exit_code == ExitCode.OK, result.output
    assert operators.lab.view().workload(CENTRAL).is_held


def test_refused_command_does_not_pause_rollout_that_is_not_delayed(operators):
    for node in (A, B):
        operators.lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    operators.lab.sleep(90)
    assert operators.type(*REPLACE).exit_code == ExitCode.REFUSED
    assert not read_spec(operators.lab).get("paused")


@pytest.mark.parametrize("hold", [1, 2])
def test_resume_finishes_after_upgrade_during_pause(operators, hold):
    kill_in_hold(operators, hold)
    assert run_command(operators.lab, find_first_command(operators)).code == 0
    apply_chart(operators.lab)
    result = operators.type("resume", "--yes", "--no-write-probe")
    assert result.exit_code == ExitCode.OK, result.output
