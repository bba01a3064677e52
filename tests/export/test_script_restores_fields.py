"""plan.sh restores minReadySeconds when it runs with kubectl against the lab's API server."""

from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.emulator.sandbox import bubblewrap
from harness.executors import create
from harness.export.script import render_script
from harness.procedures.request import PlanRequest, build_plan
from harness.runbooks.execution import script_run
from tests.support.lab.session import needs_kubectl

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(versions=V1_17_6)
UNAVAILABLE = bubblewrap.unavailable_reason()
DEPLOYMENT = "deployment ovn-central -n kube-system"
PROLOGUE = f"""
person() {{ :; }}
pinned() ( "$@" ) # With a copy of the kubeconfig, the sandbox would use the much slower real kubectl.
next=1
kubectl patch {DEPLOYMENT} -p '{{"spec":{{"minReadySeconds":45}}}}'
"""
EPILOGUE = f"""
kubectl get {DEPLOYMENT} -o 'jsonpath=result={{.spec.minReadySeconds}}.'
"""


@pytest.mark.skipif(bool(UNAVAILABLE), reason=f"the sandbox is not available: {UNAVAILABLE}")
@needs_kubectl
def test_script_restores_min_ready_seconds_value_that_was_set_after_planning(tmp_path: Path) -> None:
    with closing(create("sim", SPEC)) as lab:
        view = lab.view()
        plan = build_plan(PlanRequest("guarded", "remove", SPEC.node_names()[-1]), view, lab.files)
    path = tmp_path / "plan.sh"
    path.write_text(render_script(plan, plan.forecast(view), view).replace("\nnext=${1:-1}\n", PROLOGUE) + EPILOGUE)
    result = script_run.run_script(path, SPEC)
    assert result.code == 0, result.output[-3000:]
    assert "result=45." in result.output
