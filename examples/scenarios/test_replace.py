"""Replace an ovn-central node while a client writes, with the procedure in runbooks/replacement.py.

``pytest scenarios/`` runs this in the simulator. Add ``--ovn-backend ovsdb`` to use real ovsdb-server processes.
"""

from harness import scenario
from runbooks import replacement


def test_replace_keeps_quorum_and_every_write(ovn):
    cluster = scenario.cluster(ovn, spares=1)  # The releases and the size come from ovnswap.toml.
    old_node = scenario.target(cluster, "leads-both")
    new_node = next(node.name for node in cluster.view().nodes if node not in cluster.view().labelled())

    outcome = scenario.swap(cluster, replacement.replace(cluster.view(), old_node, new_node))

    scenario.assert_quorum_never_lost(outcome)
    scenario.assert_end(outcome)  # No write was lost or stalled for long, and the clients can work.
    titles = [call.title for call in scenario.command_calls(cluster)]
    assert titles == ["silence the alerts", "check the workloads", "remove the silence"]
