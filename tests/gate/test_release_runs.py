"""Tests the fault-free runs on each release and with each hazard. The runs themselves are scripted."""

from contextlib import closing
from dataclasses import replace
from itertools import takewhile

import pytest

from ci.pinned import V1_13_15
from harness.cluster import Database
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.gate.exports import list_candidate_profiles, select_export_profiles
from harness.gate.report.json_data import gate_data
from harness.gate.report.text import format_gate_report
from harness.gate.result import FAILED, PASSED
from harness.gate.settings import CaseSelection, GateSettings, Shard
from harness.gate.stage_runner import StageRunner
from harness.gate.stages import build_plan_stages, select_applicable_clusters
from harness.gate.subject import built_in_subjects, subjects_from_file
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import Verdict
from tests.support.gate import exported, succeed
from tests.support.messages import build_reasons, mentions

(SUBJECT,) = built_in_subjects("guarded:remove", (3,))
RELEASES = [profile.kube_ovn for profile in VERSION_PROFILES]


def run_gate(failing_release="", *, profiles=VERSION_PROFILES, subject=SUBJECT, **settings):
    """Gate ``subject`` on ``profiles``. The other default releases get one run each."""
    cases = []

    def simulate(case):
        cases.append(case)
        if case.spec.versions.kube_ovn == failing_release:
            return replace(succeed(case), verdict=Verdict.STUCK, problems=build_reasons("P8: a member is missing"))
        return succeed(case)

    variants, _ = select_applicable_clusters(subject, profiles)
    others = [subject.case(replace(variants[0], versions=other)) for other in VERSION_PROFILES[len(profiles) :]]
    stages = build_plan_stages(subject, variants)
    runner = StageRunner(stages, GateSettings(budget=None, runs=1, **settings), lambda *_: None, 0.0)
    runner.run_cases(lambda started: map(simulate, started), others)
    return cases, runner.result(subject, "")


def list_releases(cases):
    return list(dict.fromkeys(case.spec.versions.kube_ovn for case in cases))


@pytest.mark.parametrize("shard", [Shard(), Shard(2, 3)], ids=str)
@pytest.mark.parametrize("profiles", [VERSION_PROFILES, VERSION_PROFILES[:1]], ids=["strict", "default"])
def test_each_release_runs_before_first_fault(shard, profiles):
    cases, result = run_gate(profiles=profiles, selection=CaseSelection(shard=shard))
    assert list_releases(takewhile(lambda case: not case.planned_faults, cases)) == RELEASES
    assert (result.verdict, list(result.tested_releases)) == (PASSED, RELEASES)


@pytest.mark.parametrize("failing_release", [RELEASES[0], "v1.15.9"])
def test_failure_on_deciding_release_ends_gate_after_other_releases(failing_release):
    cases, result = run_gate(failing_release)
    assert (list_releases(cases), result.verdict) == (RELEASES, FAILED)
    assert not any(case.planned_faults for case in cases)
    assert any(failing_release in line for line in format_gate_report([result], details=False))


def test_failure_on_other_release_is_warning_that_names_all_its_releases():
    cases, result = run_gate("v1.15.9", profiles=VERSION_PROFILES[:1])
    assert result.verdict == PASSED
    assert list_releases(case for case in cases if case.planned_faults) == RELEASES[:1]
    (warning,) = gate_data([result])["subjects"][0]["warnings"]
    assert mentions(warning, "v1.15.9", "1.29")
    assert warning in "\n".join(format_gate_report([result], details=False))
    (failed,) = (run for run in gate_data([result])["subjects"][0]["otherReleases"] if run["problem"])
    assert "--kubernetes 1.29 --kube-ovn v1.15.9" in failed["replay"]


def test_run_on_other_release_differs_only_in_releases():
    cases, result = run_gate(profiles=VERSION_PROFILES[:1])
    others = [run.summary.case for run in result.other_releases]
    assert [replace(case, spec=cases[0].spec) for case in others] == [cases[0]] * 4
    assert not gate_data([result])["subjects"][0]["warnings"]


@pytest.mark.parametrize(("release", "is_reported"), [("v1.16.2", False), ("v1.16.40", True)])
@pytest.mark.parametrize("has_failed", [False, True])
def test_verdict_names_tested_cluster_and_warns_if_release_is_unexamined(release, is_reported, has_failed):
    profile = replace(VERSION_PROFILES[0], kube_ovn=release)
    _, result = run_gate(release if has_failed else "", profiles=(profile,))
    lines = format_gate_report([result], details=False)
    assert mentions(next(line for line in lines if line.startswith("tested:")), "3 members", release, "1.36")
    assert any(line.startswith("warning:") and release in line for line in lines) is is_reported


def test_each_hazard_of_replacement_runs_before_first_fault():
    (subject,) = built_in_subjects("guarded:replace", (3,))
    cases, _ = run_gate(profiles=VERSION_PROFILES[:1], subject=subject)
    early = list(takewhile(lambda case: not case.planned_faults, cases))
    spare = early[0].request.spare
    assert {case.spec.begin for case in early} == {(), (("old-files", spare),), (("leads", spare),)}
    (moved,) = (case for case in early if case.moved)
    with closing(open_lab(moved)) as lab:
        assert lab.view().leader(Database.NB)[0] == moved.request.node


def test_exported_runbook_gets_every_release_with_matching_kubernetes():
    (subject,) = subjects_from_file(exported(), "plan.md")
    profiles = select_export_profiles(subject, VERSION_PROFILES)
    assert sorted(profile.kube_ovn for profile in profiles) == sorted(profile.kube_ovn for profile in VERSION_PROFILES)
    assert len({profile.kubernetes >= (1, 22) for profile in profiles}) == 1


def test_default_releases_meet_kube_version_of_charts():
    assert min(profile.kubernetes for profile in VERSION_PROFILES) >= (1, 29)


@pytest.mark.parametrize(("stated", "expected"), [(None, (1, 20)), ((1, 31), (1, 31))])
def test_runbook_without_deletion_costs_gets_old_kubernetes_unless_stated(stated, expected):
    (subject,) = subjects_from_file(exported(versions=V1_13_15), "plan.md")
    profiles = [replace(profile, kubernetes=stated or profile.kubernetes) for profile in VERSION_PROFILES]
    (deciding,) = select_export_profiles(subject, profiles[:1], list_candidate_profiles(profiles))
    assert deciding.kubernetes == expected
