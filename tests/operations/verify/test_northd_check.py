"""Check real ovn-northd instances through a lab's API server."""

from contextlib import closing

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from harness.cluster import DATABASES
from harness.cluster.spec import ClusterSpec
from harness.executors.kube import discovery
from harness.executors.kube.executor import KubernetesExecutor, open_api
from harness.procedures.diagnosis.conditions.new_pods import detect_inactive_northd
from harness.procedures.diagnosis.northd_query import await_northd_report
from tests.support.lab.kube_backend import CONTEXT
from tests.support.lab.session import needs_kubectl, start_lab
from tests.support.operations.backend_adapter import RECENT

pytestmark = pytest.mark.slow


@needs_kubectl
def test_check_fails_while_every_instance_is_paused(real_ovsdb, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with start_lab(tmp_path, ClusterSpec(versions=RECENT), 5.0, "ovsdb") as lab:
        lab.server.write_kubeconfig(tmp_path / "admin")
        api, uid = open_api(tmp_path / "admin", CONTEXT, lab.server.cluster_uid())
        with closing(KubernetesExecutor(api, discovery.find(api, uid, "kube-system"))) as executor:
            lab.cluster.wait(lambda: all(map(executor.view().leader, DATABASES)), 600, "leaders")
            view = executor.view()
            for node in lab.cluster.spec.node_names():
                assert lab.cluster.control_northd(node, "pause").ok
            (check,) = detect_inactive_northd.detect(await_northd_report(executor, view))
            assert check.verdict == "refused", check
            lab.type(check.commands[0])
            assert await_northd_report(executor, view).northd.active_node is not None
