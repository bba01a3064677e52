"""A step can report a warning, which reaches the observers and the journal without stopping the run."""

import json
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.cluster import ClusterView
from harness.executor import Executor
from harness.procedures.plan import Plan
from harness.procedures.steps import Step
from harness.procedures.steps.warnings import report_warning
from harness.runner import Progress, run
from harness.runner.journal import FileJournal
from tests.support.stub_executor import StubExecutor
from tests.support.views import healthy


@dataclass(frozen=True)
class _Warn(Step):
    texts: tuple[str, ...]
    heading = "report warnings"

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return ()

    def satisfied(self, view: ClusterView) -> bool:
        return False

    def act(self, executor: Executor, view: ClusterView) -> None:
        for text in self.texts:
            report_warning(text)

    def pending(self, view: ClusterView) -> str | None:
        return None


def test_runner_reports_each_warning_once_per_step(tmp_path: Path) -> None:
    plan = Plan("manual steps", "remove", None, None, (_Warn(("a", "b", "a")), _Warn(()), _Warn(("a",))))
    events: list[Progress] = []
    with closing(FileJournal(tmp_path / "journal")) as journal:
        run(StubExecutor(healthy(3)), plan, watch=events.append, journal=journal)
    notes = [(event.number, event.text) for event in events if event.kind == "note"]
    assert notes == [(1, "warning: a"), (1, "warning: b"), (3, "warning: a")]
    records = map(json.loads, (tmp_path / "journal").read_text().splitlines())
    assert [record["seen"] for record in records if record["event"] == "warning"] == ["a", "b", "a"]


def test_warning_after_run_becomes_python_warning() -> None:
    run(StubExecutor(healthy(3)), Plan("manual steps", "remove", None, None, (_Warn(("a",)),)))
    with pytest.warns(RuntimeWarning, match="^late$"):
        report_warning("late")
