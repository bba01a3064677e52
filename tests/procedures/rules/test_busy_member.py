"""Every route reports a client port as blocked only if its server answers its own pod."""

from contextlib import closing

import pytest

from harness.cluster import Database, Versions
from harness.cluster.client_port_probes import TIMED_OUT, PortProbe, PortState, add_missing_probes
from harness.cluster.client_ports import describe_unchecked_ports, find_port_problems
from harness.cluster.spec import ClusterSpec
from harness.procedures import guarded
from harness.tape import Tape
from tests.support.safety_rules.routes import Task, run_runbook, run_script, run_with_runner
from tests.support.truth.lab import Lab
from tests.support.views import healthy, names_of

pytestmark = pytest.mark.slow

A, B, C, D, E = names_of(5)


@pytest.mark.parametrize("run", [run_with_runner, run_script, run_runbook])
@pytest.mark.parametrize("answers_own_pod", [True, False], ids=["firewall", "busy"])
def test_removal_stops_only_for_firewall(tmp_path, monkeypatch, run, answers_own_pod):
    spec = ClusterSpec(members=5, versions=Versions((1, 34), "v1.15.24", "3.5.4"))
    with closing(Lab(spec, Tape(seed=2))) as lab:
        lab.sleep(60.0)
        view = lab.view()
        plan = guarded.remove(view, E)

        def connect(database, node, address):
            is_affected = (database, address) == (Database.SB, view.node(C).address)
            return TIMED_OUT if is_affected and not (answers_own_pod and node == C) else ""

        monkeypatch.setattr(lab, "connect_as_client", connect)
        has_finished = run(Task(lab, plan, view, range(1, len(plan.steps) + 1), 3600.0, tmp_path))
        assert has_finished != answers_own_pod


@pytest.mark.parametrize(
    ("local", "is_blocked"),
    [(PortState.OPEN, True), (PortState.UNKNOWN, False), ("missing", False), ("old file", True)],
)
def test_blocked_port_needs_answer_to_own_pod(local, is_blocked):
    view = healthy(3).view()
    hosts = view.node_ips
    states = {(source, target): PortState.OPEN for source in hosts for target in hosts}
    states |= {(source, hosts[2]): PortState.BLOCKED for source in hosts} | {(hosts[2], hosts[2]): local}
    probes = [
        PortProbe(*pair, port, state, TIMED_OUT)
        for pair, state in states.items()
        for port in (6641, 6642)
        if isinstance(state, PortState) and not (local == "old file" and pair[0] == pair[1])
    ]
    results = add_missing_probes(probes, dict.fromkeys(hosts, "no result"))
    assert [problem.host for problem in find_port_problems(view, results)] == ([hosts[2]] if is_blocked else [])
    assert bool(describe_unchecked_ports(view, results)) != is_blocked
