"""Tests for matching plans to clusters, loading saved plans, formatting requests and mutating plans."""

import json
import re
from dataclasses import replace
from itertools import permutations

import pytest

from ci.pinned import V1_17_6
from harness.cluster import CENTRAL, DATABASES
from harness.cluster.preflight import REFUSED, WARN, Check
from harness.errors import BadInput
from harness.procedures import mutations, steps
from harness.procedures.plan import ClusterFingerprint, Plan, Target, load
from harness.procedures.planning import lookup
from harness.procedures.planning.saved_plans import reuse_saved_plan
from harness.procedures.request import PlanRequest
from harness.procedures.safe_points import find_complete_steps
from tests.support.cluster_descriptions import AT, build_cluster
from tests.support.messages import mentions

NB, SB = DATABASES
OLD_NODE, HEALTHY_VIEW = Target("c", AT["c"]), build_cluster("3").view
KICK = steps.Remove(NB, AT["c"])


def plan_of(*plan_steps, **more):
    return replace(Plan("guarded", "remove", OLD_NODE, None, plan_steps), **more)


@pytest.mark.parametrize(
    ("cluster", "uids", "differs"),
    [
        ("3, dead c", ("1", "1"), ""),
        ("3", ("", "2"), ""),
        ("3", ("1", ""), ""),
        ("3, dead abc", ("", ""), ""),
        ("3, founded nb c 4", ("", ""), ""),
        ("3", ("10.0.0.1", "10.0.0.2"), r"\b1\b.*\b2\b"),
        ("3, dead bc, founded sb a 4", ("", ""), "sb.*0c1d0c1d-a.*d4bd37a4"),
        ("3, kicked nb c, joined nb c", ("", ""), r"nb.*tcp:\[10\.0\.0\.3\]:6643.*d64b"),
    ],
)
def test_cluster_fingerprint_compares_only_identifiers_known_on_both_sides(cluster, uids, differs):
    fingerprint = ClusterFingerprint.from_dict(ClusterFingerprint.from_view(HEALTHY_VIEW, uids[0]).as_dict())
    difference = fingerprint.describe_difference(build_cluster(cluster).view, uids[1])
    assert bool(difference) == bool(differs)
    assert re.search(differs, difference)


@pytest.mark.parametrize(
    ("target", "cluster", "why"),
    [
        (OLD_NODE, "3", ""),
        (OLD_NODE, "3, new-address c", "has the address 10.0.0.30 in this cluster"),
        (OLD_NODE, "3, node-deleted c", "does not exist in this cluster"),
        (Target(AT["c"], AT["c"]), "3, node-deleted c", ""),
    ],
)
def test_plan_target_reports_that_its_node_changed_address_or_was_deleted(target, cluster, why):
    assert target.describe_mismatch(build_cluster(cluster).view) == why


@pytest.mark.parametrize(
    ("edit", "why"),
    [
        ({"apiVersion": "ovnswap/v2"}, ("ovnswap/v1",)),
        ({"kind": "Pod"}, ("ovnswap/v1",)),
        ({"order": None}, ("order",)),
        ({"notes": [1]}, ("notes",)),
        ({"old": {"node": 1, "address": ""}}, ("old",)),
        ({"old": {"node": "c", "address": "", "force": ""}}, ("old", "force", "ovnswap/v1")),
        ({"old": {"node": "c"}}, ("'address'",)),
        ({"verb": "replace"}, ("replace", "new")),
        ({"verb": "repair", "old": None}, ("repair", "old", "new")),
        ({"cluster": {"clusters": {}}}, ("'servers'",)),
        ({"lab": {"kubernetes": "new", "kubeOvn": "", "ovs": ""}}, ("'new'", "Kubernetes")),
        ({"lab": {"kubernetes": "1.30", "kubeOvn": 1, "ovs": ""}}, ("lab",)),
    ],
)
def test_load_error_names_invalid_field(edit, why):
    with pytest.raises(BadInput) as raised:
        load(json.dumps(plan_of(KICK).as_dict() | edit), "it")
    assert mentions(raised.value.seen, *why)


@pytest.mark.parametrize(
    "more",
    [
        {"lab": V1_17_6},
        {"verb": "repair", "bound": ClusterFingerprint.from_view(HEALTHY_VIEW, "1")},
    ],
)
def test_load_preserves_optional_fields(more):
    plan = plan_of(KICK, checks=(Check("DRIFT", WARN, "seen", hosts=("x",)),), **more)
    assert load(json.dumps(plan.as_dict())) == plan


def test_refusal_that_protects_last_copy_of_data_is_listed_first():
    checks = tuple(Check(name, REFUSED, "") for name in ("ALIVE", "LAST-COPY"))
    assert plan_of(checks=checks).refusals == checks[::-1]


@pytest.mark.parametrize(
    ("saved", "cluster", "stays"),
    [
        ((steps.AwaitInOrder(), KICK), "3, dead c", True),
        ((steps.AwaitInOrder(), steps.ListPods(), KICK), "3", True),
        ((steps.AwaitInOrder(), steps.ListPods(), KICK), "3, dead c", False),
        ((steps.ListPods(), steps.AwaitInOrder(), KICK), "3, dead c", True),
        ((steps.AwaitInOrder(), steps.Remove(SB, AT["c"])), "3", False),
        ((steps.AwaitInOrder(), KICK, steps.Scale(CENTRAL, 2)), "3", False),
    ],
    ids=["the same", "extra check", "relies on a dead node", "starts without health check", "sb", "replicas"],
)
def test_saved_plan_is_reused_only_if_it_has_same_effect(saved, cluster, stays):
    fresh = plan_of(steps.AwaitInOrder(), KICK, checks=(Check("DRIFT", WARN, ""),))
    assert reuse_saved_plan(plan_of(*saved), fresh, build_cluster(cluster).view) == (
        plan_of(*saved, checks=fresh.checks) if stays else fresh
    )


def test_no_safe_point_between_stopping_servers_and_first_voter():
    plan_steps = steps.ListPods(), steps.StopCentral((), ()), steps.Scale(CENTRAL, 1), steps.AwaitVoter("a", AT["a"])
    complete = find_complete_steps((*plan_steps, steps.ResetAgents()), [()] * 5, known_to_clients=())
    assert complete == [True, False, False, False, True]


@pytest.mark.parametrize(
    ("plan_request", "expected"),
    [
        (
            PlanRequest.from_plan(plan_of(steps.RestoreBackup(SB, "file", "digest"), verb="restore")),
            "restore file --database sb",
        ),
        (PlanRequest.from_plan(plan_of(steps.RestartOutdated("ovs-ovn", 4))), "remove c --ovs-batch-size 4"),
        (PlanRequest("documented", "replace", "c", "d"), "replace c --with d --procedure documented"),
    ],
)
def test_request_is_formatted_as_command_arguments(plan_request, expected):
    assert plan_request.quoted_arguments == expected


@pytest.mark.parametrize(
    ("name", "todo"),
    [
        ("node/C", "use c"),
        ("b,c", "use b; a plan changes one node at a time"),
        ("x y", "kubectl get nodes"),
        ("x", "choose from: a, b, c, d, e"),
    ],
)
def test_find_node_suggests_correction_for_invalid_name(name, todo):
    with pytest.raises(BadInput) as raised:
        lookup.find_node(HEALTHY_VIEW, name)
    assert raised.value.todo == todo


# -- mutations ---------------------------------------------------------------------------------------------------------


def mutated(kind, step):
    plan = plan_of(step)
    return mutations.apply_mutation(plan, f"{kind} {mutations.make_step_keys(plan)[0]}", HEALTHY_VIEW)


@pytest.mark.parametrize(
    ("kind", "step", "cluster", "blocked", "waits"),
    [
        ("twice", KICK, "3, dead b", True, True),
        ("unchecked", KICK, "3, dead b", False, True),
        ("unawaited", KICK, "3, dead b", True, False),
        ("leader-only", KICK, "3, dead b", True, True),
        ("leader-only", KICK, "5, kicked nb c, dead b", False, False),
        ("leader-only", KICK, "5, kicked nb c, cut-off nb b 480, no-leader sb", False, False),
        ("leader-only", steps.KeepPodForLast("c"), "3, dead b", False, False),
        ("leader-only", steps.KeepPodForLast("c"), "3, no-leader sb", True, False),
        ("leader-only", steps.AwaitInOrder(), "3, dead b", False, False),
        ("leader-only", steps.AwaitInOrder(), "3, just-elected nb", False, True),
        ("at-once", steps.RollNextPod(1, 3), "3, held ab", False, False),
    ],
)
def test_step_mutation_disables_only_targeted_check(kind, step, cluster, blocked, waits):
    mutant, view = mutated(kind, step).steps[0], build_cluster(cluster).view
    assert (mutant.blocked(view) is not None, mutant.pending(view) is not None) == (blocked, waits)


SET_NODE_IPS = steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", ("10.0.0.1", "10.0.0.2", "10.0.0.3"))


@pytest.mark.parametrize(
    ("kind", "step", "becomes"),
    [
        ("other-database", KICK, [replace(KICK, database=SB)]),
        ("other-node", steps.DeletePod("c", AT["c"]), [steps.DeletePod("a", AT["a"])]),
        ("reversed", SET_NODE_IPS, [replace(SET_NODE_IPS, addresses=("10.0.0.3", "10.0.0.2", "10.0.0.1"))]),
        ("one-address-less", SET_NODE_IPS, [replace(SET_NODE_IPS, addresses=("10.0.0.1", "10.0.0.2"))]),
        ("at-once", steps.RestartOutdated("ovs-ovn"), [steps.DeletePods("ovs")]),
        (
            "at-once",
            steps.RollNextPod(1, 3),
            [steps.ResumeRollout(CENTRAL), steps.RolloutStatus("Deployment", CENTRAL)],
        ),
        ("unchecked", KICK, [KICK]),
    ],
)
def test_mutation_produces_expected_steps(kind, step, becomes):
    assert [*mutations.unwrap_steps(mutated(kind, step)).steps] == becomes


def test_mutations_are_listed_per_step_with_unique_names():
    plan = plan_of(steps.Backup(NB), steps.Backup(NB), SET_NODE_IPS)
    backup, lists = "Backup(nb)", "SetEnv(Deployment, ovn-central, NODE_IPS, 10.0.0.1,10.0.0.2,10.0.0.3)"
    assert [*mutations.list_mutations(plan, HEALTHY_VIEW)] == [
        *(f"{kind} {backup}{more}" for more in ("", "#2") for kind in ("drop", "other-database", "later")),
        *(f"{kind} {lists}" for kind in ("drop", "twice", "unchecked", "reversed", "one-address-less")),
    ]
    positions = {"drop": [[], [0], [1]], "twice": [[0, 1], [2], [3]], "later": [[1], [0], [2]]}
    assert {
        kind: [*map(list, mutations.map_step_positions(plan, f"{kind} {backup}", HEALTHY_VIEW))] for kind in positions
    } == positions
    assert [*map(list, mutations.map_step_positions(plan, "drop Other()", HEALTHY_VIEW))] == [[0], [1], [2]]
    assert mutations.apply_mutation(plan, f"later {backup}#2", HEALTHY_VIEW).steps == (
        steps.Backup(NB),
        SET_NODE_IPS,
        steps.Backup(NB),
    )
    assert mutations.apply_mutation(plan, f"drop {backup}", HEALTHY_VIEW).steps == plan.steps[1:]
    for text in ("drop", f"hammer {backup}"):
        with pytest.raises(BadInput, match=", ".join(mutations.MUTATION_KINDS)):
            mutations.apply_mutation(plan, text, HEALTHY_VIEW)


@pytest.mark.parametrize("kick", [KICK, steps.RemoveStale(KICK.database, "c", KICK.address)])
def test_saved_repair_is_planned_again_if_its_server_needs_other_steps(kick):
    set_aside = steps.SetAside(KICK.database, "c", KICK.address, "/etc/origin/ovn")
    plans = [plan_of(kick), plan_of(set_aside), plan_of(kick, set_aside)]
    for saved, fresh in permutations(plans, 2):
        assert reuse_saved_plan(saved, fresh, HEALTHY_VIEW) is fresh
