"""Compatibility tests for real kubectl, Helm, k9s and controllers against a lab. ``pytest -s`` prints a table."""

import json
import os
import pty
import select
import subprocess
import sys
import termios
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from ci.tiers import mark_cases
from tests.support.lab import real_kubernetes
from tests.support.lab.real_kubernetes import INSTALL_DIR
from tests.support.lab.session import SPEC, Lab, start_lab

CONTAINER = {"name": "a", "image": "a:1", "env": [{"name": "A", "value": "1"}]}
WEB_DEPLOYMENT = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "web"},
    "spec": {
        "selector": {"matchLabels": {"app": "web"}},
        "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [CONTAINER]}},
    },
}
KUBECTL = {
    "apply": ("apply -f web.json", "deployment.apps/web created"),
    "apply again": ("apply -f web.json", "deployment.apps/web unchanged"),
    "unknown field": ("apply -f misspelt.json", "unknown field"),
    "dry run": ("apply --dry-run=server -f other.json", "configured (server dry run)"),
    "server-side": ("apply --server-side --field-manager=me -f other.json", "Apply failed with 1 conflict"),
    "rollout": ("rollout status deploy web", "successfully rolled out"),
    "explain": ("explain deploy.spec.replicas", "replicas <integer>"),
    "can-i": ("auth can-i delete nodes --as=anna", "no\n"),
    "exec": ("-n kube-system exec deploy/ovn-central -- ls /etc/ovn", "ovnnb_db.db"),
    "delete": ("delete -f web.json", '"web" deleted'),
}
HELM = {
    "install": ("install web . --wait", "STATUS: deployed"),
    "upgrade": ("upgrade web . --wait --set image=a:2", "REVISION: 2"),
    "wrong value": ("upgrade web . --set image=", "image: Required value"),
    "rollback": ("rollback web 1 --wait", "Rollback was a success"),
    "uninstall": ("uninstall web", 'release "web" uninstalled'),
}
CLIENTS = {
    "kubectl 1.20": ("clients/oldest/bin/kubectl", KUBECTL),
    "kubectl 1.29": ("clients/middle/bin/kubectl", KUBECTL),
    "kubectl 1.34": ("bin/kubectl", KUBECTL),
    "Helm 3": ("clients/oldest/bin/helm", HELM),
    "Helm 4": ("clients/newest/bin/helm", HELM),
}
OPERATOR = """
import kopf

@kopf.on.create("configmaps", labels={"kopf": "yes"})
def made(patch, body, **_):
    patch.metadata.labels["seen"] = "yes"
    kopf.info(body, reason="Seen", message="seen")

@kopf.on.update("configmaps", labels={"kopf": "yes"}, field="data")
def changed(new, patch, **_):
    patch.metadata.labels["now"] = new["a"]

@kopf.on.delete("configmaps", labels={"kopf": "yes"})
def going(**_):
    pass
"""
GET_CENTRAL_ENV = "-n kube-system get deploy ovn-central -o jsonpath={.spec.template.spec.containers[0].env}"
CONTROLLERS = {
    "kopf": {
        "create": ("create cm a; kubectl label cm a kopf=yes", "get cm a --show-labels", "seen=yes"),
        "finalizer": ("version", "get cm a -o jsonpath={.metadata.finalizers}", "KopfFinalizerMarker"),
        "event": ("version", "get events --field-selector reason=Seen", "configmap/a"),
        "update": ("""patch cm a -p '{"data": {"a": "2"}}'""", "get cm a --show-labels", "now=2"),
        "delete": ("delete cm a --wait=false", "get cm a", "NotFound"),
    },
    "client-go": {
        "informers": ("version", "", "caches are filled"),
        "exec": (f"label node {SPEC.node_names()[2]} kube-ovn/role-", "", "started removal"),
        "patch": ("version", GET_CENTRAL_ENV, f'"{",".join(SPEC.addresses()[:2])}"'),
    },
}
"""For each check: a kubectl action, a kubectl query (empty to read the controller's log), and the expected text."""
pytestmark = [pytest.mark.slow, pytest.mark.needs_api_server, real_kubernetes.needs_real_kubernetes]


@pytest.fixture
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """Yield a new lab for each test. Labs in one process share a directory, which the first to close removes."""
    with start_lab(tmp_path_factory.mktemp("lab")) as running_lab:
        yield running_lab


@pytest.mark.parametrize("client", CLIENTS)
def test_cli_client_works_with_lab(lab: Lab, tmp_path: Path, client: str) -> None:
    text = json.dumps(WEB_DEPLOYMENT)
    files = {
        "web.json": text,
        "misspelt.json": text.replace('"env"', '"envs"'),
        "other.json": text.replace("a:1", "a:2"),
    }
    files["Chart.yaml"] = "apiVersion: v2\nname: web\nversion: 1.0.0\n"
    files |= {"values.yaml": "image: a:1\n", "templates/web.yaml": text.replace("a:1", "{{ .Values.image }}")}
    (tmp_path / "templates").mkdir()
    for name, content in files.items():
        (tmp_path / name).write_text(content)
    (program, lines), failed = CLIENTS[client], {}
    for check, (arguments, expected) in lines.items():
        result = lab.type(f"cd {tmp_path} && HOME=$(mktemp -dp ..) {INSTALL_DIR / program} {arguments} 2>&1")
        if expected not in result.stdout:
            failed[check] = result.stdout
    print(f"\n| {client} | " + " | ".join(f"{check}: {'no' if check in failed else 'yes'}" for check in lines) + " |")
    assert failed == {}
    # The lab reports the test's own Deployment, because it does not run the commands of pods.
    assert [request for request in lab.server.unsupported_requests if not request.startswith("deployment/web ")] == []


@pytest.mark.parametrize("client", mark_cases(CONTROLLERS, pytest.mark.needs_old_api_servers, "client-go"))
def test_controller_framework_works_with_lab(tmp_path: Path, client: str) -> None:
    """The client-go controller is built from ``tests/data/controllers/members.go``."""
    (tmp_path / "handlers.py").write_text(OPERATOR)
    arguments = [sys.executable, "-m", "kopf", "run", "-A", "--standalone", "handlers.py"]
    arguments = arguments if client == "kopf" else [INSTALL_DIR / "clients/go/members"]
    if not Path(arguments[0]).exists():
        pytest.skip("the controller is not built: ci/kubernetes.sh all, which needs go")
    log, kubectl, failed = tmp_path / "log", INSTALL_DIR / "bin/kubectl", {}
    with start_lab(tmp_path, speed=5.0) as lab, log.open("wb") as out:
        env = {"KUBECONFIG": str(lab.kubeconfig), "HOME": str(tmp_path), "USER": "anna"}
        with subprocess.Popen(arguments, stdout=out, stderr=out, cwd=tmp_path, env=env) as controller:
            try:
                for check, (action, query, expected) in CONTROLLERS[client].items():
                    lab.type(f"PATH={kubectl.parent}:$PATH; kubectl {action}")
                    deadline, output = time.monotonic() + real_kubernetes.TIMEOUT_SECONDS / (1 + 9 * len(failed)), ""
                    while expected not in output and time.monotonic() < deadline:
                        output = lab.type(f"{kubectl} {query} 2>&1" if query else f"sleep 1; cat {log}").stdout
                    failed |= {} if expected in output else {check: output}
            finally:
                controller.kill()
        unknown = list(lab.server.unsupported_requests)
    cells = (f"{check}: {'no' if check in failed else 'yes'}" for check in CONTROLLERS[client])
    print(f"\n| {client} | {' | '.join(cells)} |")
    assert (failed, unknown) == ({}, []), log.read_text()


def test_k9s_lists_pods(lab: Lab, tmp_path: Path) -> None:
    master_fd, slave_fd = pty.openpty()
    termios.tcsetwinsize(master_fd, (50, 200))
    env = {"KUBECONFIG": str(lab.kubeconfig), "HOME": str(tmp_path), "TERM": "xterm"}
    env |= {"K9S_CONFIG_DIR": str(tmp_path), "K9S_LOGS_DIR": str(tmp_path), "USER": "anna"}
    (tmp_path / "config.yaml").write_text("k9s:\n  skipLatestRevCheck: true\n")  # Keep k9s from contacting GitHub.
    arguments = [
        "setsid",
        "--ctty",
        INSTALL_DIR / "clients/newest/bin/k9s",
        "--readonly",
        "--splashless",
        "-n",
        "kube-system",
    ]
    screen, deadline = b"", time.monotonic() + real_kubernetes.TIMEOUT_SECONDS
    with subprocess.Popen(arguments, stdin=slave_fd, stdout=slave_fd, stderr=slave_fd, env=env) as k9s:
        try:
            while b"ovn-central-" not in screen and k9s.poll() is None and time.monotonic() < deadline:
                screen += os.read(master_fd, 65536) if select.select([master_fd], [], [], 1.0)[0] else b""
        finally:
            k9s.kill()
            os.close(master_fd)
            os.close(slave_fd)
    assert b"ovn-central-" in screen, screen[-2000:]
    print("\n| k9s | pods: yes |")
