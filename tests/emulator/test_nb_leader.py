"""Tests for printed commands with OVN_VERSION_COMPATIBILITY set, and for pod logs, against the lab's API server."""

import re
from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness.cluster import CENTRAL
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY, ClusterSpec
from harness.emulator.sandbox import bubblewrap
from harness.executors import create, kube
from harness.export.commands import step_commands
from harness.procedures.request import PlanRequest, build_plan
from harness.runbooks.execution import script_run
from tests.support.lab.session import Lab, needs_kubectl

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(spares=1, versions=V1_16_2, version_compatibility=CHART_V2_VERSION_COMPATIBILITY)
LEADER, *_, SPARE = SPEC.node_names()
UNAVAILABLE = bubblewrap.unavailable_reason()


@pytest.mark.skipif(bool(UNAVAILABLE), reason=f"no sandbox is available: {UNAVAILABLE}")
@needs_kubectl
@pytest.mark.parametrize("verb", ["replace", "remove"])
def test_printed_commands_remove_nb_leader(verb: str, tmp_path: Path) -> None:
    with closing(create("sim", SPEC)) as lab:
        view = lab.view()
        plan = build_plan(PlanRequest("guarded", verb, LEADER, SPARE), view, lab.files)
    commands = []
    for line in (line for lines in step_commands(plan.steps, view) for line in lines):
        node = re.match(r"on ([^ ,]+)", line.manual_reason)
        # The pause is in simulated time, and stands in for an operator who checks the result.
        commands += [f"ssh {node[1]} '{line.command}'" if node else line.command, "sleep 20"]
    path = tmp_path / "commands.sh"
    path.write_text("\n".join(commands), encoding="utf-8")
    result = script_run.run_script(path, SPEC)
    assert (result.code, result.failures) == (0, ()), result.output[-3000:]
    assert sum("cluster/kick" in change.what for change in result.changes) == 2


def test_kube_executor_reads_log_of_previous_container(lab: Lab) -> None:
    pytest.importorskip("kubernetes")
    with closing(kube.connect(lab.kubeconfig, "ovnswap-lab", lab.server.cluster_uid())) as executor:
        pod = executor.view().pods_of(CENTRAL)[0]
        assert not executor.previous_log(pod.name, 2).ok

        def crash() -> None:
            lab.cluster.machines.containers[pod.name].log_lines.extend(["first", "second", "third"])
            lab.cluster.inject(Fault(FaultKind.CRASH, (pod.node,)))

        lab.server.call_between_requests(crash)
        assert executor.previous_log(pod.name, 2).text == "second\nthird"
