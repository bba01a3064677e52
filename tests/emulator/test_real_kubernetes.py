"""Tests that a lab and a real API server respond to the same requests with the same status, reason and fields.

``DIFFERENT`` lists the known differences, and the test also fails if one of them disappears. A real server's caches and
controllers lag, so read-only requests are retried until the responses match.
"""

import json
import ssl
import time
import urllib.error
import urllib.request
from base64 import b64decode
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import yaml

from fake_kube import resources
from harness.cluster.spec import ClusterSpec
from harness.emulator.kube import jsonpath, schemas
from tests.support.lab import real_kubernetes
from tests.support.lab.session import SPEC, start_lab

pytestmark = pytest.mark.slow

PATCH_TYPES = {"merge": "merge-patch+json", "strategic": "strategic-merge-patch+json", "pointers": "json-patch+json"}
PATCH_TYPES["apply"] = "apply-patch+yaml"
MAPS, DEPLOYMENTS = "/api/v1/namespaces/default/configmaps", "/apis/apps/v1/namespaces/kube-system/deployments"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
SWAPS = "/apis/example.com/v1/namespaces/default/swaps"

APPS, CORE = "/apis/apps/v1/namespaces/default/deployments", "/api/v1/namespaces/default"
RBAC, BUDGETS = "/apis/rbac.authorization.k8s.io/v1", "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
ROBOT = "system:serviceaccount:default:robot"


class ApiRequest(NamedTuple):
    """An API request.

    ``kind`` is a patch type from :data:`PATCH_TYPES`, ``shows`` is a JSONPath for the response fields to compare, and
    ``user`` is the user to impersonate.
    """

    method: str
    path: str
    body: Any = None
    kind: str = ""
    shows: str = ""
    user: str = ""

    def __str__(self) -> str:
        parts = self.user, self.method, self.path, self.kind, json.dumps(self.body) if self.body else ""
        return " ".join(filter(None, parts))


def definition(**extra: Any) -> dict[str, Any]:
    spec = {
        "type": "object",
        "required": ["old"],
        "properties": {
            "old": {"type": "string", "minLength": 1},
            "replicas": {"type": "integer", "default": 3, "minimum": 1},
            "mode": {"type": "string", "enum": ["safe", "fast"], "default": "safe"},
        },
    }
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}
    names = {"plural": "swaps", "singular": "swap", "kind": "Swap", "listKind": "SwapList"}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema, **extra}]
    kind = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": versions}
    return {"metadata": {"name": "swaps.example.com"}, "spec": kind}


def deployment(name: str, /, **container: Any) -> dict[str, Any]:
    container_spec = {"name": "a", "image": "a:1", **container}
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container_spec]}}
    spec = {"replicas": 0, "selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def swap(name: str, **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "example.com/v1", "kind": "Swap", "metadata": {"name": name}, "spec": spec}


def named_object(name: str, *owners: tuple[str, str], **extra: Any) -> dict[str, Any]:
    """Build an object owned by the given (name, UID) ConfigMaps. ``$uid`` expands to the last UID in any response."""
    references = [{"apiVersion": "v1", "kind": "ConfigMap", "name": entry, "uid": uid} for entry, uid in owners]
    return {"metadata": {"name": name, "ownerReferences": references}, **extra}


def binding(name: str, kind: str, role: str) -> dict[str, Any]:
    subjects = [{"kind": "ServiceAccount", "name": "robot", "namespace": "default"}]
    return named_object(name, roleRef={"kind": kind, "name": role}, subjects=subjects)


def access_review(verb: str, resource: str, **extra: str) -> ApiRequest:
    spec = {"resourceAttributes": {"namespace": "default", "verb": verb, "resource": resource, **extra}}
    path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    return ApiRequest("POST", path, {"spec": spec}, shows="{.status}", user=ROBOT)


def ready_pod(name: str) -> tuple[ApiRequest, ...]:
    """Return requests that create a pod and mark it Ready, because the real server has no kubelet."""
    pod = {"metadata": {"name": name, "labels": {"app": "held"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
    status = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}
    return ApiRequest("POST", f"{CORE}/pods", pod), ApiRequest(
        "PATCH", f"{CORE}/pods/{name}/status", status, "strategic"
    )


def apply_request(manager: str, value: str) -> ApiRequest:
    body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "applied"}, "data": {"a": value}}
    return ApiRequest("PATCH", f"{MAPS}/applied?fieldManager={manager}", body, "apply", "{.data}{.message}")


def template(**spec: Any) -> dict[str, Any]:
    return {"spec": {"template": {"spec": spec}}}


CAUSES = "{.details.causes[*].field} {.details.causes[*].reason}"
HELD_SELECTOR = {"matchExpressions": [{"key": "app", "operator": "In", "values": ["held"]}]}
EVICT = ApiRequest("POST", f"{CORE}/pods/p1/eviction?dryRun=All", {"metadata": {"name": "p1"}}, shows="{.details}")
GET_BUDGET_COUNTS = ApiRequest(
    "GET", f"{BUDGETS}/b", shows="{.status.currentHealthy} {.status.desiredHealthy} {.status.disruptionsAllowed}"
)
DAEMONSET = deployment("agent") | {"kind": "DaemonSet"}
STRICT = "?fieldValidation=Strict"
REQUESTS: dict[str, tuple[ApiRequest, ...]] = {
    "names": (
        ApiRequest("POST", MAPS, {"metadata": {"name": "notes"}, "data": {"a": "1"}}),
        ApiRequest("POST", MAPS, {"metadata": {"name": "notes"}}),
        ApiRequest("POST", MAPS, {"metadata": {"name": "Notes_1"}}),
        ApiRequest("POST", MAPS, {"metadata": {"name": "x1", "namespace": "other"}}),
        ApiRequest("POST", "/api/v1/namespaces/nowhere/configmaps", {"metadata": {"name": "x"}}),
        ApiRequest("POST", MAPS, {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "x2"}}),
        ApiRequest("POST", MAPS, {"metadata": {"name": "x5", "labels": {"a b": "c"}}}),
        ApiRequest("PUT", f"{MAPS}/notes", {"metadata": {"name": "notes", "resourceVersion": "1"}}),
        ApiRequest("PUT", f"{MAPS}/notes", {"metadata": {"name": "other"}, "data": {"a": "2"}}),
        ApiRequest(
            "PUT", f"{MAPS}/notes", {"metadata": {"name": "notes", "uid": "00000000-0000-0000-0000-000000000000"}}
        ),
        ApiRequest("PUT", f"{MAPS}/notes", {"data": {"a": "2"}}),
        ApiRequest("PUT", f"{MAPS}/nobody", {"metadata": {"name": "nobody"}}),
        ApiRequest("GET", f"{MAPS}/nobody"),
        ApiRequest("GET", "/apis/apps/v2/namespaces/kube-system/deployments"),
        ApiRequest("GET", "/nothing"),
        ApiRequest("GET", "/api/v1/nodes?resourceVersion=abc"),
    ),
    "patches": (
        ApiRequest("POST", MAPS, {"metadata": {"name": "patched"}, "data": {"a": "1"}}),
        ApiRequest("PATCH", f"{MAPS}/patched", {"data": {"a": "3", "b": None}}, "merge"),
        ApiRequest("PATCH", f"{MAPS}/patched", {"metadata": {"resourceVersion": "1"}, "data": {"a": "4"}}, "merge"),
        ApiRequest("PATCH", f"{MAPS}/patched", [{"op": "test", "path": "/data/a", "value": "9"}], "pointers"),
        ApiRequest("PATCH", f"{MAPS}/patched", [{"op": "remove", "path": "/data/nothing"}], "pointers"),
        ApiRequest("PATCH", f"{MAPS}/patched", {"data": "x"}, "merge"),
        ApiRequest("PATCH", f"{MAPS}/patched", {"data": {"a": 1}}, "merge"),
        ApiRequest("PATCH", f"{MAPS}/patched", {"metadata": {"labels": {"bad key": "1"}}}, "merge"),
        ApiRequest("PATCH", f"{MAPS}/patched", {"a": 1}, "unknown"),
        ApiRequest("PATCH", f"{MAPS}/nobody", {"data": {}}, "merge"),
    ),
    "types": (
        ApiRequest("POST", DEPLOYMENTS, deployment("numbers", env=[{"name": "A", "value": 1}])),
        ApiRequest("POST", DEPLOYMENTS + STRICT, deployment("unknown", imagee="b")),
        ApiRequest("POST", DEPLOYMENTS, {"metadata": {"name": "empty"}, "spec": {}}),
        ApiRequest("POST", DEPLOYMENTS, deployment("nameless", name=None)),
        ApiRequest("POST", MAPS, {"metadata": {"name": "x3"}, "data": {"a": 1}}),
        ApiRequest("POST", MAPS, {"metadata": {"name": "x4", "ownerReferences": [{"kind": "ConfigMap", "name": "a"}]}}),
        ApiRequest("PATCH", f"{DEPLOYMENTS}/ovn-central", {"spec": {"replicas": "3"}}, "merge"),
        ApiRequest("PATCH", f"{DEPLOYMENTS}/ovn-central", {"spec": {"replicas": -1}}, "merge"),
    ),
    "what goes": (
        ApiRequest("POST", "/api/v1/namespaces", {"metadata": {"name": "team"}}),
        ApiRequest("POST", "/api/v1/namespaces/team/configmaps", {"metadata": {"name": "inside"}}),
        ApiRequest("POST", MAPS, {"metadata": {"name": "held", "finalizers": ["example.com/hold"]}}),
        ApiRequest("DELETE", f"{MAPS}/held"),
        ApiRequest("GET", f"{MAPS}/held"),
        ApiRequest(
            "PATCH", f"{MAPS}/held", {"metadata": {"finalizers": ["example.com/hold", "example.com/more"]}}, "merge"
        ),
        ApiRequest("PATCH", f"{MAPS}/held", {"metadata": {"finalizers": None}}, "merge"),
        ApiRequest("GET", f"{MAPS}/held"),
        ApiRequest("DELETE", "/api/v1/namespaces/kube-system?dryRun=All"),
    ),
    "definitions": (
        ApiRequest("POST", DEFINITIONS, definition(schema=None)),
        ApiRequest("POST", DEFINITIONS, definition() | {"metadata": {"name": "wrong"}}),
        ApiRequest("POST", DEFINITIONS, definition(subresources={"status": {}})),
        ApiRequest("GET", SWAPS),
        ApiRequest("POST", SWAPS, swap("a", old="n1", unknown=1) | {"status": {"a": 1}}, shows="{.spec}{.status}"),
        ApiRequest("GET", f"{SWAPS}?fieldSelector=spec.old=n1"),
        ApiRequest("POST", SWAPS, swap("b")),
        ApiRequest("POST", SWAPS, swap("b", old=3)),
        ApiRequest("POST", SWAPS, swap("b", old="n", mode="quick")),
        ApiRequest("POST", SWAPS, swap("b", old="n", replicas=0)),
        ApiRequest("POST", SWAPS + STRICT, swap("b", old="n", unknown=1)),
        ApiRequest("PATCH", f"{SWAPS}/a", {"spec": {"old": "n2"}}, "strategic"),
        ApiRequest("PATCH", f"{SWAPS}/a", {"spec": {"old": "n2"}}, "merge"),
        ApiRequest("PUT", f"{SWAPS}/a", swap("a", old="n3")),
        ApiRequest("DELETE", f"{DEFINITIONS}/swaps.example.com"),
    ),
    "rights": (
        ApiRequest("GET", MAPS, shows="{.message}", user=ROBOT),
        ApiRequest("GET", "/apis/apps/v1", user=ROBOT),
        ApiRequest("GET", "/metrics", shows="{.message}", user=ROBOT),
        ApiRequest(
            "POST",
            f"{RBAC}/namespaces/default/roles",
            named_object("r", rules=[{"resources": ["pods"], "verbs": ["get"]}]),
        ),
        *(
            ApiRequest("POST", f"{RBAC}/namespaces/default/{kind}", body)
            for kind, body in (
                (
                    "roles",
                    named_object("r", rules=[{"apiGroups": ["*"], "resources": ["*/scale", "roles"], "verbs": ["*"]}]),
                ),
                ("rolebindings", binding("scales", "Role", "r")),
                ("rolebindings", binding("views", "ClusterRole", "view")),
            )
        ),
        access_review("patch", "deployments", group="apps", subresource="scale"),
        access_review("list", "configmaps"),
        access_review("get", "secrets"),
        access_review("create", "pods", subresource="exec"),
        ApiRequest("GET", MAPS, user=ROBOT),
        ApiRequest("GET", "/api/v1/configmaps", shows="{.message}", user=ROBOT),
        ApiRequest("DELETE", f"{APPS}/a", shows="{.message}{.details}", user=ROBOT),
        ApiRequest("PATCH", f"{RBAC}/namespaces/default/rolebindings/views", {"roleRef": {"name": "edit"}}, "merge"),
        ApiRequest(
            "POST", f"{RBAC}/namespaces/default/rolebindings", binding("all", "ClusterRole", "admin"), user=ROBOT
        ),
        ApiRequest(
            "POST", "/apis/authentication.k8s.io/v1/tokenreviews", {"spec": {"token": "x"}}, "", "{.status.user}"
        ),
        ApiRequest("POST", "/apis/authentication.k8s.io/v1/tokenreviews", {"spec": "x"}),
        ApiRequest("POST", f"{CORE}/serviceaccounts/nobody/token", {}),
    ),
    "workloads": (
        ApiRequest(
            "POST", APPS, deployment("web", resources={"limits": {"cpu": 0.5, "memory": "1024Mi"}}), shows="{.spec}"
        ),
        *(
            ApiRequest("PATCH", f"{APPS}/web", patch, "strategic", CAUSES)
            for patch in (
                template(restartPolicy="Never"),
                template(containers=[{"name": "a", "imagePullPolicy": "Often"}]),
                template(containers=[{"name": "a", "ports": [{"containerPort": 70000}]}]),
                template(containers=[{"name": "a", "volumeMounts": [{"name": "none", "mountPath": "/a"}]}]),
                template(containers=[{"name": "a", "resources": {"requests": {"cpu": "1"}}}]),
                template(containers=[{"name": "a", "readinessProbe": {"periodSeconds": 1}}]),
                {"spec": {"minReadySeconds": 600}},
                {"spec": {"strategy": {"type": "Recreate"}}},
                {"spec": {"strategy": {"type": "Recreate", "rollingUpdate": None}}},
            )
        ),
        ApiRequest("PATCH", f"{APPS}/web", {"spec": {"selector": {"matchLabels": {"a": "b"}}}}, "merge"),
        ApiRequest("PATCH", f"{APPS}/web/scale?dryRun=All", {"spec": {"replicas": 5}}, "merge", "{.spec}"),
        ApiRequest("GET", f"{APPS}/web/scale", shows="{.spec}{.status}"),
        ApiRequest("PATCH", f"{APPS}/web/scale", {"spec": {"replicas": 2}}, "merge"),
        ApiRequest("GET", f"{APPS}/web", shows="{.status.replicas}"),
        ApiRequest("POST", APPS.replace("deployments", "daemonsets"), DAEMONSET, shows="{.metadata.annotations}"),
        ApiRequest("DELETE", f"{APPS}/web", {"propagationPolicy": "Orphan"}),
        ApiRequest("GET", f"{APPS}/web"),
        ApiRequest("GET", f"{CORE}/pods?labelSelector=app=web", shows="{.items[*].metadata.labels.app}"),
    ),
    "budgets": (
        *ready_pod("p1"),
        *ready_pod("p2"),
        ApiRequest("POST", BUDGETS, named_object("b", spec={"minAvailable": 1, "maxUnavailable": 1})),
        ApiRequest("POST", BUDGETS, named_object("b", spec={"minAvailable": 1, "selector": HELD_SELECTOR})),
        ApiRequest("GET", f"{CORE}/pods?labelSelector=app=held", shows="{.items[*].status.phase}"),
        GET_BUDGET_COUNTS,
        EVICT,
        ApiRequest("PATCH", f"{BUDGETS}/b", {"spec": {"minAvailable": 2}}, "merge"),
        GET_BUDGET_COUNTS,
        EVICT,
        ApiRequest(
            "POST", BUDGETS, named_object("c", spec={"minAvailable": 0, "selector": {"matchLabels": {"app": "held"}}})
        ),
        EVICT,
    ),
    "owners": (
        ApiRequest("POST", MAPS, named_object("lost", ("gone", "00000000-0000-0000-0000-000000000001"))),
        ApiRequest("GET", f"{MAPS}/lost"),
        ApiRequest("POST", MAPS, named_object("owner")),
        ApiRequest("POST", MAPS, named_object("owned", ("owner", "$uid"))),
        ApiRequest("DELETE", f"{MAPS}/owner", {"propagationPolicy": "Foreground"}, shows="{.metadata.finalizers}"),
        ApiRequest("GET", f"{MAPS}/owned"),
        ApiRequest("POST", "/api/v1/namespaces", named_object("going"), shows="{.metadata.labels}{.spec}{.status}"),
        ApiRequest("POST", "/api/v1/namespaces/going/secrets", {"metadata": {"name": "a", "finalizers": ["a.b/c"]}}),
        ApiRequest("DELETE", "/api/v1/namespaces/going", shows="{.status.phase}"),
        ApiRequest("GET", "/api/v1/namespaces/going/secrets/a", shows="{.metadata.deletionGracePeriodSeconds}"),
        ApiRequest("POST", "/api/v1/namespaces/going/secrets?dryRun=All", named_object("late")),
        ApiRequest("PATCH", "/api/v1/namespaces/going/secrets/a", {"metadata": {"finalizers": None}}, "merge"),
        ApiRequest("GET", "/api/v1/namespaces/going/secrets/a"),
    ),
    "others": (
        apply_request("one", "1"),
        apply_request("two", "2"),
        apply_request("two&force=true", "2"),
        ApiRequest("DELETE", f"{MAPS}/applied", {"preconditions": {"uid": "1"}}),
        ApiRequest("DELETE", f"{MAPS}/applied", {"preconditions": "x"}),
        ApiRequest("DELETE", f"{MAPS}/applied", {"dryRun": ["All"]}, shows="{.status}"),
        ApiRequest("DELETE", f"{MAPS}/applied", shows="{.status}{.details.kind}"),
        ApiRequest(
            "POST", f"{CORE}/secrets", named_object("s", stringData={"a": "b"}), shows="{.data}{.type}{.stringData}"
        ),
        ApiRequest("POST", f"{CORE}/services", named_object("s", spec={"selector": {"a": "b"}}), shows=CAUSES),
        ApiRequest(
            "POST",
            f"{CORE}/services",
            named_object("s", spec={"clusterIP": "10.96.0.99", "ports": [{"port": 1}]}),
            "",
            "{.spec}",
        ),
        ApiRequest(
            "POST", f"{CORE}/services", named_object("t", spec={"clusterIP": "10.96.0.99", "ports": [{"port": 1}]})
        ),
        ApiRequest("PATCH", f"{CORE}/services/s", {"spec": {"clusterIP": "10.96.0.98"}}, "merge", CAUSES),
        ApiRequest("POST", "/api/v1/nodes", named_object("made", spec={"podCIDR": "10.1.0.0/24"})),
        ApiRequest("PATCH", "/api/v1/nodes/made", {"spec": {"podCIDR": "10.2.0.0/24"}}, "merge"),
        ApiRequest("GET", "/api/v1/namespaces?limit=1", shows="{.items[*].metadata.name}"),
        ApiRequest("GET", "/api/v1/nodes?fieldSelector=status.phase=x", shows="{.message}"),
        ApiRequest("POST", f"{CORE}/pods/nobody/binding", {"metadata": {"name": "nobody"}, "target": {"name": "made"}}),
        ApiRequest("PATCH", "/apis/apps/v1/namespaces/default/replicasets/nobody", {}, "merge"),
    ),
    "kinds": tuple(
        ApiRequest("GET", path)
        for path in (
            *("/api/v1/resourcequotas", "/api/v1/limitranges", "/apis/batch/v1/cronjobs"),
            *("/apis/networking.k8s.io/v1/networkpolicies", "/apis/storage.k8s.io/v1/storageclasses"),
            "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
            "/apis/autoscaling/v2/horizontalpodautoscalers",
        )
    ),
}
DIFFERENT = {
    str(REQUESTS["others"][4]): "the real server returns 500 for delete options that it cannot parse",
    str(REQUESTS["others"][-2]): "the lab does not support pod bindings, because it has its own scheduler",
    str(REQUESTS["others"][-1]): "the lab derives ReplicaSets from Deployments, so they are read-only",
}

SendRequest = Callable[[ApiRequest], tuple[int, str, str]]


def _client(kubeconfig: Path) -> SendRequest:
    config = yaml.safe_load(kubeconfig.read_text())
    cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
    authority = Path(cluster["certificate-authority"]) if "certificate-authority" in cluster else None
    data = cluster.get("certificate-authority-data", "")
    trusted = ssl.create_default_context(cafile=authority, cadata=b64decode(data).decode() or None)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trusted))

    uid = ""

    def send(api_request: ApiRequest) -> tuple[int, str, str]:
        nonlocal uid
        kind = PATCH_TYPES.get(api_request.kind, api_request.kind or "json")
        headers = {"Authorization": f"Bearer {user['token']}", "Content-Type": f"application/{kind}"}
        headers |= {"Impersonate-User": api_request.user} if api_request.user else {}
        body = None if api_request.body is None else json.dumps(api_request.body).replace("$uid", uid).encode()
        request = urllib.request.Request(cluster["server"] + api_request.path, body, headers, method=api_request.method)
        try:
            response = opener.open(request, timeout=60)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            text = response.read().decode()
        document = json.loads(text) if text.startswith("{") else {}
        uid = document.get("metadata", {}).get("uid", uid)
        return response.status, document.get("reason") or "", jsonpath.find(api_request.shows, document)

    return send


def _spec_for(release: str) -> ClusterSpec:
    return replace(SPEC, versions=replace(SPEC.versions, kubernetes=tuple(map(int, release.split(".")))))


@pytest.fixture(scope="module")
def both(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[SendRequest, SendRequest]]:
    """Yield clients for a real API server and for a lab. Both have an ovn-central Deployment."""
    with (
        real_kubernetes.start_api_server() as real,
        start_lab(tmp_path_factory.mktemp("lab"), _spec_for("1.34")) as lab,
    ):
        clients = _client(real.config), _client(lab.kubeconfig)
        assert clients[0](ApiRequest("POST", DEPLOYMENTS, deployment("ovn-central")))[0] == 201
        yield clients


@pytest.mark.needs_api_server
@real_kubernetes.needs_real_kubernetes
@pytest.mark.parametrize("group", REQUESTS)
def test_lab_responses_match_real_api_server(both: tuple[SendRequest, SendRequest], group: str) -> None:
    real, lab = both
    mismatches = {}
    for api_request in REQUESTS[group]:
        responses, deadline = (
            (real(api_request), lab(api_request)),
            time.monotonic() + real_kubernetes.TIMEOUT_SECONDS / (1 + 9 * len(mismatches)),
        )
        is_read_only = api_request.method == "GET" or api_request.path.endswith(("reviews", "dryRun=All"))
        while is_read_only and responses[0] != responses[1] and time.monotonic() < deadline:
            time.sleep(0.1)
            responses = real(api_request), lab(api_request)
        if (responses[0] != responses[1]) != (str(api_request) in DIFFERENT):
            mismatches[str(api_request)] = responses
    assert mismatches == {}, "(real, lab)"


def _field_probe(name: str, shows: str, **spec: Any) -> ApiRequest:
    body = deployment(name)
    body["spec"]["template"]["spec"] |= spec
    return ApiRequest("POST", APPS, body, shows=f"{{.spec.template.spec.{shows}}}")


BY_RELEASE = (
    (ApiRequest("GET", "/apis/batch/v1/cronjobs"), "1.23", "1.34"),
    (ApiRequest("GET", "/apis/autoscaling/v2/horizontalpodautoscalers"), "1.23", "1.34"),
    (ApiRequest("GET", "/apis/policy/v1beta1/podsecuritypolicies"), "1.20", "1.23"),
    (ApiRequest("GET", "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"), "1.30", "1.34"),
    (ApiRequest("GET", "/apis/networking.k8s.io/v1/servicecidrs"), "1.33", "1.34"),
    (ApiRequest("GET", "/apis/resource.k8s.io/v1/deviceclasses"), "1.34", "1.34"),
    (
        _field_probe(
            "a", "securityContext.appArmorProfile", securityContext={"appArmorProfile": {"type": "Unconfined"}}
        ),
        "1.30",
        "1.34",
    ),
    (_field_probe("b", "schedulingGates[0].name", schedulingGates=[{"name": "a"}]), "1.29", "1.34"),
)
"""Requests, each with the first and last recorded Kubernetes version that supports its kind or field."""


def _supported_features(send: SendRequest) -> dict[str, bool]:
    responses = [(api_request, send(api_request)) for api_request, *_ in BY_RELEASE]
    return {
        str(api_request): code < 300 and bool(value) is bool(api_request.shows)
        for api_request, (code, _, value) in responses
    }


def _expected_features(release: str) -> dict[str, bool]:
    return {str(api_request): first <= release <= last for api_request, first, last in BY_RELEASE}


@pytest.mark.needs_old_api_servers
@pytest.mark.parametrize("release", real_kubernetes.OLDER_VERSIONS)
def test_older_api_server_supports_expected_kinds_and_fields(release: str) -> None:
    if not (real_kubernetes.INSTALL_DIR / "older" / release).exists():
        pytest.skip(f"the API server of {release} is not installed: ci/kubernetes.sh all")
    with real_kubernetes.start_api_server(release) as real:
        assert _supported_features(_client(real.config)) == _expected_features(release)


@pytest.mark.parametrize(
    ("release", "recorded"),
    [*((one, one) for one in ("1.34", *real_kubernetes.OLDER_VERSIONS)), ("1.27", "1.29"), ("1.36", "1.34")],
)
def test_lab_supports_kinds_and_fields_of_its_kubernetes_version(tmp_path: Path, release: str, recorded: str) -> None:
    """The lab's own objects must also be valid, so that a client can write one back without an unknown field error."""
    with start_lab(tmp_path, _spec_for(release)) as lab:
        assert _supported_features(_client(lab.kubeconfig)) == _expected_features(recorded)
        objects, unknown = lab.server.objects, set()

        def read() -> None:
            objects.refresh()
            for resource in resources.RESOURCES:
                for item in objects.list_objects(resource, ""):
                    schemas.validate_object(objects.release, resource, item, unknown=unknown.add)

        lab.server.call_between_requests(read)
        assert unknown == set()
