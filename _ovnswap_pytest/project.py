"""Give the scenarios the cluster that the project's ovnswap.toml states."""

from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from harness.cluster.spec import ClusterSpec
    from harness.project.stated_cluster import StatedCluster

_STATEMENTS = pytest.StashKey["dict[Path, tuple[ClusterSpec, float | None]]"]()


def _find_statement(config: pytest.Config) -> Path | None:
    from harness.project.find import find_config

    return find_config(config.rootpath) or find_config(config.invocation_params.dir)


def _load(path: Path) -> StatedCluster:
    from harness.project.stated_cluster import load_stated_cluster

    return load_stated_cluster(path)


def read_statement(config: pytest.Config) -> tuple[ClusterSpec | None, float | None]:
    """Return the stated cluster and the stated limit on write stalls. Fail the test if the statement is invalid."""
    from harness.errors import OvnswapError

    if (path := _find_statement(config)) is None:
        return None, None
    statements = config.stash.setdefault(_STATEMENTS, {})
    if path not in statements:
        try:
            stated = _load(path)
            statements[path] = stated.read_spec(), stated.statement.max_stall
        except OvnswapError as error:
            raise pytest.fail.Exception(str(error), pytrace=False) from None
    return statements[path]


def describe_statement(config: pytest.Config) -> str:
    """Return the summary's line about the stated cluster, or ""."""
    from harness.errors import OvnswapError

    if (path := _find_statement(config)) is None:
        return ""
    try:
        stated = _load(path)
    except OvnswapError:  # Each scenario has failed with this error.
        return ""
    return stated.describe_use(asdict(stated.statement))
