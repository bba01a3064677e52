"""The kind backend's choice of installation, its chart commands and its pytest session, with fake external programs."""

import importlib
import json
import os
import shutil
import subprocess
import tomllib
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from ci.pinned import V1_13_OVS_3_1
from harness import executors
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import TODAY, ClusterSpec
from harness.errors import BadInput
from harness.executors.kind import (
    executor,
    faults,
    host,
    installation,
    kind_release,
    lab_script,
    lifecycle,
    requirements,
)
from tests.support.kind.machine import LAB, FakeCluster, Machine, create_machine, replace_cluster
from tests.support.views import healthy

pytest_plugins = ["pytester"]

KEPT_KUBECONFIG = "contexts:\n- name: kind-fake\n"


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    return create_machine(tmp_path, monkeypatch)


def test_installer_prefers_kube_ovn_chart_if_available(machine: Machine) -> None:
    chosen = installation.choose_installation()
    assert (chosen.install, chosen.chart, chosen.version) == ("kube-ovn", "kube-ovn", TODAY.kube_ovn)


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
        {"LAB_RELEASE": "v1.15.20"},
        {"LAB_RELEASE": "v1.15.20", "LAB_NAMESPACE": "network"},
        {"LAB_CHARTS": "file:///no/such/mirror"},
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


@pytest.mark.parametrize(("variable", "value"), [("LAB_INSTALL", "lab"), ("LAB_SCRIPTS", "dist/images")])
def test_installer_accepts_release_for_requested_offline_image(machine: Machine, monkeypatch, variable, value) -> None:
    monkeypatch.setenv("LAB_RELEASE", "v1.15.20")
    assert installation.choose_installation().version == "v1.15.20"
    monkeypatch.setenv(variable, value)
    assert installation.choose_installation().install == "lab"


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


@pytest.mark.parametrize("can_save_platform", [True, False])
def test_install_loads_one_platform_from_containerd_image_store(machine, monkeypatch, can_save_platform: bool) -> None:
    machine.write("docker-info", "[[driver-type io.containerd.snapshotter.v1]]\n")
    machine.write("docker-save-help", "  --platform string\n" if can_save_platform else "  --output string\n")
    monkeypatch.setenv("LAB_IMAGE", "my/image:dev")
    machine.run_until_install("up")
    archive = machine.state / LAB / "image.tar"
    assert bool(machine.calls("docker", f"save --platform linux/arm64 -o {archive} ovnswap.local")) == can_save_platform
    (load,) = machine.calls("kind", "kind load")
    assert load.startswith(f"kind load image-archive {archive}" if can_save_platform else "kind load docker-image")
    assert not archive.exists()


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


@pytest.fixture
def cluster(machine: Machine, pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> FakeCluster:
    """Set up a user's project with three scenarios, in which the kind backend creates simulated clusters."""
    cluster, create = replace_cluster(monkeypatch), executors.create
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    monkeypatch.setattr(
        executors, "create", lambda backend, spec, **options: create("sim", ClusterSpec(1, versions=V1_13_OVS_3_1))
    )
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


@pytest.mark.slow
def test_session_fails_without_cluster_if_requested_chart_is_unavailable(pytester, machine, cluster) -> None:
    machine.write("offline")
    result = pytester.runpytest_inprocess("--ovn-install=kube-ovn")
    assert result.ret == pytest.ExitCode.TESTS_FAILED
    assert result.stdout.str().count("failed to get chart") == 1
    assert cluster.events == []
    assert pytester.runpytest_inprocess("--ovn-install=lab", "--ovn-chart=v2").ret == pytest.ExitCode.USAGE_ERROR


@pytest.mark.parametrize(("install", "expected"), [("lab", "emulated Kube-OVN"), ("kube-ovn", "Kube-OVN")])
def test_session_summary_says_if_release_was_emulated(pytester, machine, cluster, install, expected) -> None:
    importlib.import_module("harness.scenario")  # pytester unloads the modules that a run imports first.
    pytester.makepyfile(
        """
        from harness import scenario
        def test_idle(ovn):
            with scenario.observe(ovn()):
                pass
        """
    )
    pytester.runpytest_inprocess(f"--ovn-install={install}").stdout.fnmatch_lines([f"tested: {expected} v1.*"])


@pytest.mark.parametrize(
    ("version", "arguments", "is_accepted"),
    [
        ("v0.20.0", ["--ovn-chart-version=v1.14.0"], False),
        ("v0.9.0", ["--ovn-chart-version=v1.13.15"], False),
        ("v0.21.0", ["--ovn-chart-version=v1.14.0"], True),
        ("v0.20.0", ["--ovn-chart-version=v1.13.15"], True),
        ("v0.20.0", ["--ovn-chart-version=v1.14.0", "--kind-image=newer"], True),
        ("v0.20.0", ["--ovn-install=lab"], True),
        ("unknown", [], True),
    ],
)
def test_session_checks_kind_version_before_creating_cluster(
    pytester, machine: Machine, cluster: FakeCluster, version, arguments, is_accepted
) -> None:
    machine.write("kind-version", f"kind {version} go1.20.4 linux/amd64\n")
    output = pytester.runpytest_inprocess(*arguments, "-k", "test_small").stdout.str()
    assert cluster.events == (["create", "delete"] if is_accepted else [])
    assert (f"kind {version} is too old" not in output) == is_accepted
    assert ("cannot read the version" in output) == (version == "unknown")


def test_session_uses_kind_bin(pytester: pytest.Pytester, machine: Machine, cluster: FakeCluster) -> None:
    kind = (machine.state / "bin" / "kind").rename(machine.state / "other-kind")
    pytester.runpytest_inprocess(f"--kind-bin={kind}").assert_outcomes(passed=1, skipped=2)


@pytest.mark.slow
@pytest.mark.parametrize("problem", ["inotify", "download", "kind-bin", "create"])
def test_session_stops_once_without_traceback_if_setup_fails(pytester, machine, cluster, monkeypatch, problem) -> None:
    arguments = ["--kind-bin=/no/such/kind"] if problem == "kind-bin" else []
    if problem == "inotify":
        machine.set_inotify_limits(64, 8192)
    if problem == "download":
        (machine.state / "bin" / "kind").unlink()
        monkeypatch.setattr(kind_release, "_fetch", lambda url, path: path.write_text("corrupt", encoding="utf-8"))
    cluster.can_create = problem != "create"
    result = pytester.runpytest_inprocess(*arguments)
    assert result.ret == pytest.ExitCode.TESTS_FAILED
    result.assert_outcomes()
    expected = {"inotify": "sysctl", "download": "SHA-256", "kind-bin": "/no/such/kind", "create": "known-issues"}
    assert result.stdout.str().count(expected[problem]) == 1
    assert cluster.events == (["delete"] if problem == "create" else [])


def test_session_and_script_use_downloaded_kind(pytester, machine: Machine, cluster: FakeCluster, monkeypatch) -> None:
    kind = (machine.state / "bin" / "kind").rename(machine.state / "downloaded")
    monkeypatch.setattr(kind_release, "ensure_pinned_kind", lambda report: kind)
    result = pytester.runpytest_inprocess("--ovn-keep")
    result.assert_outcomes(passed=1, skipped=2)
    assert f"{kind} delete cluster --name fake" in result.stdout.str()
    machine.write("clusters", "fake\n")
    lab_script.run("down")
    assert machine.calls("kind", "delete cluster --name fake")


def test_kind_is_not_downloaded_if_images_are_built_from_packages(machine: Machine, monkeypatch) -> None:
    (machine.state / "bin" / "kind").unlink()
    monkeypatch.setenv("LAB_KUBERNETES", "1.34")
    monkeypatch.setattr(kind_release, "ensure_pinned_kind", lambda report: pytest.fail("kind was downloaded"))
    lifecycle._download_kind_if_missing(print)


@pytest.mark.parametrize(("instances", "control_planes"), [(128, 1), (512, 3)])
def test_session_fits_control_planes_to_inotify_limits(pytester, machine, cluster, instances, control_planes) -> None:
    machine.set_inotify_limits(instances, 65536)
    result = pytester.runpytest_inprocess()
    assert cluster.roles == ["control-plane"] * control_planes + ["worker"] * (4 - control_planes)
    assert (host.RAISE_LIMITS_COMMAND in result.stdout.str()) == (control_planes == 1)


@pytest.mark.parametrize("is_requested", [False, True])
def test_session_skips_fault_on_only_control_plane_unless_requested(
    pytester, machine: Machine, cluster: FakeCluster, monkeypatch, is_requested: bool
) -> None:
    class Lab(executor.KindExecutor):
        def __init__(self) -> None:
            self._addresses = {"fake-control-plane": "", "fake-worker": ""}
            self._injector, self._fired = faults.KindFaults("/db", str, lambda node, script: True), []
            self._check_fault, self._start = lambda fault: None, 0.0

        def close(self) -> None:
            pass

    machine.set_inotify_limits(128, 8192)
    monkeypatch.setenv("LAB_CONTROL_PLANES", "1" * is_requested)
    monkeypatch.setattr(executors, "create", lambda *arguments, **options: Lab())
    pytester.makepyfile(
        """
        from harness.cluster.faults import Fault, FaultKind
        def test_worker(ovn): assert ovn().inject(Fault(FaultKind.PAUSE, ("fake-worker",)))
        def test_control_plane(ovn): assert ovn().inject(Fault(FaultKind.PAUSE, ("fake-control-plane",)))
        """
    )
    pytester.runpytest_inprocess().assert_outcomes(passed=1 + is_requested, skipped=1 - is_requested)
    assert bool(machine.calls("docker", "pause fake-control-plane")) == is_requested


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
