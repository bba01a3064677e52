"""A digest of a simulated run, which tests compare between processes."""

import hashlib

from fake_raft import OVS_NEWEST
from tests.support.fake_raft.cluster import Cluster, SeededChoices, host, sid


def trace(seed: int) -> str:
    """Return a hash of all messages and final statuses of a run with faults, joins, a kick and a write."""
    digest = hashlib.sha256()
    cluster = Cluster(OVS_NEWEST, SeededChoices(seed))

    def note(source: str, target: str, message: object) -> bool:
        digest.update(f"{cluster.clock.now} {source} {target} {message}\n".encode())
        return False

    cluster.network.drop = note
    cluster.form(3)
    cluster.write(2, "x")
    cluster.join(4)
    cluster.isolate(1)
    cluster.run(6)
    cluster.network.heal()
    cluster.processes[2].kill()
    cluster.run(6)
    cluster.start(2)
    cluster.processes[3].kick(sid(4))
    cluster.network.host_down(host(4))
    cluster.run(10)
    digest.update(repr([process.status() for process in cluster.processes.values()]).encode())
    return digest.hexdigest()
