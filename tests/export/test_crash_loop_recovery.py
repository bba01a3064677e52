"""Run an exported recovery while the container with the last copy starts and exits in a crash loop."""

from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster import ClusterView, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.export.commands import step_command_lines
from harness.export.script import render_script
from harness.procedures.plan import ClusterFingerprint, Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import Backup
from harness.tape import Tape
from tests.support.operations.backend_adapter import RECENT
from tests.support.truth.console import ShellResult
from tests.support.truth.lab import Lab
from tests.support.truth.routes import ROUTES
from tests.support.truth.terminal import Terminal
from tests.support.truth.two_clusters import read_uid

FIRST, SECOND, THIRD = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3))
SKIPPED = "skipped the backup"
FORBIDDEN = ShellResult(1, 'Error from server (Forbidden): cannot create resource "pods/exec"\n')
NO_SPACE = ShellResult(1, "no room for a copy\ncommand terminated with exit code 1\n")

pytestmark = pytest.mark.slow


def await_container(lab: Lab, *, is_running: bool) -> None:
    """Wait until the first member's nb server responds, or until its container is down for minutes."""

    def has_state() -> bool:
        view = lab.view()
        if is_running:
            return FIRST in dict(view.statuses(Database.NB))
        return view.central_pod(FIRST).reason == "CrashLoopBackOff"

    lab.wait(has_state, 900, "the crash loop")


@pytest.fixture
def lab() -> Iterator[Lab]:
    """Return a cluster in which only the first member has files, and its container has just started."""
    with closing(Lab(ClusterSpec(members=3, versions=RECENT, version_compatibility="25.03"), Tape())) as lab:
        client = lab.client()
        client.start()
        lab.sleep(5.0)
        client.stop()
        lab.sleep(2.0)
        lab.inject(Fault(FaultKind.WIPE, (SECOND, THIRD)))
        lab.inject(Fault(FaultKind.CRASH, (FIRST, SECOND, THIRD)))
        lab.sleep(400.0)
        await_container(lab, is_running=False)
        await_container(lab, is_running=True)
        yield lab


def plan_recovery(lab: Lab) -> tuple[Plan, ClusterView]:
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", "recover", ""), view, lab.files)
    assert not plan.refusals
    assert Backup(Database.NB, FIRST) in plan.steps
    return replace(plan, bound=ClusterFingerprint.from_view(view, read_uid(lab))), view


def run_backup(terminal: Terminal, route: str, plan: Plan, view: ClusterView) -> int:
    """Run only the backup of nb from an export of ``plan`` in a real shell, and return the exit code."""
    index = plan.steps.index(Backup(Database.NB, FIRST))
    if route == "commands":
        text = "\n".join(step_command_lines(plan.steps, view)[index])
    else:
        plan = replace(plan, steps=plan.steps[index : index + 1])
        text = render_script(plan, plan.forecast(view), view)
    (terminal.path / "plan.sh").write_text(text)
    return terminal.run(("sh", "plan.sh"))


class InterceptingTerminal(Terminal):
    """A terminal in which each kubectl call that contains ``text`` fails, or makes the container exit first."""

    text = ""
    failure: ShellResult | None = None

    def _run_request(self, arguments: list[str]) -> ShellResult:
        if self.text in " ".join(arguments):
            if self.failure is not None:
                return self.failure
            await_container(self.lab, is_running=False)
        return super()._run_request(arguments)


@pytest.mark.parametrize("route", ["plan.sh", "commands"])
def test_export_recovers_all_rows_if_container_exits_after_planning(lab: Lab, route: str, tmp_path: Path) -> None:
    plan, view = plan_recovery(lab)
    rows = lab.rows(Database.NB, FIRST)
    await_container(lab, is_running=False)
    assert ROUTES[route](lab, plan, view, tmp_path) == ""
    assert health.all_problems(lab.view()) == []
    assert rows
    assert rows <= lab.rows(Database.NB, THIRD)


@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize("route", ["plan.sh", "commands"])
def test_export_skips_backup_only_if_server_is_down(lab: Lab, route: str, is_running: bool, tmp_path: Path) -> None:
    plan, view = plan_recovery(lab)
    await_container(lab, is_running=is_running)
    with Terminal(lab, tmp_path) as terminal:
        assert run_backup(terminal, route, plan, view) == 0, terminal.screen
    assert (SKIPPED in terminal.screen) != is_running
    assert [path.stat().st_size > 0 for path in tmp_path.glob("*.backup")] == [True] * is_running


def test_script_skips_backup_if_container_exits_during_copy(lab: Lab, tmp_path: Path) -> None:
    terminal = InterceptingTerminal(lab, tmp_path)
    terminal.text = "ovsdb-client"
    with terminal:
        assert run_backup(terminal, "plan.sh", *plan_recovery(lab)) == 0, terminal.screen
    assert SKIPPED in terminal.screen


@pytest.mark.parametrize(("text", "failure"), [("exec", FORBIDDEN), ("ovsdb-client", NO_SPACE)], ids=["denied", "full"])
@pytest.mark.parametrize("route", ["plan.sh", "commands"])
def test_export_fails_if_backup_of_running_server_fails(
    lab: Lab, route: str, text: str, failure: ShellResult, tmp_path: Path
) -> None:
    terminal = InterceptingTerminal(lab, tmp_path)
    terminal.text, terminal.failure = text, failure
    with terminal:
        assert run_backup(terminal, route, *plan_recovery(lab)) == 1
    assert SKIPPED not in terminal.screen
