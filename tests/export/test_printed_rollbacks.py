"""Stop a change at each step, and follow the rollback that each route prints there.

Ten minutes later, the cluster must have its previous members and settings, and every acknowledged row. It must have
kept quorum, except for the restarts that the operator accepted with ``--accept-stall``.
"""

import os
import re
import shlex
import traceback
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from itertools import batched, pairwise
from pathlib import Path
from tempfile import mkdtemp

import pytest

from harness.cli.commands import guide
from harness.cluster import CENTRAL, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.export.markdown import render_runbook
from harness.export.script import render_script
from harness.procedures.steps import AwaitVoter, RollNextPod
from harness.rehearsal.rollback import NOT_REHEARSED
from harness.report.rollback_text import describe_abort
from harness.tape import Tape
from tests.support.operations.operators import Operators
from tests.support.paths import ROOT
from tests.support.released_files import RELEASED_DIR
from tests.support.safety_rules.routes import follow_runbook, run_runbook, run_script
from tests.support.truth import rollbacks
from tests.support.truth.rollbacks import STEP_TIMEOUT, Change, Instruction, Trial, render, roll_back, run_steps
from tests.support.truth.terminal import Terminal

pytestmark = pytest.mark.slow

REMOVE, ADD, REPLACE = Change("remove", 3, 25), Change("add", 3, 25), Change("replace", 3, 36)
GROW = Change("add", 1, 23)
CHANGES = (
    *(Change("remove", 2, 23), GROW, Change("replace", 1, 34)),  # The only member cannot be removed.
    *(REMOVE, ADD, REPLACE),
    *(Change("remove", 5, 26), Change("add", 5, 27), Change("replace", 5, 40)),
    Change("replace", 3, 31, fewest_restarts=True),
)
IN_CI = {(REMOVE, 7), (REMOVE, 11), (REPLACE, 11), (REPLACE, 21), (REPLACE, 24), (GROW, 14)}
"""One stop for each kind of rollback, the two at which the old NODE_IPS lacks a member, and the first node's return."""
IN_CI |= {(CHANGES[0], 8), (CHANGES[-2], 29)}  # NODE_IPS still lists the kicked node, or most pods have been replaced.
STOPS = [
    pytest.param(change, number, id=f"{change}-{number}", marks=[pytest.mark.unsampled] * ((change, number) in IN_CI))
    for change in CHANGES
    for number in range(1, change.length + 1)
]
STOPS_PER_RUN = 4
OLD_KUBERNETES = Versions((1, 20), "v1.13.15", "3.3.5")


def group_stops(change: Change) -> Iterator[object]:
    """Yield groups of stops that share a run. The stops of a group select the same old node when used as a seed."""
    for first in range(1, change.members + 1):
        numbers = range(first, change.length + 1, change.members)
        in_ci = [(number,) for number in numbers if (change, number) in IN_CI]
        for group in (*in_ci, *batched((n for n in numbers if (n,) not in in_ci), STOPS_PER_RUN, strict=False)):
            name = "-".join(map(str, (change, *group)))
            yield pytest.param(change, group, id=name, marks=[pytest.mark.unsampled] * (group in in_ci))


def check_rollback_in_copy(trial: Trial, instruction: Instruction, number: int) -> None:
    """Follow ``instruction`` in a forked process, so that the caller can continue the change."""
    if not (pid := os.fork()):
        try:
            trial.directory = Path(mkdtemp(dir=trial.directory))
            assert roll_back(trial, run_runbook, instruction, number) == []
            os._exit(0)
        except BaseException:
            os.write(2, traceback.format_exc().encode())
        finally:
            os._exit(1)
    assert os.waitpid(pid, 0)[1] == 0, f"the rollback at step {number} failed: {instruction}"


@pytest.mark.parametrize(("change", "numbers"), [group for change in CHANGES for group in group_stops(change)])
def test_rollback_of_export_and_guide_restores_cluster(change: Change, numbers: Sequence[int], tmp_path: Path) -> None:
    """The exports must agree. ``guide`` decides from the current state, so its rollback gets a run if it differs."""
    with closing(Trial(change, numbers[0], tmp_path)) as trial:
        assert len(trial.plan.steps) == change.length
        runbook, script = render(trial, render_runbook), render(trial, render_script)
        for previous, number in pairwise((0, *numbers)):
            exported = rollbacks.read_from_runbook(runbook, number)
            assert rollbacks.read_from_script(script, number).as_runbook() == exported
            assert follow_runbook(trial.lab, runbook, 10 * STEP_TIMEOUT, range(previous + 1, number))
            guided = rollbacks.read_from_guide(guide.step_lines(trial.plan, number, trial.lab.view()))
            assert follow_runbook(trial.lab, runbook, STEP_TIMEOUT, [number])
            for instruction in {exported, guided}:
                check_rollback_in_copy(trial, instruction, number)


@pytest.mark.parametrize(
    ("change", "number"),
    [
        *((REMOVE, number) for number in (7, 9, 13)),
        *((REPLACE, number) for number in (7, 13, 20)),
        (ADD, 14),
        (GROW, 14),
        (Change("replace", 1, 34), 18),
        (Change("remove", 5, 26), 9),
    ],
    ids=str,
)
def test_rollback_of_script_restores_cluster_in_real_shell(change: Change, number: int, tmp_path: Path) -> None:
    with closing(Trial(change, number, tmp_path)) as trial:
        run_steps(trial, run_script, 1, number)
        instruction = rollbacks.read_from_script(render(trial, render_script), number)
        assert roll_back(trial, run_script, instruction, number) == []


@pytest.mark.parametrize("name", ["plan.md", "plan.sh"])
def test_reverse_plan_of_manual_restores_cluster_after_export_of_0_6(name: str, tmp_path: Path) -> None:
    """Follow the upgrade step of 0.7.0. Older exports do not print the reverse plan, so it comes from the manual."""
    export = RELEASED_DIR / "cf195cf1" / name
    manual = (ROOT / "docs/how-to/export-a-plan.md").read_text(encoding="utf-8")
    example = manual.partition("### Run the reverse plan")[2].split("```")[1].strip()
    # The export accepts only the Raft cluster IDs of the lab from which it was planned, which had no seed.
    change = replace(REMOVE, versions=Versions((1, 20), "v1.13.15", "3.1"))
    with closing(Trial(change, 1, tmp_path, tape=Tape())) as trial:
        if name == "plan.md":
            assert follow_runbook(trial.lab, export.read_text(encoding="utf-8"), STEP_TIMEOUT)
        else:
            with Terminal(trial.lab, tmp_path) as terminal:
                assert terminal.run(["sh", str(export)]) == 0, terminal.screen
        assert trial.find_differences()
        commands = example.replace("replace NEW --with OLD", f"add {trial.plan.old.node}").splitlines()
        rollbacks.follow(trial, Instruction(reverse=tuple(commands)))
        assert trial.find_damage() + trial.find_differences() == []


def run_ovnswap(operators: Operators, command: str) -> None:
    program, *arguments = shlex.split(command)
    assert program == "ovnswap"
    result = operators.type(*arguments, "--yes", "--no-write-probe")
    assert result.exit_code == 0, result.output


@pytest.mark.parametrize(("change", "number"), STOPS)
def test_rollback_of_html_report_restores_cluster_after_killed_run(
    change: Change, number: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with closing(Trial(change, number, tmp_path)) as trial:
        (command,) = re.findall(r"`([^`]*)`", " ".join(describe_abort(trial.plan, NOT_REHEARSED)))
        operators = Operators(trial.lab, tmp_path, monkeypatch)
        operators.killed_at(number, "apply", *trial.request.arguments, "--yes", "--no-write-probe")
        trial.lab.sleep(rollbacks.READING_SECONDS)
        run_ovnswap(operators, command)
        assert trial.find_damage() + trial.find_differences() == []


@pytest.mark.parametrize(("change", "number"), [(REMOVE, 4), (REMOVE, 13), (REPLACE, 20), (GROW, 14)], ids=str)
def test_rollback_of_guide_restores_cluster_after_recorded_run(
    change: Change, number: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with closing(Trial(change, number, tmp_path)) as trial:
        screen: list[str] = []

        def answer(*_: object, **_options: object) -> str:
            current = max(int(found) for found in re.findall(r"(?m)^step (\d+) of ", "\n".join(screen)))
            return "r" if current <= number else "q"

        monkeypatch.setattr(guide, "print_message", screen.append)
        monkeypatch.setattr("click.prompt", answer)
        operators = Operators(trial.lab, tmp_path, monkeypatch)
        assert operators.type("guide", *trial.request.arguments).exit_code == 0
        shown = "\n".join(screen).partition(f"step {number} of ")[2]
        run_ovnswap(operators, re.findall(r"to undo: +quit, then run: (.*)", shown)[0])
        assert trial.find_damage() + trial.find_differences() == []


def find_roll_step(trial: Trial, index: int) -> int:
    return [number for number, step in enumerate(trial.plan.steps, 1) if isinstance(step, RollNextPod)][index]


def find_join_step(trial: Trial) -> int:
    """Return the number of the first step that waits for the new node to join."""
    return next(
        number
        for number, step in enumerate(trial.plan.steps, 1)
        if isinstance(step, AwaitVoter) or (isinstance(step, RollNextPod) and step.newcomer)
    )


@pytest.mark.parametrize("change", [REMOVE, REPLACE], ids=str)
def test_rollback_restores_cluster_without_deletion_costs(change: Change, tmp_path: Path) -> None:
    with closing(Trial(replace(change, versions=OLD_KUBERNETES), 1, tmp_path)) as trial:
        number = find_roll_step(trial, 1)
        run_steps(trial, run_runbook, 1, number)
        instruction = rollbacks.read_from_runbook(render(trial, render_runbook), number)
        assert roll_back(trial, run_runbook, instruction, number) == []


def test_rollback_restores_cluster_while_old_pod_terminates(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rollbacks, "READING_SECONDS", 0.0)
    with closing(Trial(REMOVE, 11, tmp_path)) as trial:
        number = find_roll_step(trial, 2)
        instruction = rollbacks.read_from_runbook(render(trial, render_runbook), number)
        run_steps(trial, run_runbook, 1, number)
        assert trial.lab.view().central_pod(trial.plan.old.node).terminating
        assert roll_back(trial, run_runbook, instruction, number) == []


@pytest.mark.parametrize("change", [ADD, REPLACE], ids=str)
def test_rollback_restores_cluster_if_new_node_cannot_join(change: Change, tmp_path: Path) -> None:
    """This is the usual reason for a rollback: the step does not finish."""
    with closing(Trial(change, 2, tmp_path)) as trial:
        first_roll, number, runbook = find_roll_step(trial, 0), find_join_step(trial), render(trial, render_runbook)
        run_steps(trial, run_runbook, 1, first_roll - 1)
        assert trial.lab.inject(Fault(FaultKind.DISK_FULL, (trial.plan.new.node,)))
        run_steps(trial, run_runbook, first_roll, number - 1)
        assert not follow_runbook(trial.lab, runbook, STEP_TIMEOUT, [number])
        # The members have just restarted, so only the new node's files can show that it does not have the only copy.
        instruction = replace(rollbacks.read_from_runbook(runbook, number), may_read_files=True)
        assert roll_back(trial, run_runbook, instruction, number) == []


@pytest.mark.parametrize("change", [GROW, Change("replace", 1, 34)], ids=str)
def test_printed_apply_restores_single_member_if_new_node_cannot_join(
    change: Change, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with closing(Trial(change, 2, tmp_path)) as trial:
        number, runbook = find_join_step(trial), render(trial, render_runbook)
        assert trial.lab.inject(Fault(FaultKind.DISK_FULL, (trial.plan.new.node,)))
        run_steps(trial, run_runbook, 1, number - 1)
        assert not follow_runbook(trial.lab, runbook, STEP_TIMEOUT, [number])
        (command,) = re.findall(rf"cannot join in step {number},.*`(ovnswap apply .*) --backend kube ", runbook)
        run_ovnswap(Operators(trial.lab, tmp_path, monkeypatch), command)
        assert trial.find_damage() + trial.find_differences() == []


def test_check_detects_rollback_that_drops_new_member_from_node_ips(tmp_path: Path) -> None:
    with closing(Trial(GROW, 1, tmp_path)) as trial:
        run_steps(trial, run_runbook, 1, 14)
        workload, (address,) = f"deployment/{CENTRAL} -n kube-system", trial.view.node_ips
        command = f"kubectl set env {workload} NODE_IPS={address} && kubectl rollout resume {workload}"
        rollbacks.follow(trial, Instruction(command))
        assert any("no quorum" in problem for problem in trial.find_damage())
        assert trial.find_differences()
