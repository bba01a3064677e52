"""Tests for human-readable output: scripts, runbooks, tables, status reports and live progress."""

import io
import os
import re
import shlex
import subprocess
from dataclasses import replace
from itertools import groupby
from pathlib import Path

import pytest
from rich.console import Console

from harness.cluster import DATABASES, ClusterView, Database, NodeFiles
from harness.cluster.problems import NO_LEADER, HealthProblem, Symptom
from harness.errors import BadInput, ExitCode, Refused
from harness.export.commands import step_command_lines, step_commands
from harness.export.markdown import render_runbook
from harness.export.rollback import find_rollbacks
from harness.export.script import render_script
from harness.invariants import Violation
from harness.operations.stop_control import RunControl, StopConditions
from harness.procedures import documented, guarded
from harness.procedures.phases import assign_phases
from harness.procedures.plan import ClusterFingerprint, Plan
from harness.procedures.safe_points import find_complete_steps
from harness.procedures.steps import ClearFiles, Kick, ListPods, Remove, ShowStatus, Step, Unlabel
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from harness.procedures.steps.command_lines import set_aside
from harness.procedures.steps.manual import KickSilent
from harness.rehearsal.durations import UNKNOWN_DURATIONS, estimate_durations
from harness.report import layout, status_text, terminal
from harness.report.layout import wrap_command, wrap_if_prose
from harness.report.plan_text import format_tolerance, plan_lines
from harness.report.run_live import LiveReporter, PlainReporter
from harness.report.run_outcome import RunOutcome, outcome_data, outcome_lines
from harness.report.status import build_status_report
from harness.report.status_text import headline
from harness.report.wording import format_margins
from harness.runbooks.reader import read_saved_plan
from harness.runner import Progress
from harness.runner.end_check import EndCheckResult
from harness.util.durations import format_clock_with_hours, format_minutes
from harness.util.quoting import clean, restrict_to_node
from tests.support.messages import mentions, numbers_in
from tests.support.pseudo_terminal import TerminalProgram
from tests.support.views import Cluster, healthy, names_of, page_cluster

A, B, C, D, E = names_of(5)
UID = "05de1ec7-5def-53a3-a5e6-51b31e0ad1ab"
PLANS = {
    "documented remove": (healthy(3).kube_ovn("v1.16.24"), lambda view: documented.remove(view, B)),
    "documented add": (healthy(3, 1), lambda view: documented.add(view, D)),
    "guarded remove": (healthy(3), lambda view: guarded.remove(view, A)),
    "guarded remove 1.27": (healthy(3).kubernetes(1, 27), lambda view: guarded.remove(view, C)),
    "guarded remove dead": (healthy(5).kill(C), lambda view: guarded.remove(view, C)),
    "guarded add": (healthy(3, 1), lambda view: guarded.add(view, D)),
    "guarded replace": (healthy(3, 1), lambda view: guarded.replace(view, A, D)),
    "guarded replace dead": (healthy(3, 1).kill(C), lambda view: guarded.replace(view, C, D)),
}


def plan_and_view(name: str) -> tuple[Plan, ClusterView]:
    cluster, procedure = PLANS[name]
    view = cluster.view()
    return procedure(view), view


def script_of(name: str) -> str:
    plan, view = plan_and_view(name)
    return render_script(replace(plan, bound=ClusterFingerprint.from_view(view, UID)), plan.forecast(view), view)


every_plan = pytest.mark.parametrize("name", PLANS)


# -- wording ----------------------------------------------------------------------------------------------------------


def test_every_step_describes_its_completion_condition() -> None:
    own = {cls for cls in STEP_CLASSES_BY_NAME.values() if cls.__module__.startswith("harness.")}
    without = {cls for cls in own if not cls.done and cls.done_when is Step.done_when}
    assert without == {KickSilent}, "only KickSilent has no condition to wait for"


@every_plan
def test_completion_conditions_have_no_unfilled_placeholders(name: str) -> None:
    plan, view = plan_and_view(name)
    for step in plan.steps:
        message = step.done_when(view)
        assert message
        assert "{" not in message


def test_format_margins_shows_quorum_loss() -> None:
    assert format_margins({"nb": 1, "sb": 0}) == "1/0"
    assert format_margins({"nb": -1, "sb": 0}) == "NO QUORUM/0"
    assert format_margins({"nb": -2, "sb": -1}) == "NO QUORUM"


def test_tolerance_shows_worst_value_only_if_lower_than_final() -> None:
    plan, view = plan_and_view("documented remove")
    rows = plan.forecast(view)
    assert format_tolerance(rows[0]) == "1/1"
    assert format_tolerance(next(row for row in rows if row.during["nb"] < 0)) == "NO QUORUM > 0/0"


def test_read_only_step_is_safe_point_only_if_previous_change_was() -> None:
    plan, _ = plan_and_view("documented remove")
    safe = dict(
        zip(plan.steps, find_complete_steps(plan.steps, [()] * len(plan.steps), known_to_clients=()), strict=True)
    )
    assert safe[ListPods()]
    assert not safe[ShowStatus(Database.SB)], "nb has one member fewer than sb at this step"
    assert [is_safe for step, is_safe in safe.items() if isinstance(step, Unlabel)] == [True]


@pytest.mark.parametrize("nasty", ["a\nb", "a\x1b[31mb", "a\x00b", "a\u2028b", "a\rb"])
def test_clean_removes_control_characters(nasty: str) -> None:
    assert clean(nasty).isprintable()


# -- scripts ----------------------------------------------------------------------------------------------------------


@every_plan
def test_script_has_valid_shell_syntax(name: str, tmp_path: Path) -> None:
    path = tmp_path / "plan.sh"
    path.write_text(script_of(name), encoding="utf-8")
    subprocess.run(["sh", "-n", path], check=True)
    subprocess.run(["bash", "-n", path], check=True)


@every_plan
def test_script_is_safe_to_paste_into_terminal(name: str) -> None:
    """In an interactive shell, a tab triggers completion and ``!`` triggers history expansion."""
    lines = script_of(name).splitlines()
    if "documented" not in name:
        assert [line for line in lines if len(line) > 80] == []
    assert not [line for line in lines if "\t" in line or re.search(r"(?<!^#)![^ =]", line)]


@every_plan
def test_script_can_be_read_back_as_plan(name: str) -> None:
    """``lint``, ``gate`` and ``rehearse`` accept exported scripts."""
    plan, _ = plan_and_view(name)
    saved = read_saved_plan(script_of(name).encode(), "plan.sh")
    assert saved is not None
    assert (saved[0].digest, saved[0].old, saved[0].new) == (plan.digest, plan.old, plan.new)


def test_script_reader_allows_removed_steps_but_rejects_edited_ones() -> None:
    text = script_of("guarded remove")
    without = re.sub(r"(?m)^step 2 .*\n", "", text)
    assert without != text
    saved = read_saved_plan(without.encode(), "plan.sh")
    assert saved is not None
    assert len(saved[0].steps) == len(plan_and_view("guarded remove")[0].steps) - 1
    for old, new in (("' back_up nb", "' back_up no"), ("cluster/kick", "cluster/leave")):
        assert old in text
        with pytest.raises(BadInput, match=r"plan\.sh"):
            read_saved_plan(text.replace(old, new).encode(), "plan.sh")


def test_script_and_runbook_name_their_lab() -> None:
    plan, view = plan_and_view("guarded remove")
    assert re.search(r"(?m)^# lab: .*lab-7", render_script(plan, plan.forecast(view), view, lab="lab-7"))
    assert "lab-7" in render_runbook(plan, plan.forecast(view), view, "lab-7")


@pytest.fixture
def kubectl(tmp_path: Path) -> Path:
    """Return a directory with stubs for ``kubectl`` and ``rm`` that log their arguments.

    The stubs do not log the commands that pin and verify the cluster.
    """
    cluster_check = f'case $* in config* | "-f "*/pinned) exit ;; *metadata.uid*) echo {UID}; exit ;; esac'
    tools = tmp_path / "tools"
    tools.mkdir()
    for tool in ("kubectl", "rm"):
        log = f'printf "%s\\n" "{tool} $*" >>{tmp_path}/asked'
        (tools / tool).write_text(f"#!/bin/sh\n{cluster_check}\n{log}\necho ovn-central-1\n")
        (tools / tool).chmod(0o755)
    (tools / "mktemp").write_text(f"#!/bin/sh\necho {tmp_path}/pinned\n")
    (tools / "mktemp").chmod(0o755)
    return tools


def logged_commands(tools: Path) -> list[str]:
    """Return the logged commands, except those that check permissions or update the run record."""
    log = tools.parent / "asked"
    lines = log.read_text(encoding="utf-8").splitlines() if log.exists() else []
    return [line for line in lines if not re.search(r" (auth can-i|lease ovnswap|create) ", line)]


def run_script(text: str, tools: Path, answers: int) -> tuple[int, str]:
    """Run a script in a terminal. Confirm the first ``answers`` prompts, then send end-of-file."""
    path = tools.parent / "plan.sh"
    path.write_text(text, encoding="utf-8")
    seen, prompts = b"", 0
    env = {**os.environ, "PATH": f"{tools}:{os.environ['PATH']}"}
    with TerminalProgram(["/bin/sh", str(path)], env, tools.parent) as program:
        while (output := program.read()) is not None:
            seen += output  # A prompt may arrive in several reads.
            for _ in range(seen.count(b"Type go to continue: ") - prompts):
                prompts += 1
                os.write(program.master, b"go\n" if prompts <= answers else b"\x04")
    return program.exit_code, seen.decode()


@pytest.mark.slow
def test_documented_script_prompts_after_each_command_and_stops_at_eof(kubectl: Path) -> None:
    """The documented procedure has no checks of its own. ``advice/test_plan_script.py`` tests guarded scripts."""
    code, seen = run_script(script_of("documented remove"), kubectl, answers=3)
    assert code != 0
    assert re.search(r"STOPPED\D+3\b", seen)
    assert [line.partition(" ")[2] for line in logged_commands(kubectl)] == [
        "-n kube-system get pod -o wide",
        "ko nb status",
        "ko nb kick 4984",
    ]


@pytest.mark.slow
def test_documented_script_finishes_without_running_rm_locally(kubectl: Path) -> None:
    code, seen = run_script(script_of("documented remove"), kubectl, answers=100)
    assert code == 0, seen
    assert numbers_in(seen.strip().splitlines()[-1]) == [16]
    assert len(logged_commands(kubectl)) == 15, "every documented command except rm should run"


def test_script_runs_at_most_one_step_without_terminal(kubectl: Path) -> None:
    path = kubectl.parent / "plan.sh"
    path.write_text(script_of("documented remove"), encoding="utf-8")
    env = {**os.environ, "PATH": f"{kubectl}:{os.environ['PATH']}"}
    done = subprocess.run(["setsid", "-w", "sh", path], env=env, capture_output=True, text=True, check=False)
    assert done.returncode != 0
    assert "confirmation requires a terminal" in done.stderr
    assert len(logged_commands(kubectl)) == 1


def test_script_of_refused_plan_runs_no_command(kubectl: Path) -> None:
    view = healthy(3).kill(C).view()
    plan = guarded.remove(view, B)
    assert plan.refusals
    code, seen = run_script(render_script(plan, plan.forecast(view), view), kubectl, answers=10_000)
    assert code == ExitCode.REFUSED
    assert "refused: Q-STRICT" in seen
    assert logged_commands(kubectl) == []


def test_kick_is_sent_through_remaining_member() -> None:
    """The current leader may be the departing member, so the command must look up another member's pod."""
    plan, view = plan_and_view("guarded remove")
    kicks = [
        command_line
        for step, lines in zip(plan.steps, step_commands(plan.steps, view), strict=True)
        if isinstance(step, Remove)
        for command_line in lines
    ]
    looked_up = [command_line.command for command_line in kicks if command_line.command.startswith("pod=")]
    assert len(looked_up) == 2
    assert all(f"spec.nodeName={B}," in command for command in looked_up)


def test_clear_files_command_runs_only_on_target_node() -> None:
    plan, view = plan_and_view("guarded remove")
    index = next(i for i, step in enumerate(plan.steps) if isinstance(step, ClearFiles))
    (command_line,) = (line for line in step_commands(plan.steps, view)[index] if not line.rule)
    renamed = set_aside("/etc/origin/ovn", *DATABASES)
    assert (command_line.command, command_line.manual_reason) == (
        restrict_to_node(plan.target.address, renamed),
        f"on {A}",
    )


# -- runbooks ---------------------------------------------------------------------------------------------------------


@pytest.mark.slow
@every_plan
def test_runbook_has_checkbox_and_code_block_for_every_step(name: str) -> None:
    plan, view = plan_and_view(name)
    runbook = render_runbook(plan, plan.forecast(view), view)
    steps = runbook.split("\n## ")[1:]
    assert len(steps) == len(plan.steps)
    for number, (part, step, rollback) in enumerate(zip(steps, plan.steps, find_rollbacks(plan, view), strict=True), 1):
        assert part.startswith(f"{number}. {step.title}\n")
        assert part.count("- [ ] Done when: ") == 1
        assert "- Fault tolerance: nb " in part
        assert ("- Rollback: " in part) == bool(rollback.command or rollback.advice)
        assert part.count("```bash\n") == len(re.findall(r"(?m)^```$", part)) >= 1
    assert ("pod_on() {" in runbook) == ("$(pod_on " in runbook)


def test_runbook_of_documented_plan_has_its_commands() -> None:
    view = page_cluster().view()
    plan = documented.remove(view, "kube-ovn-control-plane2")
    _cluster_check, *blocks = re.findall(r"(?s)```bash\n(.*?)\n```", render_runbook(plan, plan.forecast(view), view))
    assert "\n".join(blocks).splitlines() == [line for step in plan.steps for line in step.commands(view)]


def test_runbook_of_refused_plan_starts_with_refusal() -> None:
    view = healthy(3).kill(C).view()
    plan = guarded.remove(view, B)
    runbook = render_runbook(plan, plan.forecast(view), view)
    assert runbook.split("\n")[2].startswith("**REFUSED")


# -- tables -----------------------------------------------------------------------------------------------------------


def render_text(renderable: object, width: int) -> str:
    console = Console(file=io.StringIO(), width=width, force_terminal=True, color_system=None, markup=False)
    console.print(renderable, crop=False)
    return console.file.getvalue()  # type: ignore[attr-defined]


@every_plan
def test_wrap_command_preserves_shell_words(name: str) -> None:
    plan, view = plan_and_view(name)
    for command in (line for lines in step_command_lines(plan.steps, view) for line in lines):
        shown = wrap_command(command, 4)
        assert all(len(line) <= 80 or len(shlex.split(line.rstrip("\\"))) == 1 for line in shown)
        pasted = "\n".join(shown).replace("\\\n", "")
        assert shlex.split(pasted, comments=True) == shlex.split(command, comments=True)


@pytest.mark.parametrize("width", [40, 80, 200])
def test_colorized_plan_is_unchanged_at_any_terminal_width(width: int) -> None:
    plan, view = plan_and_view("guarded replace")
    shown = plan, plan.forecast(view), step_command_lines(plan.steps, view)
    lines = plan_lines(*shown)
    assert render_text(terminal.colorize_plan(lines), width).splitlines() == [line.text for line in lines]


def test_durations_are_formatted_as_clock_and_as_words() -> None:
    assert (format_clock_with_hours(65.4), format_clock_with_hours(3661)) == ("1:05", "1:01:01")
    assert (format_minutes(20), format_minutes(61), format_minutes(3 * 3600 + 1)) == (
        "1 minute",
        "2 minutes",
        "4 hours",
    )


def test_duration_estimate_grows_with_number_of_nodes() -> None:
    """ovs-ovn restarts on every node, not only on the simulated members."""
    view = healthy(3).view()
    large = replace(view, workloads=tuple(replace(w, current=w.current * 100) for w in view.workloads))
    plan = guarded.remove(view, C)
    assert estimate_durations(plan, large).total > estimate_durations(plan, view).total + 3600


def test_duration_of_refused_plan_is_unknown() -> None:
    view = healthy(3).kill(C).view()
    assert estimate_durations(guarded.remove(view, B), view) == UNKNOWN_DURATIONS


def test_kick_phase_comes_before_prepare_phase_for_dead_node() -> None:
    plan, _ = plan_and_view("guarded replace dead")
    titles = [phase.title for phase, _ in groupby(assign_phases(plan.steps))]
    assert titles == ["check", "kick", "prepare", "roll", "clean up"]
    titles = [phase.title for phase, _ in groupby(assign_phases(plan_and_view("guarded replace")[0].steps))]
    assert titles == ["check", "prepare", "roll", "join", "kick", "roll", "clean up"]


def test_status_limits_number_of_non_member_nodes() -> None:
    status = build_status_report(healthy(3, 500).view())
    shown = [row[0] for row in status_text.node_rows(status)]
    assert {A, B, C} < set(shown)
    assert len(shown) == 3 + status_text.MAX_UNINVOLVED_NODES
    assert mentions("\n".join(status_text.status_lines(status)), 480, "-o json")
    assert mentions(render_text(terminal.colorize_status(status_text.status_lines(status)), 200), 480)


@pytest.mark.parametrize("width", [40, 100])
def test_finding_commands_are_not_wrapped_at_any_width(width: int) -> None:
    status = build_status_report(healthy(3).crash(C).view())
    todo = re.findall(r"kubectl [^()\n]+", "\n".join(status_text.status_lines(status, wide=True)))
    assert len(todo) > 1
    shown = render_text(terminal.colorize_status(status_text.status_lines(status, wide=True)), width).splitlines()
    for command in todo:
        assert any(command in line for line in shown), command


@pytest.mark.parametrize("width", [40, 100, 200])
def test_node_names_are_not_truncated_at_any_width(width: int) -> None:
    view = healthy(3, 1).view()
    shown = render_text(terminal.colorize_status(status_text.status_lines(build_status_report(view))), width)
    assert "…" not in shown
    for node in view.nodes:
        assert f"{node.name} " in shown
        assert node.address in shown


def test_status_prints_brackets_literally() -> None:
    """rich would otherwise interpret them as markup."""
    view = healthy(3).view()
    node = replace(view.nodes[0], name="[bold]x[/bold]")
    status = build_status_report(replace(view, nodes=(node, *view.nodes[1:])))
    assert "[bold]x[/bold]" in render_text(terminal.colorize_status(status_text.status_lines(status)), 200)


def test_status_fits_80_columns_except_for_commands() -> None:
    for cluster in (healthy(3, 1), healthy(3).kill(B).kill(C), healthy(3).ghost(Database.NB, B), healthy(3).crash(C)):
        status = build_status_report(cluster.view())
        lines = [wrapped for line in status_text.status_lines(status) for wrapped in wrap_if_prose(line)]
        assert [line for line in lines if len(line) > 80 and not re.match(r"  |next: |or:   |more: ", line)] == []
        for check in status.findings[:1]:
            assert set(check.commands) <= {re.sub(r"^  (\d\. )?", "", line) for line in lines}


@pytest.mark.parametrize("start", ["ok   MEMBERS      ", "[  12.0 s] ", "    8.1 s  ", "    0:02  ", "    why: "])
def test_long_entry_is_wrapped_below_its_text(start: str) -> None:
    text = " ".join(f"control-plane-{number}" for number in range(9))
    lines = wrap_if_prose(start + text)
    assert max(map(len, lines)) <= 80
    assert " ".join(line[len(start) :] for line in lines) == text


@pytest.mark.parametrize("start", ["  ssh db-1 rm ", "db-1  10.0.0.1  "])
def test_long_command_or_table_row_is_not_wrapped(start: str) -> None:
    line = start + "ovnnb_db.db " * 9
    assert wrap_if_prose(line) == [line]


def test_status_explains_ovn_db_ips_column_only_if_it_is_shown() -> None:
    def has_legend(cluster: Cluster) -> bool:
        lines = status_text.table_lines(build_status_report(cluster.view()))
        return any(line.startswith("OVN_DB_IPS:") and "ovs-ovn/kube-ovn-controller" in line for line in lines)

    assert has_legend(healthy(3, 1).set_env("kube-ovn-controller", "OVN_DB_IPS", "172.18.0.3,172.18.0.4"))
    assert not has_legend(healthy(3, 1))


def test_status_omits_columns_without_anomalies() -> None:
    def head(cluster: Cluster, **how: bool) -> list[str]:
        return next(
            line
            for line in status_text.table_lines(build_status_report(cluster.view()), **how)
            if line.startswith("NODE")
        ).split()

    assert head(healthy(3, 1)) == ["NODE", "IP", "NB", "SB"]
    drifted = healthy(3, 1).set_env("ovn-central", "NODE_IPS", "172.18.0.3,172.18.0.4")
    assert head(drifted) == ["NODE", "IP", "NODE_IPS", "NB", "SB"]
    assert {"LABEL", "POD", "FILES"} < {*head(healthy(3, 1), wide=True)}


def test_align_columns_pads_to_widest_cell() -> None:
    assert layout.align_columns([("a", "b"), ("long", "c")]) == ["a     b", "long  c"]


def test_status_counts_running_members_as_alive_without_leader() -> None:
    cluster = healthy(3).leaderless(Database.NB)
    (row, _) = status_text.database_rows(build_status_report(cluster.view()))
    assert row[3:8] == ("none", "3", "3", "2", "NO LEADER")


# -- status report ----------------------------------------------------------------------------------------------------


def row_of(cluster: Cluster, name: str) -> tuple[str, ...]:
    status = build_status_report(cluster.view())
    return next(row for row in status_text.node_rows(status) if row[0] == name)


def test_status_capitalizes_values_that_disagree_with_raft() -> None:
    member = row_of(healthy(3, 1), B)
    assert (member[2], member[4], member[5]) == ("yes", "yes", "yes/yes")
    spare = row_of(healthy(3, 1), D)
    assert (spare[2], spare[4], spare[5], spare[6]) == ("no", "no", "no/no", "-")
    drifted = healthy(3, 1).set_env("kube-ovn-controller", "OVN_DB_IPS", "172.18.0.3,172.18.0.5")
    assert row_of(drifted, B)[5] == "yes/NO"
    listed = healthy(3, 1).set_env("ovn-central", "NODE_IPS", "172.18.0.3,172.18.0.4,172.18.0.5,172.18.0.6")
    assert row_of(listed, D)[4] == "YES"


def test_status_shows_quorum_loss() -> None:
    status = build_status_report(healthy(3).kill(B).kill(C).view())
    assert status_text.database_rows(status)[0][3:8] == ("none", "3", "1", "2", "NO QUORUM")
    assert not status.is_safe_to_change


def test_status_shows_both_cluster_ids_after_split_brain() -> None:
    split = healthy(3).tell(Database.NB, C, cluster_id="beef0000-0000-4000-8000-000000000000")
    assert status_text.database_rows(build_status_report(split.view()))[0][1] == "32ca+beef"


def test_status_shows_server_without_node() -> None:
    view = healthy(3).view()
    status = build_status_report(replace(view, nodes=view.nodes[:2]))
    assert status_text.node_rows(status)[-1][:2] == ("?", "172.18.0.5")


def test_status_shows_stale_member_next_to_running_server() -> None:
    assert "+" in row_of(healthy(3).ghost(Database.NB, B), B)[6]


def test_status_warns_about_files_on_non_member_node() -> None:
    view = healthy(3, 1).view()
    left = NodeFiles(D, ("ovnnb_db.db", "ovnsb_db.hdr"))
    status = build_status_report(view, {D: left, A: NodeFiles(A, ("ovnnb_db.db", "ovnsb_db.db"))})
    assert [row[8] for row in status_text.node_rows(status)] == ["nb,sb", "?", "?", "nb,sb.hdr"]
    (finding,) = status.findings
    assert finding.verdict == "warn"
    assert mentions(finding.seen, "ovnnb_db.db", "ovnsb_db.hdr", D)


def test_upgrade_advice_is_not_suggested_as_next_step() -> None:
    view = healthy(3).view()
    status = build_status_report(replace(view, versions=replace(view.versions, ovs="3.1.4")))
    assert [check.id for check in status.findings] == ["ovs-release"]
    assert headline(status)[1].startswith("next: ovnswap plan remove NODE")


def test_unsupported_installation_gets_no_safety_verdict() -> None:
    view = healthy(3).view()
    reason = ("one replica on a volume", "it has no raft", "replace it as the chart does")
    workloads = tuple(
        replace(workload, unsupported=reason if workload.name == "ovn-central" else ()) for workload in view.workloads
    )
    status = build_status_report(replace(view, workloads=workloads))
    assert reason[0] in headline(status)[0]
    assert "safe to work" not in headline(status)[0]


# -- live -------------------------------------------------------------------------------------------------------------


def progress(plan: Plan, number: int, kind: str, message: str = "") -> Progress:
    return Progress(kind, number, len(plan.steps), plan.steps[number - 1], 12.0 * number, message)


def test_plain_reporter_prints_one_line_per_event() -> None:
    plan, _ = plan_and_view("guarded remove")
    lines: list[str] = []
    with PlainReporter(lines.append) as reporter:
        reporter.margins({"nb": 1, "sb": -1})
        reporter(progress(plan, 1, "started"))
        reporter(progress(plan, 1, "waiting", "nb has no leader"))
        reporter(progress(plan, 1, "done", "two\nlines"))
    assert lines == [
        f"[  12.0 s]  1/25 waiting  {plan.steps[0].title} [nb 1 sb NO QUORUM]: nb has no leader",
        f"[  12.0 s]  1/25 done     {plan.steps[0].title} [nb 1 sb NO QUORUM]: two",
    ]


def test_live_display_fits_small_terminal_at_every_step() -> None:
    plan, _ = plan_and_view("guarded replace")
    control = RunControl(plan, StopConditions(), lambda _line: None)
    reporter = LiveReporter(Console(file=io.StringIO()), plan, control, (), (), "")
    for number in range(1, len(plan.steps) + 1):
        reporter(progress(plan, number, "started"))
        reporter(progress(plan, number, "waiting", "a pod"))
        reporter.margins({"nb": 0, "sb": 1})
        picture = render_text(reporter.render(), 80)
        assert len(picture.splitlines()) <= 20
        assert f"{number:>3} running  {plan.steps[number - 1].title}" in picture
        assert "waiting: a pod" in picture
        assert "nb 0  sb 1" in picture
        reporter(progress(plan, number, "done"))


# -- outcome ----------------------------------------------------------------------------------------------------------


def outcome(**changes: object) -> RunOutcome:
    plan, _ = plan_and_view("guarded remove")
    base = RunOutcome(plan, "a lab", "sim", (), 10.0, "then", "now", "journal")
    return replace(base, **changes)  # type: ignore[arg-type]


HEALTHY_END = EndCheckResult({"nb": ("172.18.0.4",)}, {"nb": B}, (), (), ())


@pytest.mark.parametrize(
    ("changes", "code", "word"),
    [
        ({"end": HEALTHY_END}, ExitCode.OK, "done"),
        ({"end": replace(HEALTHY_END, lost=(Violation("S17", "a row"),))}, ExitCode.FAILED, "failed"),
        ({"end": replace(HEALTHY_END, violations=(Violation("S1", "two leaders"),))}, ExitCode.FAILED, "failed"),
        (
            {"end": replace(HEALTHY_END, problems=(HealthProblem("nb has no leader", NO_LEADER),))},
            ExitCode.FAILED,
            "failed",
        ),
        (
            {"end": HEALTHY_END, "lowest_tolerance": {"nb": -1, "sb": 0}, "forecast_tolerance": {"nb": 0, "sb": 0}},
            ExitCode.FAILED,
            "failed",
        ),
        (
            {"end": HEALTHY_END, "lowest_tolerance": {"nb": -1, "sb": 0}, "forecast_tolerance": {"nb": -1, "sb": -1}},
            ExitCode.OK,
            "done",
        ),
        ({"error": Refused("no"), "end": None}, ExitCode.REFUSED, "refused"),
    ],
)
def test_outcome_determines_exit_code_and_verdict(changes: dict[str, object], code: ExitCode, word: str) -> None:
    run = outcome(**changes)
    assert (run.exit_code, run.verdict) == (code, word)
    assert outcome_lines(run)[0].startswith(f"{word}: ")
    assert outcome_data(run)["exitCode"] == code


def test_outcome_suggests_adding_node_below_three_members() -> None:
    advice = "next:    fewer than 3 members cannot tolerate a failure; add one with: ovnswap plan add NODE"
    assert outcome_lines(outcome(end=HEALTHY_END, backend="kube"))[1] == advice
    assert advice not in outcome_lines(outcome(end=HEALTHY_END)), "a lab no longer exists after the run"


def test_outcome_lists_problems_and_violations() -> None:
    lines = outcome_lines(
        outcome(
            end=replace(
                HEALTHY_END,
                problems=(HealthProblem("nb is slow", Symptom("lagging")),),
                violations=(Violation("S1", "two leaders"),),
            )
        )
    )
    assert "problem: nb is slow" in lines
    assert "BROKEN:  S1: two leaders" in lines
    assert not any(line.startswith("end:") for line in lines)


def test_kick_step_warns_that_reply_does_not_confirm_removal() -> None:
    plan, view = plan_and_view("documented remove")
    kick = next(step for step in plan.steps if isinstance(step, Kick))
    assert "may still be pending" in kick.done_when(view)
