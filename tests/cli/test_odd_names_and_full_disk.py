"""No command crashes, prints forged lines or leaves a broken file because of a file's name or a full disk."""

import errno
import json
import os
import re
import shlex
import shutil
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest
from click.testing import Result
from markdown_it import MarkdownIt

from harness.cli.output import show
from harness.cluster import CENTRAL, ClusterView
from harness.errors import ExitCode
from harness.procedures import guarded, steps
from harness.procedures.plan import Plan
from harness.report.plan_changes import Change, change_lines
from tests.support.cli import OLD_NODE, PAGE, SIM, TEXT, error_message, ovnswap
from tests.support.full_disk import full_disk
from tests.support.messages import mentions
from tests.support.paths import TRANSCRIPTS_DIR

pytestmark = pytest.mark.slow

ODD = os.fsdecode(b"k\xf6ln\n::warning::forged\n\n![forged](x)<img src=x>##[group]\x1b[2J")
TITLE = "::warning::forged ![forged](x) <img src=x>"
JOB_SUMMARY = {"GITHUB_STEP_SUMMARY": "job.md"}
HARMFUL = "kubectl delete pods -n kube-system --selector app=ovn-central"
QUICK_GATE = ("--members", "3", "--jobs", "1", "--replays", "0", "--runs", "1")
QUICK_GATE += ("--kube-ovn", "v1.16.2", "--kubernetes", "1.36")


@pytest.fixture(autouse=True)
def work(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")
    return tmp_path


def check_log(text: str) -> None:
    assert "\x1b" not in text
    assert not re.search(r"(?m)^\s*::warning::forged", text), text


def check_result(result: Result, code: ExitCode, directory: Path) -> None:
    """Check the exit code, the output, and every report that the command wrote."""
    assert result.exit_code == code, result.output
    check_log(result.output)
    for path in directory.rglob("*"):
        if not path.is_file() or "input" in path.name:
            continue
        text = path.read_text(encoding="utf-8")
        match path.suffix:
            case ".json":
                json.loads(text)
            case ".jsonl":
                assert all(map(json.loads, text.splitlines()))
            case ".xml":
                ElementTree.fromstring(text)
            case ".md":
                assert "<img" not in re.sub("<!--.*?-->", "", MarkdownIt().render(text))
            case ".html":
                assert "<img" not in text
            case ".txt" | ".sh":
                check_log(text)


@pytest.mark.parametrize(
    "command",
    [
        ("status",),
        ("status", "-o", "json", "-f", "status.json"),
        ("check", "remove", OLD_NODE),
        ("plan", "remove", OLD_NODE),
        ("plan", "remove", OLD_NODE, "-f", f"{ODD}.txt"),
        ("plan", "remove", OLD_NODE, "-f", "plan.md"),
        ("plan", "remove", OLD_NODE, "-f", "plan.sh"),
        ("apply", "remove", OLD_NODE, *SIM, "--journal", f"{ODD}.jsonl", "--report", f"{ODD}.html"),
        ("rehearse", "remove", OLD_NODE, "--runs", "1", "--jobs", "1", "--report", ODD),
    ],
    ids=lambda command: f"{command[0]}-{len(command)}{Path(command[-1]).suffix}",
)
def test_command_accepts_cluster_input_with_odd_name(command: tuple[str, ...], work: Path) -> None:
    files = [shutil.copy(PAGE / name, f"input{ODD}{name}") for name in ("pods.txt", "nb.txt", "sb.txt")]

    check_result(ovnswap(*command, *files), ExitCode.OK, work)


@pytest.mark.parametrize(
    ("suffix", "text"),
    [(".md", f"# Bounce\n\n```sh\n{HARMFUL}\n```\n"), (".sh", f"#!/bin/bash\n{HARMFUL}\n")],
    ids=["md", "sh"],
)
def test_gate_lint_and_replay_accept_procedure_with_odd_name(suffix: str, text: str, work: Path) -> None:
    Path(name := f"input{ODD}{suffix}").write_text(text)

    gated = ovnswap("gate", name, *QUICK_GATE, "-o", "github", "--report", "report", env=JOB_SUMMARY)

    check_result(gated, ExitCode.FAILED, work)
    assert "%0A" in gated.stdout.splitlines()[0]
    assert all("##[" not in line or line.startswith("::") for line in gated.output.splitlines())
    for command in (("replay",), ("lint", name)):
        check_result(ovnswap(*command), ExitCode.FAILED, work)


def remove_with_odd_title(view: ClusterView, name: str) -> Plan:
    plan = guarded.remove(view, name)
    return replace(plan, steps=(steps.RunCommand(TITLE, ["true", TITLE]), *plan.steps))


def remove_and_lose_quorum(view: ClusterView, name: str) -> Plan:
    """Return a removal after which a restart loses quorum."""
    plan, restart = remove_with_odd_title(view, name), steps.RestartRollout("Deployment", CENTRAL)
    return replace(plan, steps=(*plan.steps, restart, plan.steps[0], steps.Sleep(60)))


def test_step_title_stays_text_in_gate_reports_and_replay(work: Path) -> None:
    procedure = f"{__name__}:remove_and_lose_quorum"

    gated = ovnswap("gate", procedure, *QUICK_GATE, "-o", "github", "--report", "report", env=JOB_SUMMARY)

    check_result(gated, ExitCode.FAILED, work)
    check_result(ovnswap("replay"), ExitCode.FAILED, work)


def test_step_title_stays_text_in_decision_page(work: Path) -> None:
    procedure = f"{__name__}:remove_with_odd_title"

    result = ovnswap("rehearse", procedure, OLD_NODE, *SIM, "--runs", "1", "--jobs", "1", "--report", "report")

    check_result(result, ExitCode.OK, work)
    assert "forged" in Path("report/report.html").read_text(encoding="utf-8")


def test_table_of_changes_shows_values_as_text(capsys: pytest.CaptureFixture[str]) -> None:
    show(change_lines([Change("labels", f"{'a' * 200} ::warning::forged", TITLE)]), None)

    check_log(capsys.readouterr().out)


def test_init_accepts_directory_with_odd_name(work: Path) -> None:
    check_result(ovnswap("init", ODD), ExitCode.OK, work)


@pytest.mark.parametrize(
    "command",
    [
        ("init", "project"),
        ("collect", "-f", "old.txt"),
        ("status", *TEXT, "-f", "old.txt"),
        ("status", *TEXT, "-o", "prometheus", "-f", "old.txt"),
        ("plan", "remove", OLD_NODE, *TEXT, "-f", "new.json"),
        ("apply", "remove", OLD_NODE, *SIM, "--journal", "new.jsonl"),
        ("rehearse", "remove", OLD_NODE, *SIM, "--runs", "1", "--jobs", "1", "--report", "report"),
        ("gate", "../label.sh", *QUICK_GATE, "--report", "report"),
        ("lab", "--", "true"),
    ],
    ids=lambda command: f"{command[0]}-{len(command)}",
)
def test_full_disk_is_reported_and_leaves_no_broken_file(command: tuple[str, ...], work: Path) -> None:
    (work / "label.sh").write_text(f"#!/bin/bash\nkubectl label node {OLD_NODE} checked=yes\n")
    Path("old.txt").write_text("old")

    with full_disk():
        result = ovnswap(*command)

    assert result.exit_code in (ExitCode.USAGE, ExitCode.FAILED), result.output
    assert mentions(error_message(result), "cannot write", os.strerror(errno.EFBIG), "->")
    assert "None" not in error_message(result)
    files = {path.name: path.read_text() for path in work.rglob("*") if path.is_file() and path.name != "label.sh"}
    assert files == {"old.txt": "old"}


def suggest_plan(name: str) -> list[str]:
    """Save a cluster file as ``name``, and return the arguments of the plan that ``status`` suggests for it."""
    shutil.copy(TRANSCRIPTS_DIR / "clusters" / "version-1.txt", f"./{name}")
    line = next(line for line in ovnswap("status", "--", name).stdout.splitlines() if line.startswith("next:"))
    return shlex.split(line)[2:]


@pytest.mark.parametrize("name", ["-cluster.txt", "Zoë's cluster.txt"])
def test_suggested_command_reads_same_file(name: str) -> None:
    arguments = suggest_plan(name)
    node = json.loads(ovnswap("status", arguments[-1], "-o", "json").stdout)["databases"][0]["leader"]
    result = ovnswap(*(node if argument == "NODE" else argument for argument in arguments))
    assert result.exit_code == ExitCode.OK, result.output


@pytest.mark.parametrize("name", ["two\nlines.txt", "two  spaces.txt", os.fsdecode(b"k\xf6ln.txt")], ids=ascii)
def test_suggested_command_has_placeholder_if_name_cannot_be_printed(name: str) -> None:
    assert suggest_plan(name) == ["plan", "remove", "NODE", "FILE"]
