"""A minimal HTTP API server for testing errors, timeouts and truncated responses.

It stores objects as plain JSON and supports only simple patches. It does not model Kubernetes, so tests of normal
behavior use a lab or a real cluster.
"""

import base64
import hashlib
import json
import struct
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlparse

UID = "11111111-2222-3333-4444-555555555555"
Exec = Callable[["Socket", list[str]], None]
Response = tuple[int, dict[str, Any]]

_MAGIC = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"


def status(code: int, message: str) -> Response:
    """Return an error response with a Kubernetes Status object."""
    return code, {"kind": "Status", "status": "Failure", "message": message, "code": code}


class Socket:
    """The server side of an exec WebSocket, which sends frames on numbered channels."""

    def __init__(self, handler: BaseHTTPRequestHandler) -> None:
        self._handler = handler

    @property
    def path(self) -> str:
        """The request path, including the query."""
        return self._handler.path

    def send(self, channel: int, data: bytes) -> None:
        payload = bytes([channel]) + data
        length = len(payload)
        head = bytes([0x82, length]) if length < 126 else bytes([0x82, 126]) + struct.pack(">H", length)
        self._handler.wfile.write(head + payload)
        self._handler.wfile.flush()

    def end(self, code: int = 0) -> None:
        """Send the command's exit code and close the WebSocket."""
        if code == 0:
            result: dict[str, Any] = {"status": "Success"}
        else:
            causes = [{"reason": "ExitCode", "message": str(code)}]
            result = {"status": "Failure", "reason": "NonZeroExitCode", "details": {"causes": causes}}
        self.send(3, json.dumps(result).encode())
        self.close()

    def fail(self, message: str) -> None:
        """Report a container runtime error, which has no exit code, and close the WebSocket."""
        self.send(3, json.dumps({"status": "Failure", "reason": "InternalError", "message": message}).encode())
        self.close()

    def close(self) -> None:
        self._handler.wfile.write(bytes([0x88, 2]) + struct.pack(">H", 1000))  # 1000 means normal closure.
        self._handler.wfile.flush()

    def drop(self) -> None:
        """Close the connection without a closing frame."""
        self._handler.connection.close()


class _HttpServer(ThreadingHTTPServer):
    def handle_error(self, request: Any, client_address: Any) -> None:
        """Print a traceback unless the client disconnected, as it does after an exit code or a timeout."""
        if not isinstance(sys.exception(), ConnectionError):
            super().handle_error(request, client_address)


class ApiServer:
    """A fake API server on a loopback port.

    ``objects`` maps paths to stored objects. ``answers`` overrides the response for a method and path. Access reviews
    deny the pairs of verb and resource in ``lacking``.
    """

    def __init__(self) -> None:
        self.objects: dict[str, dict[str, Any]] = {}
        self.answers: dict[tuple[str, str], Callable[[], Response] | Response] = {}
        self.lacking: set[tuple[str, str]] = set()
        self.requests: list[tuple[str, str]] = []
        self.bodies: list[Any] = []
        self._closing = threading.Event()
        self.ahead = 0.0
        """The number of seconds by which the server's clock is ahead."""
        self.exec: Exec = lambda socket, _command: socket.end()
        self.put("/version", {"major": "1", "minor": "20+"})
        self.put("/api/v1/namespaces/kube-system", {"metadata": {"name": "kube-system", "uid": UID}})
        server = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def log_message(self, *_: Any) -> None:
                return

            def date_time_string(self, timestamp: float | None = None) -> str:
                return super().date_time_string((timestamp or time.time()) + server.ahead)

            def _serve(self) -> None:
                server.serve(self)

            do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = _serve

        self._http = _HttpServer(("127.0.0.1", 0), Handler)
        self._http.daemon_threads = True
        self.url = f"http://127.0.0.1:{self._http.server_address[1]}"
        self._thread = threading.Thread(target=self._http.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True)
        self._thread.start()

    def hang(self) -> None:
        """Block until the server is closed, for at most a minute."""
        self._closing.wait(60)

    def close(self) -> None:
        self._closing.set()
        self._http.shutdown()
        self._http.server_close()

    def put(self, path: str, item: dict[str, Any]) -> None:
        meta = item.setdefault("metadata", {})
        meta["resourceVersion"] = str(int(meta.get("resourceVersion", "0")) + 1)
        self.objects[path] = item

    def changes(self) -> list[str]:
        """Return the mutating requests received so far, excluding access reviews."""
        return [f"{m} {p}" for m, p in self.requests if m != "GET" and "subjectaccessreviews" not in p]

    def serve(self, handler: BaseHTTPRequestHandler) -> None:
        url = urlparse(handler.path.replace("/version/", "/version"))
        length = int(handler.headers.get("Content-Length") or 0)
        body = json.loads(handler.rfile.read(length)) if length else None
        self.requests.append((handler.command, url.path))
        self.bodies.append(body)
        override = self.answers.get((handler.command, url.path))
        if override is not None:
            code, answer = override() if callable(override) else override
        elif url.path.endswith("/exec"):
            self._upgrade(handler, parse_qs(url.query)["command"])
            return
        elif url.path.endswith("/selfsubjectreviews"):
            code, answer = status(404, "not available before Kubernetes 1.28")
        elif url.path.endswith("/selfsubjectaccessreviews"):
            code, answer = 201, self._review(body)
        else:
            code, answer = self._object(handler.command, url.path, parse_qs(url.query), body)
        text = json.dumps(answer).encode()
        handler.send_response(code)
        handler.send_header("Content-Type", "application/json")
        handler.send_header("Content-Length", str(len(text)))
        handler.end_headers()
        handler.wfile.write(text)

    def _review(self, body: Any) -> dict[str, Any]:
        attributes = body["spec"]["resourceAttributes"]
        resource = attributes["resource"] + ("/" + attributes["subresource"] if "subresource" in attributes else "")
        return {"status": {"allowed": (attributes["verb"], resource) not in self.lacking}}

    def _object(self, method: str, path: str, query: dict[str, list[str]], body: Any) -> Response:
        item = self.objects.get(path)
        if method == "GET" and item is not None:
            return 200, item
        if method == "GET":
            return self._list(path, query)
        if method == "POST":
            path = f"{path}/{body['metadata']['name']}"
            if path in self.objects:
                return status(409, "already exists")
            self.put(path, body)
            return 201, body
        if item is None:
            return status(404, "not found")
        version = ((body or {}).get("metadata") or {}).get("resourceVersion")
        if version is not None and version != item["metadata"]["resourceVersion"]:
            return status(409, "the object has been modified")
        if method == "DELETE":
            return 200, self.objects.pop(path)
        if method == "PUT":
            body["metadata"]["resourceVersion"] = version
            self.put(path, body)
            return 200, body
        generation = item["metadata"].get("generation", 0) + ("spec" in body)
        _merge(item, {key: value for key, value in body.items() if key == "spec"})
        _merge(item["metadata"], {k: v for k, v in (body.get("metadata") or {}).items() if k != "resourceVersion"})
        item["metadata"]["generation"] = generation
        self.put(path, item)
        return 200, item

    def _list(self, path: str, query: dict[str, list[str]]) -> Response:
        kind = path.rpartition("/")[2]
        under = [
            o for p, o in sorted(self.objects.items()) if p.startswith(path + "/") and "/" not in p[len(path) + 1 :]
        ]
        everywhere = [o for p, o in sorted(self.objects.items()) if f"/{kind}/" in p and "/namespaces/" not in path]
        matches = {id(o): o for o in (*under, *everywhere) if "name" in o["metadata"]}
        if not matches and path not in self.objects and kind not in KINDS:
            return status(404, f"the server could not find {path}")
        for selector in query.get("fieldSelector", []):
            key, _, value = selector.partition("=")
            matches = {k: o for k, o in matches.items() if _field(o, key) == value}
        for selector in query.get("labelSelector", []):
            apps = selector.removeprefix("app").strip(" in=()").split(",")
            matches = {k: o for k, o in matches.items() if (o["metadata"].get("labels") or {}).get("app") in apps}
        return 200, {"items": list(matches.values())}

    def _upgrade(self, handler: BaseHTTPRequestHandler, command: list[str]) -> None:
        key = handler.headers["Sec-WebSocket-Key"].encode()
        accept = base64.b64encode(hashlib.sha1(key + _MAGIC).digest()).decode()
        handler.send_response(101)
        for name, value in (
            ("Upgrade", "websocket"),
            ("Connection", "Upgrade"),
            ("Sec-WebSocket-Accept", accept),
            ("Sec-WebSocket-Protocol", handler.headers["Sec-WebSocket-Protocol"].partition(",")[0]),
        ):
            handler.send_header(name, value)
        handler.end_headers()
        handler.close_connection = True
        self.exec(Socket(handler), command)


KINDS = ("nodes", "pods", "deployments", "daemonsets", "statefulsets")


def _field(item: dict[str, Any], key: str) -> Any:
    first, _, second = key.partition(".")
    return item.get(first, {}).get(second)


def _merge(item: dict[str, Any], patch: dict[str, Any]) -> None:
    """Apply a simplified strategic merge patch, in which lists of objects are merged by name."""
    for key, value in patch.items():
        if value is None:
            item.pop(key, None)
        elif isinstance(value, dict):
            _merge(item.setdefault(key, {}), value)
        elif isinstance(value, list) and value and isinstance(value[0], dict):
            entries = item.setdefault(key, [])
            for entry in value:
                existing = next((m for m in entries if m["name"] == entry["name"]), None)
                if existing is None:
                    entries.append({k: v for k, v in entry.items() if v is not None})
                else:
                    _merge(existing, entry)
        else:
            item[key] = value


@contextmanager
def api_server() -> Iterator[ApiServer]:
    server = ApiServer()
    try:
        yield server
    finally:
        server.close()


def kubeconfig(path: Path, url: str, context: str = "lab") -> Path:
    """Write a kubeconfig with one context to ``path``, and return the path."""
    content = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": context,
        "clusters": [{"name": "c", "cluster": {"server": url}}],
        "users": [{"name": "u", "user": {"token": "secret"}}],
        "contexts": [{"name": context, "context": {"cluster": "c", "user": "u"}}],
    }
    path.write_text(json.dumps(content), encoding="utf-8")
    return path


def deployment(**spec: Any) -> dict[str, Any]:
    """Return a minimal ovn-central Deployment with Kube-OVN's default settings."""
    env = [
        {"name": "ENABLE_SSL", "value": "false"},
        {"name": "NODE_IPS", "value": "10.0.0.1,10.0.0.2,10.0.0.3"},
        {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
    ]
    pod = {
        "hostNetwork": True,
        "nodeSelector": {"kubernetes.io/os": "linux", "kube-ovn/role": "master"},
        "containers": [
            {
                "name": "ovn-central",
                "image": "docker.io/kubeovn/kube-ovn:v1.17.6",
                "env": env,
                "volumeMounts": [{"name": "config", "mountPath": "/etc/ovn"}],
            }
        ],
        "volumes": [{"name": "config", "hostPath": {"path": "/etc/origin/ovn"}}],
    }
    how = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
    return {
        "metadata": {"name": "ovn-central", "namespace": "kube-system", "generation": 4},
        "spec": {
            "replicas": 3,
            "strategy": how,
            "template": {"metadata": {"labels": {"app": "ovn-central"}}, "spec": pod},
            **spec,
        },
        "status": {"replicas": 3, "readyReplicas": 3, "updatedReplicas": 3, "availableReplicas": 3},
    }


def node(number: int, **labels: str) -> dict[str, Any]:
    return {
        "metadata": {"name": f"n{number}", "uid": f"node-{number}", "labels": {"kube-ovn/role": "master", **labels}},
        "spec": {},
        "status": {
            "addresses": [
                {"type": "InternalIP", "address": f"10.0.0.{number}"},
                {"type": "Hostname", "address": f"n{number}"},
            ],
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    }


def pod(number: int) -> dict[str, Any]:
    template = deployment()["spec"]["template"]["spec"]
    since = f"2026-11-24T00:00:0{number}Z"
    return {
        "metadata": {
            "name": f"ovn-central-{number}",
            "namespace": "kube-system",
            "uid": f"uid-{number}",
            "labels": {"app": "ovn-central", "pod-template-hash": "abc"},
        },
        "spec": {**template, "nodeName": f"n{number}"},
        "status": {
            "phase": "Running",
            "podIP": f"10.0.0.{number}",
            "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": since}],
            "containerStatuses": [{"name": "ovn-central", "restartCount": 1, "state": {"running": {}}}],
        },
    }


DEPLOYMENT = "/apis/apps/v1/namespaces/kube-system/deployments/ovn-central"
LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/ovnswap"


def fill(server: ApiServer) -> None:
    """Add the Deployment and three nodes, each with an ovn-central pod."""
    server.put(DEPLOYMENT, deployment())
    for number in (1, 2, 3):
        server.put(f"/api/v1/nodes/n{number}", node(number))
        server.put(f"/api/v1/namespaces/kube-system/pods/ovn-central-{number}", pod(number))
