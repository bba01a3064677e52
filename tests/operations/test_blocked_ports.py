"""Tests of ``apply``, ``status`` and ``verify`` on a cluster in which a firewall blocks a node's ports."""

import json
from contextlib import closing

import pytest

from ci.pinned import V1_16_2
from harness.cluster import DATABASES
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors.kube import ovsdb_commands
from harness.executors.sim.executor import SimulatedExecutor
from harness.tape import Tape
from tests.support.cli import error_message
from tests.support.messages import labeled, mentions
from tests.support.operations.operators import Operators
from tests.support.operations.step_hooks import call_before_steps
from tests.support.truth.unhealed import FAULTS, ROLES, Trial, accepts_writes, find_leaders_without_writes, run_trial

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(members=3, spares=1, versions=V1_16_2)
A, B, C, D = SPEC.node_names()
OPTIONS = ("--yes", "--no-write-probe")
CHANGES = {"replace": ("replace", B, "--with", D), "add": ("add", D)}
FIREWALLS = {"client": FAULTS["clients-only"], "raft": FAULTS["raft-ports"]}
PORTS = (6641, 6642, 6643, 6644)


@pytest.fixture
def lab():
    with closing(SimulatedExecutor(SPEC, Tape(seed=7))) as executor:
        assert accepts_writes(executor)
        yield executor


@pytest.fixture
def operators(lab, tmp_path, monkeypatch):
    return Operators(lab, tmp_path, monkeypatch)


def block(lab, node, kinds=(FaultKind.CLIENT_CUT,)):
    for kind in kinds:
        assert lab.inject(Fault(kind, (node,)))


def list_members(lab):
    """Return the nodes that are in the configuration of both leaders, from the simulator's own state."""
    members = set(SPEC.node_names())
    for database in DATABASES:
        (leader,) = (server for _, server in lab.machines.servers(database) if server.is_leader)
        addresses = leader.disk.configuration().values()
        members &= {machine.name for machine in lab.machines if machine.raft_address(database) in addresses}
    return members


def verify(operators):
    result = operators.type("verify", "-o", "json")
    return result.exit_code, {check["id"]: check["verdict"] for check in json.loads(result.stdout)["checks"]}


@pytest.mark.essential
@pytest.mark.parametrize("advice", ["resume", "rollback"])
@pytest.mark.parametrize("firewall", FIREWALLS)
@pytest.mark.parametrize("verb", CHANGES)
def test_change_stops_with_old_members_serving_and_advice_works(lab, operators, verb, firewall, advice):
    block(lab, D, FIREWALLS[firewall])
    if firewall == "client":
        lab.choose_leader(D)  # The new node wins its first election.
    result = operators.type("apply", *CHANGES[verb], *OPTIONS)
    assert result.exit_code == ExitCode.NEEDS_ATTENTION
    assert mentions(error_message(result), D, *PORTS)
    assert "firewall" in error_message(result)
    assert {A, B, C} <= list_members(lab)
    assert accepts_writes(lab)
    assert mentions(labeled(operators.type("status").stdout, "first")[0], D, *PORTS)

    if advice == "resume":
        pods = {pod.name for pod in lab.view().pods}
        assert operators.type("resume", *OPTIONS).exit_code == ExitCode.REFUSED
        assert {pod.name for pod in lab.view().pods} == pods
        lab.inject(Fault(FaultKind.HEAL))
        lab.sleep(60)
        result, expected = operators.type("resume", *OPTIONS), {A, B, C, D} - ({B} if verb == "replace" else set())
    else:
        result, expected = operators.type("abort", "--rollback", *OPTIONS), {A, B, C}
    assert result.exit_code == ExitCode.OK, result.output
    assert list_members(lab) == expected
    assert labeled(result.stdout, "end")[0].startswith("healthy as far as checked")  # The run had no write probe.
    assert verify(operators)[0] == ExitCode.OK
    assert find_leaders_without_writes(lab) == []


def test_removal_is_refused_only_if_blocked_member_stays(lab, operators):
    block(lab, B)
    result = operators.type("apply", "remove", C, *OPTIONS)
    assert result.exit_code == ExitCode.REFUSED
    assert mentions(error_message(result), "client-port-blocked", B, 6641, 6642)
    assert operators.type("apply", "replace", B, "--with", D, *OPTIONS).exit_code == ExitCode.OK
    assert find_leaders_without_writes(lab) == []


def test_resume_fails_until_port_is_open_if_only_last_step_is_left(lab, operators, monkeypatch):
    with monkeypatch.context() as patch:
        call_before_steps(patch, lambda number, total, _: number == total and block(lab, D))
        assert operators.type("apply", "add", D, *OPTIONS).exit_code == ExitCode.NEEDS_ATTENTION
    result = operators.type("resume", *OPTIONS)
    assert result.exit_code != ExitCode.OK
    assert mentions(error_message(result), D, 6641)
    lab.inject(Fault(FaultKind.HEAL))
    assert verify(operators)[0] == ExitCode.OK


def test_status_and_verify_fail_only_while_port_is_blocked(lab, operators):
    block(lab, C)
    result = operators.type("status", "--exit-code")
    assert (result.exit_code, result.stdout.split(":")[0]) == (ExitCode.REFUSED, "NOT safe to work")
    code, verdicts = verify(operators)
    assert (code, verdicts["client-port-blocked"]) == (ExitCode.FAILED, "refused")
    lab.inject(Fault(FaultKind.HEAL))
    assert operators.type("status", "--exit-code").exit_code == ExitCode.OK
    code, verdicts = verify(operators)
    assert (code, verdicts["CLIENT-PORTS"]) == (ExitCode.OK, "ok")


def test_check_that_cannot_run_is_reported_and_does_not_block(lab, operators, monkeypatch):
    monkeypatch.setattr(ovsdb_commands, "PROBE_SCRIPT", "echo 'sh: cannot fork' >&2; exit 2")
    result = operators.type("apply", "replace", B, "--with", D, *OPTIONS)
    assert result.exit_code == ExitCode.OK
    assert any("cannot fork" in warning for warning in labeled(result.stdout, "warning"))
    code, verdicts = verify(operators)
    assert (code, verdicts["CLIENT-PORTS"], verdicts["client-ports-not-checked"]) == (ExitCode.OK, "warn", "warn")
    assert operators.type("verify").stdout.startswith("healthy as far as checked")


TRIALS = [
    Trial(verb, role, fault, progress, seed=seed)
    for seed, (fault, progress) in enumerate((fault, progress) for fault in FAULTS for progress in (0.0, 0.6))
    for verb, roles in ROLES.items()
    for role in roles
]
ESSENTIAL_TRIALS = [trial for trial in TRIALS if trial.fault == "clients-only" and trial.verb == "replace"]


@pytest.mark.sampled("unhealed-faults", 12)
@pytest.mark.parametrize(
    "trial",
    [pytest.param(trial, marks=[pytest.mark.unsampled] if trial in ESSENTIAL_TRIALS else []) for trial in TRIALS],
    ids=lambda trial: f"{trial.verb}-{trial.role}-{trial.fault}-{trial.progress}",
)
def test_exit_code_0_means_that_writes_work_with_every_leader(trial):
    code, failed_leaders = run_trial(trial)
    assert failed_leaders == []
    if trial in ESSENTIAL_TRIALS:
        assert (code == ExitCode.OK) == (trial.role == "old")
