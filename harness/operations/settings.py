"""The settings of a run, and the default location of its journal."""

from __future__ import annotations

import os
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from itertools import count
from pathlib import Path

import platformdirs

from harness.operations.stop_control import Conditions
from harness.runner import Pace

_RUN_NUMBERS = count(1)


@dataclass(frozen=True, slots=True, kw_only=True)
class RunSettings:
    """Settings for one run. The defaults are those of ``ovnswap apply``."""

    journal: Path | None = None
    """The journal to append to. By default, each run gets a directory in :func:`state_directory`."""
    backups: Path | None = None
    """The directory for database backups. By default, it is next to the journal."""
    conditions: Conditions = field(default_factory=Conditions)
    """Conditions that stop the run at its next safe point."""
    rehearsal: Path | None = None
    """A rehearsal receipt that must cover the plan."""
    dry_run: bool = False
    """Whether to stop after a server-side dry run of the plan's patches."""
    no_writes: bool = False
    """Whether to disable the probe that measures write stalls."""
    pace: Pace = field(default_factory=Pace)
    command: str = "Python API"
    """The origin of the run, as shown in its record."""
    run_id: str = ""
    """The ID in the journal and the lock. By default, each run gets a new one."""

    def with_run_id(self) -> RunSettings:
        """Return these settings with a run ID. A counter distinguishes runs that a process starts in one second."""
        if self.run_id:
            return self
        return replace(self, run_id=f"kube-{datetime.now(UTC):%Y%m%d-%H%M%S}-{os.getpid()}-{next(_RUN_NUMBERS)}")

    @property
    def journal_path(self) -> Path:
        """The journal of the run with this ID."""
        return self.journal or state_directory() / self.run_id / "journal.jsonl"


def state_directory() -> Path:
    """Return the directory that contains one subdirectory for each of this user's runs on this machine."""
    return platformdirs.user_state_path("ovnswap")
