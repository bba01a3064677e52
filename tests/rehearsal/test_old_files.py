"""Tests for the initial fault ``old-files`` and the gate's cluster that uses it."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness.cluster import health
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.gate.cluster_matrix import VERSION_PROFILES, cluster_variants, old_files_variants
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import ClearFiles
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import Verdict


@pytest.mark.slow
def test_add_on_cluster_with_old_files_passes_only_if_it_clears_them() -> None:
    (variant,) = old_files_variants("add", cluster_variants("add", profiles=VERSION_PROFILES))
    spare = variant.node_with_old_files
    case = Case(PlanRequest("guarded", "add", spare), variant.spec)
    with closing(open_lab(case)) as lab:
        assert not health.all_problems(lab.view())
        assert "ovnnb_db.db" in lab.files(spare).databases
        plan = build_plan(case.request, lab.view(), lab.files)
    assert single_run.run(case).verdict is Verdict.DONE
    careless = replace(plan, steps=tuple(step for step in plan.steps if not isinstance(step, ClearFiles)))
    assert single_run.run(replace(case, request=PlanRequest.from_fixed_plan(careless))).verdict is not Verdict.DONE


def test_removal_has_no_cluster_with_old_files() -> None:
    assert old_files_variants("remove", cluster_variants("remove")) == []


def test_old_files_on_member_are_rejected() -> None:
    spec = ClusterSpec(begin=(("old-files", "kube-ovn-control-plane2"),), versions=V1_17_6)
    with pytest.raises(BadInput):
        open_lab(Case(PlanRequest("guarded", "remove", "kube-ovn-control-plane3"), spec))
