"""The kind backend's choice of installation, its chart commands and its pytest session, with fake external programs."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import tomllib
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from harness import executors
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.executors.kind import executor, faults, installation, lab_script, requirements
from tests.support.views import healthy

pytest_plugins = ["pytester"]

LAB = "lab/.ovnswap-kind-fake"
"""The lab's own directory in LAB_DIR."""

KEPT_KUBECONFIG = "contexts:\n- name: kind-fake\n"

PROGRAMS = {
    "docker": 'echo id; [ "$1 $2 $3" != "image inspect missing" ]',
    "kind": """case "$1 $2" in
        "get clusters") cat "$STATE/clusters" ;;
        "export kubeconfig") echo "current-context: kind-fake" >>"$6" ;;
        "get nodes") printf 'lab-%s\\n' control-plane worker worker2 worker3 ;;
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

    def write_chart(self, name: str) -> str:
        return str(self.write("my chart/Chart.yaml", f'name: {name}\nappVersion: "1.15.9"\n').parent)

    def run_until_install(self, command: str) -> str:
        """Run the lab script, and return its ``helm upgrade`` command."""
        with pytest.raises(lab_script.LabScriptFailed):
            lab_script.run(command)
        (call,) = self.calls("helm", " upgrade ")
        return call


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    machine = Machine(tmp_path)
    for name in ("calls", "clusters", "crds", "module"):
        machine.write(name)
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
    return machine


def test_installer_prefers_kube_ovn_chart_if_available(machine: Machine) -> None:
    chosen = installation.choose_installation()
    assert (chosen.install, chosen.chart, chosen.version) == ("kube-ovn", "kube-ovn", "v1.16.2")


@pytest.mark.parametrize("missing", ["helm", "openvswitch", "chart"])
def test_installer_falls_back_to_lab_manifests_and_names_missing_requirement(
    machine: Machine, monkeypatch, missing: str
) -> None:
    if missing == "helm":
        monkeypatch.setattr(shutil, "which", lambda name: None)
    elif missing == "openvswitch":
        (machine.state / "module").unlink()
    else:
        machine.write("offline")
    chosen = installation.choose_installation()
    assert chosen.install == "lab"
    assert missing in chosen.reason


@pytest.mark.parametrize(
    "variables",
    [
        {"LAB_INSTALL": "kube-ovn"},
        {"LAB_CHART": "v2"},
        {"LAB_CHART": "/no/such/chart"},
        {"LAB_INSTALL": "lab", "LAB_CHART": "v2"},
    ],
    ids=str,
)
def test_installer_fails_if_explicitly_requested_chart_is_unavailable(machine: Machine, monkeypatch, variables) -> None:
    machine.write("offline")
    for variable, value in variables.items():
        monkeypatch.setenv(variable, value)
    with pytest.raises(BadInput):
        installation.choose_installation()


@pytest.mark.parametrize(("variable", "value"), [("LAB_IMAGE", "missing"), ("LAB_VALUES", "/no/such/file")])
def test_installer_rejects_missing_image_or_values(machine: Machine, monkeypatch, variable: str, value: str) -> None:
    monkeypatch.setenv(variable, value)
    with pytest.raises(BadInput, match=value):
        installation.choose_installation()


def test_installer_reads_name_and_version_of_local_chart(machine: Machine, monkeypatch) -> None:
    monkeypatch.setenv("LAB_CHART", machine.write_chart("kube-ovn-v2"))
    chosen = installation.choose_installation()
    assert (chosen.chart, chosen.version) == ("kube-ovn-v2", "v1.15.9")
    machine.write_chart("nginx")
    with pytest.raises(BadInput, match="nginx"):
        installation.choose_installation()


def test_existing_kind_cluster_keeps_its_installation_method(machine: Machine, monkeypatch) -> None:
    lab_script.run("prepare")
    machine.write("clusters", "fake\n")
    machine.write(f"{LAB}/kubeconfig", "current-context: kind-fake")
    assert installation.choose_installation().install == "lab"
    with pytest.raises(lab_script.LabScriptFailed, match="LAB_INSTALL=lab"):
        lab_script.run("prepare", {"LAB_INSTALL": "kube-ovn"})
    machine.write(f"{LAB}/kubeconfig", "kind: Config")
    assert installation.choose_installation().install == "kube-ovn"


def test_install_passes_local_image_values_and_tls_to_chart_v2(machine: Machine, monkeypatch) -> None:
    values = machine.write("values.yaml")
    chart = machine.write_chart("kube-ovn-v2")
    for variable, value in {"CHART": chart, "VALUES": values, "IMAGE": "my/image:dev", "SSL": 1}.items():
        monkeypatch.setenv(f"LAB_{variable}", str(value))
    call = machine.run_until_install("up")
    assert call.index("values/kube-ovn-v2.yaml") < call.index(str(values))
    assert all(part in call for part in (chart, "tag=v1.15.9", "networking.enableSsl=true", "pullPolicy=Never"))
    assert machine.calls("docker", "tag my/image:dev ovnswap.local/kube-ovn:v1.15.9")
    assert machine.calls("kind", "load docker-image ovnswap.local/kube-ovn:v1.15.9")


def test_reset_removes_crds_and_annotations_before_installing(machine: Machine, monkeypatch) -> None:
    monkeypatch.setenv("LAB_CHART", "v1")
    machine.write("crds", "crd/subnets.kubeovn.io\ncrd/widgets.example.com\n")
    machine.run_until_install("reset")
    (deletion,) = machine.calls("kubectl", "delete crd/")
    (annotation,) = machine.calls("kubectl", "annotate")
    assert "widgets" not in deletion
    assert annotation.endswith("nodes --all ovn.kubernetes.io/ip_address-")


def test_lab_values_disable_external_pinger_targets() -> None:
    directory = requirements.LAB_SCRIPT.parent / "kind" / "values"
    v1, v2 = (yaml.safe_load((directory / f"{name}.yaml").read_bytes()) for name in ("kube-ovn", "kube-ovn-v2"))
    assert v1["ipv4"]["PINGER_EXTERNAL_ADDRESS"] == v1["ipv4"]["PINGER_EXTERNAL_DOMAIN"] == ""
    assert v2["pinger"]["targets"] == {key: {"v4": "", "v6": ""} for key in ("externalAddresses", "externalDomain")}


def test_wheel_includes_lab_files() -> None:
    project = tomllib.loads((requirements.ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    included = project["tool"]["hatch"]["build"]["targets"]["wheel"]["force-include"]
    assert all(included[path] == f"harness/shipped/{path}" for path in ("ci/lab.sh", "ci/kind"))


def test_run_stops_script_at_timeout(machine: Machine, monkeypatch) -> None:
    script = machine.write("hang.sh", "#!/bin/bash\nsleep infinity\n")
    script.chmod(0o755)
    monkeypatch.setattr(requirements, "LAB_SCRIPT", script)
    monkeypatch.setattr(lab_script, "SETUP_TIMEOUT", 0.01)
    with pytest.raises(lab_script.LabScriptFailed):
        lab_script.run("up")


def test_stale_disk_kills_servers_only_in_ovn_central_pod(machine: Machine) -> None:
    in_pod = []
    injector = faults.KindFaults("/db", str, lambda node, script: in_pod.append(script) is None)
    assert injector.inject(Fault(FaultKind.STALE_DISK, ("node",)))
    assert in_pod[0] == faults.KILL_SERVERS_SCRIPT
    assert not machine.calls("docker", "kill")


class FakeCluster:
    """A replacement for pytest-kind's KindCluster."""

    def __init__(self) -> None:
        self.events: list[str] = []

    def create(self, config_file: Path) -> None:
        assert yaml.safe_load(config_file.read_bytes())["kind"] == "Cluster"
        self.events.append("create")

    def delete(self) -> None:
        self.events.append("delete")


@pytest.fixture
def cluster(machine: Machine, pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> FakeCluster:
    """Set up a user's project with three scenarios, in which the kind backend creates simulated clusters."""
    cluster, create = FakeCluster(), executors.create
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    monkeypatch.setattr(executor, "make_kind_cluster", lambda *arguments: cluster)
    monkeypatch.setattr(executors, "unavailable_reason", lambda backend: None)
    monkeypatch.setattr(executors, "create", lambda backend, spec, **options: create("sim", ClusterSpec(1)))
    pytester.makeini("[pytest]\naddopts = -p harness.pytest_plugin --ovn-backend kind --ovn-report out\n")
    pytester.makeconftest(
        "def pytest_addoption(parser):\n    parser.addoption('--kind-image')\n    parser.addoption('--kind-bin')"
    )
    pytester.makepyfile(
        """
        from harness import ClusterSpec
        def test_small(ovn): ovn()
        def test_large(ovn): ovn(ClusterSpec(members=5))
        def test_chart_v2_only(ovn): ovn(ClusterSpec(version_compatibility="25.03"))
        """
    )
    return cluster


def test_session_creates_reports_and_deletes_cluster(pytester, machine: Machine, cluster: FakeCluster) -> None:
    log = machine.write(f"{LAB}/log")
    result = pytester.runpytest_inprocess("--ovn-chart=v2", "--ovn-chart-version=v1.16.1", "--kind-image=node")
    result.assert_outcomes(passed=1, skipped=2)
    assert cluster.events == ["create", "delete"]
    assert list(log.parent.iterdir()) == [log]
    result.stdout.re_match_lines([r"kind \[0:\d\d\] .*kube-ovn-v2", r"kind: .*kube-ovn-v2 v1\.16\.1"])
    report = json.loads(next(pytester.path.glob("out/*small*")).read_bytes())
    assert (report["installation"]["chart"], report["installation"]["version"]) == ("kube-ovn-v2", "v1.16.1")
    assert "LAB_CHART" not in os.environ


@pytest.mark.parametrize("existed", [False, True])
def test_session_keeps_cluster_if_requested_or_preexisting(pytester, machine, cluster, existed: bool) -> None:
    machine.write("clusters", "fake\n" * existed)
    assert pytester.runpytest_inprocess(*([] if existed else ["--ovn-keep"])).ret == pytest.ExitCode.OK
    assert cluster.events == ["create"]


def test_session_fails_without_cluster_if_requested_chart_is_unavailable(pytester, machine, cluster) -> None:
    machine.write("offline")
    pytester.runpytest_inprocess("--ovn-install=kube-ovn").assert_outcomes(errors=3)
    assert cluster.events == []
    assert pytester.runpytest_inprocess("--ovn-install=lab", "--ovn-chart=v2").ret == pytest.ExitCode.USAGE_ERROR


def test_session_uses_kind_bin(pytester: pytest.Pytester, machine: Machine, cluster: FakeCluster) -> None:
    kind = (machine.state / "bin" / "kind").rename(machine.state / "other-kind")
    pytester.runpytest_inprocess(f"--kind-bin={kind}").assert_outcomes(passed=1, skipped=2)


def test_highest_row_number_ignores_rows_of_kube_ovn() -> None:
    cluster = SimpleNamespace(view=healthy(1).view, rows=lambda database, node: {"m7", "m12", "ovn.default.ip4"})
    assert executor.KindExecutor._highest_row_number(cluster) == 12


# -- LAB_DIR -----------------------------------------------------------------------------------------------------------

USER_FILES = (
    *("config", "backups/ovnnb_db.db", "kubeconfig", "kubectl", "log", "kind.yaml", "install", "kubernetes", "create"),
    *("chart", "loaded", "manifests.json", "request", "started-docker", "image/photo", "tls/key"),
)


def write_user_files(machine: Machine) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in (machine.write(f"lab/{name}", f"my {name}") for name in USER_FILES)}


def read_files(directory: Path) -> dict[Path, bytes]:
    """Return the files in ``directory``, except for those in the lab's own subdirectory."""
    paths = (path for path in directory.rglob("*") if LAB not in str(path))
    return {path: path.read_bytes() for path in paths if not path.is_dir()}


def write_earlier_lab(machine: Machine) -> None:
    """Create the files of a lab that was kept by a release that wrote directly to LAB_DIR."""
    machine.write("lab/kind.yaml", lab_script.run("config"))
    (machine.state / LAB / "kubectl").rename(machine.state / "lab" / "kubectl")
    (machine.state / LAB).rmdir()
    machine.write("lab/kubeconfig", KEPT_KUBECONFIG)
    for name, text in {"install": "lab\n", "kubernetes": "\n", "log": "", "create": "", "tls/cacert": "CA"}.items():
        machine.write(f"lab/{name}", text)
    (machine.state / "lab" / ".pytest-kind" / "fake").mkdir(parents=True)
    machine.write("clusters", "fake\n")


def test_session_leaves_user_files_in_lab_dir_unchanged(pytester, machine: Machine, cluster: FakeCluster) -> None:
    files = write_user_files(machine)
    pytester.runpytest_inprocess().assert_outcomes(passed=1, skipped=2)
    assert cluster.events == ["create", "delete"]
    assert read_files(machine.state / "lab") == files


def test_session_leaves_only_log_in_lab_dir(pytester, machine: Machine, cluster: FakeCluster) -> None:
    machine.write(f"{LAB}/log", "output")
    pytester.runpytest_inprocess().assert_outcomes(passed=1, skipped=2)
    assert read_files(machine.state / "lab") == {machine.state / "lab" / "log": b"output"}


def test_script_leaves_user_files_in_lab_dir_unchanged(machine: Machine, monkeypatch) -> None:
    files = write_user_files(machine)
    monkeypatch.setenv("LAB_CHART", "v1")
    machine.run_until_install("reset")
    assert read_files(machine.state / "lab") == files
    lab_script.run("down")
    assert read_files(machine.state / "lab") == files
    assert not (machine.state / LAB).exists()
    assert all(LAB in call for call in machine.calls("kind", "--kubeconfig"))


def test_down_keeps_files_added_after_lab_was_created(machine: Machine) -> None:
    lab_script.run("prepare")
    (machine.state / "lab" / "kubeconfig").unlink(missing_ok=True)
    files = {machine.write(f"lab/{name}", "mine"): b"mine" for name in ("config", "kubeconfig")}
    lab_script.run("down")
    assert read_files(machine.state / "lab") == files


def test_lab_dir_has_documented_files_if_names_are_free(machine: Machine) -> None:
    machine.write("clusters", "fake\n")
    lab_script.run("prepare")
    for name in ("kubeconfig", "kubectl", "log"):
        assert (machine.state / "lab" / name).samefile(lab_script.lab_directory() / name)


@pytest.mark.parametrize("is_explicit", [False, True])
def test_default_directory_has_no_subdirectory(machine: Machine, monkeypatch, is_explicit: bool) -> None:
    monkeypatch.setattr(requirements, "ROOT", machine.state)  # As in a wheel, which uses the user's cache.
    monkeypatch.setenv("XDG_CACHE_HOME", str(machine.state / "cache"))
    default = machine.state / "cache" / "ovnswap" / "kind" / "fake"
    monkeypatch.setenv("LAB_DIR", str(default) if is_explicit else "")
    lab_script.run("prepare")
    assert lab_script.lab_directory() == default
    assert (default / "kind.yaml").is_file()
    lab_script.run("down")
    assert not default.exists()


def test_lab_rejects_symbolic_link_as_own_directory(machine: Machine) -> None:
    (machine.state / LAB).rename(machine.state / "elsewhere")
    (machine.state / LAB).symlink_to(machine.state / "elsewhere")
    with pytest.raises(BadInput):
        lab_script.lab_directory()
    assert subprocess.run([requirements.LAB_SCRIPT, "prepare"], capture_output=True, check=False).returncode == 1
    assert os.listdir(machine.state / "elsewhere") == ["kubectl"]


@pytest.mark.parametrize("name", ["..", "../projects"])
def test_lab_rejects_name_that_is_path(machine: Machine, monkeypatch, name: str) -> None:
    monkeypatch.setenv("LAB_NAME", name)
    with pytest.raises(BadInput, match="LAB_NAME"):
        lab_script.lab_directory()
    assert subprocess.run([requirements.LAB_SCRIPT, "config"], capture_output=True, check=False).returncode == 1


def test_lab_of_earlier_release_is_reused_and_removed(machine: Machine) -> None:
    write_earlier_lab(machine)
    assert installation.choose_installation().install == "lab"
    assert (lab_script.lab_directory() / "tls" / "cacert").read_text(encoding="utf-8") == "CA"
    assert (machine.state / "lab" / "kubeconfig").read_text(encoding="utf-8") == KEPT_KUBECONFIG
    lab_script.run("down")
    assert machine.calls("kind", "delete cluster --name fake")
    assert os.listdir(machine.state / "lab") == []


@pytest.mark.parametrize(
    ("name", "text"), [("config", "mine"), ("tls/mine", "mine"), ("kubeconfig", f"{KEPT_KUBECONFIG}- name: prod\n")]
)
def test_lab_of_earlier_release_is_copied_if_mixed_with_user_files(machine: Machine, name: str, text: str) -> None:
    write_earlier_lab(machine)
    machine.write(f"lab/{name}", text)
    files = read_files(machine.state / "lab")
    assert installation.choose_installation().install == "lab"
    assert (lab_script.lab_directory() / "tls" / "cacert").read_text(encoding="utf-8") == "CA"
    lab_script.run("down")
    assert machine.calls("kind", "delete cluster --name fake")
    assert read_files(machine.state / "lab") == files


def test_user_kind_configuration_is_not_adopted_as_earlier_lab(machine: Machine) -> None:
    machine.write("lab/kind.yaml", "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n")
    machine.write("lab/kubeconfig", KEPT_KUBECONFIG)
    files = read_files(machine.state / "lab")
    lab_script.run("down")
    assert read_files(machine.state / "lab") == files
