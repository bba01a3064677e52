"""Tests that each Kube-OVN release has a fault-free run before any fault. The runs themselves are scripted."""

from dataclasses import replace

import pytest

from harness.addons.gate._export_versions import select_export_profiles
from harness.addons.gate._selection import CaseSelection, Shard
from harness.addons.gate.cluster_matrix import CURRENT_PROFILES, VERSION_PROFILES
from harness.addons.gate.engine import GateSettings, StageRunner
from harness.addons.gate.stages import build_plan_stages
from harness.addons.gate.subject import built_in_subjects, subjects_from_file
from harness.rehearsal.single_run import Verdict
from tests.support.gate import exported, succeed

(SUBJECT,) = built_in_subjects("guarded:remove", (3,))
RELEASES = [profile.kube_ovn for profile in CURRENT_PROFILES]


def run_gate(failing_release="", **settings):
    cases = []

    def simulate(case):
        cases.append(case)
        if case.spec.versions.kube_ovn == failing_release:
            return replace(succeed(case), verdict=Verdict.STUCK, reasons=("P8: a member is missing",))
        return succeed(case)

    stages = build_plan_stages(SUBJECT, SUBJECT.select_clusters(CURRENT_PROFILES))
    runner = StageRunner(stages[:-1], GateSettings(budget=None, runs=1, **settings), lambda *_: None, 0.0)
    runner.run_cases(lambda started: map(simulate, started))
    return [(case.spec.versions.kube_ovn, len(case.hits)) for case in cases], runner


@pytest.mark.parametrize("shard", [Shard(), Shard(2, 3)], ids=str)
def test_each_release_runs_before_first_fault(shard):
    runs, runner = run_gate(selection=CaseSelection(shard=shard))
    assert runs[: len(RELEASES) + 1] == [*((release, 0) for release in RELEASES), (RELEASES[0], 1)]
    assert runner.is_healthy_without_faults


@pytest.mark.parametrize("failing_release", [RELEASES[0], "v1.15.9"])
def test_failure_on_one_release_ends_gate_after_other_releases(failing_release):
    runs, runner = run_gate(failing_release)
    assert runs == [(release, 0) for release in RELEASES]
    assert not runner.is_healthy_without_faults


def test_exported_runbook_gets_every_release_with_matching_kubernetes():
    (subject,) = subjects_from_file(exported(), "plan.md")
    profiles = select_export_profiles(subject, VERSION_PROFILES)
    assert sorted(profile.kube_ovn for profile in profiles) == sorted(RELEASES)
    assert len({profile.kubernetes >= (1, 22) for profile in profiles}) == 1
