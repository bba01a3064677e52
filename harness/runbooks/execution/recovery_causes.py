"""Detect the mistakes that make a recovery lose data, so that a failed run can report its cause and not a symptom."""

from __future__ import annotations

import re
from typing import NamedTuple

from harness.cluster import CENTRAL, DATABASES, Database
from harness.cluster.addresses import split_list
from harness.emulator.kube.requests import RecordedRequest
from harness.executors.sim.executor import SimulatedExecutor

_EXEC_ON_DATABASE = re.compile(r"exec in (ovs-ovn-\S+): .*/etc/ovn/ovn[ns]b_db\.db")


class RecoveryMistake(NamedTuple):
    """A mistake in a recovery script.

    ``change`` is the 1-based position of the faulty change among the run's changes.
    """

    change: int
    description: str


class RecoveryObserver:
    """Watches the database files while a script runs. Call :meth:`after` after each change."""

    def __init__(self, cluster: SimulatedExecutor) -> None:
        self._cluster = cluster
        self._installed: dict[tuple[str, Database], int] = {}
        """The number of the change that first installed a standalone database file, by node and database."""
        self._misplaced: dict[Database, RecoveryMistake] = {}
        self._unmounted: RecoveryMistake | None = None
        self.sb_discarded_at: float | None = None
        """The time of the last change after which a standalone nb file was installed and no node had an sb file.

        Discarding sb is a valid recovery, because ovn-northd and the chassis fill an empty sb again.
        """

    @property
    def has_installed_files(self) -> bool:
        """Whether the script has put a standalone file into a database directory, with any command."""
        return bool(self._installed)

    @property
    def mistake(self) -> RecoveryMistake | None:
        """The script's first mistake, or None. It is reported as the cause only if the run harmed the cluster."""
        return min(filter(None, [self._unmounted, *self._misplaced.values()]), default=None)

    def after(self, request: RecordedRequest) -> None:
        if self._unmounted is None and (match := _EXEC_ON_DATABASE.match(request.what)):
            self._check_mount(match[1], request.number)
        for database in DATABASES:
            holders = [machine.name for machine in self._cluster.machines if database in machine.converted]
            for node in holders:
                self._installed.setdefault((node, database), request.number)
            if holders:
                self._check_placement(database, holders)
        machines = [*self._cluster.machines]
        if any(database is Database.SB for _, database in self._installed):
            self.sb_discarded_at = None
        elif any(machine.converted for machine in machines) and not any(Database.SB in m.disks for m in machines):
            self.sb_discarded_at = self._cluster.now()

    def _check_mount(self, pod: str, change: int) -> None:
        """Record a mistake if the ovs-ovn pod does not mount the database directory."""
        spec = self._cluster.spec
        if pod not in self._cluster.kube.pods:
            return
        volumes = self._cluster.kube.store.get("Pod", spec.namespace, pod)["spec"].get("volumes") or []
        if all((volume.get("hostPath") or {}).get("path") != spec.directory for volume in volumes):
            self._unmounted = RecoveryMistake(
                change,
                f"ovs-ovn pods do not mount the database directory in Kube-OVN {spec.versions.kube_ovn}, so this "
                f"command does not reach the database files. Work on the nodes instead, in {spec.directory}",
            )

    def _check_placement(self, database: Database, holders: list[str]) -> None:
        """Record a mistake if the standalone file was installed on the wrong nodes.

        ``holders`` are the nodes that have a standalone file of ``database``. Only the first node of NODE_IPS
        bootstraps a cluster from such a file.
        """
        central = self._cluster.view().workload(CENTRAL)
        addresses = split_list(central.env.get("NODE_IPS", "")) if central is not None else ()
        first = self._cluster.machines.find_by_address(addresses[0]) if addresses else None
        if first is None or first.name in holders:
            self._misplaced.pop(database, None)
        elif database not in first.disks:
            self._misplaced[database] = RecoveryMistake(
                self._installed[holders[0], database],
                f"the standalone {database} file is installed on {holders[0]}, where the start script discards it. "
                f"Only {first.name}, the first node of NODE_IPS, bootstraps a cluster from a standalone file, so "
                f"install the files on {first.name}",
            )
