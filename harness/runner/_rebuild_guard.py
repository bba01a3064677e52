"""Check that ovn-central stays stopped while a plan replaces files, and that it then serves those files."""

from __future__ import annotations

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.backups.installed_cluster import InstalledCluster
from harness.cluster.gitops import describe_suspension
from harness.errors import StepFailed
from harness.executor import Executor
from harness.procedures.steps import FoundCluster, Scale, SetOldAside, Step, StopCentral

_PATCH_SECONDS = 10.0


class RebuildGuard:
    """The checks around the steps of one run. They raise :class:`StepFailed`."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._is_stopped = False
        self._installed: list[InstalledCluster] = []

    def check_before(self, step: Step, view: ClusterView) -> None:
        """Check the cluster before the runner decides whether ``step`` has any work."""
        if self._changes_file(step):
            _require_stopped(view, f"before step {step.title!r}")
        elif not self._is_stopped:
            self._require_installed_clusters(view)

    def check_waiting(self, step: Step, view: ClusterView, seconds: float) -> None:
        """Check the cluster while ``step`` has been waiting for ``seconds``. The first views can predate its patch."""
        if isinstance(step, StopCentral) and seconds >= _PATCH_SECONDS:
            _require_stopped(view, f"during step {step.title!r}")

    def check_after(self, step: Step, installed: InstalledCluster | None) -> None:
        """Check the cluster after ``step`` has finished or was skipped. It may have ``installed`` a new one."""
        if installed is not None:
            self._installed.append(installed)
        if isinstance(step, StopCentral):
            self._is_stopped = True
        elif isinstance(step, Scale) and step.workload == CENTRAL:
            self._is_stopped = self._is_stopped and step.replicas == 0
        elif self._changes_file(step):
            _require_stopped(self._executor.view(), f"during step {step.title!r}")

    def check_end(self) -> None:
        """Check the cluster after the last step."""
        if self._installed:
            self._require_installed_clusters(self._executor.view())

    def _changes_file(self, step: Step) -> bool:
        return self._is_stopped and isinstance(step, FoundCluster | SetOldAside)

    def _require_installed_clusters(self, view: ClusterView) -> None:
        for installed in self._installed:
            if problem := installed.describe_mismatch(view):
                raise StepFailed(problem, why="the servers do not have the data of this run", todo="ovnswap resume")


def _require_stopped(view: ClusterView, when: str) -> None:
    central = view.workload(CENTRAL)
    if central is not None and central.replicas:
        raise StepFailed(
            f"another client scaled {CENTRAL} to {central.replicas} {when}",
            why="no server may run while the database files are replaced",
            todo=f"{describe_suspension(central)}, then run ovnswap resume",
        )
