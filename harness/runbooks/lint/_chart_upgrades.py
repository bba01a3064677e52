"""Make the effects of a Helm upgrade visible to the lint rules, which examine scale and set env steps."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.addresses import split_list
from harness.procedures.steps import DeleteNode, Label, Scale, SetEnv, Unlabel, UpgradeChart
from harness.runbooks.reader import Runbook, RunbookStep


def expand_chart_upgrades(procedure: Runbook, view: ClusterView) -> Iterator[RunbookStep]:
    """Yield the procedure's steps, and add the implicit effects of each Helm upgrade.

    These are a step that scales ovn-central, and a step for each NODE_IPS and OVN_DB_IPS that changes. Without
    MASTER_NODES, the chart lists the nodes that have the label at that step, sorted by name.
    """
    labeled = {node.name for node in view.labelled()}
    nodes = sorted(view.nodes, key=lambda node: node.name)
    lists = {
        (workload.kind, workload.name, variable): split_list(workload.env[variable])
        for workload in view.workloads
        for variable in ("NODE_IPS", "OVN_DB_IPS")
        if variable in workload.env
    }
    for written in procedure.steps:
        yield written
        step = written.step
        if isinstance(step, Label):
            labeled.add(step.node)
        elif isinstance(step, Unlabel | DeleteNode):
            labeled.discard(step.node)
        elif isinstance(step, SetEnv) and (key := (step.kind, step.workload, step.variable)) in lists:
            lists[key] = step.addresses
        elif isinstance(step, UpgradeChart):
            addresses = step.addresses or tuple(node.address for node in nodes if node.name in labeled)
            yield replace(written, step=Scale(CENTRAL, len(addresses)))
            for (kind, name, variable), current in lists.items():
                if current != addresses:
                    yield replace(written, step=SetEnv(kind, name, variable, addresses))
            lists = dict.fromkeys(lists, addresses)
