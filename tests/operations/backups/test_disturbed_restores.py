"""A property test of restore and recover under a kill, pod changes, a tool that scales up, and a failed node.

After the operator has followed the printed advice, there is one cluster, exit code 0 means restored, no write that
followed the restore is lost, and no address is used twice.
"""

import pytest

from tests.support.restores.clusters import needs_ovsdb_tool, open_real_cluster, open_simulated_cluster
from tests.support.restores.trial import run_state, run_trial

pytestmark = [pytest.mark.slow, needs_ovsdb_tool]


@pytest.mark.search("disturbed-restores", sample=12, new=300)
def test_disturbed_restore_ends_correctly_in_simulator(search, tmp_path):
    run_state(open_simulated_cluster, search, tmp_path)


@pytest.mark.parametrize("seed", [8, 1035, 1177, 1178, 2004])
def test_disturbed_restore_ends_correctly_for_seeds_that_once_failed(seed, tmp_path):
    run_trial(open_simulated_cluster, seed, tmp_path)


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.search("disturbed-restores-real", sample=1, new=20)
def test_disturbed_restore_ends_correctly_on_real_servers(search, tmp_path):
    run_state(open_real_cluster, search, tmp_path)
