"""Compare kubectl and ovnswap on many forms of kubeconfig.

For each form, the client reads a pod and runs a command in it. A result such as "alice" is the identity that the API
server authenticated for both requests. The server is the lab's API server, behind mock proxies and gateways on
loopback, so these tests cover no real identity provider, proxy or gateway.

The clients differ in one form. If a gateway supports SPDY but not WebSocket, kubectl works and ovnswap reports
``exec-failed``.
"""

import base64
import json
import os
import shutil
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from importlib.util import find_spec
from pathlib import Path
from urllib.parse import quote

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from harness.emulator.server.rbac import MASTERS
from harness.errors import ExitCode
from tests.support.cli import ovnswap
from tests.support.lab.gateways import LOOPBACK
from tests.support.lab.kubeconfigs import CONTEXT, PLUGIN_API, PROXIED_HOST, Setup, encode, prepare_setup
from tests.support.lab.session import Lab, needs_kubectl, start_lab

PASSWORD = "p@ss:w/rd-of-the-proxy"
LOGIN = f"carol:{quote(PASSWORD, safe='')}@"
PROXIED = "alice, through the proxy"
FAILED, INVALID, REFUSED = (f"fails with exit code {code}" for code in (1, 2, 3))

Edit = Callable[[Setup], object]


@dataclass(frozen=True)
class Form:
    """A kubeconfig form, and the expected result with ovnswap. ``edit`` starts from a kubeconfig with alice's token."""

    title: str
    expected: str
    edit: Edit

    def apply(self, setup: Setup) -> None:
        setup.user["token"] = setup.token("alice")
        setup.secrets += [PASSWORD, quote(PASSWORD, safe="")]
        self.edit(setup)


FORMS: dict[str, Form] = {}


def form(title: str, expected: str = "alice") -> Callable[[Edit], Edit]:
    def register(edit: Edit) -> Edit:
        FORMS[edit.__name__] = Form(title, expected, edit)
        return edit

    return register


@form("`token`")
def token(_setup: Setup) -> None:
    pass


@form("`token` that the server rejects", REFUSED)
def revoked_token(setup: Setup) -> None:
    setup.revoke(setup.user["token"])


@form("`tokenFile` with a relative path and a final newline")
def token_file(setup: Setup) -> None:
    setup.user["tokenFile"] = setup.write("token", setup.user.pop("token") + "\n")


@form("`tokenFile` with two lines", INVALID)
def token_file_with_two_lines(setup: Setup) -> None:
    setup.user["tokenFile"] = setup.write("token", setup.user.pop("token") + "\nmore\n")


@form("`token` of alice and `tokenFile` of bob", "bob")
def token_and_token_file(setup: Setup) -> None:
    setup.user["tokenFile"] = setup.write("token", setup.token("bob"))


@form("`client-certificate-data` and `client-key-data`")
def certificate_data(setup: Setup) -> None:
    setup.use_gateway(tokens={"alice": setup.user.pop("token")})
    certificate, key = setup.certificate("alice")
    setup.user |= {"client-certificate-data": encode(certificate), "client-key-data": encode(key)}


@form("`client-certificate`, `client-key` and `certificate-authority` as files")
def certificate_files(setup: Setup) -> None:
    setup.use_gateway(tokens={"alice": setup.user.pop("token")})
    certificate, key = setup.certificate("alice")
    setup.user |= {"client-certificate": setup.write("tls.crt", certificate), "client-key": setup.write("tls.key", key)}
    authority = base64.b64decode(setup.cluster.pop("certificate-authority-data"))
    setup.cluster["certificate-authority"] = setup.write("ca.crt", "# Société\n".encode() + authority)


@form("`exec` plugin that returns a token")
def plugin_token(setup: Setup) -> None:
    setup.use_plugin()
    setup.plugin_returns(token=setup.user.pop("token"), expirationTimestamp="2099-01-01T00:00:00.123456789Z")


@form("`exec` plugin that returns a client certificate")
def plugin_certificate(setup: Setup) -> None:
    setup.use_gateway(tokens={"alice": setup.user.pop("token")})
    certificate, key = setup.certificate("alice")
    setup.use_plugin()
    setup.plugin_returns(clientCertificateData=certificate.decode(), clientKeyData=key.decode())


@form("`exec` plugin (v1beta1) with `args`, `env` and `provideClusterInfo`")
def plugin_with_input(setup: Setup) -> None:
    version = f"{PLUGIN_API}beta1"
    script = (
        f'[ "$1/$REGION" = "a b/eu" ] && echo "$KUBERNETES_EXEC_INFO" | grep -qF {setup.cluster["server"]} || exit 1'
    )
    variables = [{"name": "REGION", "value": "eu"}]
    setup.use_plugin(script, apiVersion=version, args=["a b"], env=variables, provideClusterInfo=True)
    setup.plugin_returns(version, token=setup.user.pop("token"))


@form("`token` of alice and `exec` plugin of bob")
def token_and_plugin(setup: Setup) -> None:
    setup.use_plugin()
    setup.plugin_returns(token=setup.token("bob"))


@form("`exec` plugin that fails", INVALID)
def failing_plugin(setup: Setup) -> None:
    setup.use_plugin('echo "$1"; exit 1', args=[setup.user.pop("token")])


@form("`exec` plugin with invalid output", INVALID)
def plugin_with_invalid_output(setup: Setup) -> None:
    setup.use_plugin()
    setup.write("output", setup.user.pop("token"))


@form("`exec` plugin that is not installed", INVALID)
def missing_plugin(setup: Setup) -> None:
    setup.use_plugin(command="./missing", args=[setup.user.pop("token")])


def _jwt(expires: int) -> str:
    parts = (json.dumps(part).encode() for part in ({"alg": "none"}, {"exp": expires}, "signature"))
    return ".".join(base64.urlsafe_b64encode(part).decode().rstrip("=") for part in parts)


@form("`auth-provider: oidc` with an expired ID token")
def oidc(setup: Setup) -> None:
    del setup.user["token"]
    issuer = f"http://{LOOPBACK}:{setup.gateways.identity_provider(setup.token('alice', _jwt(2**32)))}"
    config = {"idp-issuer-url": issuer, "client-id": "kubectl", "id-token": _jwt(1), "refresh-token": "first"}
    setup.user["auth-provider"] = {"name": "oidc", "config": config}


@form("`as: bob` with two `as-groups`", "bob in ops and sre")
def impersonation(setup: Setup) -> None:
    setup.user |= {"as": "bob", "as-groups": ["ops", "sre", MASTERS]}


@form("`as` with a non-ASCII name", "zoë")
def non_ascii_impersonation(setup: Setup) -> None:
    setup.user |= {"as": "zoë", "as-groups": [MASTERS]}


@form("`as: viewer`, a user without permissions", REFUSED)
def impersonation_without_rights(setup: Setup) -> None:
    setup.user["as"] = "viewer"


@form("`as-groups` without `as`", INVALID)
def groups_without_user(setup: Setup) -> None:
    setup.user["as-groups"] = ["ops"]


@form("no `current-context`")
def no_current_context(setup: Setup) -> None:
    del setup.document["current-context"]


@form("`current-context` that names a deleted context")
def deleted_current_context(setup: Setup) -> None:
    setup.document["current-context"] = "deleted"


@form("`KUBECONFIG` with a missing file, an empty file, and the user defined in two files")
def merged_files(setup: Setup) -> None:
    setup.write("empty", "")
    setup.write("later", json.dumps({"users": [{"name": "user", "user": {"token": setup.token("bob")}}]}))
    files = (str(setup.directory / name) for name in ("missing", "empty", "config", "later"))
    setup.patch.setenv("KUBECONFIG", os.pathsep.join(files))


@form("`proxy-url: http://`", PROXIED)
def http_proxy(setup: Setup) -> None:
    setup.cluster["proxy-url"] = f"http://{LOOPBACK}:{setup.gateways.http_proxy()}"


@form("`proxy-url: http://` with a password", PROXIED)
def http_proxy_with_password(setup: Setup) -> None:
    setup.cluster["proxy-url"] = f"http://{LOGIN}{LOOPBACK}:{setup.gateways.http_proxy(f'carol:{PASSWORD}')}"


@form("`proxy-url: http://` with a wrong password", FAILED)
def http_proxy_with_wrong_password(setup: Setup) -> None:
    setup.cluster["proxy-url"] = f"http://{LOGIN}{LOOPBACK}:{setup.gateways.http_proxy('carol:other')}"


@form("`proxy-url: https://`", PROXIED)
def https_proxy(setup: Setup) -> None:
    setup.cluster["proxy-url"] = f"https://{LOOPBACK}:{setup.gateways.http_proxy(tls=setup.server_tls())}"
    authorities = base64.b64decode(setup.cluster["certificate-authority-data"]) + setup.authority.cert_pem.bytes()
    setup.cluster["certificate-authority-data"] = encode(authorities)


@form("`proxy-url: socks5://`, with a server name that only the proxy resolves", PROXIED)
def socks_proxy(setup: Setup) -> None:
    setup.require_proxy()
    setup.cluster["proxy-url"] = f"socks5://{LOOPBACK}:{setup.gateways.socks_proxy()}"


@form("`proxy-url: socks5://` with a password", PROXIED)
def socks_proxy_with_password(setup: Setup) -> None:
    setup.cluster["proxy-url"] = f"socks5://{LOGIN}{LOOPBACK}:{setup.gateways.socks_proxy(f'carol:{PASSWORD}')}"


@form("`proxy-url` and a matching `NO_PROXY`", PROXIED)
def proxy_url_with_no_proxy(setup: Setup) -> None:
    http_proxy(setup)
    setup.patch.setenv("NO_PROXY", LOOPBACK)


@form("`proxy-url` and impersonation", "bob in ops and sre, through the proxy")
def proxy_with_impersonation(setup: Setup) -> None:
    http_proxy(setup)
    impersonation(setup)


@form("`HTTPS_PROXY` with a password", PROXIED)
def environment_proxy(setup: Setup) -> None:
    setup.require_proxy()
    setup.patch.setenv("HTTPS_PROXY", f"http://{LOGIN}{LOOPBACK}:{setup.gateways.http_proxy(f'carol:{PASSWORD}')}")


@form("`HTTPS_PROXY` and a server on loopback")
def environment_proxy_for_loopback(setup: Setup) -> None:
    setup.patch.setenv("HTTPS_PROXY", f"http://{LOOPBACK}:{setup.gateways.http_proxy()}")


@form("certificates without key identifiers, and `tls-server-name`")
def legacy_certificates(setup: Setup) -> None:
    setup.use_legacy_certificates()


@form("server certificate from another CA", FAILED)
def unknown_authority(setup: Setup) -> None:
    setup.cluster["certificate-authority-data"] = encode(setup.authority.cert_pem.bytes())


@form("server certificate for another name", FAILED)
def wrong_server_name(setup: Setup) -> None:
    setup.use_gateway(setup.server_tls("other.example.org"))


@form("`insecure-skip-tls-verify`")
def insecure(setup: Setup) -> None:
    del setup.cluster["certificate-authority-data"]
    setup.cluster["insecure-skip-tls-verify"] = True


@form("`server` with a path")
def path_prefix(setup: Setup) -> None:
    setup.use_gateway(prefix="/k8s/clusters/c-1")


@form("gateway that supports SPDY but not WebSocket", "reports `exec-failed`")
def no_websocket(setup: Setup) -> None:
    setup.use_gateway(websocket=False)


pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::urllib3.exceptions.InsecureRequestWarning")]
needs_socks = pytest.mark.skipif(find_spec("socks") is None, reason="PySocks is missing: pip install 'ovnswap[kube]'")


@pytest.fixture(scope="module")
def shared_lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with start_lab(tmp_path_factory.mktemp("home"), speed=1.0) as lab:
        yield lab


def list_markers(name: str) -> list[pytest.MarkDecorator]:
    if name == "oidc":
        return [pytest.mark.needs_system]
    return [needs_socks] if "socks" in name else []


@pytest.mark.parametrize("name", [pytest.param(name, marks=list_markers(name)) for name in FORMS])
def test_ovnswap_uses_expected_identity_or_fails_without_showing_credential(
    shared_lab: Lab, tmp_path: Path, name: str
) -> None:
    if name == "oidc" and shutil.which("kubectl") is None:
        pytest.skip("kubectl refreshes OIDC tokens, and it is not installed")
    with prepare_setup(shared_lab, tmp_path, FORMS[name].apply) as setup:
        assert setup.observe_ovnswap() == FORMS[name].expected
        if PROXIED_HOST in setup.cluster["server"]:
            assert set(setup.gateways.tunnels) == {PROXIED_HOST}


def test_apply_changes_nothing_if_impersonated_user_lacks_permissions(shared_lab: Lab, tmp_path: Path) -> None:
    with prepare_setup(shared_lab, tmp_path, FORMS["impersonation_without_rights"].apply) as setup:
        cluster = ("--backend", "kube", "--context", CONTEXT, "--allow-cluster", shared_lab.server.cluster_uid())
        result = ovnswap("apply", "remove", shared_lab.cluster.spec.node_names()[2], *cluster, "--yes")
        assert result.exit_code == ExitCode.REFUSED
        assert {user.name for resource, user in setup.requests if resource != "users"} == {"viewer"}
        setup.check_no_secret(result.output)


def test_status_reports_exec_failed_if_gateway_blocks_websocket(shared_lab: Lab, tmp_path: Path) -> None:
    with prepare_setup(shared_lab, tmp_path, FORMS["no_websocket"].apply):
        cluster = ("--backend", "kube", "--context", CONTEXT, "--allow-cluster", shared_lab.server.cluster_uid())
        (finding,) = json.loads(ovnswap("status", *cluster, "-o", "json").stdout)["findings"]
    assert finding["id"] == "exec-failed"
    assert "this gateway does not support WebSocket" in finding["why"]


@needs_kubectl
@needs_socks
def test_ovnswap_matches_kubectl_unless_gateway_blocks_websocket(shared_lab: Lab, tmp_path: Path) -> None:
    for name, case in FORMS.items():
        (tmp_path / name).mkdir()
        with prepare_setup(shared_lab, tmp_path / name, case.apply) as setup:
            kubectl_result, ovnswap_result = setup.observe_kubectl(), setup.observe_ovnswap()
        assert ovnswap_result == case.expected, case.title
        if name == "no_websocket":
            assert kubectl_result == "alice"
        else:
            assert kubectl_result == ("fails" if ovnswap_result.startswith("fails") else ovnswap_result), case.title
