"""A plan from a cluster file must not ask for output that cannot exist."""

from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness.cluster import CENTRAL
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.tape import Tape
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.truth.lab import Lab

pytestmark = pytest.mark.slow


def test_recovery_reports_that_deployment_is_scaled_to_zero(tmp_path):
    with closing(Lab(ClusterSpec(versions=V1_17_6), Tape(seed=1))) as lab:
        lab.scale(CENTRAL, 0)
        lab.sleep(90)
        (path := tmp_path / "cluster.txt").write_text(create_fake_kubectl(lab, tmp_path).collect().stdout)
    result = ovnswap("plan", "recover", str(path))
    assert result.exit_code == ExitCode.REFUSED
    assert "--backend kube" in result.stderr


@pytest.mark.parametrize("status", ["Ready", "NotReady"])
def test_recovery_asks_for_status_only_if_some_node_is_ready(tmp_path, status):
    lines = ["$ kubectl -n kube-system get pod -o wide"]
    lines += [f"ovn-central-5d8f7c9b64-bcdf{n}  1/1  Running  0  9d  10.4.0.{n}  net{n}  <none>  <none>" for n in "24"]
    lines += ["$ kubectl get nodes", "NAME   STATUS     ROLES    AGE   VERSION"]
    lines += ["net2   NotReady   <none>   9d    v1.30.1", f"net4   {status:8}   <none>   9d    v1.30.1"]
    (path := tmp_path / "pasted.txt").write_text("\n".join(lines))
    error = ovnswap("plan", "recover", str(path)).stderr
    assert ("cluster/status" in error, "start net2" in error) == (status == "Ready", status == "NotReady")
