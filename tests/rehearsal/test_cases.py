"""Tests for the options of a rehearsal case: a fixed plan, another leader, the operator's pace and the release."""

import pickle
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster import DATABASES
from harness.cluster.spec import ClusterSpec
from harness.executors import create
from harness.procedures import documented
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import Verdict
from harness.runbooks import reader
from tests.support.views import healthy

OLD_NODE = "kube-ovn-control-plane3"
SPEC = ClusterSpec(members=5, spares=1, versions=V1_13_OVS_3_1)
BY_NAME = Case(PlanRequest("documented", "remove", OLD_NODE), SPEC, seed=3)


def plan_for_cluster(spec: ClusterSpec, text: str = "") -> Plan:
    """Return the plan of the runbook ``text`` for the cluster ``spec``, or the documented removal by default."""
    with closing(create("sim", spec)) as lab:
        view = lab.view()
    if not text:
        return documented.remove(view, OLD_NODE)
    (parsed,) = reader.read_runbook(text.encode(), "a.sh", view, OLD_NODE)
    return parsed.plan()


def test_fixed_plan_gives_same_run_as_named_procedure() -> None:
    fixed = replace(BY_NAME, request=PlanRequest.from_fixed_plan(plan_for_cluster(SPEC)))
    assert single_run.run(fixed).digest == single_run.run(BY_NAME).digest
    assert pickle.loads(pickle.dumps(fixed)) == fixed, "the case must be picklable for workers"
    assert build_plan(fixed.request, healthy().view(), None) is fixed.request.given


def test_shell_script_commands_run_against_simulated_cluster() -> None:
    text = "#!/bin/sh\nkubectl ko nb kick <ID>\nkubectl label node <node> kube-ovn/role-\n"
    case = Case(PlanRequest.from_fixed_plan(plan_for_cluster(SPEC, text)), SPEC)
    summary = single_run.run(case)
    assert summary.ends == ("done",), "every command was accepted"
    assert summary.verdict is Verdict.UNSAFE
    assert any(reason.startswith("P4:") for reason in summary.reasons), (
        "the script does not wait for the removal to commit"
    )


@pytest.mark.parametrize("members", [3, 5])
def test_moved_option_starts_cluster_with_leaders_away_from_first_node(members: int) -> None:
    case = Case(BY_NAME.request, ClusterSpec(members=members, versions=V1_13_OVS_3_1), moved=True)
    with closing(open_lab(case)) as lab:
        view = lab.view()
        first = view.labelled()[0].name
        leaders = [view.leader(database) for database in DATABASES]
    assert all(pair is not None and pair[0] != first for pair in leaders)


def test_pace_adds_time_between_steps() -> None:
    fast, slow = single_run.run(BY_NAME, tell=True), single_run.run(replace(BY_NAME, pace=15.0), tell=True)
    assert slow.story[-1].at - fast.story[-1].at > 100


@pytest.mark.slow
@pytest.mark.parametrize(("release", "deletes_database"), [("v1.15.9", True), ("v1.16.1", True), ("v1.13.15", False)])
def test_rehearsal_detects_release_that_deletes_database_after_kick(release: str, deletes_database: bool) -> None:
    versions = replace(V1_13_OVS_3_1, kube_ovn=release)
    case = replace(BY_NAME, spec=replace(SPEC, versions=versions), pace=15.0)
    summary = single_run.run(case, tell=True)
    assert (summary.verdict is Verdict.UNSAFE) == deletes_database
    assert any("deletes ovnnb_db.db" in event.text for event in summary.story) == deletes_database
    assert all(before.at <= after.at for before, after in zip(summary.story, summary.story[1:], strict=False))


def test_header_files_exist_only_in_releases_that_save_them() -> None:
    for release, names in (("v1.13.15", 2), ("v1.16.2", 4)):
        with closing(create("sim", ClusterSpec(versions=replace(V1_13_OVS_3_1, kube_ovn=release)))) as lab:
            lab.sleep(30.0)
            assert len(lab.files(OLD_NODE).databases) == names
