"""A live ``plan.sh`` makes no further change once its run was rolled back, closed or taken over."""

import re
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster import CENTRAL, run_record
from harness.cluster.run_record import RunRecord
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.export.script import render_script
from harness.procedures import steps
from harness.procedures.request import PlanRequest, build_plan
from harness.tape import Tape
from tests.support.operations.backend_adapter import RECENT
from tests.support.operations.operators import LEASE, Operators
from tests.support.truth.console import ShellResult
from tests.support.truth.lab import Lab
from tests.support.truth.terminal import Terminal
from tests.support.views import names_of

pytestmark = pytest.mark.slow

A, B, C, D = names_of(4)
CHANGE = re.compile(r"(?:-n \S+ )?(?:annotate|patch|scale|set|label|delete|rollout (?:pause|resume))\b|.*cluster/kick")
TAKEOVER = "taken over this run"


class Session(Terminal):
    """A terminal in which ``interfere`` runs once, right after the first request that matches ``trigger``."""

    def __init__(self, lab: Lab, path: Path, trigger: str, interfere: Callable[[], None]) -> None:
        super().__init__(lab, path)
        self._trigger, self._interfere = trigger, interfere
        self.later: list[str] | None = None
        """The requests after the interference."""
        self.is_lease_unreadable = False

    def _run_request(self, arguments: list[str]) -> ShellResult:
        line = " ".join(arguments[1:] if arguments[0] == "kubectl" else arguments)
        if self.later is not None:
            self.later.append(line)
        if self.is_lease_unreadable and "ovnswap/runs" in line:
            return ShellResult(1, "")
        result = super()._run_request(arguments)
        if self.later is None and re.search(self._trigger, line):
            self.later = []
            self._interfere()
        return result

    def list_later_changes(self) -> list[str]:
        assert self.unknown == []
        assert self.later is not None, self.screen
        return [line for line in self.later if CHANGE.match(line)]


@pytest.fixture
def lab() -> Iterator[Lab]:
    with closing(Lab(ClusterSpec(members=3, spares=1, versions=RECENT), Tape(seed=21))) as created:
        created.sleep(60)
        yield created


def export(lab: Lab, directory: Path) -> None:
    """Write the script for a replacement, up to the wait for the clients."""
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", "replace", C, D), view, lab.files)
    count = next(number for number, step in enumerate(plan.steps, 1) if isinstance(step, steps.AwaitClients))
    plan = replace(plan, steps=plan.steps[:count])
    (directory / "plan.sh").write_text(render_script(plan, plan.forecast(view), view))


def roll_back(lab: Lab, operators: Operators) -> None:
    """Run ``abort --rollback``. The terminal keeps the script's records outside the Lease, so copy them both ways."""
    metadata = {"name": LEASE[2], "namespace": LEASE[1], "annotations": {run_record.ANNOTATION: lab.notes[-1]}}
    lab.kube.store.create(*LEASE[:2], {"metadata": metadata, "spec": {}})
    result = operators.type("abort", "--rollback", "--yes", "--no-write-probe")
    assert result.exit_code == ExitCode.OK, result.output
    lab.notes.append(lab.kube.store.get(*LEASE)["metadata"]["annotations"][run_record.ANNOTATION])


@pytest.mark.parametrize(
    "trigger",
    [
        r"annotate lease .* clear the files",
        r"annotate lease .* set minReadySeconds",
        r"^set env deployment/ovn-central",
    ],
    ids=["before-any-change", "after-record-of-first-change", "after-new-list"],
)
def test_script_stops_after_rollback(lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, trigger: str) -> None:
    operators, before = Operators(lab, tmp_path, monkeypatch), lab.view()
    export(lab, tmp_path)
    with Session(lab, tmp_path, trigger, lambda: roll_back(lab, operators)) as session:
        code = session.run(["sh", "plan.sh"])
    assert (code, session.list_later_changes()) == (1, [])
    assert TAKEOVER in session.screen
    assert "sh plan.sh" not in session.screen.rpartition("STOPPED")[2]
    assert run_record.unfinished(run_record.load(lab.notes[-1])) is None
    assert (lab.view().node_ips, lab.view().workload(CENTRAL).paused) == (before.node_ips, False)


def add_record(lab: Lab, command: str) -> None:
    other = RunRecord("other", "repair", A, command=command, state=run_record.DONE, stop_reason='{"state":"aborted"}')
    lab.notes.append(run_record.dump([*run_record.load(lab.notes[-1]), other]))


@pytest.mark.parametrize(("command", "is_stopped"), [("sh plan.sh", True), ("ovnswap apply repair", False)])
def test_later_script_is_takeover_but_unrelated_run_is_not(
    lab: Lab, tmp_path: Path, command: str, is_stopped: bool
) -> None:
    export(lab, tmp_path)
    with Session(lab, tmp_path, "rollout pause", lambda: add_record(lab, command)) as session:
        code = session.run(["sh", "plan.sh"])
    assert (code, bool(session.list_later_changes())) == (int(is_stopped), not is_stopped)


def test_script_leaves_long_wait_after_its_run_is_closed(lab: Lab, tmp_path: Path) -> None:
    def close_run() -> None:
        records = run_record.load(lab.notes[-1])
        lab.notes.append(run_record.dump(replace(record, state=run_record.ABORTED) for record in records))

    export(lab, tmp_path)
    script = (tmp_path / "plan.sh").read_text()
    # The condition never holds, so only the takeover can end the wait early.
    (tmp_path / "plan.sh").write_text(re.sub(r"wait_clients[ \\\n]+kube-\S+", "until_so 600 nothing false", script))
    with Session(lab, tmp_path, "^sleep 3$", close_run) as session:
        code = session.run(["sh", "plan.sh"])
    assert "waiting for nothing" in session.screen
    assert (code, session.list_later_changes()) == (1, [])
    assert "sleep 3" not in session.later


def test_script_makes_no_change_while_its_record_is_unreadable(lab: Lab, tmp_path: Path) -> None:
    export(lab, tmp_path)
    session = Session(lab, tmp_path, "rollout pause", lambda: setattr(session, "is_lease_unreadable", True))
    with session:
        code = session.run(["sh", "plan.sh"])
    assert (code, session.list_later_changes()) == (1, [])
    assert TAKEOVER not in session.screen
    assert re.search(r"run: sh plan.sh \d+", session.screen)
