"""Fake external programs, and a fake of pytest-kind's cluster, for testing the kind backend without Docker."""

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from harness import executors
from harness.executors.kind import executor, host, installation, lab_script

LAB = "lab/.ovnswap-kind-fake"
"""The lab's own directory in LAB_DIR."""

PROGRAMS = {
    "docker": """case "$*" in
        "image inspect missing") exit 1 ;;
        "info "* | "info") cat "$STATE/docker-info" ;;
        "context inspect "*) cat "$STATE/docker-endpoint" ;;
        "save --help") cat "$STATE/docker-save-help" ;;
        "save --platform "*) : >"$5" ;;
        "version "*) echo linux/arm64 ;;
        *".IPAddress"*) echo 127.0.0.1 ;;
        *) echo id ;;
    esac""",
    "kind": """case "$1 $2" in
        "version ") cat "$STATE/kind-version" ;;
        "get clusters") cat "$STATE/clusters" ;;
        "export kubeconfig") echo "current-context: kind-fake" >>"$6" ;;
        "get nodes") printf 'fake-%s\\n' control-plane worker worker2 worker3 ;;
    esac""",
    # The installation fails, which ends the script before it waits for pods.
    "helm": """case "$*" in
        "show chart /"*) cat "$3/Chart.yaml" ;;
        "show chart "*) [ ! -e "$STATE/offline" ] ;;
        *" upgrade "*) exit 1 ;;
    esac""",
    "kubectl": """case "$*" in
        *"get deployment/ovn-central"*) exit 1 ;;
        *"get crds"*) cat "$STATE/crds" ;;
        *"delete crd/"*) : >"$STATE/crds" ;;
        *"get nodes -o go-template"*) printf '%s\\n' ovn.kubernetes.io/ip_address other.io/key ;;
    esac""",
}


@dataclass
class Machine:
    """A machine with fake docker, kind, helm and kubectl, which log their arguments."""

    state: Path

    def calls(self, program: str, containing: str = "") -> list[str]:
        lines = (self.state / "calls").read_text(encoding="utf-8").splitlines()
        return [line for line in lines if line.startswith(f"{program} ") and containing in line]

    def write(self, name: str, text: str = "") -> Path:
        path = self.state / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        return path

    def set_inotify_limits(self, instances: int, watches: int) -> None:
        self.write("inotify/max_user_instances", f"{instances}\n")
        self.write("inotify/max_user_watches", f"{watches}\n")

    def write_chart(self, name: str) -> str:
        return str(self.write("my chart/Chart.yaml", f'name: {name}\nappVersion: "1.15.9"\n').parent)

    def run_until_install(self, command: str) -> str:
        """Run the lab script, and return its ``helm upgrade`` command."""
        with pytest.raises(lab_script.LabScriptFailed):
            lab_script.run(command)
        (call,) = self.calls("helm", " upgrade ")
        return call


def create_machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    machine = Machine(tmp_path)
    for name in ("calls", "clusters", "crds", "module", "docker-info", "docker-endpoint", "docker-save-help"):
        machine.write(name)
    machine.write("kind-version", "kind v0.27.0 go1.24.4 linux/amd64\n")
    for name, body in PROGRAMS.items():
        path = f"{LAB}/{name}" if name == "kubectl" else f"bin/{name}"
        machine.write(path, f'#!/bin/bash\necho "{name} $*" >>"$STATE/calls"\n{body}\n').chmod(0o755)
    for variable in [name for name in os.environ if name.startswith("LAB_")]:
        monkeypatch.delenv(variable)
    variables = {"STATE": tmp_path, "LAB_DIR": tmp_path / "lab", "LAB_NAME": "fake", "LAB_KUBERNETES": ""}
    for variable, value in {**variables, "PATH": f"{tmp_path}/bin:/usr/bin:/bin"}.items():
        monkeypatch.setenv(variable, str(value))
    monkeypatch.setattr(installation, "has_kernel_module", (tmp_path / "module").exists)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(host, "INOTIFY_DIRECTORY", tmp_path / "inotify")
    machine.set_inotify_limits(512, 524288)
    return machine


class FakeCluster:
    """A replacement for pytest-kind's KindCluster. ``roles`` has the role of each node that was created."""

    def __init__(self) -> None:
        self.events: list[str] = []
        self.roles: list[str] = []
        self.can_create = True

    def create(self, config_file: Path) -> None:
        config = yaml.safe_load(config_file.read_bytes())
        assert config["kind"] == "Cluster"
        if not self.can_create:
            raise subprocess.CalledProcessError(1, "kind")
        self.roles = [node["role"] for node in config["nodes"]]
        self.events.append("create")

    def delete(self) -> None:
        self.events.append("delete")


def replace_cluster(monkeypatch: pytest.MonkeyPatch) -> FakeCluster:
    """Make the kind backend available, and return the fake cluster that it will create."""
    cluster = FakeCluster()
    monkeypatch.setattr(executor, "make_kind_cluster", lambda *arguments: cluster)
    monkeypatch.setattr(executors, "unavailable_reason", lambda backend: None)
    monkeypatch.setattr(host, "check_node_is_reachable", lambda node, timeout: None)
    return cluster
