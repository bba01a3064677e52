"""Tests for the lab's API server, using a plain HTTP client, and for the ``ovnswap lab`` command."""

import json
import re
import ssl
import urllib.error
import urllib.request
from typing import Any

import pytest

from tests.support.cli import error_message, ovnswap
from tests.support.lab.session import Lab

pytestmark = pytest.mark.slow

DEPLOYMENT = "/apis/apps/v1/namespaces/kube-system/deployments/ovn-central"


def send_request(
    lab: Lab, path: str, method: str = "GET", body: Any = None, token: str = "", **headers: str
) -> tuple[int, Any]:
    """Send a request to ``lab`` and return the HTTP status and the JSON body."""
    headers = {"Authorization": f"Bearer {token or lab.server.token}", "Content-Type": "application/json", **headers}
    data = json.dumps(body).encode() if body is not None else None
    request = urllib.request.Request(lab.server.url + path, data, headers, method=method)
    context = ssl.create_default_context(cafile=str(lab.kubeconfig.with_suffix(".crt")))
    try:
        with urllib.request.urlopen(request, context=context, timeout=30) as response:
            return response.status, json.loads(response.read())
    except urllib.error.HTTPError as error:
        return error.code, json.loads(error.read())


def test_api_server_follows_kubernetes_conventions(lab: Lab) -> None:
    """These checks share one test, because starting a lab is slow."""
    assert send_request(lab, "/version", token="other")[0] == 401
    assert lab.kubeconfig.stat().st_mode & 0o077 == 0, "only the owner may read the token"
    code, body = send_request(lab, DEPLOYMENT)
    assert (code, body["spec"]["replicas"], body["status"]["readyReplicas"]) == (200, 3, 3)

    table = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"}
    names = [column["name"] for column in send_request(lab, "/api/v1/nodes", **table)[1]["columnDefinitions"]]
    assert names[:5] == ["Name", "Status", "Roles", "Age", "Version"]

    stale = {"metadata": {"resourceVersion": "1"}, "spec": {"replicas": 2}}
    merge = {"Content-Type": "application/merge-patch+json"}
    assert send_request(lab, DEPLOYMENT, "PATCH", stale, **merge)[0] == 409
    assert send_request(lab, DEPLOYMENT, "PATCH", {"spec": {"replicas": "x"}}, **merge)[0] == 422
    assert send_request(lab, DEPLOYMENT, "PATCH", {"spec": {"replicas": 2}}, **merge)[1]["spec"]["replicas"] == 2
    assert lab.cluster.kube.deployments["ovn-central"].replicas == 2
    assert send_request(lab, DEPLOYMENT, "PATCH", {}, **{"Content-Type": "text/plain"})[0] == 415
    removal, json_patch = [{"op": "remove", "path": "/nothing"}], {"Content-Type": "application/json-patch+json"}
    assert send_request(lab, DEPLOYMENT, "PATCH", removal, **json_patch)[0] == 422
    assert send_request(lab, f"{DEPLOYMENT}/scale", "PATCH", removal, **json_patch)[0] == 422
    assert send_request(lab, "/api/v1/nodes?labelSelector=a%20b")[0] == 400

    assert send_request(lab, "/apis/metrics.k8s.io/v1beta1/nodes")[0] == 404
    assert send_request(lab, "/api/v1/namespaces/default", "DELETE")[0] == 403
    assert list(lab.server.unsupported_requests) == ["GET /apis/metrics.k8s.io/v1beta1/nodes"]


def test_service_account_token_is_limited_by_rbac(lab: Lab) -> None:
    token = lab.server.token_for("kube-system", "robot")
    code, body = send_request(lab, DEPLOYMENT, token=token)
    assert code == 403
    assert 'User "system:serviceaccount:kube-system:robot" cannot get resource "deployments"' in body["message"]
    assert send_request(lab, "/apis/apps/v1", token=token)[0] == 200, "discovery is open to every authenticated user"
    assert send_request(lab, "/lab/status", token=token)[0] == 403
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"}
    binding = {"metadata": {"name": "a"}, "roleRef": role, "subjects": [{"kind": "ServiceAccount", "name": "robot"}]}
    assert (
        send_request(lab, "/apis/rbac.authorization.k8s.io/v1/namespaces/kube-system/rolebindings", "POST", binding)[0]
        == 201
    )
    assert send_request(lab, DEPLOYMENT, token=token)[0] == 200
    assert send_request(lab, DEPLOYMENT, "DELETE", token=token)[0] == 403
    assert [(act.verb, act.resource) for _, act in lab.server.access.refused][-1] == ("delete", "deployments")


def test_lab_keeps_running_after_client_workloads_are_deleted(lab: Lab) -> None:
    for path in ("deployments/kube-ovn-controller", "daemonsets/ovs-ovn"):
        assert send_request(lab, f"/apis/apps/v1/namespaces/kube-system/{path}", "DELETE")[0] == 200
    lab.server.call_between_requests(lambda: lab.server.clock.skip(30.0))
    assert send_request(lab, DEPLOYMENT)[0] == 200


def test_lab_runs_command_with_lab_environment_and_returns_its_exit_code(
    tmp_path: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("OVNSWAP_CONTEXT", "production")
    script = f'test -r "$KUBECONFIG" && test "$OVNSWAP_LAB_SPEED" = 20 && env >{tmp_path}/env; exit 4'
    result = ovnswap("lab", "--speed", "20", "--members", "1", "--spares", "0", "--", "sh", "-c", script)
    assert result.exit_code == 4
    environment = (tmp_path / "env").read_text()
    assert "OVNSWAP_LAB=" in environment
    assert "OVNSWAP_BACKEND=kube\n" in environment, "ovnswap commands in the shell must target the lab"
    assert "OVNSWAP_CONTEXT=ovnswap-lab\n" in environment
    uid = re.search(r"(?m)^OVNSWAP_ALLOW_CLUSTER=([0-9a-f-]{36})$", environment)
    assert uid
    assert f"OVNSWAP_LAB_UID={uid[1]}\n" in environment, "exported scripts must accept the lab"
    assert list((tmp_path / "ovnswap" / "labs").iterdir()) == [], "the lab's token must be deleted on exit"


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["--"], "missing command after --"),
        (["--backend", "kind", "--", "true"], "the kind backend"),
        (["kubectl", "get", "node"], "ovnswap lab -- kubectl"),
        (["--", "/no/such/program"], "/no/such/program: No such file or directory"),
        (["--speed", "0", "--", "true"], "'--speed'"),
        (["--spares", "x", "--", "true"], "'--spares'"),
    ],
)
def test_invalid_lab_arguments_are_usage_errors(
    arguments: list[str], expected: str, tmp_path: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    result = ovnswap("lab", *arguments)
    assert result.exit_code == 2
    assert expected in error_message(result)
