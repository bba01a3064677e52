"""Tests for ``ovnswap apply`` in a lab: output, exit codes and cleanup."""

import errno
import json
import os
import re
import signal
import time
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness import executors
from harness.cli import output
from harness.cluster import DATABASES, Database
from harness.cluster.faults import Fault, FaultKind
from harness.errors import BadInput, ExitCode, Inconclusive, Interrupted, PlanStale, Refused
from harness.executor import LabExecutor
from harness.executors.ovsdb import run_directories
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.steps import Remove
from tests.support.cli import OLD_NODE, SIM, TEXT, error_message, error_of, ovnswap, start_process
from tests.support.messages import addresses_in, labeled, mentions, numbers_in
from tests.support.step_lookup import titles_of

pytestmark = pytest.mark.slow

SPARE = "kube-ovn-control-plane4"


#: A positive and a negative assertion share this phrase, so a rewording cannot silently disable the negative one.
OUTAGE = "lost quorum"


def test_apply_writes_html_report(tmp_path: Path) -> None:
    page = tmp_path / "run.html"
    result = ovnswap("apply", "remove", OLD_NODE, *SIM, "--report", str(page))
    assert result.exit_code == ExitCode.OK
    html = page.read_text()
    assert "<h1>done</h1>" in html
    assert "simulated" in html.partition("<h1>")[2].partition("</header>")[0]
    assert f"kubectl label node {OLD_NODE} kube-ovn/role-" in html
    assert re.search(r"\bclient\b", html)
    assert "LOST" not in html
    assert html.count('class="role leader"') >= 2
    assert f"ovnswap apply remove {OLD_NODE} --backend sim" in html
    assert OUTAGE not in html


def test_report_shows_quorum_loss_of_completed_run(tmp_path: Path) -> None:
    page = tmp_path / "run.html"
    result = ovnswap(
        "apply",
        "remove",
        OLD_NODE,
        *SIM,
        "--procedure",
        "documented",
        "--accept-stall",
        "--pace",
        "15",
        "--report",
        str(page),
    )
    assert result.exit_code == ExitCode.OK
    html = page.read_text()
    assert re.search(rf"\bnb\b[^<]*\bsb\b[^<]*{OUTAGE}", html)
    assert "--procedure documented" in html


def test_apply_rejects_unwritable_report_path_before_first_step(tmp_path: Path) -> None:
    result = ovnswap("apply", "remove", OLD_NODE, *SIM, "--report", str(tmp_path / "nowhere" / "run.html"))
    assert result.exit_code == ExitCode.USAGE
    assert mentions(error_of(result, BadInput).seen, tmp_path / "nowhere" / "run.html")
    assert "step" not in result.stderr


def test_apply_detects_full_disk_before_first_step(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(output.os, "statvfs", lambda _: SimpleNamespace(f_blocks=9, f_bavail=0, f_bfree=0))
    result = ovnswap("apply", "remove", OLD_NODE, *SIM, "-f", str(tmp_path / "run.txt"))
    assert result.exit_code == ExitCode.USAGE
    assert mentions(error_of(result, BadInput).seen, tmp_path / "run.txt")
    assert not (tmp_path / "run.txt").exists()


@pytest.mark.parametrize("option", ["--report", "-f"])
def test_apply_keeps_exit_code_if_output_file_cannot_be_written(option: str, prepared) -> None:
    done = ovnswap("apply", "remove", OLD_NODE, *SIM, option, "/dev/full")
    assert done.exit_code == ExitCode.OK
    assert f"done: remove {OLD_NODE}" in done.stdout
    assert any(mentions(note, "/dev/full", os.strerror(errno.ENOSPC)) for note in labeled(done.stderr, "note"))

    prepared(lose_node("kube-ovn-control-plane3"))
    refused = ovnswap("apply", "remove", OLD_NODE, *SIM, option, "/dev/full")
    assert refused.exit_code == ExitCode.REFUSED
    assert mentions(error_of(refused, Refused).seen, "Q-STRICT")
    assert any(mentions(note, "/dev/full") for note in labeled(refused.stderr, "note"))


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Store journals in the test's temporary directory."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return tmp_path / "state" / "ovnswap"


@pytest.fixture
def prepared(monkeypatch: pytest.MonkeyPatch) -> Callable[[Callable[[LabExecutor], object]], list[LabExecutor]]:
    """Return a function that registers a setup hook for each new lab.

    That function returns the list of created labs.
    """

    def prepare(arrange: Callable[[LabExecutor], object]) -> list[LabExecutor]:
        create, labs = executors.create, []

        def wrapped(*arguments: object, **options: object) -> LabExecutor:
            executor = create(*arguments, **options)  # type: ignore[arg-type]
            arrange(executor)
            labs.append(executor)
            return executor

        monkeypatch.setattr(executors, "create", wrapped)
        return labs

    return prepare


@pytest.fixture
def closed(monkeypatch: pytest.MonkeyPatch, without_start_checks: None) -> list[object]:
    """Return a list that records each simulated lab when it is closed."""
    closed_labs: list[object] = []
    close = SimulatedExecutor.close
    monkeypatch.setattr(SimulatedExecutor, "close", lambda self: (closed_labs.append(self), close(self)))
    return closed_labs


def lose_node(name: str) -> Callable[[LabExecutor], None]:
    """Return a hook that powers off the node and waits until Kubernetes and Raft detect it."""

    def arrange(executor: LabExecutor) -> None:
        assert executor.inject(Fault(FaultKind.NODE_DOWN, (name,)))
        executor.sleep(90)

    return arrange


RUNS = [
    (("remove", OLD_NODE), ["172.18.0.3", "172.18.0.5"]),
    (("add", SPARE), ["172.18.0.3", "172.18.0.4", "172.18.0.5", "172.18.0.6"]),
    (("replace", OLD_NODE, "--with", SPARE), ["172.18.0.3", "172.18.0.5", "172.18.0.6"]),
]


@pytest.mark.parametrize(("arguments", "members"), RUNS, ids=["remove", "add", "replace"])
def test_apply_reports_healthy_end_state_in_json(
    arguments: tuple[str, ...], members: list[str], closed: list[object]
) -> None:
    result = ovnswap("apply", *arguments, *SIM, "-o", "json")
    assert result.exit_code == 0, result.stderr
    report = json.loads(result.stdout)
    assert (report["apiVersion"], report["kind"], report["outcome"], report["exitCode"]) == (
        "ovnswap/v1",
        "Run",
        "done",
        0,
    )
    assert report["end"]["members"] == {"nb": members, "sb": members}
    assert report["end"]["inOrder"] is True
    assert report["client"]["rows"] == {"lost": [], "notAsked": []}
    assert report["client"]["nb"]["acknowledged"] > 50
    assert 0 < report["client"]["nb"]["longestStallSeconds"] < 10
    assert min(report["lowestMargin"].values()) >= 0, "the guarded procedure must never lose quorum"
    assert {step["outcome"] for step in report["steps"]} <= {"done", "skipped"}
    assert len(report["steps"]) == len(report["plan"]["steps"])
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ", report["began"])
    assert len(closed) == 1


def test_apply_prints_result_to_stdout_and_progress_to_stderr() -> None:
    result = ovnswap("apply", "remove", OLD_NODE, *SIM)
    assert result.stdout.startswith(f"done: remove {OLD_NODE}")
    assert labeled(result.stdout, "client")
    assert not labeled(result.stderr, "client")
    assert result.stderr.startswith("on: sim")
    assert not labeled(result.stdout, "on")
    assert re.search(
        r"(?m)^\[ +[\d.]+ s\] 13/25 done +remove 172.18.0.4 from nb \[nb \d sb \d\]: started removal", result.stderr
    )
    assert "\x1b" not in result.output, "output to a pipe must have no terminal escape codes"


def test_apply_is_deterministic_for_same_seed() -> None:
    def run(seed: str) -> dict[str, object]:
        report = json.loads(
            ovnswap("apply", "replace", OLD_NODE, "--with", SPARE, *SIM, "--seed", seed, "-o", "json").stdout
        )
        return {key: report[key] for key in ("clusterSeconds", "steps", "client", "lowestMargin", "end")}

    assert run("7") == run("7")
    assert run("7") != run("8")


def test_apply_reports_quorum_loss_of_documented_procedure() -> None:
    report = json.loads(
        ovnswap(
            "apply",
            "remove",
            OLD_NODE,
            "--procedure",
            "documented",
            "--accept-stall",
            "--pace",
            "15",
            *SIM,
            "-o",
            "json",
        ).stdout
    )
    assert report["lowestMargin"]["nb"] < 0
    assert report["client"]["sb"]["longestStallSeconds"] > 10
    assert report["clusterSeconds"] > 15 * 15, "--pace should add 15 pauses of 15 s each"


def test_apply_writes_private_journal_to_printed_path(state: Path) -> None:
    result = ovnswap("apply", "remove", OLD_NODE, *SIM)
    path = Path(re.search(r"(?m)^journal: (\S+)$", result.stderr)[1])  # type: ignore[index]
    assert path.parent.parent == state
    assert path.parent.name.startswith("sim-")
    assert [entry.stat().st_mode & 0o777 for entry in (path, path.parent)] == [0o600, 0o700], (
        "only the owner may have access"
    )
    events = [json.loads(line) for line in path.read_text(encoding="utf-8").splitlines()]
    assert [event["event"] for event in events][:: len(events) - 1] == ["run", "judged"]


def test_journal_option_appends_to_given_file(tmp_path: Path, state: Path) -> None:
    path = tmp_path / "deep" / "journal.jsonl"
    for _ in range(2):
        assert ovnswap("apply", "remove", OLD_NODE, *SIM, "--journal", str(path)).exit_code == 0
    assert path.read_text(encoding="utf-8").count('"event": "run"') == 2
    assert not state.exists()


# -- refused, stale, failed -------------------------------------------------------------------------------------------


def test_apply_fails_if_journal_cannot_be_written(closed: list[object]) -> None:
    result = ovnswap("apply", "remove", OLD_NODE, *SIM, "--journal", "/dev/full")
    assert result.exit_code == ExitCode.FAILED
    assert mentions(error_of(result).seen, "/dev/full", os.strerror(errno.ENOSPC))
    assert len(closed) == 1


def test_apply_reports_refusal_and_closes_lab(prepared, closed: list[object]) -> None:
    labs = prepared(lose_node("kube-ovn-control-plane3"))
    result = ovnswap("apply", "remove", OLD_NODE, *SIM)
    assert result.exit_code == ExitCode.REFUSED
    assert mentions(error_of(result, Refused).seen, "Q-STRICT", "nb", "172.18.0.4")
    assert result.stdout.startswith(f"refused: remove {OLD_NODE}")
    assert result.stdout.splitlines()[1].startswith("lab: ")
    assert "check:   REFUSED Q-STRICT" in result.stderr
    assert closed == labs


def test_apply_reports_refusal_in_json(prepared) -> None:
    prepared(lose_node("kube-ovn-control-plane3"))
    result = ovnswap("apply", "remove", OLD_NODE, *SIM, "-o", "json")
    report = json.loads(result.stdout)
    assert (result.exit_code, report["outcome"], report["exitCode"], report["steps"]) == (3, "refused", 3, [])
    assert report["error"]["type"] == "Refused"
    assert report["end"] is report["client"] is None


def test_apply_runs_saved_plan_from_stdin() -> None:
    saved = ovnswap("plan", "remove", OLD_NODE, *SIM, "-o", "json").stdout
    result = ovnswap("apply", "-", *SIM, stdin=saved)
    assert result.exit_code == 0, result.stderr
    assert result.stdout.startswith(f"done: remove {OLD_NODE}, guarded procedure")


def test_apply_accepts_options_before_plan_file(tmp_path: Path) -> None:
    path = tmp_path / "plan.json"
    assert ovnswap("plan", *SIM, "remove", OLD_NODE, "-f", str(path)).exit_code == 0
    assert ovnswap("apply", *SIM, str(path)).exit_code == 0
    error = error_of(ovnswap("status", str(path)), BadInput)
    assert mentions(error.seen, path, "saved plan")
    assert error.todo.endswith(f"ovnswap apply {path}")


def test_apply_rejects_plan_for_other_cluster_as_stale(tmp_path: Path) -> None:
    """control-plane2 has the address 172.18.0.5 in the input files, but 172.18.0.4 in the lab."""
    path = tmp_path / "plan.json"
    ovnswap("plan", "remove", OLD_NODE, *TEXT, "-f", str(path))
    result = ovnswap("apply", str(path), *SIM)
    assert result.exit_code == ExitCode.STALE
    assert addresses_in(error_of(result, PlanStale).seen) == ["172.18.0.5", "172.18.0.4"]
    assert result.stdout == ""


def test_apply_rejects_plan_as_stale_after_node_failure(tmp_path: Path, prepared) -> None:
    path = tmp_path / "plan.json"
    ovnswap("plan", "remove", OLD_NODE, *SIM, "-f", str(path))
    prepared(lose_node(OLD_NODE))
    result = ovnswap("apply", str(path), *SIM)
    assert result.exit_code == ExitCode.STALE
    assert f"ovnswap plan remove {OLD_NODE}" in error_message(result)


def test_apply_rejects_plan_as_stale_if_new_node_is_already_member(tmp_path: Path) -> None:
    """The plan cannot be rebuilt for this cluster. The command line is valid, so this is not a usage error."""
    path = tmp_path / "plan.json"
    assert (
        ovnswap("plan", "replace", OLD_NODE, "--with", "kube-ovn-control-plane4", *SIM, "-f", str(path)).exit_code == 0
    )
    result = ovnswap("apply", str(path), "--members", "5", *SIM)
    assert result.exit_code == ExitCode.STALE
    assert mentions(str(error_of(result, PlanStale)), "kube-ovn-control-plane4", OLD_NODE)


def test_apply_reports_failed_step_if_second_member_dies(prepared, closed: list[object]) -> None:

    def arrange(executor: LabExecutor) -> None:
        kick = executor.kick

        def kick_and_die(database: Database, via: str, server: str) -> object:
            reply = kick(database, via, server)
            executor.inject(Fault(FaultKind.NODE_DOWN, ("kube-ovn-control-plane3",)))
            return reply

        executor.kick = kick_and_die  # type: ignore[method-assign, assignment]

    labs = prepared(arrange)
    result = ovnswap("apply", "remove", OLD_NODE, *SIM)
    assert result.exit_code in (ExitCode.NEEDS_ATTENTION, ExitCode.INCONCLUSIVE)
    assert " -> " in error_message(result)
    assert "1 failed" in result.stdout
    assert "problem: nb has no leader" in result.stdout
    assert closed == labs


def test_apply_exits_inconclusive_if_step_outcome_is_unknown(prepared, monkeypatch: pytest.MonkeyPatch) -> None:
    def lost(*_arguments: object) -> None:
        raise Inconclusive("no answer within 10 s", why="it may happen yet", todo="check the status")

    monkeypatch.setattr(Remove, "act", lost)
    result = ovnswap("apply", "remove", OLD_NODE, *SIM)
    assert result.exit_code == ExitCode.INCONCLUSIVE
    error = error_of(result, Inconclusive)
    assert (error.seen, error.why) == ("no answer within 10 s", "it may happen yet")
    assert error.todo.endswith(" check the status"), "the advice should follow the note about the lab"
    assert result.stdout.startswith("inconclusive: ")


def test_apply_fails_if_acknowledged_rows_are_lost(prepared) -> None:
    """Every step succeeds, but the servers return no rows in the final check."""

    def forgetful(executor: LabExecutor) -> None:
        executor.rows = lambda database, node: frozenset()  # type: ignore[method-assign, assignment]

    prepared(forgetful)
    result = ovnswap("apply", "remove", OLD_NODE, *SIM)
    assert result.exit_code == ExitCode.FAILED
    assert result.stdout.startswith("failed: ")
    assert any(mentions(text, "nb") for text in labeled(result.stdout, "LOST"))
    assert labeled(result.stdout, "LOST")[0].split("; ")[0] in error_message(result)


@pytest.mark.usefixtures("without_start_checks")
def test_apply_reports_rows_as_unchecked_if_database_has_no_leader() -> None:
    """Without ``--pace``, the documented procedure leaves nb without a leader for some seeds."""
    for seed in range(1, 30):
        options = ("--procedure", "documented", *SIM, "--seed", str(seed), "-o", "json")
        result = ovnswap("apply", "remove", OLD_NODE, *options)
        run = json.loads(result.stdout)
        if not run["end"]["leaders"].get("nb"):
            break
    assert result.exit_code == ExitCode.NEEDS_ATTENTION
    assert "nb" in run["client"]["rows"]["notAsked"]
    text = ovnswap("apply", "remove", OLD_NODE, *options[:-2]).stdout
    _, rows = labeled(text, "client")
    assert mentions(rows, "nb"), "the output should name the unchecked database"


# -- stopping ---------------------------------------------------------------------------------------------------------


def test_ctrl_c_during_step_reports_step_and_closes_lab(prepared, closed: list[object]) -> None:
    def arrange(executor: LabExecutor) -> None:
        def interrupted(workload: str) -> None:
            raise KeyboardInterrupt

        executor.pause = interrupted  # type: ignore[method-assign]

    labs = prepared(arrange)
    result = ovnswap("apply", "remove", OLD_NODE, *SIM, "-o", "json")
    assert result.exit_code == ExitCode.INTERRUPTED
    report = json.loads(result.stdout)
    assert report["outcome"] == "interrupted"
    assert report["steps"][-1]["outcome"] == "begun"
    assert closed == labs
    titles = titles_of("remove", OLD_NODE, *SIM)
    assert numbers_in(error_of(result, Interrupted).seen) == [titles.index("pause ovn-central"), len(titles)]


def test_ctrl_c_during_status_query_closes_lab(prepared, closed: list[object]) -> None:
    def arrange(executor: LabExecutor) -> None:
        def interrupted() -> None:
            raise KeyboardInterrupt

        executor.view = interrupted  # type: ignore[method-assign, assignment]

    labs = prepared(arrange)
    for command in (("apply", "remove", OLD_NODE), ("plan", "remove", OLD_NODE), ("status",)):
        result = ovnswap(*command, *SIM)
        assert result.exit_code == ExitCode.INTERRUPTED
        assert result.stderr.splitlines()[-1] == error_message(result)
        assert result.stdout == ""
    assert closed == labs


def directories_of(pid: int) -> list[Path]:
    """Return the run directories of the process with this PID."""
    return [path for path in run_directories.base_directory().glob("ovnswap-*") if f"-{pid}-" in path.name]


@pytest.mark.real_ovsdb
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP], ids=["INT", "TERM", "HUP"])
@pytest.mark.parametrize("until", ["on: ovsdb", "started  roll pod 1"], ids=["while it forms", "within a step"])
def test_signal_removes_lab_processes_and_directories(number: signal.Signals, until: str, tmp_path: Path) -> None:
    child = start_process("apply", "remove", OLD_NODE, "--backend", "ovsdb", state=tmp_path, start_new_session=True)
    assert child.stderr is not None
    for line in child.stderr:
        if until in line:
            break
    while not (directories := directories_of(child.pid)):
        assert child.poll() is None
        time.sleep(0.01)  # Wait until the run directory is created.
    child.send_signal(number)
    out, err = child.communicate(timeout=60)
    assert child.returncode == ExitCode.INTERRUPTED, err
    assert "Traceback" not in out + err
    assert [line for line in err.splitlines() if line.startswith("ovnswap: ")], err
    assert directories_of(child.pid) == []
    assert [pid for directory in directories for pid in run_directories.find_run_processes(directory)] == []


@pytest.mark.real_ovsdb
def test_apply_removes_node_on_real_ovsdb_servers() -> None:
    result = ovnswap("apply", "remove", OLD_NODE, "--backend", "ovsdb", "-o", "json")
    assert result.exit_code == 0, result.stderr
    report = json.loads(result.stdout)
    assert (report["backend"], report["outcome"]) == ("ovsdb", "done")
    assert min(report["lowestMargin"].values()) >= 0
    assert report["client"]["rows"] == {"lost": [], "notAsked": []}
    assert all(len(report["end"]["members"][database.value]) == 2 for database in DATABASES)
