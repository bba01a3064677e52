"""Tests for ``ovnswap rehearse --dask``."""

import json
import sys
from typing import Any

import pytest

from tests.support.cli import OLD_NODE, ovnswap

SMALL_REHEARSAL = ("rehearse", "remove", OLD_NODE, "--faults", "crash", "--runs", "4", "-o", "json")


def rehearse_as_json(*options: str) -> dict[str, Any]:
    result = ovnswap(*SMALL_REHEARSAL, *options)
    assert result.exit_code == 0, result.stderr
    report: dict[str, Any] = json.loads(result.stdout)
    return {name: value for name, value in report.items() if name != "seconds"}


@pytest.mark.needs_libraries
def test_dask_cluster_gives_same_results_as_single_process() -> None:
    distributed = pytest.importorskip("distributed", reason="no Dask here: pip install 'ovnswap[cluster]'")
    with distributed.LocalCluster(n_workers=1, threads_per_worker=1, dashboard_address=None) as cluster:
        assert rehearse_as_json("--dask", cluster.scheduler_address) == rehearse_as_json("--jobs", "1")


def test_dask_option_names_extra_to_install_if_package_is_missing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "distributed", None)
    result = ovnswap(*SMALL_REHEARSAL, "--dask", "tcp://127.0.0.1:8786")
    assert result.exit_code == 2
    assert "[cluster]'" in result.stderr
