"""Tests for a node that is a member of only one database, and for plans that forecast quorum loss."""

import re

from harness.cluster import Database
from harness.procedures import guarded
from harness.procedures.advice.search import diagnose
from harness.procedures.planning.validation import check_quorum_forecast
from tests.support.diagnosis_cases import give_up_files
from tests.support.messages import mentions
from tests.support.views import healthy, names_of

A, B, C, D = names_of(4)
ID = "one-database-only"


def test_member_of_sb_only_is_reported_with_repair_advice() -> None:
    view = give_up_files(healthy(3).half_removed(C).view(), C)
    (finding,) = [check for check in diagnose(view) if check.id == ID]
    assert finding.verdict == "refused"
    assert mentions(finding.seen, C)
    assert finding.databases == ("nb",), "nb is the database that lacks the member"
    assert finding.hosts == ("172.18.0.5",)
    assert finding.evidence == (
        f"sb status of {A}: Servers: lists 172.18.0.5",
        f"nb status of {A}: Servers: does not list 172.18.0.5",
    )
    assert finding.todo.endswith(f"ovnswap plan repair {C}")


def test_members_of_both_databases_cause_no_finding() -> None:
    assert not [check for check in diagnose(healthy(3, 1).view()) if check.id == ID]
    other = healthy(5)
    other.raft[Database.SB].servers.reverse()
    assert not [check for check in diagnose(other.view()) if check.id == ID]


def test_advice_for_member_missing_from_node_ips_offers_to_restore_or_remove_it() -> None:
    cluster = healthy(3).half_removed(C).set_env("ovn-central", "NODE_IPS", "172.18.0.3,172.18.0.4")
    (finding,) = [check for check in diagnose(give_up_files(cluster.view(), C)) if check.id == ID]
    assert "172.18.0.5" in finding.commands[0]
    assert finding.todo.endswith(f": ovnswap plan remove {C} --accept-stall")


def test_member_of_one_database_blocks_changes_to_other_nodes() -> None:
    view = give_up_files(healthy(5, 1).half_removed(C).view(), C)
    for plan in (guarded.remove(view, B), guarded.add(view, names_of(6)[5]), guarded.replace(view, B, names_of(6)[5])):
        assert ID in {check.id for check in plan.refusals}
    assert ID not in {check.id for check in guarded.remove(view, C).refusals}


def test_quorum_forecast_refuses_plan_that_loses_quorum() -> None:
    """nb has only two members, so restarting either one loses quorum."""
    view = healthy(3).half_removed(C).view()
    plan = guarded.remove(view, B)
    (finding,) = check_quorum_forecast(plan.forecast(view))
    assert finding.id == "Q-PLAN"
    assert finding.databases == ("nb",)
    assert re.search(r"\bnb\b.*\bstep \d+", finding.seen)


def test_quorum_forecast_allows_safe_plan_and_accepted_stall() -> None:
    view = healthy(3, 1).view()
    assert not check_quorum_forecast(guarded.replace(view, C, D).forecast(view))
    two = healthy(2).view()
    assert check_quorum_forecast(guarded.remove(two, B).forecast(two))
    accepted = guarded.remove(two, B, guarded.PlanOptions(accept_stall=True))
    assert not check_quorum_forecast(accepted.forecast(two))
    assert accepted.refusals == ()
