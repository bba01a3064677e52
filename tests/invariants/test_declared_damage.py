"""A property's declaration determines its damage. Its ID does not."""

import pytest

from harness.cluster import Database
from harness.invariants import CATALOGUE, RAFT, Damage, EndState, Invariant, Monitor, Violation, rate_damage
from harness.invariants.raft_membership import OneClusterId
from tests.support.views import healthy


class SameRack(Invariant):
    id = "SPREAD-2"

    def at_end(self, end):
        return ["all members are in one rack"]


class AuditRowsKept(SameRack):
    id = "AUDIT-1"
    damage = Damage.DATA


@pytest.mark.parametrize(("invariant", "damage"), [(SameRack, Damage.RISK), (AuditRowsKept, Damage.DATA)])
def test_rate_damage_follows_declaration_of_own_property(invariant, damage):
    monitor = Monitor([invariant])
    monitor.get_property(invariant).report_violation("violated")
    violations = [*monitor.violations, *monitor.at_end(EndState(healthy(3).view(), frozenset()))]
    assert [rate_damage(violation) for violation in violations] == [damage, damage]


def test_rate_damage_uses_built_in_declaration_by_default():
    expected = {invariant.id: Damage.DATA for invariant in RAFT}
    expected |= {"S11": Damage.RISK, "P14": Damage.DATA, "P1": Damage.QUORUM, "P2": Damage.QUORUM}
    for invariant in CATALOGUE:
        assert rate_damage(Violation(invariant.id, "violated")) is expected.get(invariant.id, Damage.RISK)


def test_only_data_damage_reports_lost_writes():
    declared = {invariant.id: invariant.damage for invariant in CATALOGUE if invariant.reports_lost_writes}
    assert declared == dict.fromkeys(("S5", "S6", "S15", "S17", "S18", "P14"), Damage.DATA)


@pytest.mark.parametrize(("invariant", "is_broken"), [(SameRack, False), (OneClusterId, True)])
def test_only_raft_property_marks_database_as_broken(invariant, is_broken):
    monitor = Monitor([invariant])
    monitor.get_property(invariant).report_violation("violated", Database.SB)
    assert (Database.SB in monitor.context.broken_raft) is is_broken
