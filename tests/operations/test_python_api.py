"""The Python API applies, resumes and aborts a change with the lock, journal and checks of the commands."""

import re
import signal
from dataclasses import replace
from pathlib import Path

import pytest

from harness import (
    BadInput,
    Callbacks,
    ClusterRef,
    ExitCode,
    Locked,
    PlanRequest,
    PlanStale,
    ResultKind,
    RunSettings,
    StopConditions,
    abort_change,
    apply_change,
    procedures,
    resume_change,
)
from harness.cli.options.verbs import VERBS
from harness.cluster import health
from harness.errors import Interrupted
from harness.operations import changes
from harness.operations.journals import read_run_record
from tests.support.operations.operators import Operators
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

GUIDE = ROOT / "docs" / "reference" / "python-api.md"
OLD, SPARE = "kube-ovn-control-plane2", "kube-ovn-control-plane4"
REMOVE = PlanRequest("guarded", "remove", OLD)
YES = Callbacks(confirm=lambda _proposal: True)
NO_WRITES = RunSettings(no_writes=True)


@pytest.fixture
def cluster(operators: Operators, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ClusterRef:
    monkeypatch.setenv("XDG_STATE_HOME", str(operators.state))
    return ClusterRef("lab", operators.uid, tmp_path / "config")


def members(operators: Operators) -> set[str]:
    view = operators.lab.view()
    return {view.name_at(host) for host in health.all_member_hosts(view)}


def test_documented_example_replaces_node_without_printing(operators: Operators, cluster: ClusterRef, capsys) -> None:
    blocks = re.findall(r"(?ms)^```python\n(.*?)^```", GUIDE.read_text(encoding="utf-8"))
    (source,) = [block for block in blocks if "def replace_node" in block]
    example, before = {}, members(operators)
    exec(compile(source, str(GUIDE), "exec"), example)
    result = example["replace_node"](cluster, OLD, SPARE)
    assert (result.kind, result.exit_code) == (ResultKind.PLAN_RAN, ExitCode.OK)
    assert members(operators) == before ^ {OLD, SPARE}
    assert read_run_record(Path(result.outcome.journal), cluster.uid).state == "done"
    assert capsys.readouterr() == ("", "")


@pytest.mark.parametrize(
    "overrides", [{"uid": ""}, {"uid": "another"}, {"context": ""}, {"context": "another"}], ids=str
)
def test_operations_require_matching_context_and_uid(operators: Operators, cluster: ClusterRef, overrides) -> None:
    target, version = replace(cluster, **overrides), operators.lab.kube.store.version
    with pytest.raises(BadInput):
        apply_change(target, REMOVE, YES)
    for operation in (resume_change, abort_change):
        with pytest.raises(BadInput):
            operation(target, YES)
    assert operators.lab.kube.store.version == version


def test_apply_change_rejects_invalid_plan_requests_before_connecting(
    operators: Operators, cluster: ClusterRef
) -> None:
    assert set(changes.VERBS) == set(VERBS)
    for request in (
        PlanRequest("guarded", "remvoe", OLD, SPARE),
        PlanRequest("careless", "kick", OLD),
        PlanRequest("guarded", "replace", OLD),
        PlanRequest.from_fixed_plan(procedures.guarded.remove(operators.lab.view(), OLD)),
    ):
        with pytest.raises(BadInput):
            apply_change(cluster, request, YES)
    assert not operators.opened


def test_lock_is_held_during_confirmation_and_released_after_denial(operators: Operators, cluster: ClusterRef) -> None:
    def deny(_proposal: object) -> bool:
        assert operators.type("apply", "remove", OLD, "--yes").exit_code == ExitCode.LOCKED
        with pytest.raises(Locked):
            apply_change(cluster, REMOVE, YES)
        assert abort_change(cluster, YES).kind is ResultKind.STOP_REQUESTED
        return False

    with pytest.raises(Interrupted):
        apply_change(cluster, REMOVE, Callbacks(confirm=deny))
    result = apply_change(cluster, REMOVE, YES, RunSettings(dry_run=True))
    assert (result.kind, result.exit_code) == (ResultKind.DRY_RUN, ExitCode.OK)
    assert result.checks
    assert OLD in members(operators)


def test_apply_accepts_saved_plan_only_while_it_matches(operators: Operators, cluster: ClusterRef) -> None:
    plan = procedures.guarded.remove(operators.lab.view(), OLD)
    assert apply_change(cluster, plan, YES, RunSettings(dry_run=True)).exit_code == ExitCode.OK
    with pytest.raises(PlanStale):
        apply_change(cluster, replace(plan, old=replace(plan.old, address="192.0.2.1")), YES)


def test_apply_requires_step_callback_and_readable_receipt(cluster: ClusterRef, tmp_path: Path) -> None:
    for settings in (RunSettings(conditions=StopConditions(ask=True)), RunSettings(rehearsal=tmp_path / "missing")):
        with pytest.raises(BadInput):
            apply_change(cluster, REMOVE, YES, settings)


@pytest.mark.parametrize("back", [pytest.param(False, marks=pytest.mark.slow), True])
def test_run_stopped_by_signal_can_be_resumed_or_rolled_back(
    operators: Operators, cluster: ClusterRef, back: bool
) -> None:
    before, handler, sent = members(operators), signal.getsignal(signal.SIGTERM), []

    def terminate_once(event) -> None:
        if not sent and not event.step.read_only and event.number > 4:
            sent.append(event)
            signal.raise_signal(signal.SIGTERM)

    stopped = apply_change(cluster, REMOVE, replace(YES, on_progress=terminate_once), NO_WRITES)
    assert stopped.exit_code == ExitCode.STOPPED_SAFE
    assert signal.getsignal(signal.SIGTERM) == handler
    assert abort_change(cluster, YES, NO_WRITES).kind is ResultKind.SAFE_POINT
    result = abort_change(cluster, YES, NO_WRITES, back=True) if back else resume_change(cluster, YES, NO_WRITES)
    assert result.exit_code == ExitCode.OK
    assert members(operators) == (before if back else before - {OLD})
