"""Decide which procedures to gate because their settings in ovnswap.toml or their cluster file have changed."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from harness.errors import BadInput
from harness.project.config import GateConfig, Statement, load_config
from harness.project.find import CONFIG_FILE


class ChangedSettings:
    """The effect of the ``changed`` files on ``config``.

    ``base`` is a copy of the current directory from the base commit. ``cluster_files`` are those of the command line,
    which replace the stated ones.
    """

    def __init__(self, config: GateConfig, base: Path, changed: Sequence[str], cluster_files: Sequence[str]) -> None:
        self._config, self._cluster_files = config, cluster_files
        self._changed = {os.path.realpath(name) for name in changed}
        self._previous = self._load_previous(base)

    def _load_previous(self, base: Path) -> GateConfig | None:
        """Return the configuration of the base commit, or None if it is unknown."""
        deleted = (directory / CONFIG_FILE for directory in (Path.cwd(), *Path.cwd().parents))
        if any(self._has_changed(str(path)) and not path.exists() for path in deleted):
            return None
        if self._config.path is None or not self._has_changed(str(self._config.path)):
            return self._config
        try:
            return load_config(base / os.path.relpath(self._config.path))
        except BadInput:
            return None

    def _has_changed(self, name: str) -> bool:
        return os.path.realpath(name) in self._changed

    def _has_cluster_file_changed(self, table: Statement) -> bool:
        return table.file is not None and not self._cluster_files and self._has_changed(self._config.locate(table.file))

    def has_cluster_changed(self) -> bool:
        """Return whether every procedure may now be tested on another cluster."""
        if self._previous is None or self._previous.cluster != self._config.cluster:
            return True
        return self._has_cluster_file_changed(self._config.cluster) or any(map(self._has_changed, self._cluster_files))

    def list_procedures(self) -> list[str]:
        """Return the declared procedures that are affected, and those that have lost their table."""
        tables, previous = self._config.procedures, self._previous.procedures if self._previous else {}
        keys = [
            key
            for key, table in tables.items()
            if self.has_cluster_changed() or table != previous.get(key) or self._has_cluster_file_changed(table)
        ]
        keys += [key for key in previous if key not in tables and not self._config.explain_missing(key)]
        return [self._config.name_procedure(key) for key in keys]
