"""Inject bugs into the guarded removal, and check that each is detected within three fault-free runs.

``ovnswap gate --mutants`` covers the bugs that appear only with a fault (see docs/how-to/gate.md).
"""

from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_13_OVS_3_1
from ci.tiers import mark_cases
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.gate.mutation import runs
from harness.procedures import mutations
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary, Verdict

pytestmark = [pytest.mark.slow, pytest.mark.sampled("searches", 6)]

OLD_NODE = "kube-ovn-control-plane3"
WITHOUT_DELETION_COSTS = ClusterSpec(members=3, spares=1, versions=V1_13_OVS_3_1)
"""A cluster whose plan has the most safeguards to remove, because Kubernetes 1.20 cannot protect a pod."""
CASE = Case(PlanRequest("guarded", "remove", OLD_NODE), WITHOUT_DELETION_COSTS, seed=7)
SEEDS = (None, 1, 2)

EXPECTED_REASONS = {
    f"drop KeepPodForLast({OLD_NODE}, True)": "stuck: P5: pod",
    f"drop Unlabel({OLD_NODE}, kube-ovn/role)": "stuck: P9: the labeled nodes",
    "drop SetEnv(Deployment, ovn-central, NODE_IPS, 172.18.0.3,172.18.0.4)": "stuck: P5: pod",
    "drop Remove(nb, 172.18.0.5)": "stuck: nb server",
    "other-database Remove(sb, 172.18.0.5)": "stuck: sb server",
    "other-node Remove(nb, 172.18.0.5)": "stuck: nb server",
    "drop ScaleIn(ovn-central, 2)": "stuck: P5:",
    f"drop ClearFiles({OLD_NODE}, 172.18.0.5, /etc/origin/ovn)": "stuck: P5:",
    f"other-node ClearFiles({OLD_NODE}, 172.18.0.5, /etc/origin/ovn)": (
        f"stuck: P5: the removed node {OLD_NODE} still has ovnnb_db.db, ovnsb_db.db"
    ),
    "drop SetEnv(DaemonSet, ovs-ovn, OVN_DB_IPS, 172.18.0.3,172.18.0.4)": "stuck: P9: daemonset/ovs-ovn",
    "one-address-less SetEnv(Deployment, kube-ovn-controller, OVN_DB_IPS, 172.18.0.3,172.18.0.4)": "stuck: P9: dep",
}


@pytest.fixture(scope="module")
def healthy() -> Sequence[RunSummary]:
    return [single_run.run(replace(CASE, seed=seed)) for seed in SEEDS]


def all_mutations() -> list[str]:
    with closing(open_lab(CASE)) as lab:
        view = lab.view()
        return list(mutations.list_mutations(build_plan(CASE.request, view, lab.files), view))


def test_unmutated_plan_completes_with_every_seed(healthy: Sequence[RunSummary]) -> None:
    assert [summary.verdict for summary in healthy] == [Verdict.DONE] * len(SEEDS)
    assert [runs.describe_regression(summary, summary) for summary in healthy] == [""] * len(SEEDS)


@pytest.mark.parametrize("mutation", mark_cases(EXPECTED_REASONS, pytest.mark.core, "drop Remove(nb, 172.18.0.5)"))
def test_plan_mutant_is_detected_with_expected_reason(healthy: Sequence[RunSummary], mutation: str) -> None:
    mutant_runs = (single_run.run(replace(base.case, mutation=mutation)) for base in healthy)
    reason = next(
        (
            regression
            for run, base in zip(mutant_runs, healthy, strict=True)
            if (regression := runs.describe_regression(run, base))
        ),
        "",
    )
    assert reason.startswith(EXPECTED_REASONS[mutation])


def test_list_mutations_is_unique_and_includes_tested_mutants() -> None:
    known = all_mutations()
    assert len(known) == len(set(known)) > 100
    assert set(EXPECTED_REASONS) <= set(known)


def test_run_rejects_unknown_mutation() -> None:
    with pytest.raises(BadInput, match=r"'hammer it'.*-> .*KIND STEP"):
        single_run.run(replace(CASE, mutation="hammer it"))


def test_every_mutation_kind_applies_to_removal_plan() -> None:
    assert {mutation.split()[0] for mutation in all_mutations()} == set(mutations.MUTATION_KINDS)
