"""Tests that ovnswap sends the same requests as the generated methods of the package ``kubernetes``."""

import json
import subprocess
import sys
from types import SimpleNamespace
from urllib.parse import parse_qs, urlsplit

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from kubernetes import client

from harness.executors.kube.api import ApiServerClient

API_CLASSES = {
    "core": "CoreV1Api",
    "apps": "AppsV1Api",
    "custom": "CustomObjectsApi",
    "leases": "CoordinationV1Api",
    "access": "AuthorizationV1Api",
    "identity": "AuthenticationV1Api",
    "version": "VersionApi",
}
OBJECT = {"metadata": {"name": "one", "labels": {"app": "ü"}}}
REVIEW = {"spec": {"resourceAttributes": {"verb": "get", "resource": "pods"}}}
LOG_OPTIONS = {"container": "main", "previous": False, "tail_lines": 5, "limit_bytes": 9}
CALLS = [
    ("version", "get_code", (), {}),
    ("custom", "list_cluster_custom_object", ("kubeovn.io", "v1", "ips"), {"limit": 500, "_continue": "a+b/c=&"}),
    ("core", "read_namespace", ("kube-system",), {}),
    ("core", "read_node", ("../odd name?",), {}),
    ("core", "list_node", (), {"label_selector": "kube-ovn/role in (a,b)"}),
    ("core", "patch_node", ("one", {"metadata": {"labels": {"role": None}}}), {"field_manager": "ovnswap"}),
    ("core", "delete_node", ("one",), {"body": {"preconditions": {"uid": "1"}}, "dry_run": "All"}),
    ("core", "list_pod_for_all_namespaces", (), {"limit": 500}),
    ("core", "list_namespaced_pod", ("ns",), {"field_selector": "spec.nodeName=one"}),
    ("core", "read_namespaced_pod", ("one", "ns"), {}),
    ("core", "read_namespaced_pod_log", ("one", "ns"), LOG_OPTIONS),
    ("core", "create_namespaced_pod", ("ns", OBJECT), {"field_manager": "ovnswap"}),
    ("core", "delete_namespaced_pod", ("one", "ns"), {"grace_period_seconds": 0}),
    ("apps", "list_deployment_for_all_namespaces", (), {}),
    ("apps", "list_namespaced_stateful_set", ("ns",), {}),
    ("apps", "read_namespaced_daemon_set", ("one", "ns"), {}),
    ("apps", "patch_namespaced_deployment", ("one", "ns", {"spec": {"paused": True}}), {"dry_run": "All"}),
    ("leases", "create_namespaced_lease", ("ns", OBJECT), {}),
    ("leases", "replace_namespaced_lease", ("one", "ns", OBJECT), {}),
    ("access", "create_self_subject_access_review", (REVIEW,), {}),
    ("identity", "create_self_subject_review", ({"kind": "SelfSubjectReview"},), {}),
]


class RecordingTransport:
    server = "https://example.invalid/prefix"

    def __init__(self):
        self.requests = []

    def request(self, method, url, headers, body=None, **_options):
        content_type = headers.get("Content-Type", "application/json")  # This is the API server's default.
        parts, content = urlsplit(url), body and (content_type, json.loads(body))
        self.requests.append((method, parts.path, parse_qs(parts.query), headers["Accept"], content))
        return SimpleNamespace(status=200, reason="OK", headers={}, data=b"{}")


@pytest.mark.parametrize(("group", "method", "args", "options"), CALLS, ids=[call[1] for call in CALLS])
def test_request_equals_that_of_generated_method(group, method, args, options):
    transport = RecordingTransport()
    api = ApiServerClient(SimpleNamespace(transport=transport))
    api.request(group, method, *args, **options)
    getattr(getattr(client, API_CLASSES[group])(api.client()), method)(*args, **options, _preload_content=False)
    ours, generated = transport.requests
    assert ours == generated


def test_backend_does_not_import_generated_api_classes():
    program = "import sys, harness.executors.kube.executor, harness.executors.kube.logs; print(*sys.modules)"
    modules = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout.split()
    assert "kubernetes.client" in modules
    assert not [name for name in modules if name.startswith("kubernetes.client.api.")]
