"""Plans, journals and runbooks that earlier releases saved still work. The fixtures are in ``tests/data/released``."""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest
from click.testing import Result

from harness.errors import ExitCode
from harness.procedures.plan import load
from tests.support.cli import OLD_NODE, error_message, ovnswap
from tests.support.messages import mentions
from tests.support.paths import RELEASED_DIR
from tests.support.releases import PLAN_ARGUMENTS, RELEASES, SAVED, THIRD


@pytest.fixture
def saved(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[[str, str], Path]:
    """Provide a function that copies a release's files to the working directory and returns the path of one plan."""

    def copy(commit: str, name: str) -> Path:
        directory = shutil.copytree(RELEASED_DIR / commit, tmp_path / commit)
        monkeypatch.chdir(directory)
        return directory / f"{name}.json"

    return copy


def run_on_plan(command: str, path: Path, *options: str) -> Result:
    """Run ``command`` on the saved plan, in a lab with the configuration that the plan was created for."""
    arguments = PLAN_ARGUMENTS[path.stem].split()
    lab_options = ("--members", "--begin", "--kubernetes", "--kube-ovn", "--ovs")
    lab = [word for before, word in zip(["", *arguments], arguments, strict=False) if {before, word} & {*lab_options}]
    return ovnswap(command, str(path), *lab, *options, env={"XDG_STATE_HOME": str(path.parent)})


@pytest.mark.parametrize(("commit", "name"), SAVED)
def test_apply_runs_saved_steps_unchanged(saved: Callable[[str, str], Path], commit: str, name: str) -> None:
    """A documented plan may fail in any release, because that procedure can leave the cluster unhealthy."""
    path = saved(commit, name)
    plan = load(path.read_text(encoding="utf-8"))
    result = run_on_plan("apply", path, "-o", "json")
    assert [step["title"] for step in json.loads(result.stdout)["steps"]] == [step.title for step in plan.steps]
    assert result.exit_code == ExitCode.OK or plan.procedure == "documented"


@pytest.mark.sampled("rehearsals of saved plans", 8)
@pytest.mark.parametrize(("commit", "name"), [one for one in SAVED if "documented" not in one[1]])
def test_rehearse_uses_saved_plan_unchanged(saved: Callable[[str, str], Path], commit: str, name: str) -> None:
    """The rehearsal may fail, because the first release's plan for two members can end without a leader."""
    path = saved(commit, name)
    faults = ("--faults", "operator-dies", "--runs", "4", "--jobs", "1")
    result = run_on_plan("rehearse", path, *faults, "-o", "json")
    assert result.exit_code in (ExitCode.OK, ExitCode.FAILED), result.output
    assert json.loads(result.stdout)["planDigest"] == json.loads(path.read_text(encoding="utf-8"))["digest"]


@pytest.mark.parametrize("lab", [f"--begin node-loss@{THIRD}", f"--begin node-loss@{OLD_NODE}", "--members 5"])
def test_apply_rejects_saved_plan_as_stale_if_cluster_has_changed(saved: Callable[[str, str], Path], lab: str) -> None:
    path = saved("49d622e", "remove")
    result = run_on_plan("apply", path, *lab.split())
    assert result.exit_code == ExitCode.STALE, result.output
    assert mentions(error_message(result), json.loads(path.read_text())["digest"])


@pytest.mark.parametrize("commit", RELEASES)
def test_history_reads_journal_of_earlier_release(
    saved: Callable[[str, str], Path], commit: str, tmp_path: Path
) -> None:
    path, page = saved(commit, "remove").with_name("journal.jsonl"), tmp_path / "run.html"
    result = ovnswap("history", str(path), "--report", str(page))
    assert result.exit_code == ExitCode.OK, result.output
    assert result.stdout.startswith("done: ")
    assert "remove 172.18.0.4 from nb" in result.stdout
    assert "<h1>done</h1>" in page.read_text(encoding="utf-8")


@pytest.mark.parametrize("commit", RELEASES)
def test_exported_runbook_of_earlier_release_passes_lint_and_rehearsal(
    saved: Callable[[str, str], Path], commit: str
) -> None:
    page = str(saved(commit, "remove").with_name("plan.md"))
    assert "0 errors, 0 warnings" in ovnswap("lint", page).stdout
    assert ovnswap("rehearse", page, "--calm").exit_code == ExitCode.OK


@pytest.mark.slow
@pytest.mark.parametrize("name", ["plan.md", "plan.sh"])
def test_export_without_cluster_check_is_still_recognized(saved: Callable[[str, str], Path], name: str) -> None:
    plan = saved("ea76eb52", "remove")
    export = plan.with_name(name)
    assert "config view" not in export.read_text(encoding="utf-8")
    assert "0 errors, 0 warnings" in ovnswap("lint", str(export)).stdout
    rehearsal = ovnswap("rehearse", str(export), "--runs", "2", "--jobs", "1", "-o", "json")
    assert rehearsal.exit_code == ExitCode.OK, rehearsal.output
    assert json.loads(rehearsal.stdout)["planDigest"] == json.loads(plan.read_text(encoding="utf-8"))["digest"]
    gate = ovnswap("gate", str(export), "--runs", "2", "--jobs", "1")
    assert gate.exit_code == ExitCode.OK, gate.output
