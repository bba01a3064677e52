"""The commands that run periodically put a bounded load on the cluster, however many nodes it has."""

import json
from collections import Counter
from contextlib import closing

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.executor import Reply
from harness.executors.kube import ovsdb_commands, pod_exec
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.operations.backend_adapter import LabApi
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

MEMBER, WORKER = "node1", "node7"
BUDGETS = {
    ("check", "stop", WORKER): {"requests": 10, "execs": 0, "bytes": 40_000},
    ("check", "stop", WORKER, "--quick"): {"requests": 10, "execs": 0, "bytes": 40_000},
    ("apply", "stop", WORKER): {"requests": 15, "execs": 0, "bytes": 60_000},
    ("check", "stop", MEMBER, "--quick"): {"requests": 20, "execs": 15, "node lists": 1},
    ("status", "-o", "prometheus"): {"requests": 45, "execs": 25, "node lists": 1},
}


@pytest.fixture(scope="module", params=[20, pytest.param(2000, marks=pytest.mark.slow)])
def fleet(request):
    nodes = tuple((f"node{index}", f"10.0.{index // 250}.{index % 250 + 1}") for index in range(request.param))
    with closing(SimulatedExecutor(ClusterSpec(spares=len(nodes) - 3, nodes=nodes, versions=V1_16_2))) as lab:
        yield lab


@pytest.mark.parametrize("command", BUDGETS, ids=" ".join)
def test_periodic_command_stays_within_budget(fleet, command, tmp_path, monkeypatch) -> None:
    operators, cost = Operators(fleet, tmp_path, monkeypatch), Counter()
    # A working cluster has ports. Only an empty nb makes the commands list the nodes and pods again.
    operators.answer_ports = lambda *_: Reply(0, '[{"rows":[{}]}]')
    request = LabApi.request

    def count_request(api, group, method, *arguments, **options):
        cost["requests"] += 1
        response = request(api, group, method, *arguments, **options)
        cost["bytes"] += len(json.dumps(response))
        cost["node lists"] += method == "list_node" and not options.get("label_selector")
        return response

    def count_exec(api, container, words, *arguments):
        cost["execs"] += 1
        cost["file reads"] += any("check-cluster" in word or "show-log" in word for word in words)
        return operators._job(api, container, words, *arguments)

    monkeypatch.setattr(LabApi, "request", count_request)
    for module in (pod_exec, ovsdb_commands):
        monkeypatch.setattr(module, "ExecJob", count_exec)

    assert operators.type(*command).exit_code == 0

    print(len(fleet.spec.nodes), "nodes:", *command, dict(cost))
    budget = {"file reads": 0, "node lists": 0, **BUDGETS[command]}
    assert {name: cost[name] for name in budget if cost[name] > budget[name]} == {}
