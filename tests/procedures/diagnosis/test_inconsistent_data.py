"""Tests for diagnosing a server that reports inconsistent data in its storage status."""

import pytest

from harness.cluster import Database
from harness.cluster.preflight import Check
from harness.procedures import guarded
from harness.procedures.advice.search import diagnose
from tests.support.views import healthy, names_of

A, B, C, D = names_of(4)
DAMAGED = "ovsdb error: inconsistent data"


def find_damage(cluster) -> Check:
    (check,) = [check for check in diagnose(cluster.view()) if check.id == "inconsistent-data"]
    return check


def test_finding_identifies_damaged_follower() -> None:
    check = find_damage(healthy(3).tell(Database.SB, C, storage=DAMAGED))
    assert check.seen == f"the sb database of server e9f7 on {C} is damaged: {DAMAGED}"
    assert (check.hosts, check.databases) == (("172.18.0.5",), ("sb",))
    assert "get-db-storage-status OVN_Southbound" in check.commands[0], "the storage of the other members is unknown"


def test_repair_is_suggested_only_if_other_members_are_healthy() -> None:
    cluster = healthy(3).tell(Database.SB, B, storage=DAMAGED)
    for name in (A, C):
        cluster.tell(Database.SB, name, storage="ok")
    assert find_damage(cluster).todo.endswith(f"ovnswap plan repair {B}")
    assert "plan repair" not in find_damage(cluster.kill(C)).todo


@pytest.mark.parametrize("storage", ["ok", None])
def test_healthy_or_unknown_storage_causes_no_finding(storage: str | None) -> None:
    cluster = healthy(3).tell(Database.SB, C, storage=storage)
    assert diagnose(cluster.view()) == ()


def test_only_damaged_member_may_be_replaced_and_only_if_other_storage_is_healthy() -> None:
    cluster = healthy(3, 1).tell(Database.SB, C, storage=DAMAGED).tell(Database.SB, A, storage="ok")
    view = cluster.view()
    for plan in (guarded.replace(view, B, D), guarded.add(view, D), guarded.replace(view, C, D)):
        assert "inconsistent-data" in {check.id for check in plan.refusals}, (
            "the storage of the second member is unknown"
        )
    complete_view = cluster.tell(Database.SB, B, storage="ok").view()
    assert "inconsistent-data" in {check.id for check in guarded.replace(complete_view, B, D).refusals}
    assert not guarded.replace(complete_view, C, D).refusals
