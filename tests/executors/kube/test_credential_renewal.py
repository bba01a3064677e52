"""Tests for credentials that expire or are rotated while ovnswap runs, against the lab's API server."""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")


from harness.errors import ExitCode, OvnswapError, Refused, StepFailed
from harness.executors.kube import api, credentials, executor, kubeconfig
from harness.executors.kube.credentials import MAX_PLUGIN_OUTPUT_BYTES
from tests.support.cli import ovnswap
from tests.support.lab.gateways import LOOPBACK
from tests.support.lab.kubeconfigs import CONTEXT, NAMESPACE, Setup, prepare_setup
from tests.support.lab.session import Lab, start_lab

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def shared_lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with start_lab(tmp_path_factory.mktemp("home"), speed=1.0) as lab:
        yield lab


@pytest.fixture
def setup(shared_lab: Lab, tmp_path: Path) -> Iterator[Setup]:
    with prepare_setup(shared_lab, tmp_path) as prepared_setup:
        yield prepared_setup


def store_in_file(setup: Setup, token: str) -> None:
    setup.user["tokenFile"] = setup.write("token", f"{token}\n")
    setup.save()


def store_in_kubeconfig(setup: Setup, token: str) -> None:
    setup.user["token"] = token
    setup.save()


def store_in_plugin(setup: Setup, token: str, **status: str) -> None:
    setup.use_plugin()
    setup.plugin_returns(token=token, **status)
    setup.save()


def connect_and_revoke(setup: Setup, store: Callable[[Setup, str], None]) -> api.ApiServerClient:
    """Return a client whose token the server no longer accepts."""
    store(setup, token := setup.token("alice"))
    client = setup.connect()
    setup.read_pod(client)
    setup.revoke(token)
    return client


@pytest.mark.parametrize("store", [store_in_file, store_in_kubeconfig, store_in_plugin])
@pytest.mark.parametrize("request_kind", ["read", "patch", "exec"])
def test_request_is_repeated_with_new_token_after_401(
    setup: Setup, store: Callable[[Setup, str], None], request_kind: str
) -> None:
    client = connect_and_revoke(setup, store)
    store(setup, setup.token("rotated"))
    setup.requests.clear()
    if request_kind == "read":
        setup.read_pod(client)
    elif request_kind == "patch":
        api.RemoteObjects(client).patch(
            "Pod", NAMESPACE, setup.place.pod, {"metadata": {"labels": {"a": "b"}}}, dry=True
        )
    else:
        assert setup.run_exec(client).ok
    assert [user.name for _, user in setup.requests] == ["rotated"]


def test_client_certificate_is_renewed_after_401(setup: Setup) -> None:
    def issue(name: str) -> None:
        certificate, key = setup.certificate(name)
        setup.plugin_returns(clientCertificateData=certificate.decode(), clientKeyData=key.decode())

    setup.use_gateway(tokens={"new": setup.token("alice")})
    setup.use_plugin()
    setup.save()
    issue("old")
    client = setup.connect()
    issue("new")
    setup.read_pod(client)
    assert setup.run_exec(client).ok
    assert setup.plugin_runs == 2


def test_concurrent_401s_run_plugin_once(setup: Setup) -> None:
    client = connect_and_revoke(setup, store_in_plugin)
    store_in_plugin(setup, setup.token("alice"))
    with ThreadPoolExecutor(4) as pool:
        assert all(result.ok for result in pool.map(setup.run_exec, [client] * 4))
    assert setup.plugin_runs == 2


def test_plugin_output_is_cached_until_it_expires(setup: Setup, monkeypatch: pytest.MonkeyPatch) -> None:
    now = [time.time()]
    monkeypatch.setattr(credentials, "time", SimpleNamespace(time=lambda: now[0]))
    expiry = datetime.fromtimestamp(now[0] + 60, UTC).isoformat()
    store_in_plugin(setup, setup.token("alice"), expirationTimestamp=expiry)
    client = setup.connect()
    for _ in range(3):
        setup.read_pod(client)
    assert setup.plugin_runs == 1
    now[0] += 61
    setup.read_pod(client)
    assert setup.plugin_runs == 2


def test_token_file_is_read_again_every_minute_and_may_be_briefly_empty(
    setup: Setup, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = [0.0]
    monkeypatch.setattr(credentials, "time", SimpleNamespace(time=lambda: now[0]))
    store_in_file(setup, setup.token("first"))
    client = setup.connect()
    for content in ("", setup.token("second")):
        store_in_file(setup, content)
        now[0] += credentials.TOKEN_FILE_LIFETIME
        setup.read_pod(client)
    assert [user.name for _, user in setup.requests] == ["first", "second"]


@pytest.mark.parametrize(("changed", "error"), [(False, Refused), (True, StepFailed)])
def test_failed_renewal_is_reported_without_credential(setup: Setup, changed: bool, error: type[OvnswapError]) -> None:
    client = connect_and_revoke(setup, store_in_plugin)
    client.has_sent_change = changed
    setup.use_plugin('cat "$here/output"; exit 7')
    with pytest.raises(error, match="exit code 7") as raised:
        setup.read_pod(client)
    result = setup.run_exec(client)
    assert (result.has_exec_failed, result.is_outcome_unknown) == (True, False)
    setup.check_no_secret(f"{raised.value} {result}")


def test_plugin_output_above_limit_is_refused(setup: Setup) -> None:
    store_in_plugin(setup, setup.token("alice"))
    setup.use_plugin(f"yes '' | head -c {MAX_PLUGIN_OUTPUT_BYTES}")  # JSON may start with white space.
    setup.save()
    with pytest.raises(OvnswapError, match="1 MiB"):
        setup.read_pod(setup.connect())


def test_renewal_ignores_kubeconfig_whose_impersonation_has_changed(setup: Setup) -> None:
    client = connect_and_revoke(setup, store_in_kubeconfig)
    setup.user["as"] = "viewer"
    store_in_kubeconfig(setup, setup.token("administrator"))
    setup.requests.clear()
    with pytest.raises(Refused):
        setup.read_pod(client)
    assert setup.requests == []


def test_service_account_token_is_renewed_in_cluster(setup: Setup, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(kubeconfig, "SERVICE_ACCOUNT", setup.directory)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(setup.lab.server.port))
    setup.write("ca.crt", setup.lab.kubeconfig.with_suffix(".crt").read_bytes())
    setup.write("token", "revoked")
    client = api.ApiServerClient(api.connect(None, kubeconfig.IN_CLUSTER), patience=0.0)
    setup.write("token", setup.token("pod"))
    assert setup.run_exec(client).ok


def test_apply_survives_token_rotation_and_records_no_credential(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The token is rotated before the backup of nb. It is revoked before the backup of sb, which stops the run."""
    backup = executor.KubernetesExecutor.backup
    with prepare_setup(lab, tmp_path) as setup:
        setup.secrets.append("proxy-password")
        port = setup.gateways.http_proxy("carol:proxy-password")
        setup.cluster["proxy-url"] = f"http://carol:proxy-password@{LOOPBACK}:{port}"
        tokens = [setup.token("alice")]
        store_in_plugin(setup, tokens[0])

        def revoke_and_back_up(*arguments: Any) -> object:
            setup.revoke(tokens[-1])
            if len(tokens) == 1:
                tokens.append(setup.token("alice"))
                setup.plugin_returns(token=tokens[-1])
            return backup(*arguments)

        monkeypatch.setattr(executor.KubernetesExecutor, "backup", revoke_and_back_up)
        cluster = ("--backend", "kube", "--context", CONTEXT, "--allow-cluster", lab.server.cluster_uid())
        result = ovnswap("apply", "remove", lab.cluster.spec.node_names()[2], *cluster, "--yes", "--no-write-probe")
        assert result.exit_code in (ExitCode.REFUSED, ExitCode.NEEDS_ATTENTION), result.output
        records = [path for path in (tmp_path / "state").rglob("*") if path.is_file()]
        assert {".jsonl", ".backup"} <= {path.suffix for path in records}
        setup.check_no_secret("".join([result.output, *(path.read_text(errors="replace") for path in records)]))
