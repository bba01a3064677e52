"""The gate's reports agree with its verdict and show the failure."""

import re
from contextlib import closing
from dataclasses import replace
from xml.etree import ElementTree

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness import create_cluster, procedures
from harness.cluster.runs.recording import MarkKind
from harness.cluster.spec import ClusterSpec
from harness.export.markdown import render_runbook
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.gate.engine import run_gate
from harness.gate.report.github import format_annotations
from harness.gate.report.junit import format_junit
from harness.gate.report.page import gate_page
from harness.gate.result import GateResult
from harness.gate.subject import subjects_from_file
from harness.report.page import render
from harness.runbooks.lint.report import build_sarif
from tests.support.gate import SINGLE_RUN, upstream
from tests.support.html_page import Reader


@pytest.fixture(scope="module")
def failed() -> GateResult:
    """Return the result for a runbook that loses quorum without any fault."""
    return run_gate(upstream(), replace(SINGLE_RUN, profiles=(replace(VERSION_PROFILES[0], kube_ovn="v1.15.9"),)))


@pytest.mark.slow
def test_runbook_recording_has_commands_verdict_and_quorum_loss(failed: GateResult) -> None:
    failure = failed.failures[0]
    assert failure.simulated_recording is not None
    assert (failure.simulated_recording.verdict, failure.simulated_recording.reasons) == (
        failure.verdict.value,
        failure.shortest_run.reasons,
    )
    assert sum("kick" in step.commands[0] for step in failure.simulated_recording.steps) == 2
    assert [step.outcome for step in failure.simulated_recording.steps].count("harmful") == 1
    assert any(mark.kind is MarkKind.BAD for mark in failure.simulated_recording.marks)


@pytest.mark.slow
def test_html_report_draws_steps_and_failure(failed: GateResult) -> None:
    html = Reader(render(gate_page([failed])))
    assert not html.named("span", "good")
    assert html.named("rect", "harmful")
    assert html.named("polygon", "bad")
    assert all(float(box["width"] or 0) > 2 for box in html.named("rect", "stalled"))
    assert html.named("rect", "stalled")


def test_junit_has_only_attributes_that_jenkins_accepts(failed: GateResult) -> None:
    suites = ElementTree.fromstring(format_junit([failed], {"controller.py": "it lost quorum"}))
    assert len(suites) == 2
    for suite in suites:
        assert {"name", "tests", "failures", "errors"} <= suite.attrib.keys()
        assert suite.attrib.keys() <= {"name", "tests", "failures", "errors", "skipped", "time", "file"}
        assert all(case.attrib.keys() <= {"name", "classname", "time"} for case in suite)
    assert f"change.md:{failed.failures[0].line}:" in "".join(suites[0].itertext())


@pytest.mark.parametrize(
    ("path", "uri"),
    [
        ("runbooks/swap.md", "runbooks/swap.md"),
        ("my runbooks/#1 100%.md", "my%20runbooks/%231%20100%25.md"),
        ("更换.md", "%E6%9B%B4%E6%8D%A2.md"),
        ("a:b.md", "a%3Ab.md"),
        ("/srv/a b.md", "file:///srv/a%20b.md"),
    ],
)
def test_sarif_location_is_uri_reference(failed: GateResult, path: str, uri: str) -> None:
    (result,) = build_sarif([replace(failed.findings[0], file=path)])["runs"][0]["results"]
    assert result["locations"][0]["physicalLocation"]["artifactLocation"]["uri"] == uri


def test_fault_free_stage_is_marked_incomplete_if_gate_stops_after_first_runs(failed: GateResult) -> None:
    assert [(stage.total_runs, stage.is_complete) for stage in failed.stages if stage.name == "calm"] == [(2, False)]


def test_failure_not_confirmed_on_real_servers_is_shown_as_undecided(failed: GateResult) -> None:
    failure = failed.failures[0]
    replayed = replace(
        failure,
        real_server_run=failure.shortest_run,
        recording=failure.simulated_recording,
        replay_mismatch="a different check failed",
    )
    html = Reader(render(gate_page([replace(failed, failures=(replayed,))])))
    assert [len(html.named("span", style)) for style in ("wrong", "open", "good")] == [1, 1, 0]


@pytest.mark.slow
def test_report_lists_failed_run_first_and_uses_addresses_from_runbook() -> None:
    nodes = (("db-a", "10.0.0.1"), ("db-b", "10.0.0.2"), ("db-c", "10.0.0.3"))
    with closing(create_cluster("sim", ClusterSpec(spares=0, nodes=nodes, versions=V1_13_OVS_3_1))) as lab:
        view = lab.view()
    plan = procedures.guarded.remove(view, "db-b")
    sections = re.split(r"(?m)^(?=## )", render_runbook(plan, plan.forecast(view), view))
    document = "".join(section for section in sections if not re.match(r"## \d+\. remove \S+ from sb", section))
    result = run_gate(subjects_from_file(document.encode(), "plan.md")[0], SINGLE_RUN)

    symptom, *others = format_annotations([result])
    assert any(line.startswith("::warning") and "ONE-DATABASE" in line for line in others)
    failure = result.failures[0]
    assert "roll pod" in document.splitlines()[failure.line - 1]  # This step stops the member that stays a voter.
    assert failure.simulated_recording is not None
    stopped_at = next(step.number for step in failure.simulated_recording.steps if step.outcome == "failed")
    assert stopped_at > 1
    step = failure.shortest_run.explanation.stopped_step
    assert (step.number, step.file) == (stopped_at, "plan.md")
    assert 0 < step.line <= document.count("\n")
    assert f"step {stopped_at} " in failure.shortest_run.reasons[0]
    messages = "".join([symptom.partition("replay: ")[0], *others])
    assert "10.0.0.2" in failure.shortest_run.reasons[0]
    assert "172.18." not in messages
    assert {lane.node for lane in failure.simulated_recording.server_timelines} == {"10.0.0.1", "db-b", "10.0.0.3"}
