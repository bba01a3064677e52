"""Check that a client key is usable without being written to a file that a killed process could leave behind."""

import json
import os
import ssl
import sys
import threading
from base64 import b64encode
from pathlib import Path
from typing import Any

import pytest
import trustme

from harness.executors.kube import tls
from tests.support.api_server import UID, ApiServer, Socket, api_server, fill
from tests.support.cli import start_process

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="other platforms store the key in a temporary file")


def _require_client_certificate(server: ApiServer, authority: trustme.CA) -> None:
    """Switch ``server`` to TLS, and require client certificates issued by ``authority``."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    authority.configure_trust(context)
    context.verify_mode = ssl.CERT_REQUIRED
    server._http.socket = context.wrap_socket(server._http.socket, server_side=True)


def _plugin(folder: Path, key: str, certificate: str) -> dict[str, Any]:
    """Return a kubeconfig user whose credential plugin prints a client certificate and its key."""
    version = "client.authentication.k8s.io/v1"
    status = {"clientCertificateData": certificate, "clientKeyData": key}
    output = folder / "credential.json"
    output.write_text(json.dumps({"apiVersion": version, "kind": "ExecCredential", "status": status}))
    return {"exec": {"apiVersion": version, "command": "cat", "args": [str(output)], "interactiveMode": "Never"}}


@pytest.mark.parametrize("by_plugin", [False, True])
def test_killed_run_leaves_no_key_file(by_plugin: bool, tmp_path: Path) -> None:
    authority, exec_started = trustme.CA(), threading.Event()
    own = authority.issue_cert("operator@example.org")
    key, certificate = own.private_key_pem.bytes(), own.cert_chain_pems[0].bytes()
    if by_plugin:
        user = _plugin(tmp_path, key.decode(), certificate.decode())
    else:
        user = {"client-key-data": b64encode(key).decode(), "client-certificate-data": b64encode(certificate).decode()}
    files = tmp_path / "tmp"
    files.mkdir()
    with api_server() as server:
        fill(server)
        _require_client_certificate(server, authority)

        def hang(_socket: Socket, _command: list[str]) -> None:
            exec_started.set()
            server.hang()

        server.exec = hang
        cluster = {
            "server": server.url.replace("http:", "https:"),
            "certificate-authority-data": b64encode(authority.cert_pem.bytes()).decode(),
        }
        config = tmp_path / "config"
        content = {
            "clusters": [{"name": "c", "cluster": cluster}],
            "users": [{"name": "u", "user": user}],
            "contexts": [{"name": "mock", "context": {"cluster": "c", "user": "u"}}],
            "current-context": "mock",
        }
        config.write_text(json.dumps(content), encoding="utf-8")
        cluster_options = (
            "--backend",
            "kube",
            "--kubeconfig",
            str(config),
            "--context",
            "mock",
            "--allow-cluster",
            UID,
        )
        run = start_process(
            "apply", "remove", "n3", *cluster_options, "--yes", state=tmp_path, env={"TMPDIR": str(files)}
        )
        try:
            assert exec_started.wait(60), run.communicate(timeout=1)
        finally:
            run.kill()  # SIGKILL
            run.communicate()
    assert ("GET", "/api/v1/namespaces/kube-system") in server.requests, "the client did not authenticate"
    assert list(files.iterdir()) == []


def test_private_file_stays_in_memory_without_os_memfd_create(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.delattr(os, "memfd_create", raising=False)
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with tls.private_file(b"a key") as name:
        assert Path(name).read_bytes() == b"a key"
        assert Path(name).stat().st_nlink == 0, "the file should have no directory entry"
