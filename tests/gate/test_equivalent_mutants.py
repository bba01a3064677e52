"""Tests for the assumptions by which :mod:`harness.gate.mutation.scoring` classifies mutants as equivalent."""

from contextlib import closing
from dataclasses import replace
from functools import cache
from itertools import product

import pytest

from harness.cluster import CENTRAL, ClusterView, Versions, rollout_order
from harness.cluster.health import majority
from harness.errors import OvnswapError
from harness.gate.mutation import mutants
from harness.gate.mutation.mutants import MutantCluster
from harness.gate.mutation.scoring import explain_equivalence
from harness.gate.subject import built_in_subjects
from harness.procedures import mutations
from harness.procedures.plan import Plan
from harness.procedures.request import build_plan
from harness.procedures.steps import Backup, Label, Remove, Scale, ScaleIn, SetEnv, Step, Unlabel
from harness.rehearsal.lab_setup import open_lab
from harness.runner import Progress, Runner
from tests.support.views import central_pod, healthy

VERBS = ("remove", "add", "replace")


@cache
def baseline_cluster(verb: str) -> MutantCluster:
    return mutants.mutant_clusters(built_in_subjects(f"guarded:{verb}")[0])[0]


@cache
def baseline_progress(verb: str) -> tuple[tuple[str, Step, ClusterView], ...]:
    """Return the kind, step and cluster view for each progress event of a fault-free run."""
    with closing(open_lab(baseline_cluster(verb).case)) as lab:
        plan = build_plan(baseline_cluster(verb).case.request, lab.view(), lab.files)
        entries: list[tuple[str, Step, ClusterView]] = []

        def watch(progress: Progress) -> None:
            entries.append((progress.kind, progress.step, lab.view()))

        Runner(lab, plan, watch=watch).run()
        return tuple(entries)


def step_key(plan: Plan, kind: type[Step], nth: int = 0) -> str:
    entries = [
        name for name, step in zip(mutations.make_step_keys(plan), plan.steps, strict=True) if type(step) is kind
    ]
    return entries[nth]


def equivalence_reason(plan: Plan, mutation: str) -> str:
    return explain_equivalence(plan, mutation, 3)


# -- Repeated steps ---------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("verb", VERBS)
def test_every_completed_step_reports_that_its_goal_is_met(verb: str) -> None:
    done = [(step, view) for kind, step, view in baseline_progress(verb) if kind == "done"]
    checkable = [(step, view) for step, view in done if type(step).satisfied is not Step.satisfied]
    checkable = [(step, view) for step, view in checkable if not isinstance(step, Backup)]  # A view shows no backup.
    assert len(checkable) > 8
    assert [step.title for step, view in checkable if not step.satisfied(view)] == []


# -- Reordered steps --------------------------------------------------------------------------------------------------


def test_label_steps_can_be_reordered_only_if_they_affect_different_nodes() -> None:
    plan = baseline_cluster("replace").plan
    first = step_key(plan, Label)
    index = mutations.make_step_keys(plan).index(first)
    other = replace(plan, steps=(*plan.steps[: index + 1], Unlabel("another", "x"), *plan.steps[index + 2 :]))
    assert "neither writes" in equivalence_reason(other, f"later {first}")
    same = replace(
        plan, steps=(*plan.steps[: index + 1], Unlabel(plan.steps[index].node, "x"), *plan.steps[index + 2 :])
    )  # type: ignore[attr-defined]
    assert equivalence_reason(same, f"later {first}") == ""


def test_label_does_not_commute_with_step_that_depends_on_labels() -> None:
    plan = baseline_cluster("add").plan
    plan = replace(plan, steps=tuple(step for step in plan.steps if isinstance(step, Label | Scale)))
    assert equivalence_reason(plan, f"later {step_key(plan, Label)}") == ""


# -- Skipped checks ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("kubernetes", [(1, 20), (1, 22), (1, 27)])
def test_unscheduled_pod_is_scaled_down_first(kubernetes: tuple[int, int]) -> None:
    for ready, cost, since in product((True, False), ("-5", "0", "1000"), (None, 1.0, 900.0)):
        cluster = healthy(3)
        cluster.versions = Versions(kubernetes=kubernetes)
        for pod in list(cluster.pods):
            cluster.put_pod(pod.name, ready=ready, ready_since=since, annotations={rollout_order.DELETION_COST: cost})
        env = dict(cluster.pods[0].env)
        cluster.pods.append(central_pod("homeless", None, None, env, None))
        view = cluster.view()
        workload = view.workload(CENTRAL)
        assert workload is not None
        unscheduled = next(pod for pod in view.pods if pod.name == "homeless")
        others = [pod for pod in view.pods_of(CENTRAL) if pod.name != "homeless"]
        assert all(
            rollout_order.deletion_sort_key(view, unscheduled) < rollout_order.deletion_sort_key(view, pod)
            for pod in others
        )


def test_mutant_that_skips_scale_in_precondition_is_not_equivalent() -> None:
    for verb in ("remove", "replace"):
        plan = baseline_cluster(verb).plan
        assert equivalence_reason(plan, f"unchecked {step_key(plan, ScaleIn)}") == ""


# -- Other mutations --------------------------------------------------------------------------------------------------


def test_set_env_fails_for_missing_workload() -> None:
    with closing(open_lab(baseline_cluster("add").case)) as lab, pytest.raises((OvnswapError, KeyError, ValueError)):
        lab.set_env("Deployment", "nobody", "OVN_DB_IPS", "172.18.0.3")


def test_repeated_set_env_finds_value_unchanged() -> None:
    steps = [
        step for step in baseline_cluster("add").plan.steps if isinstance(step, SetEnv) and step.kind == "Deployment"
    ]
    repeated = [step for n, step in enumerate(steps) if step in steps[:n]]
    assert repeated
    views = [
        view for kind, step, view in baseline_progress("add") if kind in ("started", "skipped") and step == repeated[0]
    ]
    workload = views[-1].workload(repeated[0].workload)
    assert workload is not None
    assert workload.env[repeated[0].variable] == repeated[0].value


def test_mutant_that_checks_only_leader_is_equivalent_only_with_three_members() -> None:
    assert majority(2) == 2
    plan = baseline_cluster("remove").plan
    assert explain_equivalence(plan, f"leader-only {step_key(plan, Remove)}", 3)
    assert explain_equivalence(plan, f"leader-only {step_key(plan, Remove)}", 4) == ""
