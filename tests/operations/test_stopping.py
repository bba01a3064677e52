"""Tests that a run stops at a safe point after a signal, a stop condition or a request from another operator."""

import os
import re
import signal
from types import SimpleNamespace

import pytest

from harness.cli import change_output
from harness.cluster import health
from harness.errors import ExitCode
from harness.operations.stop_control import RunControl, StopConditions
from harness.procedures.request import PlanRequest, build_plan
from tests.support.cli import OLD_NODE, SIM, error_message, ovnswap
from tests.support.messages import labeled, mentions, numbers_in
from tests.support.operations.operators import Operators
from tests.support.step_lookup import titles_of

pytestmark = pytest.mark.slow

SPARE = "kube-ovn-control-plane4"
REPLACE = ("apply", "replace", OLD_NODE, "--with", SPARE)
LABELED, FROM_NB, FROM_SB = f"label {SPARE}", "remove 172.18.0.4 from nb", "remove 172.18.0.4 from sb"


@pytest.fixture(autouse=True)
def _state(tmp_path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))


@pytest.fixture(autouse=True)
def _default_signal_handlers():
    """Restore the default signal handlers, because background jobs and nohup inherit ignored signals."""
    usual = {signal.SIGINT: signal.default_int_handler, signal.SIGHUP: signal.SIG_DFL}
    before = {number: signal.signal(number, handler) for number, handler in usual.items()}
    yield
    for number, handler in before.items():
        signal.signal(number, handler)


def titles(*options: str) -> list[str]:
    return titles_of(*REPLACE[1:], *SIM, *options)


def stopped_after(text: str, *options: str) -> str:
    """Return the title of the step whose number appears first in ``text``."""
    match = re.search(r"\bstep (\d+)", text)
    assert match is not None, text
    return titles(*options)[int(match[1]) - 1]


@pytest.mark.parametrize("by_number", [True, False])
@pytest.mark.parametrize(("until", "after"), [(LABELED, LABELED), (FROM_NB, FROM_SB)])
def test_until_option_stops_at_first_safe_point_at_or_after_given_step(until: str, after: str, by_number: bool) -> None:
    """The point between the two kicks is not safe, because the node is a member of only one database."""
    result = ovnswap(*REPLACE, *SIM, "--until", str(titles().index(until) + 1) if by_number else until)
    assert result.exit_code == ExitCode.STOPPED_SAFE
    assert stopped_after(error_message(result)) == after
    assert "the cluster is at a safe point" in error_message(result)
    assert result.stdout.startswith("stopped: ")


def test_run_does_not_stop_while_old_and_new_node_could_each_lead_one_database(operators: Operators) -> None:
    """With split leadership, ovn-northd could not copy changes from nb to sb until the run is resumed."""
    order = "--fewest-restarts"  # In the default order, every pod lists both nodes.
    result = ovnswap(*REPLACE, *SIM, order, "--until", "roll pod 1 of")
    assert stopped_after(error_message(result), order) == "roll pod 3 of 3"
    operators.killed_at("confirm NODE_IPS", *REPLACE, order, "--yes")
    assert operators.type("abort", "--yes").exit_code == ExitCode.OK
    assert "172.18.0.4" not in health.all_member_hosts(operators.lab.view())


def test_until_option_rejects_unknown_step() -> None:
    result = ovnswap(*REPLACE, *SIM, "--until", "99")
    assert result.exit_code == ExitCode.USAGE
    assert mentions(error_message(result), "--until 99")
    assert numbers_in(error_message(result).partition(" -> ")[2]) == [1, len(titles())]


@pytest.mark.usefixtures("without_start_checks")
def test_max_stall_option_stops_run_only_after_databases_have_leader_again() -> None:
    arguments = ("apply", "remove", OLD_NODE, "--procedure", "documented", "--pace", "15", *SIM)
    result = ovnswap(*arguments, "--max-stall", "5")
    assert re.search(r"(?m)^stopping: .*\b[ns]b\b.* \d+ s\b.*\bstep \d+", result.stderr)
    assert result.exit_code == ExitCode.STOPPED_SAFE
    assert "has no leader" not in result.stdout


def test_stop_on_option_stops_lab_run_after_quorum_loss() -> None:
    arguments = ("apply", "remove", OLD_NODE, "--procedure", "documented", "--accept-stall", "--pace", "15", *SIM)
    result = ovnswap(*arguments, "--stop-on", "quorum-loss")
    assert re.search(r"(?m)^stopping: .*\b[ns]b\b.*\b(majority|quorum)\b.*\bstep \d+", result.stderr)


def test_declining_step_prompt_stops_run(operators: Operators) -> None:
    result = operators.type(*REPLACE, "--yes", "--step", stdin="y\ny\nn\n")
    assert result.exit_code == ExitCode.STOPPED_SAFE
    assert titles().index(stopped_after(error_message(result))) + 2 == int(
        re.findall(r"step (\d+) .*\[y/n\]", result.output, re.I)[-1]
    )
    assert "next: ovnswap resume" in operators.type("status").stdout


@pytest.mark.parametrize("signals", [(signal.SIGINT,), (signal.SIGTERM,), (signal.SIGTERM, signal.SIGHUP)])
def test_first_signal_stops_run_at_next_safe_point(operators: Operators, signals: tuple[signal.Signals, ...]) -> None:
    """systemd may send both SIGTERM and SIGHUP when a session ends. That counts as one stop request."""
    waiting = [*signals]

    def interrupt() -> None:
        while waiting:
            os.kill(os.getpid(), waiting.pop(0))

    operators.before("kick", interrupt)
    result = operators.type(*REPLACE, "--yes")
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
    (stopping,) = labeled(result.stderr, "stopping")
    assert mentions(stopping, FROM_SB)
    assert numbers_in(stopping)[-2:] == [titles().index(FROM_SB) + 1, 2]


def test_second_ctrl_c_stops_run_immediately(operators: Operators) -> None:
    waiting = [signal.SIGINT, signal.SIGINT]

    def twice() -> None:
        while waiting:
            os.kill(os.getpid(), waiting.pop())

    operators.before("pause", twice)
    result = operators.type(*REPLACE, "--yes")
    assert result.exit_code == ExitCode.INTERRUPTED
    assert stopped_after(error_message(result)) == titles()[titles().index("pause ovn-central") - 1]
    assert re.search(r"-> .*ovnswap resume --context \S+ .*ovnswap abort --rollback --", error_message(result))
    resumed = operators.type("resume", "--yes")
    assert resumed.exit_code == 0, resumed.output
    assert "end:     healthy" in resumed.stdout, "the suggested command should finish the change"


def test_wrong_node_name_does_not_confirm_run(operators: Operators) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(change_output, "sys", SimpleNamespace(stdin=SimpleNamespace(isatty=lambda: True)))
        result = operators.type(*REPLACE, stdin="somebody\n")
    assert result.exit_code == ExitCode.INTERRUPTED
    assert mentions(result.stderr, f"({OLD_NODE})"), "the prompt shows the expected name"
    assert "confirm" in error_message(result)
    assert "ovnswap resume" not in operators.type("status").stdout, "no run should be recorded"


def test_abort_by_other_operator_stops_running_apply(operators: Operators) -> None:
    """A run detects stop requests when it renews its lock, which happens at each step in this test."""

    def asked() -> None:
        aborted = operators.type("abort")
        assert aborted.exit_code == ExitCode.OK, aborted.output

    operators.before("pause", asked)
    result = operators.type(*REPLACE, "--yes")
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
    assert "requested by" in error_message(result)


def test_run_control_stops_on_new_finding(operators: Operators) -> None:
    view = operators.lab.view()
    plan = build_plan(PlanRequest("guarded", "replace", OLD_NODE, SPARE), view, operators.lab.files)
    control = RunControl(plan, StopConditions(finding=True), lambda _line: None)
    assert control.before(1, view) == ""
    broken = view.reports[0]
    assert broken.status is not None
    view = _with_damaged_storage(view)
    assert mentions(control.before(2, view), "inconsistent-data")


def _with_damaged_storage(view):  # type: ignore[no-untyped-def]
    from dataclasses import replace

    first = view.reports[0]
    broken = replace(first, status=replace(first.status, storage="I/O error: ovnnb_db.db: write failed"))
    return replace(view, reports=(broken, *view.reports[1:]))


def test_interruption_of_step_prompt_reaches_runner_as_keyboard_interrupt(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(_prompt: str) -> str:
        raise KeyboardInterrupt

    monkeypatch.setattr("click.termui.visible_prompt_func", interrupt)
    with pytest.raises(KeyboardInterrupt):
        change_output.confirm_step("Continue?")
