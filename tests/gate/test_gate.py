"""Tests for the gate's verdicts, its output formats and its command line."""

import json
import re
import shlex
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2, V1_17_6
from harness.cluster import DATABASES, Versions
from harness.errors import BadInput
from harness.gate.cluster_matrix import (
    FIRST,
    FOLLOWER,
    LEADER,
    MEMBER_COUNTS_BY_OPERATION,
    VERSION_PROFILES,
    ClusterVariant,
    cluster_variants,
    find_target_node,
)
from harness.gate.engine import run_gate
from harness.gate.report.github import TRUNCATION_NOTE, format_annotations, format_job_summary
from harness.gate.report.json_data import gate_data
from harness.gate.report.junit import format_junit
from harness.gate.report.page import gate_page
from harness.gate.report.text import format_failure_headline, format_gate_report
from harness.gate.result import FAILED, INCONCLUSIVE, PASSED, GateResult, group_failures
from harness.gate.settings import GateSettings
from harness.gate.subject import built_in_subjects, subjects_from_file
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.control_run import Controls
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.receipt import INTERRUPTED
from harness.rehearsal.replay import format_replay
from harness.rehearsal.single_run import Verdict
from harness.report.page import render
from harness.runner.explain import remedies
from tests.support.cli import error_message, ovnswap
from tests.support.documented_runbooks import build_page
from tests.support.gate import OLD_NODE, SINGLE_RUN, UPSTREAM, exported, upstream
from tests.support.lint_samples import ADD_RUNBOOK
from tests.support.messages import build_reasons, mentions
from tests.support.paths import RUNBOOKS_DIR
from tests.support.runbook_samples import SCRIPT

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def caught() -> GateResult:
    """Return the gate's result for a runbook that kicks before updating NODE_IPS, on Kube-OVN v1.15.9."""
    versions = replace(VERSION_PROFILES[0], kube_ovn="v1.15.9")
    return run_gate(upstream(), GateSettings(budget=None, runs=2, max_real_replays=0, profiles=(versions,)))


@pytest.fixture(scope="module")
def passed() -> GateResult:
    (subject,) = built_in_subjects("guarded:remove", (3,))
    return run_gate(subject, GateSettings(budget=None, runs=6, max_real_replays=0, profiles=VERSION_PROFILES[:1]))


# -- Cluster variants -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("verb", MEMBER_COUNTS_BY_OPERATION)
def test_cluster_variants_cover_every_size_role_and_version(verb: str) -> None:
    variants = cluster_variants(verb)
    assert len(variants) == len(set(variants))
    assert {variant.members for variant in variants} == set(MEMBER_COUNTS_BY_OPERATION[verb])
    assert {variant.versions for variant in variants} == set(VERSION_PROFILES)
    for size in MEMBER_COUNTS_BY_OPERATION[verb]:
        parts = {(variant.target_role, variant.has_moved_leader) for variant in variants if variant.members == size}
        assert len(parts) == (2 if verb == "add" else 4)
    assert {versions.ovs for versions in VERSION_PROFILES} == {"3.3.5", "3.5.4", "3.7.1"}


@pytest.mark.parametrize(
    "variant", cluster_variants("remove", (3,), VERSION_PROFILES[:1]), ids=lambda shape: shape.target_role
)
def test_target_node_is_leader_follower_or_first_as_cluster_variant_specifies(variant: ClusterVariant) -> None:
    (subject,) = built_in_subjects("guarded:remove")
    with closing(open_lab(Case(subject.case(variant).request, variant.spec, moved=variant.has_moved_leader))) as lab:
        view = lab.view()
        leaders = {pair[0] for database in DATABASES if (pair := view.leader(database)) is not None}
        node = find_target_node(variant, view)
        assert subject.case(variant).request.node == node
    assert (node in leaders) == (variant.target_role in (LEADER, "first, leads"))
    assert (node == "kube-ovn-control-plane") == (variant.target_role in (FIRST, "first, leads"))
    assert variant.target_role != FOLLOWER or node not in leaders


# -- verdicts ---------------------------------------------------------------------------------------------------------


def test_gate_fails_and_shows_event_log_if_kube_ovn_bug_deletes_database(caught: GateResult) -> None:
    assert caught.verdict == FAILED
    failure = caught.failures[0]
    assert failure.verdict.value == "unsafe"
    assert any("deletes ovnnb_db.db" in event.text for event in failure.shortest_run.story)
    assert failure.line in (8, 10), "the failure must point at a kick"
    assert failure.shortest_run.explanation.fix == remedies.UPDATE_LIST_BEFORE_KICK.text


@pytest.mark.core
def test_guarded_procedure_passes(passed: GateResult) -> None:
    assert passed.verdict == PASSED, passed.reasons
    assert {stage.name for stage in passed.stages if stage.total_runs} == {"calm", "schedules", "faults"}
    assert mentions(passed.incomplete_reason, "--runs 6")


def test_gate_is_inconclusive_without_effective_runs(passed: GateResult) -> None:
    without = tuple(
        replace(entry, ineffective_runs=entry.total_runs) if entry.name in ("faults", "pairs") else entry
        for entry in passed.stages
    )
    for result, why in (
        (replace(passed, stages=without), "no injected fault had any effect"),
        (replace(passed, stages=without[1:]), "no fault-free run"),
        (replace(passed, incomplete_reason=INTERRUPTED, is_interrupted=True), "interrupted"),
    ):
        assert result.verdict == INCONCLUSIVE
        first = format_gate_report([result])[0]
        assert first.startswith("verdict: inconclusive: ")
        assert why in first


def test_gate_treats_unmodified_exported_runbook_as_its_builtin_procedure() -> None:
    (subject,) = subjects_from_file(exported(), "plan.md")
    variants = subject.select_clusters((V1_17_6,))
    assert {variant.members for variant in variants} == {3}
    requests = {subject.case(variant).request for variant in variants}
    assert {entry.node for entry in requests} > {OLD_NODE}, "each role must target a different node"
    assert all(entry.given is None for entry in requests), "the procedure must be replanned after an interruption"
    assert run_gate(subject, replace(SINGLE_RUN, profiles=(V1_17_6,))).verdict == PASSED


def test_gate_runs_remaining_steps_and_fails_if_exported_runbook_lacks_kick() -> None:
    text = exported().decode()
    head, *sections = re.split(r"(?m)^(?=## )", text)
    dropped = [head, *(part for part in sections if "Remove" not in part or '"database": "sb"' not in part)]
    assert len(dropped) == len(sections)
    (subject,) = subjects_from_file("".join(dropped).encode(), "plan.md")
    result = run_gate(subject, SINGLE_RUN)
    assert subject.case(result.variants[0]).request.given is not None
    assert result.verdict == FAILED
    levels = {entry.rule: entry.level for entry in result.findings}
    assert (levels["ONE-DATABASE"], levels["REMOVE-ORDER"]) == ("warning", "error")  # The latter compares the steps.
    assert (result.failures[0].verdict.value, result.failures[0].stages[0]) == ("stuck", "calm")


def test_documented_removal_fails_gate() -> None:
    subjects = subjects_from_file(build_page("english.md").encode(), "page.md")
    assert [subject.verb for subject in subjects] == ["remove", "add"]
    result = run_gate(subjects[0], replace(SINGLE_RUN, runs=2))
    assert result.verdict == FAILED
    assert {"KICK-HEALTH", "SCALE-EARLY", "STALL"} <= {entry.rule for entry in result.findings}
    assert result.failures[0].verdict.value == "unsafe"


def test_line_that_cannot_be_simulated_prevents_pass() -> None:
    """Only the commands before that line run, so the verdict is inconclusive unless there is a definite error."""
    careful = ADD_RUNBOOK.replace("kubectl label", "kubectl apply -f extras.yaml\nkubectl label")
    (subject,) = subjects_from_file(careful.encode(), "a.md")
    result = run_gate(subject, SINGLE_RUN)
    assert (result.verdict, result.failures) == (INCONCLUSIVE, ())
    assert f"a.md:{subject.first_untestable_line}" in result.inconclusive_reason
    late = UPSTREAM + "\n```\nkubectl -n dev scale deploy ovn-central --replicas=2\n```\n"
    (subject,) = subjects_from_file(late.replace("wait pod", "wait -n prod pod").encode(), "a.md", sizes=(3,))
    result = run_gate(subject, SINGLE_RUN)
    assert result.verdict == FAILED
    assert "WILL-FAIL" in {entry.rule for entry in result.errors}


def test_script_with_literal_addresses_runs_only_on_inferred_cluster() -> None:
    (subject,) = subjects_from_file(SCRIPT.encode(), "out.sh")
    assert subject.is_cluster_specific
    assert subject.node == OLD_NODE, "the target is the node that the script's NODE_IPS omits"
    assert {variant.members for variant in subject.select_clusters()} == {3}
    assert run_gate(subject, SINGLE_RUN).verdict == FAILED


def test_regression_against_baseline_fails_gate(passed: GateResult) -> None:
    assert replace(passed, regressions=("it is slower",)).verdict == FAILED


def test_empty_result_does_not_pass(passed: GateResult) -> None:
    assert replace(passed, stages=()).verdict == INCONCLUSIVE
    assert group_failures([]) == []


def test_long_stall_report_has_command_that_replays_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.runner.evaluation.MAX_STALL_SECONDS", 0.5)
    (subject,) = built_in_subjects("guarded:remove", (3,))
    result = run_gate(subject, GateSettings(budget=None, runs=1, profiles=VERSION_PROFILES[:1], max_real_replays=0))
    run = result.failures[0].shortest_run
    assert (result.verdict, run.violations[0].invariant, run.case.planned_faults) == (FAILED, "L2", ())
    assert f"next: {format_replay(run)}" in format_gate_report([result])


# -- outputs ----------------------------------------------------------------------------------------------------------


def test_all_output_formats_agree(caught: GateResult, passed: GateResult) -> None:
    both = [caught, passed]
    text = "\n".join(format_gate_report(both))
    as_data = json.loads(json.dumps(gate_data(both)))
    assert [entry["verdict"] for entry in as_data["subjects"]] == ["failed", "passed"]
    assert as_data["verdict"] == "failed"
    line = caught.failures[0].line
    assert f"change.md:{line}: {format_failure_headline(caught.failures[0])}" in text
    assert as_data["subjects"][0]["stories"][0]["line"] == line
    first = next(format_annotations(both))
    assert first.startswith(f"::error file=change.md,line={line},title=ovnswap gate%3A unsafe::unsafe: P")
    assert "%0A" in first
    assert "\n" not in first
    suites = ElementTree.fromstring(format_junit(both))
    assert [suite.get("name") for suite in suites] == ["change.md", "guarded:remove"]
    assert [int(suite.get("failures", "")) > 0 for suite in suites] == [True, False]
    assert "### change.md: failed" in format_job_summary(both)
    html = render(gate_page([caught]))
    assert "gate: change.md" in html
    assert "no quorum" in html


def test_gate_explains_quorum_loss_of_script_with_its_lines() -> None:
    (subject,) = subjects_from_file(SCRIPT.encode(), "change.sh", sizes=(3,))
    result = run_gate(subject, SINGLE_RUN)
    explanation = result.failures[0].shortest_run.explanation
    assert any(event.text.startswith("line 11: ") for event in explanation.events)
    assert "ReplicaSet" in explanation.events[-1].text
    assert explanation.fix.startswith("scale down")
    assert explanation.problem in "\n".join(format_annotations([result]))


@pytest.mark.parametrize("max_bytes", [40, 300, 2000, 5000])
def test_job_summary_respects_size_limit(caught: GateResult, max_bytes: int) -> None:
    text = format_job_summary([caught] * 20, max_bytes)
    assert len(text.encode()) <= max_bytes
    assert text == "" or text.endswith(TRUNCATION_NOTE)
    assert text.count("```") % 2 == 0


# -- the command ------------------------------------------------------------------------------------------------------


def test_gate_command_writes_report_and_job_summary(tmp_path: Path) -> None:
    path = tmp_path / "change.md"
    path.write_text(UPSTREAM, encoding="utf-8")
    job = tmp_path / "summary"
    job.write_text("before\n")
    options = ("--members", "5", "--kube-ovn", "v1.15.9", "--runs", "1", "--jobs", "1", "--replays", "0")
    env = {"GITHUB_STEP_SUMMARY": str(job)}
    result = ovnswap("gate", str(path), *options, "-o", "github", "--report", str(tmp_path / "out"), env=env)
    assert result.exit_code == 1
    assert result.stdout.startswith("::error file=")
    assert {entry.name for entry in (tmp_path / "out").iterdir()} == {
        *("gate.txt", "gate.json", "gate.html", "junit.xml", "summary.md", "replays.json")
    }
    assert job.read_text().startswith("before\n### ")


def test_gate_passes_procedure_that_is_compared_with_itself() -> None:
    options = ("--members", "3", "--runs", "1", "--jobs", "1", "--ovs", "3.1", "--kubernetes", "1.20", "--replays", "0")
    result = ovnswap("gate", "guarded:remove", "--against", "guarded:remove", *options, "--kube-ovn", "v1.13.15", "-v")
    assert result.exit_code == 0, result.output
    assert re.search(r"baseline: .*\b100\.0 ?%", result.stdout)


INVALID_FILES = {
    "empty.md": (b"", "is empty"),
    "prose.md": (b"# words\nand more words\n", "has no commands"),
    "unknown.md": (b"```\nkubectl frobnicate\n```\n", "kubectl frobnicate"),
    "other.md": (UPSTREAM.replace("kubectl wait", "frobnicate\nkubectl wait").encode(), "not understood: frobnicate"),
    "huge.md": (b"x" * (10 << 20), "larger than 1 MiB"),
    "bytes.md": (b"```\nkubectl ko nb kick \xff\xfe\n```\n", "invalid UTF-8"),
}


@pytest.mark.parametrize("name", INVALID_FILES)
def test_invalid_file_is_usage_error(tmp_path: Path, name: str) -> None:
    data, message = INVALID_FILES[name]
    path = tmp_path / name
    path.write_bytes(data)
    result = ovnswap("gate", str(path), "--runs", "1")
    assert result.exit_code == 2
    assert message in error_message(result)


def test_invalid_argument_is_usage_error(tmp_path: Path) -> None:
    loop = tmp_path / "loop.md"
    loop.symlink_to(loop)
    cases = (
        ((str(loop),), "symbolic links"),
        (("documented:kick",), "documented:kick"),
        (("guarded:remove", "--against", "guarded:add", "--members", "3", "--runs", "1"), "no procedure to remove"),
        (("guarded", "--time-budget", "soon"), "invalid time budget 'soon'"),
        (("guarded", "--kubernetes", "old"), "invalid Kubernetes version 'old'"),
    )
    for arguments, message in cases:
        result = ovnswap("gate", *arguments, "--jobs", "1")
        assert result.exit_code == 2, arguments
        assert message in error_message(result)


def test_file_with_two_procedures_requires_verb_option(tmp_path: Path) -> None:
    data = build_page("chinese.md").encode()
    path = tmp_path / "p.md"
    path.write_bytes(data)
    result = ovnswap("gate", str(path))
    assert result.exit_code == 2
    assert re.search(r"p\.md\D+2\D+remove\D+\d+\D+add\D+\d+", error_message(result))
    assert mentions(error_message(result), "--verb remove", "--verb add", "--verb all")
    assert [entry.label for entry in subjects_from_file(data, "p.md")] == ["p.md: remove", "p.md: add"]
    assert [entry.verb for entry in subjects_from_file(data, "p.md", verb="add")] == ["add"]
    with pytest.raises(BadInput, match=r"replace.*--verb"):
        subjects_from_file(data, "p.md", verb="replace")


def test_requested_version_replaces_default_profiles() -> None:
    only = Versions((1, 22), "v1.16.2", "3.5")
    assert {variant.versions for variant in cluster_variants("add", (), (only,))} == {only}


def test_failure_is_exempt_if_fault_would_cause_it_without_any_procedure() -> None:
    """On this release, a wiped member leaves a stale server ID behind even without a procedure. A crash does not."""
    (subject,) = built_in_subjects("guarded:remove", (3,))
    variant = cluster_variants("remove", (3,), (V1_16_2,))[0]
    stale_member = "nb has 2 servers configured at 172.18.0.4, and all but one are stale members"
    for fault, is_exempt in (("wipe", True), ("crash", False)):
        case = replace(
            subject.case(variant), planned_faults=(PlannedFault.parse(f"1:before:{fault}@kube-ovn-control-plane2"),)
        )
        stuck = replace(single_run.run(case), verdict=Verdict.STUCK, problems=build_reasons(stale_member))
        assert Controls().judge(stuck).has_failed != is_exempt


def test_misspelled_procedure_name_lists_valid_names() -> None:
    result = ovnswap("gate", "gaurded")
    assert result.exit_code == 2
    assert mentions(error_message(result), "guarded", "documented")


def test_replay_command_selects_same_procedure(tmp_path: Path) -> None:
    path = tmp_path / "p.md"
    path.write_bytes(build_page("english.md").encode())
    options = ("--verb", "add", "--runs", "4", "--jobs", "1", "--replays", "0", "-v")
    lines = ovnswap("gate", str(path), *options).stdout.splitlines()
    position = next(index for index, line in enumerate(lines) if "replay: ovnswap " in line)
    replayed = ovnswap(*shlex.split(lines[position].partition("replay: ovnswap ")[2]))
    assert "the trace is the same" in replayed.stderr
    assert all(line.strip() in replayed.stdout for line in lines[position - 6 : position - 1])


def test_replay_command_fails_if_script_stalls_writes() -> None:
    path = RUNBOOKS_DIR / "operators" / "helm-add.sh"
    options = ("--max-stall", "5", "--runs", "1", "--jobs", "1", "--replays", "0")
    result = ovnswap("gate", str(path), *options, "-o", "json")
    (failure,) = json.loads(result.stdout)["subjects"][0]["stories"]
    replayed = ovnswap(*shlex.split(failure["replay"])[1:], "-o", "json")
    assert (replayed.exit_code, json.loads(replayed.stdout)["ends"]) == (1, failure["verdict"])


def test_gate_names_ovs_bug_of_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.gate.engine.explain_ovs_bug", lambda *_: "a known bug")
    result = run_gate(upstream(), replace(SINGLE_RUN, profiles=(replace(VERSION_PROFILES[0], kube_ovn="v1.15.9"),)))
    assert "a known bug" in "\n".join(format_gate_report([result]))
    assert gate_data([result])["subjects"][0]["stories"][0]["ovsBug"] == "a known bug"


def test_kube_ovn_option_selects_its_ovs_release() -> None:
    options = ("--members", "3", "--runs", "1", "--jobs", "1", "--replays", "0", "-o", "json")
    result = ovnswap("gate", "guarded:remove", "--kube-ovn", "v1.16.2", *options)
    assert {shape.rpartition(" ")[2] for shape in json.loads(result.stdout)["subjects"][0]["shapes"]} == {"3.5.4"}


def test_force_color_does_not_enable_cursor_movement() -> None:
    """Many CI runners set FORCE_COLOR, but their logs are not terminals."""
    options = ("--members", "3", "--runs", "1", "--jobs", "1", "--replays", "0")
    result = ovnswap("gate", "guarded:remove", *options, env={"FORCE_COLOR": "1"})
    assert result.exit_code == 0, result.stderr
    assert "\x1b[?25l" not in result.stderr


@pytest.mark.parametrize("is_plan", [True, False], ids=["plan", "document"])
def test_gate_reports_other_release_on_which_procedure_is_skipped(monkeypatch, is_plan) -> None:
    (subject,) = subjects_from_file((RUNBOOKS_DIR / "literal" / "repair-file.sh").read_bytes(), "repair-file.sh")
    others = tuple(replace(V1_13_OVS_3_1, kube_ovn=release) for release in ("v1.15.9", "v1.14.41"))
    settings = GateSettings(budget=None, runs=1, max_real_replays=0, profiles=(V1_13_OVS_3_1,))
    monkeypatch.setattr(type(subject), "is_plan", is_plan)
    result = run_gate(subject, replace(settings, other_profiles=others))
    assert [variant.versions for variant, _ in result.skipped_variants if variant.versions in others] == [others[0]]
    assert [run.versions for run in result.other_releases] == [others[1]]
