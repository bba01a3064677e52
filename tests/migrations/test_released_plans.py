"""Plans, journals and runbooks that earlier releases saved still work. The fixtures are in ``tests/data/released``."""

import json
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from click.testing import Result

from harness.cluster.procedure_names import MEMBERSHIP_VERBS
from harness.errors import ExitCode
from harness.invariants import CATALOGUE, Grade
from harness.invariants.raft import NoLostWrite
from harness.procedures.plan import load
from tests.support.cli import OLD_NODE, error_message, ovnswap
from tests.support.known_failures import KnownFailure, find_unlisted, stored_cases
from tests.support.messages import mentions
from tests.support.released_files import RELEASED_DIR
from tests.support.releases import PLAN_ARGUMENTS, RELEASES, SAVED, THIRD

pytestmark = pytest.mark.slow

DOCUMENTED_EXIT_CODES = {
    "documented-add": ExitCode.REFUSED,
    "documented-remove": ExitCode.REFUSED,
    "documented-replace": ExitCode.REFUSED,
    "documented-repair": ExitCode.FAILED,
    "documented-recover": ExitCode.NEEDS_ATTENTION,
}
"""The plans that reproduce a flaw of the Kube-OVN documentation, which ``apply`` must report."""
GUARDED = [(commit, name) for commit, name in SAVED if "documented" not in name]
SAFETY = {invariant.id for invariant in CATALOGUE if invariant.grade is Grade.SAFETY}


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
    lab_options = ("--members", "--initial-fault", "--kubernetes", "--kube-ovn", "--ovs")
    lab = [word for before, word in zip(["", *arguments], arguments, strict=False) if {before, word} & {*lab_options}]
    return ovnswap(command, str(path), "--backend", "sim", *lab, *options, env={"XDG_STATE_HOME": str(path.parent)})


def create_case(commit: str, name: str, *, is_unsampled: bool = False) -> Any:
    """Return the test case for a saved plan, with its tier markers."""
    markers = [pytest.mark.unsampled] if is_unsampled else []
    if name == "restore":
        markers.append(pytest.mark.needs_system)
    return pytest.param(commit, name, marks=markers)


@pytest.mark.parametrize(
    ("commit", "name"), [create_case(commit, name, is_unsampled=commit == RELEASES[0]) for commit, name in SAVED]
)
def test_apply_runs_saved_steps_unchanged(saved: Callable[[str, str], Path], commit: str, name: str) -> None:
    path = saved(commit, name)
    plan = load(path.read_text(encoding="utf-8"))
    # The simulation cannot reproduce the damage that the other verbs start from, and their steps have changed since.
    acceptance = () if plan.verb in MEMBERSHIP_VERBS else ("--accept-finding", "SIMULATION:cluster-state")
    result = run_on_plan("apply", path, "-o", "json", *acceptance)
    assert result.exit_code == DOCUMENTED_EXIT_CODES.get(name, ExitCode.OK), result.output
    titles = [] if result.exit_code == ExitCode.REFUSED else [step.title for step in plan.steps]
    assert [step["title"] for step in json.loads(result.stdout)["steps"]] == titles


def find_rehearsal_failures(path: Path, seed: int | None = None) -> list[str]:
    """Rehearse a saved plan with killed runs, and return a signature for each kind of failure."""
    options = ["--faults", "operator-dies", "--runs", "4", "--jobs", "1", "-o", "json"]
    if seed is not None:
        options += ["--seed", str(seed)]
    result = run_on_plan("rehearse", path, *options)
    report = json.loads(result.stdout)
    assert report["planDigest"] == json.loads(path.read_text(encoding="utf-8"))["digest"]
    assert result.exit_code == (ExitCode.FAILED if report["failing"] else ExitCode.OK), result.output
    assert NoLostWrite.id not in report["failuresByInvariant"], result.output
    plan = f"{path.parent.name}/{path.stem} violates {', '.join(sorted(report['failuresByInvariant'])) or 'nothing'}"
    failures = [f"{plan}: {failure['what']}" for failure in report["failing"]]
    if not SAFETY.isdisjoint(report["failuresByInvariant"]):
        # A listed failure is exempt, because its plan was created with --accept-stall and is expected to lose quorum.
        assert find_unlisted("released-plans", failures) == [], result.output
    return failures


@pytest.mark.sampled("rehearsals of saved plans", 8)
@pytest.mark.parametrize(("commit", "name"), [create_case(commit, name) for commit, name in GUARDED])
def test_rehearse_uses_saved_plan_unchanged(saved: Callable[[str, str], Path], commit: str, name: str) -> None:
    assert find_unlisted("released-plans", find_rehearsal_failures(saved(commit, name))) == []


# About 6 % of the states have one of the known failures.
@pytest.mark.search("released-plans", sample=1, new=len(GUARDED), max_failed=0.12)
def test_rehearse_passes_saved_plan_with_random_schedule(saved: Callable[[str, str], Path], search) -> None:
    commit, name = search.cycle("plan", GUARDED)
    failures = find_rehearsal_failures(saved(commit, name), search.seed)
    search.expect(not failures, "\n".join(failures))


@pytest.mark.parametrize("failure", stored_cases("released-plans"))
def test_rehearse_passes_stored_plan(saved: Callable[[str, str], Path], failure: KnownFailure) -> None:
    path = saved(failure.state["release"], failure.state["plan"])
    failure.raise_if_reproduced(find_rehearsal_failures(path, failure.state.get("seed")))


def test_rerun_of_killed_recovery_updates_ovs_ovn(saved: Callable[[str, str], Path]) -> None:
    assert find_rehearsal_failures(saved("56302ce", "recover")) == []


@pytest.mark.parametrize(
    "lab", [f"--initial-fault node-loss@{THIRD}", f"--initial-fault node-loss@{OLD_NODE}", "--members 5"]
)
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
    assert ovnswap("rehearse", page, "--no-faults").exit_code == ExitCode.OK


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
