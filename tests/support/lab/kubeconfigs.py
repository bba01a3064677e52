"""Build kubeconfigs for a lab, and observe the identity with which kubectl and ovnswap use them."""

import base64
import json
import os
import ssl
import subprocess
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
import trustme
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from harness.emulator.server.rbac import AUTHENTICATED, MASTERS, RequestAttributes, User
from harness.errors import OvnswapError
from harness.executors.kube import api, pod_exec
from tests.support.lab.gateways import LOOPBACK, Gateways
from tests.support.lab.session import Lab

CONTEXT = "prod"
NAMESPACE, CONTAINER = "kube-system", "ovn-central"
PLUGIN_API = "client.authentication.k8s.io/v1"
PROXIED_HOST = "api.ovnswap.invalid"
"""A server name that only the mock proxies accept. Clients never use a proxy from the environment for loopback."""


def encode(content: bytes) -> str:
    return base64.b64encode(content).decode()


class Setup:
    """A kubeconfig for a lab that a test can edit. Initially, it has no credential.

    ``secrets`` lists the credentials that must not appear in any message.
    """

    def __init__(self, lab: Lab, directory: Path, gateways: Gateways, patch: pytest.MonkeyPatch) -> None:
        self.lab, self.directory, self.gateways, self.patch = lab, directory, gateways, patch
        self.cluster: dict[str, Any] = json.loads(lab.kubeconfig.read_text())["clusters"][0]["cluster"]
        self.user: dict[str, Any] = {}
        self.document: dict[str, Any] = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": CONTEXT,
            "clusters": [{"name": "cluster", "cluster": self.cluster}],
            "users": [{"name": "user", "user": self.user}],
            "contexts": [{"name": CONTEXT, "context": {"cluster": "cluster", "user": "user"}}],
        }
        self.path = directory / "config"
        self.secrets: list[str] = []
        self.authority = trustme.CA()
        pods = lab.server.call_between_requests(lambda: lab.cluster.view().pods_of(CONTAINER))
        self.place = pod_exec.ContainerRef(NAMESPACE, pods[0].name, CONTAINER)
        self.requests: list[tuple[str, User]] = []
        """The resource and the authenticated user of each request to the lab."""
        check = lab.server.access.check

        def record(user: User, attributes: RequestAttributes) -> None:
            self.requests.append((attributes.resource, user))
            check(user, attributes)

        patch.setattr(lab.server.access, "check", record)
        patch.setenv("KUBECONFIG", str(self.path))

    def token(self, name: str, token: str = "") -> str:
        """Return a new token of the administrator ``name``."""
        self.secrets.append(token or os.urandom(16).hex())
        self.lab.server.access._users[self.secrets[-1]] = User.with_default_groups(name, [MASTERS])
        return self.secrets[-1]

    def revoke(self, token: str) -> None:
        del self.lab.server.access._users[token]

    def write(self, name: str, content: str | bytes) -> str:
        """Write a file next to the kubeconfig, and return its relative path."""
        (self.directory / name).write_bytes(content.encode() if isinstance(content, str) else content)
        return name

    def save(self) -> None:
        self.path.write_text(json.dumps(self.document))

    def use_plugin(self, script: str = "", **settings: Any) -> None:
        """Configure a plugin that runs ``script`` and then prints the status given to :meth:`plugin_returns`."""
        lines = ["#!/bin/sh", 'here=$(dirname "$0")', 'echo run >>"$here/runs"', script, 'cat "$here/output"']
        (self.directory / self.write("plugin", "\n".join(lines))).chmod(0o755)
        self.user["exec"] = {"apiVersion": PLUGIN_API, "command": "./plugin", "interactiveMode": "Never", **settings}

    def plugin_returns(self, version: str = PLUGIN_API, **status: str) -> None:
        self.write("output", json.dumps({"apiVersion": version, "kind": "ExecCredential", "status": status}))

    @property
    def plugin_runs(self) -> int:
        return len((self.directory / "runs").read_text().split())

    def server_tls(self, name: str = LOOPBACK) -> ssl.SSLContext:
        """Return the TLS settings of a mock server whose certificate is signed by :attr:`authority`."""
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.authority.issue_cert(name).configure_cert(tls)
        self.authority.configure_trust(tls)
        tls.verify_mode = ssl.CERT_OPTIONAL
        return tls

    def use_gateway(self, tls: ssl.SSLContext | None = None, prefix: str = "", **options: Any) -> None:
        port = self.gateways.gateway(tls or self.server_tls(), prefix=prefix, **options)
        self.cluster["server"] = f"https://{LOOPBACK}:{port}{prefix}"
        self.cluster["certificate-authority-data"] = encode(self.authority.cert_pem.bytes())

    def use_legacy_certificates(self) -> None:
        """Use a gateway whose CA and server certificates have no key identifiers."""
        ca_key, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
        ca_name, name = (x509.Name.from_rfc4514_string(f"CN={text}") for text in ("kubernetes", "kube-apiserver"))

        def sign(subject: x509.Name, owner: ec.EllipticCurvePrivateKey, extension: x509.ExtensionType) -> bytes:
            validity = datetime(2018, 1, 1, tzinfo=UTC), datetime(2118, 1, 1, tzinfo=UTC)
            builder = x509.CertificateBuilder(ca_name, subject, owner.public_key(), 1 + (owner is key), *validity)
            certificate = builder.add_extension(extension, critical=True).sign(ca_key, hashes.SHA256())
            return certificate.public_bytes(serialization.Encoding.PEM)

        pem = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        chain = sign(name, key, x509.SubjectAlternativeName([x509.DNSName("kubernetes")])) + key.private_bytes(*pem)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.directory / self.write("server.pem", chain))
        self.use_gateway(tls)
        self.cluster["certificate-authority-data"] = encode(sign(ca_name, ca_key, x509.BasicConstraints(True, None)))
        self.cluster["tls-server-name"] = "kubernetes"

    def certificate(self, name: str) -> tuple[bytes, bytes]:
        """Return a client certificate with the common name ``name``, and its key."""
        issued = self.authority.issue_cert(f"{name}@example.org", common_name=name)
        self.secrets.append(issued.private_key_pem.bytes().decode().splitlines()[1])
        return issued.cert_chain_pems[0].bytes(), issued.private_key_pem.bytes()

    def require_proxy(self) -> None:
        self.cluster |= {"server": f"https://{PROXIED_HOST}:6443", "tls-server-name": "localhost"}

    def connect(self) -> api.ApiServerClient:
        return api.ApiServerClient(api.connect(None, CONTEXT), patience=0.0)

    def read_pod(self, client: api.ApiServerClient) -> None:
        client.read("core", "read_namespaced_pod", self.place.pod, NAMESPACE)

    def run_exec(self, client: api.ApiServerClient) -> pod_exec.ExecResult:
        return pod_exec.run(client, self.place, ["echo", "ok"], 60)

    def observe_ovnswap(self) -> str:
        """Read a pod and run a command in it. Return the identity, or the kind of failure."""
        self._reset()
        try:
            client = self.connect()
            self.read_pod(client)
        except OvnswapError as error:
            self.check_no_secret(str(error))
            return f"fails with exit code {error.exit_code:d}"
        result = self.run_exec(client)
        self.check_no_secret(repr((result, client.connection)))
        if result.has_exec_failed:
            return "reports `exec-failed`"
        assert result.stdout == b"ok\n"
        return self._identity()

    def observe_kubectl(self) -> str:
        """Do the same as :meth:`observe_ovnswap` with kubectl."""
        self._reset()
        # Over a WebSocket, kubectl discards output that arrives before it has created its streams. It sends the input
        # after that, so a command that repeats its input cannot reply too early.
        command = ["kubectl", "--context", CONTEXT, "exec", "-i", "-n", NAMESPACE, self.place.pod, "--", "cat"]
        result = subprocess.run(command, input=b"ok\n", capture_output=True, timeout=120, check=False)
        return self._identity() if (result.returncode, result.stdout) == (0, b"ok\n") else "fails"

    def check_no_secret(self, text: str) -> None:
        assert not [secret for secret in self.secrets if secret in text]

    def _reset(self) -> None:
        self.save()
        self.requests.clear()
        self.gateways.tunnels.clear()

    def _identity(self) -> str:
        rest, execs = ({user for resource, user in self.requests if resource == name} for name in ("pods", "pods/exec"))
        assert rest == execs, "REST requests and exec must have the same identity"
        (user,) = rest
        groups = [group for group in user.groups if group not in (MASTERS, AUTHENTICATED)]
        is_proxied = len(self.gateways.tunnels) >= 2  # One connection for REST requests, and one for exec.
        return user.name + f" in {' and '.join(groups)}" * bool(groups) + ", through the proxy" * is_proxied


@contextmanager
def prepare_setup(lab: Lab, directory: Path, edit: Callable[[Setup], object] = lambda _setup: None) -> Iterator[Setup]:
    """Yield a :class:`Setup` in an environment that is isolated from the user's kubeconfig and proxies."""
    authority = json.loads(lab.kubeconfig.read_text())["clusters"][0]["cluster"]["certificate-authority-data"]
    with (
        pytest.MonkeyPatch.context() as patch,
        closing(Gateways(lab.server.port, base64.b64decode(authority).decode())) as gateways,
    ):
        for name in [name for name in os.environ if name.upper().endswith("_PROXY") or name.startswith("KUBE")]:
            patch.delenv(name)
        patch.setenv("HOME", str(directory))
        patch.setenv("XDG_STATE_HOME", str(directory / "state"))
        setup = Setup(lab, directory, gateways, patch)
        edit(setup)
        setup.save()
        yield setup
