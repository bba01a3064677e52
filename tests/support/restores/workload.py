"""Pods that come and go during a restore, and the checks of their ports. No code is shared with ovnswap's checks."""

import itertools

from harness.cluster import DATABASES

MARKER = "marker"
"""A pod whose port is deleted by mistake after the backup. Only the restored database has that port."""


class Workload:
    def __init__(self, cluster):
        self._cluster, self._ports = cluster, cluster.ports
        self.written_after_restore = {}

    def start(self):
        """Create the pods that the backup contains."""
        for name in (MARKER, "job", "web-0", "web-1"):
            self._change_until_acknowledged(name)
        self._cluster.sleep(5)

    def diverge(self):
        """Lose the marker's port, and give the addresses of two deleted pods to other pods."""
        for name in ("job", "web-0", "web-0", "newer"):
            self._change_until_acknowledged(name)
        address = self._ports.pods.pop(MARKER)
        self._cluster.wait(lambda: self._ports._synchronize(MARKER), "the deletion of the marker")
        self._ports.pods[MARKER] = address
        self._cluster.sleep(5)

    def _change_until_acknowledged(self, name):
        if not self._toggle(name):
            self._cluster.wait(lambda: self._ports._synchronize(name), "an acknowledged write")

    def _toggle(self, name):
        """Delete the pod, or create it with the lowest free address. Return whether nb has acknowledged that."""
        if name in self._ports.pods:
            self.written_after_restore.pop(name, None)
            return self._ports.delete_pod(name)
        addresses = (f"10.16.0.{number}" for number in itertools.count(2))
        return self._ports.create_pod(name, next(ip for ip in addresses if ip not in self._ports.pods.values()))

    def change_pod(self, name):
        was_restored = MARKER in (self._cluster.read_ports() or ())
        if self._toggle(name) and was_restored and name in self._ports.pods:
            self.written_after_restore[name] = self._ports.pods[name]

    def is_restored(self):
        ports = self._cluster.wait(self._cluster.read_ports, "a leader of nb")
        return MARKER in ports and "newer" not in ports

    def assert_one_cluster(self):
        for database in DATABASES:
            leaders = self._cluster.find_leaders(database)
            assert len(leaders) <= 1, f"{database} is split: {leaders}"

    def assert_writes_kept(self):
        """Check the writes that followed the restore, and return the ports."""
        self._cluster.wait(lambda: self._ports.retry_writes() or not self._ports._unacknowledged, "the queued writes")
        ports = self._cluster.wait(self._cluster.read_ports, "a leader of nb")
        lost = self.written_after_restore.items() - ports.items()
        assert not lost, f"writes after the restore were lost: {lost}"
        return ports

    def assert_ports_match_pods(self):
        ports = self.assert_writes_kept()
        assert len(set(ports.values())) == len(ports), f"an address is used twice: {ports}"
        outdated = ports.items() - self._ports.pods.items()
        assert not outdated, f"ports have addresses that their pods lack: {outdated}"
