"""A script and a runbook keep their cluster when the kubeconfig changes, with the real kubectl and two API servers."""

import os
import re
import subprocess
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.emulator.server.app import ApiServer
from harness.executors import create
from harness.export.markdown import render_runbook
from harness.export.script import render_script
from harness.procedures.plan import ClusterFingerprint
from harness.procedures.request import PlanRequest, build_plan
from tests.support.lab.session import needs_kubectl
from tests.support.truth.two_clusters import create_other_lab, read_uid

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(spares=1, versions=V1_17_6)
PLUGIN = "#!/bin/sh\nexec kubectl get namespace kube-system -o 'jsonpath=reached {.metadata.uid}'\n"
"""A stand-in for kubectl-ko, which also calls kubectl without --context."""


@needs_kubectl
@pytest.mark.parametrize("form", ["sh", "md"])
def test_plugin_reaches_planned_cluster_after_kubeconfig_is_replaced(form: str, tmp_path: Path) -> None:
    """Both kubeconfigs use the same context name, so pinning only that name would not be enough."""
    (tmp_path / "kubectl-ko").write_text(PLUGIN)
    (tmp_path / "kubectl-ko").chmod(0o755)
    with closing(create("sim", SPEC)) as lab, closing(create_other_lab()) as other:
        view, uid = lab.view(), read_uid(lab)
        plan = build_plan(PlanRequest("guarded", "add", SPEC.node_names()[-1]), view, lab.files)
        plan = replace(plan, bound=ClusterFingerprint.from_view(view, uid))
        if form == "sh":
            head = render_script(plan, plan.forecast(view), view).partition("\nstep 1 ")[0]
            text = f"{head}\ncp other config\nstep 1 plugin kubectl ko"
        else:
            head = re.findall(r"(?s)```bash\n(.*?)```", render_runbook(plan, plan.forecast(view), view))[0]
            text = f"{head}\ncp other config\nkubectl ko"
        variables = {"KUBECONFIG": str(tmp_path / "config"), "HOME": str(tmp_path), "TMPDIR": str(tmp_path)}
        env = {**variables, "PATH": f"{tmp_path}:{os.environ['PATH']}"}
        with closing(ApiServer(lab, 1.0)) as server, closing(ApiServer(other, 1.0)) as other_server:
            server.write_kubeconfig(tmp_path / "config")
            other_server.write_kubeconfig(tmp_path / "other")
            result = subprocess.run(
                ["sh", "-c", text], cwd=tmp_path, env=env, capture_output=True, text=True, timeout=120, check=False
            )
    assert result.stdout.endswith(f"reached {uid}"), result.stderr
