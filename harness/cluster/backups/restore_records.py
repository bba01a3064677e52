"""The progress of a restore or recovery: its run record, and the identity of the cluster that it has bootstrapped."""

import re
from dataclasses import dataclass, replace

from harness.cluster import health
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import OFFLINE, ONLINE, RunRecord
from harness.cluster.view import CENTRAL, DATABASES, ClusterView, Database

UNKNOWN = "unknown"
"""The method or the cluster ID of a run that did not record it."""

# These titles and numbers are stored in the records of exported scripts, which have no progress fields.
_BEFORE_CHANGE = ("compare the backup", "back up", "copy the backup", "check that the copy", "stop ovn-central")
_WHILE_STOPPED = ("set aside", "bootstrap")
_TRANSACTION = "restore"
_TRANSACTION_STEP, _MAX_ONLINE_STEPS = 3, 9


def find_unfinished_restore(view: ClusterView) -> RunRecord | None:
    """Return the record of the cluster's unfinished run with its progress fields, if that run is a restore."""
    record = view.unfinished_run
    if record is None or record.verb != PlanVerb.RESTORE or record.spare not in [db.value for db in DATABASES]:
        return None
    return record if record.method else _derive_progress(record, view)


def has_changed_cluster(record: RunRecord, view: ClusterView) -> bool:
    """Check whether a restore or recovery has gone so far that it must be finished."""
    is_outage = record.method == OFFLINE and _is_stopped(view)
    return bool(record.has_changed_files or record.unconfirmed or record.installed or is_outage)


def _is_stopped(view: ClusterView) -> bool:
    central = view.workload(CENTRAL)
    return central is not None and central.replicas == 0


def _derive_progress(record: RunRecord, view: ClusterView) -> RunRecord:
    """Derive the progress from the recorded step. In doubt, the restore is neither repeated nor called done."""
    match = re.match(r"(\d{1,4})(?:/(\d{1,4}))? ?(.*)", record.step)
    number, total, title = (int(match[1]), int(match[2] or 0), match[3]) if match else (0, 0, "")
    database, is_online = (record.spare,), 0 < total <= _MAX_ONLINE_STEPS
    is_early = title.startswith(_BEFORE_CHANGE) if title else number < _TRANSACTION_STEP
    is_late = bool(title) and not is_early and not title.startswith((*_WHILE_STOPPED, _TRANSACTION))
    offline = replace(record, method=OFFLINE, has_changed_files=True, unconfirmed=database)
    if is_late and not is_online:
        return replace(offline, old_cluster_id=UNKNOWN)
    if _is_stopped(view) or (title.startswith(_WHILE_STOPPED) and health.all_problems(view)):
        return offline
    if is_early:
        return replace(record, method=OFFLINE if total > _MAX_ONLINE_STEPS else ONLINE)
    record = replace(record, method=UNKNOWN, unconfirmed=database)
    return record.with_installed_cluster(record.spare, UNKNOWN) if is_late else record


@dataclass(frozen=True, slots=True)
class InstalledCluster:
    """A newly bootstrapped Raft cluster, which has the new data of ``database``."""

    database: Database
    cluster_id: str

    def describe_mismatch(self, view: ClusterView) -> str:
        """Return a message if the leader belongs to another cluster, or else ""."""
        leader = view.leader(self.database)
        if leader is None or leader[1].cluster_id in (None, self.cluster_id):
            return ""
        served = leader[1].cluster_id or ""
        return f"{leader[0]} serves {self.database} cluster {served[:4]}, but the run installed {self.cluster_id[:4]}"
