"""A rehearsal states its size before it starts, and its report shows the plan even if it stops early."""

import json
import shlex
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import campaign, single_run
from harness.rehearsal.case import Case
from harness.report.rehearsal.text import replay_command
from tests.support.cli import OLD_NODE, ovnswap
from tests.support.html_page import Reader
from tests.support.messages import labeled, mentions
from tests.support.paths import TRANSCRIPTS_DIR

pytestmark = pytest.mark.usefixtures("faults_of_0_6")


def test_rehearse_prints_run_count_but_no_duration_before_first_run(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(*_: object) -> None:
        raise SystemExit(99)

    monkeypatch.setattr(campaign, "run_rehearsal", interrupt)
    result = ovnswap("rehearse", "remove", OLD_NODE, "--runs", "1000")
    assert result.exit_code == 99
    assert mentions(labeled(result.stderr, "expected")[0], "1,000 runs")
    assert "about" not in result.stderr


def test_replay_command_keeps_file_name_with_spaces() -> None:
    case = Case(PlanRequest("guarded", "remove", OLD_NODE), ClusterSpec(spares=1, versions=V1_17_6))
    assert shlex.split(replay_command(case, campaign.ReplayArguments("my plan.md")))[2] == "my plan.md"


@pytest.mark.slow
def test_replay_command_repeats_run_with_ovs_batch_size() -> None:
    case = Case(PlanRequest("guarded", "remove", OLD_NODE, at_once=3), ClusterSpec(spares=1, versions=V1_17_6))
    command = shlex.split(replay_command(case, campaign.ReplayArguments(f"remove {OLD_NODE}")))
    replayed = json.loads(ovnswap(*command[1:], "-o", "json").stdout)
    assert replayed["digest"] == single_run.run(case).digest


@pytest.mark.slow
def test_partial_report_has_plan_steps_and_timeline(tmp_path: Path) -> None:
    report = tmp_path / "my --runs 7"
    result = ovnswap("rehearse", "remove", OLD_NODE, "--runs", "3", "--jobs", "1", "--report", str(report))
    assert result.exit_code == 0
    html = Reader((report / "report.html").read_text())
    assert len(html.named("svg", "timeline")) == 1
    steps = len(html.named("rect", "step"))
    assert steps > 20
    assert len([cell for cell in html.named("td") if cell.get("data-head") == "step"]) == steps
    assert (report / "report.txt").read_text().splitlines()[-1].split()[0] == str(steps)
    (complete,) = labeled(result.stdout, "next")
    assert complete.startswith(f"ovnswap rehearse remove {OLD_NODE}")
    assert "--runs" not in complete


@pytest.mark.slow
def test_report_has_identity_date_and_assumptions_of_cluster_file(tmp_path: Path) -> None:
    cluster = str(TRANSCRIPTS_DIR / "clusters" / "version-1.txt")
    result = ovnswap("rehearse", "remove", OLD_NODE, cluster, "--runs", "1", "--jobs", "1", "--report", str(tmp_path))
    top = Reader((tmp_path / "report.html").read_text().partition("<h2>Results")[0]).text
    assert mentions(top, "2026-11-24 09:30", "26b37dad-1b2d-54d9-84b5-22cd726bb4e6", "1.27")
    assumptions = [line.removeprefix("assumed: ") for line in result.stderr.splitlines() if line.startswith("assumed")]
    assert assumptions
    assert all(assumption in top for assumption in assumptions)
