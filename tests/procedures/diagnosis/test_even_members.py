"""Tests for diagnosing clusters with an even number of members."""

import pytest

from harness.procedures.advice.search import diagnose
from tests.support.views import healthy, names_of


@pytest.mark.parametrize("members", [2, 4])
def test_half_of_members_down_is_reported_as_quorum_loss(members: int) -> None:
    cluster = healthy(members)
    for name in names_of(members)[members // 2 :]:
        cluster.kill(name)
    finding_ids = {check.id for check in diagnose(cluster.view())}
    assert "majority-away" in finding_ids
    assert "LEADER" not in finding_ids, "an election cannot succeed without quorum"
