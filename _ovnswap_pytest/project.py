"""Give the scenarios the cluster that the project's ovnswap.toml states."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from harness.addons.gate.stated_cluster import StatedCluster
    from harness.cluster import Versions
    from harness.cluster.spec import ClusterSpec

_SPECS = pytest.StashKey["dict[Path, ClusterSpec | None]"]()


def _find_statement(config: pytest.Config) -> Path | None:
    from harness.util.project_file import find_config

    return find_config(config.rootpath) or find_config(config.invocation_params.dir)


def _load(path: Path) -> StatedCluster | None:
    from harness.addons.gate.stated_cluster import load_stated_cluster

    return load_stated_cluster(path)


def read_stated_spec(config: pytest.Config) -> ClusterSpec | None:
    """Return the stated cluster if it applies to the scenarios. Fail the test if the statement is invalid."""
    from harness.errors import OvnswapError

    if (path := _find_statement(config)) is None:
        return None
    specs = config.stash.setdefault(_SPECS, {})
    if path not in specs:
        try:
            stated = _load(path)
            specs[path] = stated.read_spec() if stated is not None and stated.applies_to_all else None
        except OvnswapError as error:
            raise pytest.fail.Exception(str(error), pytrace=False) from None
    return specs[path]


def describe_statement(config: pytest.Config, tested: Collection[Versions]) -> str:
    """Return the summary's line about the stated cluster, or "". The scenarios have run on the releases ``tested``."""
    from harness.errors import OvnswapError

    if (path := _find_statement(config)) is None:
        return ""
    try:
        stated = _load(path)
    except OvnswapError:  # Each scenario has failed with this error.
        return ""
    if stated is None:
        return ""
    if stated.applies_to_all:
        return stated.describe_use(asdict(stated.statement) | {"max_stall": None})
    return min(filter(None, map(stated.describe_mismatch, tested)), default="")
