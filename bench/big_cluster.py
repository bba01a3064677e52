"""Measure the API requests and response bytes of a replacement in a large cluster.

Run ``python bench/big_cluster.py [--nodes 2000] [--dead]`` from the root of the checkout to measure, with that
checkout's Python. The benchmark uses the executor for real clusters against a simulated cluster.

The simulated objects are smaller than real ones. ovs-ovn restarts on 5% of the nodes at a time.

With ``--rehearsal``, it instead compares the CPU time of a rehearsal's runs on that cluster and on one without workers.
"""

import argparse
import json
import tempfile
import time
from collections import Counter
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from harness.cluster import Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.runner.session import MonitoredExecutor
from tests.support.operations import backend_adapter

REHEARSED_FAULTS = ("4:during:crash@nb-leader", "12:before:partition@sb-leader", "20:during:operator-dies")


def compare_rehearsal_runs(nodes: tuple[tuple[str, str], ...]) -> None:
    """Print the CPU time of a run with all ``nodes`` and with four. Both alternate, so load affects them equally."""
    specs = [ClusterSpec(spares=count - 3, nodes=nodes[:count]) for count in (4, len(nodes))]
    request = PlanRequest("guarded", "replace", "node2", "node3")
    single_run.run(Case(request, specs[0]))  # Load the modules and fill the caches.
    fault_lists = [(), *((PlannedFault.parse(fault),) for fault in REHEARSED_FAULTS)]
    seconds = [0.0, 0.0]
    for faults in fault_lists:
        for index, spec in enumerate(specs):
            started = time.process_time()
            summary = single_run.run(Case(request, spec, faults))
            seconds[index] += time.process_time() - started
            assert not summary.has_failed, summary.reasons
    small, large = (total / len(fault_lists) for total in seconds)
    print(f"one run: {large:.2f} s with {len(nodes) - 4} workers, {small:.2f} s without; ratio {large / small:.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=2000)
    parser.add_argument("--dead", action="store_true", help="power off the old node before the replacement")
    parser.add_argument("--rehearsal", action="store_true", help="measure the cost of the workers in a rehearsal")
    arguments = parser.parse_args()
    nodes = tuple((f"node{number}", f"10.0.{number // 250}.{number % 250 + 1}") for number in range(arguments.nodes))
    if arguments.rehearsal:
        compare_rehearsal_runs(nodes)
        return
    spec = ClusterSpec(spares=arguments.nodes - 3, nodes=nodes, versions=Versions((1, 30), "v1.13.15", "3.1"))
    totals = Counter[str]()
    request, sizes = backend_adapter.LabApi.request, dict[tuple[str, str], int]()

    def size(item: Any) -> int:
        meta = item.get("metadata", {})
        if (key := (meta.get("uid", ""), meta.get("resourceVersion", ""))) not in sizes:
            sizes[key] = len(json.dumps(item))
        return sizes[key]

    def counting_request(*args: Any, **options: Any) -> Any:
        response = request(*args, **options)
        items = response.get("items", [response])
        totals.update(requests=1, bytes=sum(map(size, items)), lists=len(items) >= arguments.nodes)
        return response

    with (
        closing(SimulatedExecutor(spec)) as lab,
        pytest.MonkeyPatch.context() as patch,
        tempfile.TemporaryDirectory() as folder,
    ):
        rolling = {"updateStrategy": {"rollingUpdate": {"maxSurge": max(1, arguments.nodes // 20)}}}
        lab.kube.store.patch("DaemonSet", "kube-system", "ovs-ovn", {"spec": rolling})
        if arguments.dead:
            lab.inject(Fault(FaultKind.NODE_DOWN, ("node2",)))
            lab.sleep(60.0)
        patch.setattr(backend_adapter.LabApi, "request", counting_request)
        real, started_at = backend_adapter.connect_kube_executor(lab, Path(folder), patch), lab.now()
        plan = build_plan(PlanRequest("guarded", "replace", "node2", "node3"), real.view(), real.files)
        attempt = MonitoredExecutor(real, plan=plan).attempt(plan)
        print(f"{attempt.outcome} after {lab.now() - started_at:.0f} s of cluster time {attempt.reason}")
    print(f"{totals['requests']} requests, {totals['bytes'] / 1e6:.1f} MB, {totals['lists']} cluster-wide lists")


if __name__ == "__main__":
    main()
