"""A property test of restore and recover under a kill, pod changes, a tool that scales up, and a failed node.

After the operator has followed the printed advice, there is one cluster, exit code 0 means restored, no write that
followed the restore is lost, and no address is used twice. ``--ovn-seed`` selects other trials.
"""

from __future__ import annotations

import pytest

from tests.support.restores.clusters import needs_ovsdb_tool, open_real_cluster, open_simulated_cluster
from tests.support.restores.trial import run_trial
from tests.support.truth.seeds import shift_by_seed

pytestmark = [pytest.mark.slow, needs_ovsdb_tool]
SIMULATED_TRIALS, REAL_TRIALS = range(300), range(20)


@pytest.mark.sampled("disturbed restores in the simulator", 25)
@pytest.mark.parametrize("number", SIMULATED_TRIALS)
def test_disturbed_restore_ends_correctly_in_simulator(number, tmp_path, pytestconfig):
    run_trial(open_simulated_cluster, shift_by_seed(SIMULATED_TRIALS, pytestconfig)[number], tmp_path)


@pytest.mark.parametrize("seed", [8, 1035, 1177, 1178, 2004])
def test_disturbed_restore_ends_correctly_for_seeds_that_once_failed(seed, tmp_path):
    run_trial(open_simulated_cluster, seed, tmp_path)


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.sampled("disturbed restores on real servers", 20)
@pytest.mark.parametrize("number", REAL_TRIALS)
def test_disturbed_restore_ends_correctly_on_real_servers(number, tmp_path, pytestconfig):
    run_trial(open_real_cluster, shift_by_seed(REAL_TRIALS, pytestconfig)[number], tmp_path)
