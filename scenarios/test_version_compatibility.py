"""Change members while OVN_VERSION_COMPATIBILITY is set, as it is with Kube-OVN's chart v2."""

import pytest

from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY
from harness.procedures.request import PlanRequest, build_plan
from scenarios import support

pytestmark = support.NOT_IN_DEFAULT_KIND_RUN


@pytest.mark.parametrize("verb", support.mainly("replace", ("replace", "remove", "add")))
def test_change_finishes_when_first_node_is_nb_leader(ovn: support.ClusterFactory, verb: str) -> None:
    executor = support.cluster(ovn, 3, spares=1, version_compatibility=CHART_V2_VERSION_COMPATIBILITY)
    spare = executor.view().nodes[-1].name
    old = support.target(executor, "leads-both")
    request = PlanRequest("guarded", verb, spare if verb == "add" else old, spare if verb == "replace" else "")
    outcome = support.swap(executor, build_plan(request, executor.view(), executor.files))
    support.assert_end(outcome)
    assert outcome.worst_margin >= 0
