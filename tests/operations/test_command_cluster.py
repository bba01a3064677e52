"""The cluster that kubectl and helm reach in a command step."""

import base64
import json
import os
import ssl
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace

import pytest
import trustme

from harness.errors import ExitCode
from harness.executors.kube import api, kubeconfig
from harness.operations.custom.local_commands import allow_commands
from harness.procedures import steps
from tests.support import api_server, team_procedures
from tests.support.lab.real_kubernetes import INSTALL_DIR
from tests.support.views import C

pytestmark = pytest.mark.slow

RUN_SERVER, OTHER_SERVER = "http://127.0.0.1:1", "http://127.0.0.1:2"
YES = ("--yes", "--no-write-probe")


def using(function):
    return ("--procedure", f"{team_procedures.__name__}:{function}")


@pytest.fixture(autouse=True)
def _isolate_shell(tmp_path, monkeypatch):
    for name in list(os.environ):
        if name.startswith(("HELM_", "KUBERNETES_")):
            monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("TEAM_LOG", str(tmp_path / "log"))
    monkeypatch.setenv("KUBECONFIG", str(api_server.kubeconfig(tmp_path / "shell", OTHER_SERVER, "staging")))
    monkeypatch.setattr(kubeconfig, "SERVICE_ACCOUNT", tmp_path / "account")


def prepare(connection, *commands):
    """Return the command runner for ``connection``, and the list that receives its messages."""
    lock, installation, messages = SimpleNamespace(check=lambda: None), SimpleNamespace(uid="real"), []
    cluster = SimpleNamespace(api=api.ApiServerClient(connection), lock=lock, installation=installation)
    allow_commands(cluster, SimpleNamespace(steps=commands), messages.append, has_consent=True, has_started=True)
    return getattr(cluster, "command_runner", None), messages


def run_in_cluster(connection, *arguments):
    runner, messages = prepare(connection, steps.RunCommand("query", arguments))
    process = runner.start("query", arguments, 60, use_run_cluster=True)
    while process.poll() is None:
        pass
    process.close()
    return [message.removeprefix("  | ") for message in messages]


@pytest.fixture
def server(tmp_path):
    """Serve HTTPS on loopback, and record each request's path and credential. ``account`` has the CA and a token."""
    requests, authority = [], trustme.CA()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append((self.path, self.headers["Authorization"]))
            body = b'{"major": "1", "minor": "33"}' if self.path.startswith("/version") else b'{"items": []}'
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    (account := tmp_path / "account").mkdir()
    (account / "token").write_text("run-token")
    authority.cert_pem.write_to_path(account / "ca.crt")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    with HTTPServer(("127.0.0.1", 0), Handler) as http:
        http.socket = context.wrap_socket(http.socket, server_side=True)
        threading.Thread(target=http.serve_forever, args=(0.02,)).start()
        yield SimpleNamespace(port=http.server_port, requests=requests, account=account)
        http.shutdown()


def connect_with(server, user):
    """Connect through a kubeconfig with relative paths, whose current context is not the run's."""
    cluster = {"server": f"https://127.0.0.1:{server.port}", "certificate-authority": "ca.crt"}
    config = {
        "current-context": "staging",
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": user}],
        "contexts": [{"name": "prod", "context": {"cluster": "c", "user": "u", "namespace": "team"}}],
    }
    (path := server.account / "config").write_text(json.dumps(config))
    return api.connect(path, "prod")


@pytest.mark.parametrize("source", ["token file", "plugin", "oidc", "pod"])
@pytest.mark.needs_api_server  # ci/kubernetes.sh also downloads these clients.
@pytest.mark.parametrize("command", ["bin/kubectl get --raw /api/v1/secrets", "clients/newest/bin/helm list"])
def test_program_reaches_run_cluster_with_its_credentials(server, monkeypatch, command, source):
    program, *arguments = command.split()
    if not (INSTALL_DIR / program).exists():
        pytest.skip(f"{program} is not installed: run ci/kubernetes.sh")
    monkeypatch.setenv("HELM_KUBECONTEXT", "staging")
    monkeypatch.setenv("HELM_KUBEAPISERVER", OTHER_SERVER)
    monkeypatch.setenv("HELM_KUBETOKEN", "staging-token")
    token, version = "run-token", "client.authentication.k8s.io/v1"
    if source == "pod":
        monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
        monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(server.port))
        connection = api.connect(None, kubeconfig.IN_CLUSTER)
    elif source == "plugin":
        reply = json.dumps({"apiVersion": version, "kind": "ExecCredential", "status": {"token": token}})
        (plugin := server.account / "login").write_text(f"#!/bin/sh\necho '{reply}'\n")
        plugin.chmod(0o700)
        settings = {"apiVersion": version, "command": "./login", "interactiveMode": "Never"}
        connection = connect_with(server, {"exec": settings})
    elif source == "oidc":
        token = f"""head.{base64.urlsafe_b64encode(b'{"exp": 99999999999}').decode().rstrip("=")}.signature"""
        connection = connect_with(server, {"auth-provider": {"name": "oidc", "config": {"id-token": token}}})
    else:
        connection = connect_with(server, {"tokenFile": "token"})

    output = run_in_cluster(connection, str(INSTALL_DIR / program), *arguments)

    assert {credential for path, credential in server.requests if "/secrets" in path} == {f"Bearer {token}"}, output


def test_kubeconfig_is_private_and_in_memory_and_ignores_later_edit(server):
    connection = connect_with(server, {"token": "run-token"})
    api_server.kubeconfig(server.account / "config", OTHER_SERVER, "prod")

    script = 'echo "$KUBECONFIG"; stat -Lc "%a %h" "$KUBECONFIG"; cat "$KUBECONFIG"'
    path, mode_and_links, content = run_in_cluster(connection, "sh", "-c", script)

    config = json.loads(content)
    assert (mode_and_links, os.path.exists(path)) == ("600 0", False)
    assert config["clusters"][0]["cluster"]["server"] == connection.server
    assert config["contexts"][0]["context"]["namespace"] == "team"


def test_kubeconfig_is_private_and_removed_on_system_without_nameless_files(server, monkeypatch):
    connection = connect_with(server, {"token": "run-token"})
    monkeypatch.setattr("sys.platform", "darwin")

    script = 'echo "$KUBECONFIG"; stat -c "%a %h" "$KUBECONFIG"; cat "$KUBECONFIG"'
    path, mode_and_links, content = run_in_cluster(connection, "sh", "-c", script)

    assert (mode_and_links, os.path.exists(path)) == ("600 1", False)
    assert json.loads(content)["clusters"][0]["cluster"]["server"] == connection.server


@pytest.mark.parametrize("action", ["resume", "abort"])
def test_commands_select_their_cluster_after_interruption(operators, tmp_path, monkeypatch, action):
    def command(word, _node="", **options):
        script = 'echo "$0" $(grep -o "127.0.0.1:[12]" "$KUBECONFIG") >>"$TEAM_LOG"'
        if word == "check":
            options["use_run_cluster"] = False
        return steps.RunCommand(word, ["sh", "-c", script, word], **options)

    monkeypatch.setattr(team_procedures, "command", command)
    operators.killed_at("inventory", "apply", "remove", C, *using("remove"), *YES)

    result = operators.type(action, *using("remove"), *YES)

    assert result.exit_code == ExitCode.OK, result.output
    lines = (tmp_path / "log").read_text().splitlines()
    assert [*lines[:2], lines[-1]] == ["silence 127.0.0.1:1", "check 127.0.0.1:2", "unsilence 127.0.0.1:1"]
