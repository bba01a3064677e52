"""Tests of the findings whose advice names a setting of Helm or of a firewall."""

from contextlib import closing

import pytest

from harness import ClusterSpec, Fault, FaultKind, StepFailed, create_cluster, procedures, scenario
from harness.cluster.spec import TODAY
from harness.emulator.helm.chart import CHART_V1, CHART_V2
from harness.procedures.advice.search import diagnose
from tests.support.diagnosis_cases import POSITIVE_CASES
from tests.support.messages import mentions

PORTS = (6641, 6642, 6643, 6644)


def find_advice(finding_id: str) -> str:
    view, _files = POSITIVE_CASES[finding_id]()
    return next(check.todo for check in diagnose(view) if check.id == finding_id)


@pytest.mark.parametrize(
    ("finding_id", "keys"),
    [
        ("tls-off", (CHART_V1.tls, CHART_V2.tls)),
        ("tls-switched", (CHART_V1.tls, CHART_V2.tls)),
        ("memory-limit-too-low", ("ovn-central.limits.memory", "central.resources.limits.memory")),
        ("northd-probe-too-short", ("networking.OVN_NORTHD_PROBE_INTERVAL", "central.ovnNorthdProbeInterval")),
    ],
)
def test_advice_names_helm_value_of_both_charts(finding_id: str, keys: tuple[str, str]) -> None:
    assert mentions(find_advice(finding_id), *keys)


@pytest.mark.parametrize("finding_id", ["client-port-blocked", "client-ports-not-checked", "no-connection"])
def test_firewall_advice_names_all_ports(finding_id: str) -> None:
    assert mentions(find_advice(finding_id), *PORTS)


def test_stopped_addition_names_all_ports_if_new_node_blocks_them() -> None:
    spec = ClusterSpec(spares=1, versions=TODAY)
    new_node = spec.node_names()[-1]
    with closing(create_cluster("sim", spec)) as cluster:
        for kind in (FaultKind.CLIENT_CUT, FaultKind.NB_CUT, FaultKind.SB_CUT):
            assert cluster.inject(Fault(kind, (new_node,)))
        with pytest.raises(StepFailed) as failure:
            scenario.swap(cluster, procedures.guarded.add(cluster.view(), new_node))
    assert mentions(failure.value.todo, new_node, *PORTS)
