"""Tests for reading a kubeconfig, selecting its proxy, and keeping its credentials out of errors."""

import importlib.util
import json
import os
import ssl
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from harness.errors import BadInput, Refused
from harness.executors.kube import api, credentials, kubeconfig, pod_exec, redaction, tls, transport
from harness.executors.kube.credentials import Credential, Credentials
from tests.support.api_server import api_server, status

SECRET = "c2VjcmV0LXRva2Vu"
SERVER = "https://127.0.0.1:6443"  # No test connects to it.
PLUGIN = {"apiVersion": credentials.API_VERSIONS[0], "command": "echo", "args": [SECRET]}


@pytest.fixture(autouse=True)
def _isolate(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in [name for name in os.environ if name.upper().endswith("_PROXY") or name.startswith("KUBE")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(redaction, "_secrets", set())


def write(directory: Path, user: dict[str, Any], cluster: dict[str, Any] | None = None) -> Path:
    document = {
        "clusters": [{"name": "c", "cluster": {"server": SERVER, **(cluster or {})}}],
        "users": [{"name": "u", "user": user}],
        "contexts": [{"name": "prod", "context": {"cluster": "c", "user": "u"}}],
    }
    (directory / "config").write_text(json.dumps(document, indent="\t"))
    return directory / "config"


@pytest.mark.parametrize(
    ("user", "cluster"),
    [
        ({"token": f"{SECRET}\nmore"}, {}),
        ({"token": [SECRET]}, {}),
        ({"token": SECRET, "username": "alice"}, {}),
        ({"tokenFile": SECRET}, {}),
        ({"client-certificate-data": SECRET}, {}),
        ({"client-certificate-data": SECRET, "client-key-data": SECRET}, {}),
        ({"client-certificate-data": f"{SECRET}!"}, {}),
        ({"as": "bob\r\nX-Other: value"}, {}),
        ({"as": "bob", "as-groups": "ops"}, {}),
        ({"auth-provider": {"name": "gcp", "config": {"access-token": SECRET}}}, {}),
        ({"exec": PLUGIN}, {}),
        ({"exec": {**PLUGIN, "apiVersion": "client.authentication.k8s.io/v1alpha1"}}, {}),
        ({"exec": {**PLUGIN, "env": [{"name": "a=b", "value": SECRET}]}}, {}),
        ({}, {"server": "127.0.0.1:6443"}),
        ({}, {"server": f"https://alice:{SECRET}@127.0.0.1"}),
        ({}, {"certificate-authority-data": SECRET}),
        ({}, {"insecure-skip-tls-verify": "false"}),
        ({}, {"proxy-url": f"ftp://alice:{SECRET}@127.0.0.1"}),
        ({}, {"proxy-url": f"http://alice:{SECRET}/x@127.0.0.1"}),
        ({}, {"proxy-url": f"http://{SECRET}:1/x@127.0.0.1"}),
        ({"as": "bob"}, {"server": "http://127.0.0.1:8001", "proxy-url": f"http://alice:{SECRET}@127.0.0.1"}),
    ],
)
def test_connect_rejects_invalid_entry_without_quoting_it(
    tmp_path: Path, user: dict[str, Any], cluster: dict[str, Any]
) -> None:
    with pytest.raises(BadInput) as raised:
        api.connect(write(tmp_path, user, cluster), "prod")
    assert SECRET.lower() not in str(raised.value).lower()


@pytest.mark.parametrize(
    "text",
    [
        f'users:\n- user:\n    token: "{SECRET}',
        f"token: *{SECRET}",
        SECRET,
        f"users: {SECRET}",
        "contexts: [{name: prod}, {name: prod}]",
        "contexts: [{name: prod, context: {cluster: missing}}]",
        f"contexts: [{{name: prod, context: {{cluster: c, user: x}}}}]\nclusters: [{{name: c, cluster: {{server: '{SERVER}'}}}}]",  # noqa: E501
        "\udcff\0",
    ],
)
def test_connect_rejects_invalid_file_without_quoting_it(tmp_path: Path, text: str) -> None:
    (tmp_path / "config").write_text(text, errors="surrogateescape")
    with pytest.raises(BadInput) as raised:
        api.connect(tmp_path / "config", "prod")
    assert SECRET not in str(raised.value)


@pytest.mark.parametrize("context", ["prod", kubeconfig.IN_CLUSTER])
def test_connect_fails_without_kubeconfig_or_service_account(context: str) -> None:
    with pytest.raises(BadInput):
        api.connect(None, context)


def test_connect_refuses_socks_proxy_without_pysocks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(importlib.util, "find_spec", lambda _name: None)
    with pytest.raises(BadInput, match="PySocks"):
        api.connect(write(tmp_path, {}, {"proxy-url": "socks5://127.0.0.1"}), "prod")


def test_connect_refuses_oidc_refresh_without_kubectl(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(BadInput, match="kubectl"):
        api.connect(write(tmp_path, {"auth-provider": {"name": "oidc", "config": {"refresh-token": SECRET}}}), "prod")


def test_impersonation_includes_uid_and_escaped_extra_keys(tmp_path: Path) -> None:
    user = {"as": "bob", "as-uid": "7", "as-groups": ["a,b"], "as-user-extra": {"example.org/scope": ["x", "y"]}}
    assert kubeconfig.load(write(tmp_path, user), "prod").impersonation == (
        ("Impersonate-User", "bob"),
        ("Impersonate-Uid", "7"),
        ("Impersonate-Group", "a,b"),
        ("Impersonate-Extra-example.org%2Fscope", "x"),
        ("Impersonate-Extra-example.org%2Fscope", "y"),
    )


@pytest.mark.parametrize(("server", "header"), [(SERVER, "Basic YTpi"), ("http://127.0.0.1:8001", "")])
def test_credentials_are_used_only_with_tls(tmp_path: Path, server: str, header: str) -> None:
    context = kubeconfig.load(write(tmp_path, {"username": "a", "password": "b"}, {"server": server}), "prod")
    assert Credentials(context).get().authorization == header


def test_tls_verifies_chain_and_name_without_strict_mode(tmp_path: Path) -> None:
    settings = tls.create_context(kubeconfig.load(write(tmp_path, {}), "prod"), Credential())
    assert (settings.verify_mode, settings.check_hostname) == (ssl.CERT_REQUIRED, True)
    assert not settings.verify_flags & ssl.VERIFY_X509_STRICT


@pytest.mark.parametrize(
    ("no_proxy", "host", "is_proxied"),
    [
        ("", "api.example.org", True),
        ("*", "api.example.org", False),
        ("other.org, EXAMPLE.org", "api.example.org", False),
        ("example.org", "example.org", False),
        ("example.org", "myexample.org", True),
        (".example.org", "example.org", True),
        ("*.example.org", "api.example.org", False),
        ("example.org:6443", "api.example.org", False),
        ("example.org:443", "api.example.org", True),
        ("192.0.2.0/24", "192.0.2.7", False),
        ("192.0.2.0/30,example.org", "192.0.2.7", True),
        ("192.0.2.7:6443", "192.0.2.7", False),
        ("2001:db8::/32", "[2001:db8::1]", False),
        ("[2001:db8::1]:6443", "[2001:db8::1]", False),
        ("", "localhost", False),
        ("", "[::1]", False),
    ],
)
def test_environment_proxy_honors_no_proxy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, no_proxy: str, host: str, is_proxied: bool
) -> None:
    monkeypatch.setenv("https_proxy", "127.0.0.1:3128")
    monkeypatch.setenv("NO_PROXY", no_proxy)
    selected = transport.select_proxy(kubeconfig.load(write(tmp_path, {}, {"server": f"https://{host}:6443"}), "prod"))
    assert selected == (transport.Proxy("http", "127.0.0.1:3128") if is_proxied else None)


def test_credential_is_redacted_if_server_echoes_it(tmp_path: Path) -> None:
    api.connect(write(tmp_path, {"token": SECRET}), "prod")
    with api_server() as server:
        echo = status(403, "x" * 285 + SECRET)  # The token crosses the limit at which messages are truncated.
        server.answers = {("GET", path): echo for path in ("/version", "/api/v1/namespaces/ns/pods/pod/exec")}
        client = api.ApiServerClient(api.connect(write(tmp_path, {}, {"server": server.url}), "prod"), patience=0.0)
        with pytest.raises(Refused) as raised:
            client.read("version", "get_code")
        result = pod_exec.run(client, pod_exec.ContainerRef("ns", "pod", "box"), ["true"], 60)
    for text in (str(raised.value), result.error):
        assert "[redacted]" in text
        assert SECRET[:8] not in text
