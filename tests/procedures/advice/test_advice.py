"""Follow only the advice of ``ovnswap status`` on clusters with one to three faults.

The cluster must become healthy without losing rows or healthy members.
"""

import tomllib
from contextlib import closing

import pytest

from ci.searches.state import load_states
from ci.tiers import mark_cases
from harness.cluster import CENTRAL, DATABASES
from harness.cluster.faults import FaultKind
from harness.cluster.spec import TODAY, ClusterSpec
from harness.executors import create
from harness.procedures.diagnosis import node_lists
from harness.procedures.diagnosis.advice_forecast import undoes_rollout
from harness.procedures.steps import AwaitVoter, SetEnv
from tests.support.paths import ROOT
from tests.support.truth.advice import ALL_FAULTS, random_state_of_any_release, run_state
from tests.support.truth.advice_damage import exempt_damage, rows_on_disk
from tests.support.truth.advice_follower import AdviceFollower, RunOutcome
from tests.support.truth.advice_search import run_search_case
from tests.support.truth.console import run_command
from tests.support.truth.environment import Stuck
from tests.support.truth.faults import inject
from tests.support.truth.quorum_watch import STABLE_SECONDS

pytestmark = pytest.mark.slow

NEW_STATES = 2_000
FIXED_STATES = tomllib.loads((ROOT / "tests/data/advice_states.toml").read_text(encoding="utf-8"))


# About 85 % of the states need a fix. The bound is much lower, so that the result does not depend on the seed.
@pytest.mark.unsampled
@pytest.mark.search("advice", sample=40, new=NEW_STATES, at_least={"fixed": 0.8})
def test_advice_causes_no_damage_or_loops_in_random_states(search) -> None:
    outcome = run_search_case(search, random_state_of_any_release)
    search.count(fixed=outcome.kind == "healthy" and outcome.rounds > 0, no_copy=outcome.kind == "no-copy")


@pytest.mark.parametrize("name", mark_cases(FIXED_STATES, pytest.mark.core, "wrong-client-list-during-outage"))
def test_following_advice_fixes_stored_state(name: str) -> None:
    stored = FIXED_STATES[name]
    outcome = run_state(stored["seed"], stored["faults"], use_pasted_input=stored.get("pasted", False))
    assert outcome.state == stored["faults"], "the stored state must contain every random choice"
    assert (outcome.kind, outcome.damage) == ("healthy", []), "\n".join([*outcome.events, outcome.summary()])


@pytest.mark.parametrize(
    ("state", "kind"),
    [
        ("1+1@v1.16.2 off:1=300", "healthy"),
        ("1+1@v1.16.2 lost:1=90", "no-copy"),
        ("3+1@v1.16.2 lost:1=5 lost:2=5 lost:3=90", "no-copy"),
    ],
)
def test_advice_for_pasted_output_does_not_loop_if_every_node_is_down(state: str, kind: str) -> None:
    outcome = run_state(4, state, use_pasted_input=True)
    assert (outcome.kind, outcome.damage) == (kind, []), "\n".join([*outcome.events, outcome.summary()])


@pytest.mark.parametrize("changes_init_containers", [False, True])
def test_restored_node_ips_avoids_restarts_only_if_init_containers_are_unchanged(changes_init_containers: bool) -> None:
    with closing(create("sim", ClusterSpec(versions=TODAY))) as lab:
        original, pods = lab.view().node_ips, {pod.name for pod in lab.view().pods_of(CENTRAL)}
        lab.pause(CENTRAL)
        set_env = lab.set_env_in_all_containers if changes_init_containers else lab.set_env
        set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(original[:2]))
        step = SetEnv("Deployment", CENTRAL, "NODE_IPS", original)
        expects_no_restart = undoes_rollout(lab.view(), step)
        step.act(lab, lab.view())
        lab.resume(CENTRAL)
        lab.sleep(60)
        has_same_pods = {pod.name for pod in lab.view().pods_of(CENTRAL)} == pods
    assert expects_no_restart is has_same_pods is (not changes_init_containers)


def test_suggested_file_comparison_includes_option_that_its_plan_needs() -> None:
    outcome = run_state(800055, "2+0@v1.13.15 half-kicked:1=sb,300 left-files:2=5")
    assert (outcome.kind, outcome.damage, outcome.refusals) == ("healthy", [], [])
    assert any("--accept-stall compares" in event for event in outcome.events)


@pytest.mark.parametrize(("fault", "is_offered"), [("", True), (" lost:3=90", False)])
def test_status_offers_rollback_only_if_old_node_can_rejoin(fault: str, is_offered: bool) -> None:
    outcome = run_state(1, f"3+1@v1.13.15 half-run:3=replace,12,30{fault}")
    status = next(event for event in outcome.events if "ovnswap resume" in event)
    assert ("--rollback" in status) is is_offered


def test_advice_replaces_lost_member_with_node_that_manual_change_has_prepared(monkeypatch: pytest.MonkeyPatch) -> None:
    def start_replacement(environment, old, _rng) -> str:
        lab, new = environment.lab, environment.spares()[0]
        addresses = [lab.view().node(name).address for name in [*environment.members(), new] if name != old]
        run_command(lab, "kubectl -n kube-system rollout pause deployment/ovn-central")
        lab.label_node(old, lab.label[0], None)
        lab.label_node(new, *lab.label)
        lab.set_env("Deployment", "ovn-central", "NODE_IPS", ",".join(addresses))
        return f"a manual replacement of {old} is paused"

    monkeypatch.setitem(ALL_FAULTS, "manual", start_replacement)
    outcome = run_state(1, "3+1@v1.16.2 manual:3=90 lost:2=90")
    assert (outcome.kind, outcome.damage) == ("healthy", []), "\n".join([*outcome.events, outcome.summary()])


def test_recovery_of_sb_does_not_wait_for_stale_member_of_nb() -> None:
    outcome = run_state(800177, "3+0@v1.13.15 damaged:2=sb-damaged,90 wiped:2=30", deletes_damaged_files=True)
    assert (outcome.kind, outcome.damage) == ("healthy", [])
    start, end = outcome.announced_stalls[0]
    assert end - start < AwaitVoter.deadline


def test_quorum_loss_is_damage_only_if_advice_does_not_announce_it(monkeypatch: pytest.MonkeyPatch) -> None:
    state = "2+1@v1.13.15 node-ips:1=0.9,300"
    assert not run_state(1, state).damage
    monkeypatch.setattr(node_lists, "describe_stall", lambda *_: "")
    assert run_state(1, state).list_signatures()


def test_recovery_does_not_exempt_later_quorum_loss(monkeypatch: pytest.MonkeyPatch) -> None:
    follow_advice = AdviceFollower.run

    def follow_advice_then_delete_pods(operator: AdviceFollower) -> None:
        follow_advice(operator)
        operator.environment.lab.sleep(STABLE_SECONDS)
        operator.environment.lab.delete_pods("ovn-central")
        operator.environment.lab.sleep(60.0)

    monkeypatch.setattr(AdviceFollower, "run", follow_advice_then_delete_pods)
    outcome = run_state(1, "3+1@v1.13.15 lost:2=5 lost:3=90")
    assert outcome.announced_stalls
    assert outcome.list_signatures()


def wipe_members(environment) -> None:
    members = environment.members()
    inject(environment, FaultKind.WIPE, *members)
    inject(environment, FaultKind.NODE_DOWN, *members)


def test_rows_count_as_lost_even_if_no_leader_remains(monkeypatch: pytest.MonkeyPatch) -> None:
    def wipe_and_give_up(operator: AdviceFollower) -> None:
        wipe_members(operator.environment)
        raise Stuck("no-copy", "every copy is lost")

    monkeypatch.setattr(AdviceFollower, "run", wipe_and_give_up)
    outcome = run_state(1, "3+1@v1.13.15 cordoned:1=30")
    assert len(outcome.lost_rows) == 2
    assert set(outcome.lost_rows) <= set(outcome.find_inexcusable())


def test_rows_that_rebuilt_cluster_acknowledged_count_as_lost(monkeypatch: pytest.MonkeyPatch) -> None:
    state, follow_advice = "3+1@v1.13.15 lost:2=5 lost:3=90", AdviceFollower.run
    assert not run_state(1, state).lost_rows

    def follow_advice_then_hide_new_rows(operator: AdviceFollower) -> None:
        lab = operator.environment.lab
        old_rows = {database: rows_on_disk(operator.environment, database) for database in DATABASES}
        follow_advice(operator)
        monkeypatch.setattr(lab, "rows", lambda database, _node: old_rows[database])

    monkeypatch.setattr(AdviceFollower, "run", follow_advice_then_hide_new_rows)
    lost_rows = run_state(1, state).lost_rows
    assert ["acknowledged during the run" in damage for damage in lost_rows] == [True, True]


def test_control_run_exempts_rows_that_are_lost_without_operator(monkeypatch: pytest.MonkeyPatch) -> None:
    def wipe_later(environment, _node, _rng) -> str:
        due = environment.lab.now() + 40.0
        pending = [wipe_members]
        environment.lab.watches.append(lambda: pending and environment.lab.now() > due and pending.pop()(environment))
        return "every disk will be wiped"

    monkeypatch.setitem(ALL_FAULTS, "wiped-later", wipe_later)
    monkeypatch.setattr(AdviceFollower, "run", lambda operator: operator.environment.lab.sleep(60.0))
    outcome = run_state(1, "3+1@v1.13.15 wiped-later:1=30")
    assert outcome.damage == []
    assert len(set(outcome.control_damage) & set(outcome.lost_rows)) == 2


@pytest.mark.parametrize(
    ("lost_in_control", "is_exempt"), [("a b c", True), ("a b", True), ("a", False), ("c d", False)]
)
def test_control_run_exempts_only_same_rows(lost_in_control: str, is_exempt: bool) -> None:
    def lose(rows: str) -> RunOutcome:
        damage = f"nb: {len(rows.split())} rows are lost"
        return RunOutcome(1, "", damage=[damage], lost_rows={damage: frozenset(("nb", row) for row in rows.split())})

    outcome = lose("a b")
    exempt_damage(outcome, control=lose(lost_in_control))
    assert (not outcome.damage) is is_exempt


@pytest.mark.parametrize("state", ["three+1 off:1", "3+1 unknown:1", "3+1 off:1=7"])
def test_state_that_does_not_load_cannot_pass(state: str) -> None:
    with pytest.raises((KeyError, ValueError)):
        run_state(1, state)


def test_internal_error_of_command_is_crash(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.report.status.diagnose", lambda *_, **__: 1 / 0)
    assert run_state(1, "3+1@v1.13.15 lost:3=90").find_inexcusable() == ["crash"]


def test_false_safe_verdict_is_inexcusable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.report.status.diagnose", lambda *_, **__: ())
    assert run_state(1, "3+1@v1.13.15 lost:3=90").find_inexcusable() == ["false-safe"]


def test_advice_asks_for_missing_status_before_it_shrinks_node_ips() -> None:
    """A node with a new address is a member of only nb, and the pasted output has only the status of sb."""
    outcome = run_state(2026122900496, use_pasted_input=True)
    assert (outcome.kind, outcome.damage) == ("healthy", []), outcome.summary()
    assert not [event for event in outcome.events if "$ kubectl set env" in event]


def test_advice_uses_requested_log_of_crashed_pod() -> None:
    """A member is missing from NODE_IPS, and only the log of its previous container says so."""
    outcome = run_state(2026122900940, use_pasted_input=True)
    assert (outcome.kind, outcome.damage) == ("healthy", []), outcome.summary()
    assert [event for event in outcome.events if "not in env NODE_IPS" in event]


def test_advice_uses_log_of_leader_checker() -> None:
    """The first node has lost its disk and bootstrapped a second cluster, so the leader checker ends its pod."""
    outcome = run_state(2026122900144, use_pasted_input=True)
    assert (outcome.kind, outcome.damage) == ("healthy", []), outcome.summary()
    assert [event for event in outcome.events if "found another ovn-nb leader" in event]


def test_advice_does_not_wait_for_pod_that_needs_repair() -> None:
    """One member was kicked from sb and another has a new address, so each blocks the plan for the other."""
    outcome = run_state(2026122900159)
    assert (outcome.kind, outcome.damage) == ("healthy", []), outcome.summary()


def test_advice_starts_no_rollout_while_database_with_stale_member_elects_leader() -> None:
    """NODE_IPS has an unused address, and nb needs all three hosts, because one has rejoined with a second ID."""
    outcome = run_state(2026122900346)
    assert (outcome.kind, outcome.damage) == ("healthy", []), outcome.summary()


@pytest.mark.parametrize(
    ("faults", "finding_id"), [("no-majority:2 node-ips:3 unlabelled:3", "LAST-COPY"), ("left-files:3", "FILES")]
)
def test_advice_compares_files_of_non_member_before_it_moves_them(faults: str, finding_id: str) -> None:
    """The files are the only copy if the two members have bootstrapped empty databases, and are otherwise outdated."""
    outcome = run_state(2, f"3+0@v1.13.15 {faults}")
    assert (outcome.kind, outcome.damage) == ("healthy", []), outcome.summary()
    assert [event for event in outcome.events if f"status with the node's files: {finding_id}" in event]
    assert any(" mv " in event for event in outcome.events) is (finding_id == "FILES")
    assert len([event for event in outcome.events if event.endswith("has 4 of 4 earlier rows")]) == 2


def test_advice_adds_new_node_if_recovery_has_removed_old_node_of_interrupted_replacement() -> None:
    outcome = run_state(2026123001105, "3+1@v1.13.15 half-run:1=replace,7,30 left-files:1=5")
    assert not outcome.refusals, "status must not suggest a resume that is refused"
    assert (outcome.kind, outcome.damage) == ("healthy", []), outcome.summary()


def test_advice_repairs_member_with_second_cluster_of_sb_and_stale_id_in_nb() -> None:
    """nb has four voters on three nodes, so it loses quorum if the pod stops before the stale ID is kicked."""
    outcome = run_state(2026123100389)
    assert (outcome.kind, outcome.damage) == ("healthy", []), outcome.summary()
    assert [event for event in outcome.events if "apply repair kube-ovn-control-plane2 -> 0" in event]


def test_advice_unblocks_rollout_that_lost_node_has_stalled() -> None:
    """One pod has a NODE_IPS without its own address, and another member's node is lost."""
    outcome = run_state(70435)
    assert (outcome.kind, bool(outcome.damage)) == ("healthy", False), outcome.summary()


@pytest.mark.parametrize(
    "state",
    [
        "3+1@v1.16.1 lost:3",
        "3+1@v1.15.10 lost:1 upgraded",
        "3+1@v1.16.1 off:2 upgraded",
        "5+1@v1.15.10 lost:4 upgraded",
        "3+1@v1.14.25 lost:2 upgraded",
        "3+1@v1.16.1 lost:2 lost:3",
        "5+2@v1.15.10 node-ips:5 wiped:3",
    ],
)
def test_following_advice_fixes_affected_releases_and_unfinished_upgrades(state: str) -> None:
    outcome = run_state(1, state)
    assert (outcome.kind, outcome.damage) == ("healthy", []), "\n".join([*outcome.events, outcome.summary()])


def test_corpus_has_at_least_as_many_states_as_nightly_explores() -> None:
    assert len(load_states(ROOT, "advice")) >= NEW_STATES
