"""The settings of a run, and the default location of its journal."""

import os
from collections import Counter
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path

import platformdirs

from harness.cluster.preflight import Acceptance
from harness.operations.stop_control import StopConditions
from harness.runner import Pace

_ISSUED_STAMPS: Counter[str] = Counter()


def new_run_stamp() -> str:
    """Return the unique part of a run ID: the time, the process ID and, if both repeat, a counter.

    Two runs must never share an ID, because the later run's record would replace the earlier one on the cluster.
    The lock also identifies its holder by the ID. In a pod, the microseconds are added, because the processes of
    different pods can have the same ID.
    """
    now = datetime.now(UTC)
    stamp = f"{now:%Y%m%d-%H%M%S}-{os.getpid()}" + (f"-{now:%f}" if "KUBERNETES_SERVICE_HOST" in os.environ else "")
    _ISSUED_STAMPS[stamp] += 1
    return stamp if _ISSUED_STAMPS[stamp] == 1 else f"{stamp}-{_ISSUED_STAMPS[stamp]}"


@dataclass(frozen=True, slots=True, kw_only=True)
class RunSettings:
    """Settings for one run. The defaults are those of ``ovnswap apply``."""

    journal: Path | None = None
    """The journal to append to. By default, each run gets a directory in :func:`state_directory`."""
    backups: Path | None = None
    """The directory for database backups. By default, it is next to the journal."""
    conditions: StopConditions = field(default_factory=StopConditions)
    """Conditions that stop the run at its next safe point."""
    rehearsal: Path | None = None
    """The result file (receipt) of ``ovnswap rehearse``. If set, it must show a passed rehearsal of the plan."""
    dry_run: bool = False
    """Whether to stop after a server-side dry run of the plan's patches."""
    no_writes: bool = False
    """Whether to disable the periodic test writes that measure how long the databases stop accepting writes."""
    pace: Pace = field(default_factory=Pace)
    command: str = "Python API"
    """The command line or program that started the run, as shown by ``ovnswap history``."""
    run_id: str = ""
    """The ID in the journal and the lock. By default, each run gets a new one."""
    accepted: tuple[Acceptance, ...] = ()
    """The values of ``--accept-finding``. The journal records them."""
    allow_commands: bool = False
    """Whether the command steps of a saved plan may run on this machine."""

    def with_run_id(self) -> RunSettings:
        """Return these settings, with a newly generated ``run_id`` if none is set."""
        if self.run_id:
            return self
        return replace(self, run_id=f"kube-{new_run_stamp()}")

    @property
    def journal_path(self) -> Path:
        """The path of the journal: ``journal`` if it is set, or else a file in this run's state directory."""
        return self.journal or state_directory() / self.run_id / "journal.jsonl"


def state_directory() -> Path:
    """Return the directory that contains one subdirectory for each of this user's runs on this machine."""
    return platformdirs.user_state_path("ovnswap")
