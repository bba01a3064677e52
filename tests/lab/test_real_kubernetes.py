"""The same requests go to a real API server and to a lab: the HTTP code and the reason must be the same.

``DIFFERENT`` has the requests that a lab answers otherwise, each with the reason. One that agrees now fails, too.
"""

from __future__ import annotations

import json
import os
import shutil
import ssl
import urllib.error
import urllib.request
from base64 import b64decode
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import real_kubernetes
import yaml
from support_lab import opened

MADE = "CI" in os.environ and shutil.which("micromamba") is not None
"""Whether it is got here if it is missing."""
needs_kubernetes = pytest.mark.skipif(not (real_kubernetes.is_here() or MADE), reason=real_kubernetes.MISSING)
KINDS = {"merge": "merge-patch+json", "strategic": "strategic-merge-patch+json", "pointers": "json-patch+json"}
MAPS, DEPLOYMENTS = "/api/v1/namespaces/default/configmaps", "/apis/apps/v1/namespaces/kube-system/deployments"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
SWAPS = "/apis/example.com/v1/namespaces/default/swaps"


class Asked(NamedTuple):
    """``kind`` of a patch: see :data:`KINDS`, or ``apply``."""

    method: str
    path: str
    body: Any = None
    kind: str = ""

    def __str__(self) -> str:
        return " ".join(filter(None, (self.method, self.path, self.kind, json.dumps(self.body) if self.body else "")))


def definition(**more: Any) -> dict[str, Any]:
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
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema, **more}]
    kind = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": versions}
    return {"metadata": {"name": "swaps.example.com"}, "spec": kind}


def deployment(called: str, **container: Any) -> dict[str, Any]:
    box = {"name": "a", "image": "a:1", **container}
    template = {"metadata": {"labels": {"app": called}}, "spec": {"containers": [box]}}
    spec = {"replicas": 0, "selector": {"matchLabels": {"app": called}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": called}, "spec": spec}


def swap(name: str, **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "example.com/v1", "kind": "Swap", "metadata": {"name": name}, "spec": spec}


STRICT = "?fieldValidation=Strict"
REQUESTS: dict[str, tuple[Asked, ...]] = {
    "names": (
        Asked("POST", MAPS, {"metadata": {"name": "notes"}, "data": {"a": "1"}}),
        Asked("POST", MAPS, {"metadata": {"name": "notes"}}),
        Asked("POST", MAPS, {"metadata": {"name": "Notes_1"}}),
        Asked("POST", MAPS, {"metadata": {"name": "x1", "namespace": "other"}}),
        Asked("POST", "/api/v1/namespaces/nowhere/configmaps", {"metadata": {"name": "x"}}),
        Asked("POST", MAPS, {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "x2"}}),
        Asked("POST", MAPS, {"metadata": {"name": "x5", "labels": {"a b": "c"}}}),
        Asked("PUT", f"{MAPS}/notes", {"metadata": {"name": "notes", "resourceVersion": "1"}}),
        Asked("PUT", f"{MAPS}/notes", {"metadata": {"name": "other"}, "data": {"a": "2"}}),
        Asked("PUT", f"{MAPS}/notes", {"metadata": {"name": "notes", "uid": "00000000-0000-0000-0000-000000000000"}}),
        Asked("PUT", f"{MAPS}/notes", {"data": {"a": "2"}}),
        Asked("PUT", f"{MAPS}/nobody", {"metadata": {"name": "nobody"}}),
        Asked("GET", f"{MAPS}/nobody"),
        Asked("GET", "/apis/apps/v2/namespaces/kube-system/deployments"),
        Asked("GET", "/nothing"),
        Asked("GET", "/api/v1/nodes?resourceVersion=abc"),
    ),
    "patches": (
        Asked("POST", MAPS, {"metadata": {"name": "patched"}, "data": {"a": "1"}}),
        Asked("PATCH", f"{MAPS}/patched", {"data": {"a": "3", "b": None}}, "merge"),
        Asked("PATCH", f"{MAPS}/patched", {"metadata": {"resourceVersion": "1"}, "data": {"a": "4"}}, "merge"),
        Asked("PATCH", f"{MAPS}/patched", [{"op": "test", "path": "/data/a", "value": "9"}], "pointers"),
        Asked("PATCH", f"{MAPS}/patched", [{"op": "remove", "path": "/data/nothing"}], "pointers"),
        Asked("PATCH", f"{MAPS}/patched", {"data": "x"}, "merge"),
        Asked("PATCH", f"{MAPS}/patched", {"data": {"a": 1}}, "merge"),
        Asked("PATCH", f"{MAPS}/patched", {"metadata": {"labels": {"bad key": "1"}}}, "merge"),
        Asked("PATCH", f"{MAPS}/patched", {"a": 1}, "unknown"),
        Asked("PATCH", f"{MAPS}/nobody", {"data": {}}, "merge"),
    ),
    "types": (
        Asked("POST", DEPLOYMENTS, deployment("numbers", env=[{"name": "A", "value": 1}])),
        Asked("POST", DEPLOYMENTS + STRICT, deployment("unknown", imagee="b")),
        Asked("POST", DEPLOYMENTS, {"metadata": {"name": "empty"}, "spec": {}}),
        Asked("POST", DEPLOYMENTS, deployment("nameless", name=None)),
        Asked("POST", MAPS, {"metadata": {"name": "x3"}, "data": {"a": 1}}),
        Asked("POST", MAPS, {"metadata": {"name": "x4", "ownerReferences": [{"kind": "ConfigMap", "name": "a"}]}}),
        Asked("PATCH", f"{DEPLOYMENTS}/ovn-central", {"spec": {"replicas": "3"}}, "merge"),
        Asked("PATCH", f"{DEPLOYMENTS}/ovn-central", {"spec": {"replicas": -1}}, "merge"),
    ),
    "what goes": (
        Asked("POST", "/api/v1/namespaces", {"metadata": {"name": "team"}}),
        Asked("POST", "/api/v1/namespaces/team/configmaps", {"metadata": {"name": "inside"}}),
        Asked("POST", MAPS, {"metadata": {"name": "held", "finalizers": ["example.com/hold"]}}),
        Asked("DELETE", f"{MAPS}/held"),
        Asked("GET", f"{MAPS}/held"),
        Asked("PATCH", f"{MAPS}/held", {"metadata": {"finalizers": ["example.com/hold", "example.com/more"]}}, "merge"),
        Asked("PATCH", f"{MAPS}/held", {"metadata": {"finalizers": None}}, "merge"),
        Asked("GET", f"{MAPS}/held"),
        Asked("DELETE", "/api/v1/namespaces/kube-system?dryRun=All"),
    ),
    "definitions": (
        Asked("POST", DEFINITIONS, definition(schema=None)),
        Asked("POST", DEFINITIONS, definition() | {"metadata": {"name": "wrong"}}),
        Asked("POST", DEFINITIONS, definition(subresources={"status": {}})),
        Asked("GET", f"{DEFINITIONS}/swaps.example.com"),
        Asked("POST", SWAPS, swap("a", old="n1")),
        Asked("POST", SWAPS, swap("b")),
        Asked("POST", SWAPS, swap("b", old=3)),
        Asked("POST", SWAPS, swap("b", old="n", mode="quick")),
        Asked("POST", SWAPS, swap("b", old="n", replicas=0)),
        Asked("POST", SWAPS + STRICT, swap("b", old="n", unknown=1)),
        Asked("PATCH", f"{SWAPS}/a", {"spec": {"old": "n2"}}, "strategic"),
        Asked("PATCH", f"{SWAPS}/a", {"spec": {"old": "n2"}}, "merge"),
        Asked("PUT", f"{SWAPS}/a", swap("a", old="n3")),
        Asked("DELETE", f"{DEFINITIONS}/swaps.example.com"),
    ),
    "kinds": tuple(
        Asked("GET", path)
        for path in (
            *("/api/v1/resourcequotas", "/api/v1/limitranges", "/apis/batch/v1/cronjobs"),
            *("/apis/networking.k8s.io/v1/networkpolicies", "/apis/storage.k8s.io/v1/storageclasses"),
            "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
            "/apis/autoscaling/v2/horizontalpodautoscalers",
        )
    ),
}
DIFFERENT = {
    "GET /nothing": "the real server has plain text, and no reason",
}

Ask = Callable[[Asked], tuple[int, str]]


def _client(kubeconfig: Path) -> Ask:
    known = yaml.safe_load(kubeconfig.read_text())
    cluster, user = known["clusters"][0]["cluster"], known["users"][0]["user"]
    authority = Path(cluster["certificate-authority"]) if "certificate-authority" in cluster else None
    data = cluster.get("certificate-authority-data", "")
    trusted = ssl.create_default_context(cafile=authority, cadata=b64decode(data).decode() or None)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trusted))

    def ask(asked: Asked) -> tuple[int, str]:
        kind = KINDS.get(asked.kind, asked.kind or "json")
        headers = {"Authorization": f"Bearer {user['token']}", "Content-Type": f"application/{kind}"}
        body = None if asked.body is None else json.dumps(asked.body).encode()
        request = urllib.request.Request(cluster["server"] + asked.path, body, headers, method=asked.method)
        try:
            answer = opener.open(request, timeout=60)
        except urllib.error.HTTPError as error:
            answer = error
        with answer:
            text = answer.read().decode()
        found = json.loads(text) if text.startswith("{") else {}
        return answer.status, found.get("reason") or ""

    return ask


@pytest.fixture(scope="module")
def both(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Ask, Ask]]:
    """The real server, with the workload of the lab that the requests name, and the lab."""
    if not real_kubernetes.is_here():
        real_kubernetes.get()
    with real_kubernetes.opened() as real, opened(tmp_path_factory.mktemp("lab")) as lab:
        asks = _client(real.config), _client(lab.kubeconfig)
        assert asks[0](Asked("POST", DEPLOYMENTS, deployment("ovn-central"))) == (201, "")
        yield asks


@needs_kubernetes
@pytest.mark.parametrize("group", REQUESTS)
def test_a_lab_answers_as_kubernetes_does(both: tuple[Ask, Ask], group: str) -> None:
    real, lab = both
    found = {}
    for asked in REQUESTS[group]:
        answers = real(asked), lab(asked)
        if (answers[0] != answers[1]) != (str(asked) in DIFFERENT):
            found[str(asked)] = answers
    assert found == {}, "(real, lab)"
