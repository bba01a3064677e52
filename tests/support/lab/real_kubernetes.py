"""A real kube-apiserver on 127.0.0.1, with etcd and kube-controller-manager but no kubelet.

Run ``python -m tests.support.lab.real_kubernetes`` to record its schemas for ``harness/emulator/kube/schemas.py``.
"""

import json
import os
import secrets
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest
import trustme

from fake_kube.resources import RESOURCES
from tests.support.paths import ROOT

HOST = "127.0.0.1"
INSTALL_DIR = Path(
    os.environ.get("OVNSWAP_KUBERNETES")
    or Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "ovnswap", "kubernetes")
)
OLDER_VERSIONS = ("1.33", "1.32", "1.31", "1.30", "1.29", "1.25", "1.23", "1.20")
"""The older Kubernetes versions whose schemas are recorded. conda-forge has no builds of 1.26 to 1.28."""
TIMEOUT_SECONDS = 120.0
"""How long to wait for the server, allowing for a heavily loaded machine."""


needs_real_kubernetes = pytest.mark.skipif(
    not (INSTALL_DIR / "bin" / "etcd").exists() and os.environ.get("OVN_KUBERNETES") != "1",
    reason=f"Kubernetes binaries not found in {INSTALL_DIR}: run ci/kubernetes.sh",
)


def _free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server((HOST, 0))) for _ in range(count)]
        return [entry.getsockname()[1] for entry in sockets]


@contextmanager
def _run_program(
    work_dir: Path, name: str, *options: object, install_dir: Path = INSTALL_DIR
) -> Iterator[subprocess.Popen[bytes]]:
    """Run a Kubernetes binary until the block exits or this process dies."""
    command = ["setpriv", "--pdeathsig", "KILL", str(install_dir / "bin" / name), *map(str, options)]
    with (work_dir / f"{name}.log").open("wb") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log, cwd=work_dir, start_new_session=True)
        try:
            yield process
        finally:
            process.kill()
            process.wait()


class Server:
    """A running API server. ``config`` is the path of a kubeconfig with administrator permissions."""

    def __init__(self, url: str, authority: Path, token: str, config: Path) -> None:
        self.url, self.config = url, config
        self._headers = {"Authorization": f"Bearer {token}"}
        trusted = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=str(authority)))
        self._opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), trusted)

    def get(self, path: str) -> Any:
        return self.request("GET", path)

    def request(self, method: str, path: str, body: object = None) -> Any:
        """Send a request and return the decoded response. The body of a PATCH is a strategic merge patch."""
        content_type = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        data = None if body is None else json.dumps(body).encode()
        headers = self._headers | {"Content-Type": content_type}
        request = urllib.request.Request(self.url + path, data, headers, method=method)
        with self._opener.open(request, timeout=30) as response:
            text = response.read()
        return json.loads(text) if text[:1] == b"{" else text.decode()


@contextmanager
def start_api_server(older: str = "", *, controllers: bool = True) -> Iterator[Server]:
    """Start the newest API server version, or the given older one. Older versions run without controllers."""
    with ExitStack() as stack:
        work_dir = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ovnswap-kubernetes-")))
        etcd_port, peer_port, port, manager_port = _free_ports(4)
        certificate, key, tokens = work_dir / "server.pem", work_dir / "server.key", work_dir / "tokens"
        authority, token = trustme.CA(), secrets.token_hex(16)
        authority.cert_pem.write_to_path(work_dir / "authority.pem")
        issued = authority.issue_cert(HOST)
        issued.private_key_pem.write_to_path(key)
        for part in issued.cert_chain_pems:
            part.write_to_path(certificate, append=True)
        tokens.touch(0o600)
        tokens.write_text(f"{token},admin,admin,system:masters\n")
        client, peer = f"http://{HOST}:{etcd_port}", f"http://{HOST}:{peer_port}"
        stack.enter_context(
            _run_program(
                work_dir,
                "etcd",
                *("--data-dir", work_dir / "data", "--unsafe-no-fsync", "--log-level", "error"),
                *("--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer),
                *("--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}"),
            )
        )
        server = stack.enter_context(
            _run_program(
                work_dir,
                "kube-apiserver",
                *("--bind-address", HOST, "--secure-port", port, "--etcd-servers", client),
                *("--advertise-address", HOST, "--endpoint-reconciler-type", "none"),  # Avoids needing a default route.
                *("--tls-cert-file", certificate, "--tls-private-key-file", key, "--token-auth-file", tokens),
                *("--service-account-issuer", f"https://{HOST}", "--service-account-key-file", key),
                *("--service-account-signing-key-file", key, "--service-cluster-ip-range", "10.96.0.0/16"),
                *("--authorization-mode", "RBAC", "--disable-admission-plugins", "ServiceAccount"),
                *(["--insecure-port=0"] if older == "1.20" else []),
                install_dir=INSTALL_DIR / "older" / older if older else INSTALL_DIR,
            )
        )
        config = work_dir / "kubeconfig"
        cluster = {"server": f"https://{HOST}:{port}", "certificate-authority": str(work_dir / "authority.pem")}
        config_fields = {
            "current-context": "real",
            "clusters": [{"name": "real", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "real", "context": {"cluster": "real", "user": "admin"}}],
        }
        config.touch(0o600)
        config.write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **config_fields}))
        result = Server(f"https://{HOST}:{port}", work_dir / "authority.pem", token, config)
        _wait_until_ready(result, server, work_dir / "kube-apiserver.log")
        if controllers and not older:
            options = (
                "--kubeconfig",
                config,
                "--leader-elect=false",
                "--bind-address",
                HOST,
                "--secure-port",
                manager_port,
            )
            stack.enter_context(
                _run_program(work_dir, "kube-controller-manager", *options, "--service-account-private-key-file", key)
            )
        yield result


@contextmanager
def start_component(server: Server, name: str, *options: object, older: str = "") -> Iterator[Server]:
    """Start kube-controller-manager or kube-scheduler for ``server``, and yield a client for its ``/metrics``."""
    work_dir, (port,) = server.config.parent, _free_ports(1)
    with _run_program(
        work_dir,
        name,
        *("--kubeconfig", server.config, "--leader-elect=false", "--bind-address", HOST, "--secure-port", port),
        *("--tls-cert-file", work_dir / "server.pem", "--tls-private-key-file", work_dir / "server.key"),
        *("--authorization-always-allow-paths=/healthz,/metrics", "--kube-api-qps=1000", "--kube-api-burst=1000"),
        *options,
        install_dir=INSTALL_DIR / "older" / older if older else INSTALL_DIR,
    ) as process:
        component = Server(f"https://{HOST}:{port}", work_dir / "authority.pem", "", server.config)
        _wait_until_ready(component, process, work_dir / f"{name}.log", "/healthz")
        yield component


def _wait_until_ready(result: Server, server: subprocess.Popen[bytes], log: Path, path: str = "/readyz") -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline and server.poll() is None:
        try:
            result.get(path)
        except OSError:
            time.sleep(0.2)
        else:
            return
    raise RuntimeError(f"{log.stem} is not ready: {log.read_text(errors='replace')[-2000:]}")


# -- schemas ----------------------------------------------------------------------------------------------------------


_KEPT_SCHEMA_KEYS = (
    "enum",
    "format",
    "oneOf",
    "required",
    "type",
    "x-kubernetes-patch-merge-key",
    "x-kubernetes-patch-strategy",
)
_BOUND_ROLES = (
    "cluster-admin",
    "system:basic-user",
    "system:discovery",
    "system:public-info-viewer",
    "system:service-account-issuer-discovery",
)
_USER_ROLES = ("admin", "edit", "view")
BOOTSTRAP_OBJECTS = {
    ("rbac.authorization", "clusterrolebindings"): _BOUND_ROLES,
    ("rbac.authorization", "clusterroles"): (
        *(*_BOUND_ROLES, *_USER_ROLES, "system:auth-delegator"),
        *(f"system:aggregate-to-{name}" for name in _USER_ROLES),
    ),
    ("rbac.authorization", "namespaces/kube-system/roles"): ("extension-apiserver-authentication-reader",),
    ("scheduling", "priorityclasses"): ("system-cluster-critical", "system-node-critical"),
}
"""Built-in objects of a new cluster that manifests commonly refer to."""


def _compact_schema(schema: dict[str, Any], *, required: bool = False) -> dict[str, Any]:
    """Return ``schema`` without descriptions, and without the defaults that Go omits when it serializes an object."""
    result = {key: part for key, part in schema.items() if key in _KEPT_SCHEMA_KEYS}
    if schema.get("default", "") != "" and (required or schema["default"] not in (0, False)):
        result["default"] = schema["default"]
    reference = schema.get("$ref") or next(
        (entry["$ref"] for entry in schema.get("allOf", ()) if "$ref" in entry), None
    )
    if reference is not None:
        return {"$ref": reference.rpartition("/")[2], **result}
    inner = {key: schema.get(key) for key in ("additionalProperties", "items")}
    result |= {
        key: _compact_schema({**entry, "default": ""}) for key, entry in inner.items() if isinstance(entry, dict)
    }
    if "properties" in schema:
        needed = schema.get("required", ())
        result["properties"] = {
            key: _compact_schema(entry, required=key in needed) for key, entry in schema["properties"].items()
        }
    return result


def _collect_types(name: str, types: dict[str, Any], result: dict[str, Any]) -> None:
    if name not in result:
        result[name] = types[name]
        for other in _references(types[name]):
            _collect_types(other, types, result)


def _list_resources(server: Server) -> dict[str, Any]:
    """Return the server's resources by ``group/version/kind``, each in the first API version that serves it."""
    result, seen = {}, set()
    for api in (
        "v1",
        *(entry["groupVersion"] for group in server.get("/apis")["groups"] for entry in group["versions"]),
    ):
        listed = server.get("/api/v1" if api == "v1" else f"/apis/{api}")["resources"]
        for entry in listed:
            if "/" not in entry["name"] and (api.rpartition("/")[0], entry["kind"]) not in seen:
                seen.add((api.rpartition("/")[0], entry["kind"]))
                parts = [sub["name"].partition("/")[2] for sub in listed if sub["name"].startswith(f"{entry['name']}/")]
                fields = {
                    key: entry[key]
                    for key in ("name", "namespaced", "verbs", "shortNames", "categories")
                    if key in entry
                }
                result[f"{api}/{entry['kind']}"] = fields | {"parts": parts}
    return result


def _enrich_from_newer(schema: dict[str, Any], newer: dict[str, Any]) -> dict[str, Any]:
    """Complete a type from an older Kubernetes version with details from the ``newer`` one.

    The older OpenAPI document lists the right fields. However, it lacks enums and defaults, and marks some optional
    fields as required.
    """
    if "properties" not in schema or not newer:
        return newer or schema
    fields = {key: newer["properties"].get(key, entry) for key, entry in schema["properties"].items()}
    for key, entry in schema["properties"].items():
        if _references(entry) != _references(fields[key]):  # The field's type changed between the versions.
            fields[key] = entry
    required = [key for key in newer.get("required", ()) if key in schema.get("required", ())]
    return {"type": "object", "properties": fields} | ({"required": required} if required else {})


def _references(schema: dict[str, Any]) -> list[str]:
    return [part.partition('"')[0] for part in json.dumps(schema).split('"$ref": "')[1:]]


def record_schemas(server: Server, newer: dict[str, Any] | None = None) -> dict[str, Any]:
    """Record the server's resources, their kinds and types, and the built-in objects.

    For an older version, ``newer`` is the record of the next newer one. Kinds that the simulated cluster needs are
    copied from it if the older server lacks them.
    """
    resources, documented, kinds = _list_resources(server), {}, {}
    for api in () if newer else dict.fromkeys(name.rpartition("/")[0] for name in resources):
        documented |= server.get(f"/openapi/v3/{'api' if api == 'v1' else 'apis'}/{api}")["components"]["schemas"]
    documented = documented or server.get("/openapi/v2")["definitions"]
    types = {name: _compact_schema(schema) for name, schema in documented.items()}
    for name, schema in documented.items():
        for entry in schema.get("x-kubernetes-group-version-kind", ()):
            kinds["/".join(filter(None, (entry["group"], entry["version"], entry["kind"])))] = name
    if newer:
        types = newer["types"] | {
            name: _enrich_from_newer(entry, newer["types"].get(name, {})) for name, entry in types.items()
        }
        for own in (f"{entry.api_version}/{entry.kind}" for entry in RESOURCES):
            if own not in resources:
                resources = {key: entry for key, entry in resources.items() if key.split("/")[-1] != own.split("/")[-1]}
                resources[own], kinds[own] = newer["resources"][own], newer["kinds"][own]
    kinds = {kind: name for kind, name in sorted(kinds.items()) if kind in resources}
    result: dict[str, Any] = {}
    for name in kinds.values():
        _collect_types(name, types, result)
    objects = newer["objects"] if newer else {}
    paths = (
        f"/apis/{group}.k8s.io/v1/{kind}/{name}" for (group, kind), names in BOOTSTRAP_OBJECTS.items() for name in names
    )
    for path in () if newer else paths:
        entry = objects[path] = server.get(path)
        entry["metadata"] = {
            key: part for key, part in entry["metadata"].items() if key in ("name", "namespace", "labels")
        }
        for key in ("description", *(["rules"] if "aggregationRule" in entry else [])):  # Aggregated by a controller.
            entry.pop(key, None)
    parts = {"resources": resources, "kinds": kinds, "types": dict(sorted(result.items())), "objects": objects}
    return {"release": server.get("/version")["gitVersion"], **parts}


def merge_patch_between(old: Any, new: Any) -> Any:
    """Return the JSON merge patch that turns ``old`` into ``new``."""
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    changed = {key: merge_patch_between(old.get(key), part) for key, part in new.items() if part != old.get(key)}
    return {key: None for key in old if key not in new} | changed


def format_record(result: dict[str, Any]) -> str:
    """Format a record as JSON with one line for each resource, kind, type and object."""
    parts = [f'"release": {json.dumps(result["release"])}']
    for part in (entry for entry in ("resources", "kinds", "types", "objects") if entry in result):
        rows = (f"{json.dumps(name)}: {json.dumps(entry, sort_keys=True)}" for name, entry in result[part].items())
        parts.append(f'"{part}": {{\n' + ",\n".join(rows) + "\n}")
    return "{\n" + ",\n".join(parts) + "\n}"


if __name__ == "__main__":
    with start_api_server() as real:
        last, patches = record_schemas(real), []
    (ROOT / "harness/emulator/kube" / "schemas.json").write_text(format_record(last) + "\n", encoding="utf-8")
    for release in OLDER_VERSIONS:
        with start_api_server(release) as real:
            before, last = last, record_schemas(real, last)
        patches.append(f'"{release}": {format_record(merge_patch_between(before, last))}')
    text = "{\n" + ",\n".join(patches) + "\n}\n"
    (ROOT / "harness/emulator/kube" / "older_schemas.json").write_text(text, encoding="utf-8")
