"""Kill a repair at each step, restart another member, then follow the advice of ``ovnswap status``.

``tests/operations/test_last_copies.py`` has similar tests for ``recover``.
"""

import pytest

from harness.cluster import DATABASES, Versions
from harness.cluster.faults import FaultKind
from harness.cluster.spec import ClusterSpec
from tests.support.truth.advice_follower import AdviceFollower, RunOutcome
from tests.support.truth.environment import RESERVE_MACHINES, CliEnvironment
from tests.support.truth.faults import FAULT_INJECTORS, inject

pytestmark = [pytest.mark.slow, pytest.mark.essential]

STEPS = [("wiped", "repair", step) for step in range(2, 14)]
STEPS += [("readdressed", "readdress", step) for step in range(4, 26)]


@pytest.mark.sampled("killed repairs", 4)
@pytest.mark.parametrize(("fault", "verb", "step"), STEPS)
def test_advice_restores_health_and_keeps_all_rows_after_killed_repair(
    fault, verb, step, tmp_path, monkeypatch
) -> None:
    spec = ClusterSpec(3, RESERVE_MACHINES, Versions((1, 30), "v1.16.4", "3.5"))
    first, _, third, *_ = spec.node_names()
    environment, outcome = CliEnvironment(spec, 1, tmp_path, monkeypatch), RunOutcome(step, fault)
    lab, client = environment.lab, environment.lab.client()
    client.start(skips_idle_writes=True)
    lab.sleep(30.0)
    written = client.stop()
    FAULT_INJECTORS[fault](environment, first, None)
    lab.sleep(30.0 if verb == "repair" else 120.0)
    environment.run_until_killed(step, "apply", verb, first, "--accept-stall")
    for kind in (FaultKind.NODE_DOWN, FaultKind.NODE_UP):
        inject(environment, kind, third)
        lab.sleep(60.0)
    try:
        AdviceFollower(environment, outcome, use_pasted_input=False).run()
    finally:
        print("\n".join(outcome.events))
    assert not environment.problems()
    assert first in environment.members()
    for database in DATABASES:
        assert all(set(written.acknowledged(database)) <= lab.rows(database, node) for node in environment.members())
