"""Tests for the parts of ``ci/lab.sh`` that work without Docker: the kind configuration and the error handling."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.paths import ROOT

LAB = ROOT / "ci" / "lab.sh"

pytestmark = pytest.mark.skipif(shutil.which("bash") is None, reason="needs bash: apt-get install bash")
yaml = pytest.importorskip("yaml", reason="needs PyYAML: pip install 'ovnswap[kube]'")


def run_lab_script(command: str, directory: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run ``ci/lab.sh`` with a minimal PATH. It finds Docker, kind and helm only if ``directory/tools`` has them."""
    tools = directory / "tools"
    tools.mkdir(exist_ok=True)
    for name in ("bash", "sed", "grep", "dirname", "realpath", "mkdir", "cat", "tail", "env", "python3", "awk"):
        executable = shutil.which(name)
        if executable is not None and not (tools / name).exists():
            (tools / name).symlink_to(executable)
    env = {
        "PATH": str(tools),
        "LAB_DIR": str(directory / "lab"),
        "LAB_KUBERNETES": "",
    }
    command_line = [str(tools / "bash"), str(LAB), *([command] if command else [])]
    return subprocess.run(
        command_line, env={**env, **variables}, capture_output=True, text=True, timeout=60, check=False
    )


def roles(text: str) -> list[str]:
    return [node["role"] for node in yaml.safe_load(text)["nodes"]]


@pytest.mark.parametrize(
    ("members", "spares", "expected"),
    [("3", "1", ["control-plane"] * 3 + ["worker"]), ("3", "0", ["control-plane"] * 3), ("2", "2", None)],
)
def test_config_makes_members_control_planes_and_spares_workers(
    tmp_path: Path, members: str, spares: str, expected: list[str] | None
) -> None:
    node_roles = roles(run_lab_script("config", tmp_path, LAB_MEMBERS=members, LAB_SPARES=spares).stdout)
    assert node_roles == (expected or ["control-plane"] * 2 + ["worker"] * 2)


def test_config_limits_control_planes_to_requested_count(tmp_path: Path) -> None:
    text = run_lab_script("config", tmp_path, LAB_CONTROL_PLANES="1").stdout
    assert roles(text) == ["control-plane", *["worker"] * 3]


def test_config_disables_default_cni_for_kube_ovn_chart(tmp_path: Path) -> None:
    networking = yaml.safe_load(run_lab_script("config", tmp_path, LAB_INSTALL="kube-ovn").stdout)["networking"]
    assert networking == {"disableDefaultCNI": True, "podSubnet": "10.16.0.0/16", "serviceSubnet": "10.96.0.0/12"}


def test_config_supports_ipv6_only_nodes(tmp_path: Path) -> None:
    networking = yaml.safe_load(run_lab_script("config", tmp_path, LAB_IPV6="1").stdout)["networking"]
    assert networking == {"ipFamily": "ipv6", "apiServerAddress": "127.0.0.1"}


def test_config_uses_default_networking_for_lab_image(tmp_path: Path) -> None:
    assert "networking" not in yaml.safe_load(run_lab_script("config", tmp_path).stdout)


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({"LAB_INSTALL": "ovn"}, "LAB_INSTALL ovn"),
        ({"LAB_SCRIPTS": "/nowhere"}, "start-db.sh not found in /nowhere"),
        ({"LAB_INSTALL": "kube-ovn"}, "helm not found"),
        ({}, "Docker is not available"),
    ],
)
def test_up_reports_invalid_setting_or_missing_tool(tmp_path: Path, variables: dict[str, str], expected: str) -> None:
    process = run_lab_script("up", tmp_path, **variables)
    assert process.returncode == 1
    assert expected in process.stderr


def test_up_rejects_chart_with_locally_built_kubernetes(tmp_path: Path) -> None:
    process = run_lab_script("up", tmp_path, LAB_INSTALL="kube-ovn", LAB_KUBERNETES="1.34")
    assert process.returncode == 1
    assert "LAB_INSTALL=kube-ovn" in process.stderr
    assert "LAB_KUBERNETES" in process.stderr


def test_up_retries_cluster_creation_only_if_port_is_in_use(tmp_path: Path) -> None:
    """The fake kind first prints Docker's error for a port conflict, then an unrelated error."""
    tools = tmp_path / "tools"
    tools.mkdir()
    for name in ("docker", "timeout"):
        (tools / name).write_text("#!/bin/bash\nexit 0\n", encoding="utf-8")
    (tools / "kind").write_text(
        f"""#!/bin/bash
[ "$1" = create ] || exit 0
echo x >>{tmp_path}/tries
[ "$(cat {tmp_path}/tries)" = x ] || {{ echo "no such image"; exit 1; }}
echo "Bind for 127.0.0.1:41221 failed: port is already allocated"
exit 1
""",
        encoding="utf-8",
    )
    for name in ("docker", "timeout", "kind"):
        (tools / name).chmod(0o755)
    process = run_lab_script("up", tmp_path, LAB_NAME="ovnswap-ports")
    assert process.returncode == 1
    assert process.stderr.count("retrying") == 1
    assert "no such image" in process.stderr
    assert (tmp_path / "tries").read_text(encoding="utf-8").split() == ["x", "x"]


@pytest.mark.parametrize(("info_exit_code", "images", "is_ready"), [(1, "a1", False), (0, "", False), (0, "a1", True)])
def test_ready_command_requires_running_docker_and_node_image(
    tmp_path: Path, info_exit_code: int, images: str, is_ready: bool
) -> None:
    tools = tmp_path / "tools"
    tools.mkdir()
    docker = f'#!/bin/bash\n[ "$1" = info ] && exit {info_exit_code}\n[ "$1 $2" = "images -q" ] && echo {images}\n'
    for name, text in {"docker": docker, "timeout": '#!/bin/bash\nshift; "$@"\n', "kind": "#!/bin/bash\n"}.items():
        (tools / name).write_text(text, encoding="utf-8")
        (tools / name).chmod(0o755)
    assert (run_lab_script("ready", tmp_path).returncode == 0) == is_ready
    assert not (tmp_path / "lab").exists(), "the check should not create anything"


def test_script_prints_usage_without_command(tmp_path: Path) -> None:
    process = run_lab_script("", tmp_path)
    assert process.returncode == 2
    assert "ci/lab.sh up|ensure|reset|create|prepare|ready|status|down|config" in process.stderr


def test_progress_message_names_pods_that_are_not_ready() -> None:
    """The function is run alone, because the script prints its first progress message only after 30 seconds."""
    function = re.search(r"(?ms)^describe_unready_pods\(\) \{$.*?^\}$", LAB.read_text(encoding="utf-8"))
    pods = "central-a 1/1 Running 0 1m\ncni-b 0/1 CrashLoopBackOff 4 1m\nhook-c 0/1 Completed 0 1m\novs-d 1/2 Running"
    script = f'kc() {{ echo "{pods}"; }}\n{function[0]}\ndescribe_unready_pods'
    output = subprocess.check_output(["bash", "-c", script], text=True)
    assert re.findall(r"([\w-]+) \((\w+)\)", output) == [("cni-b", "CrashLoopBackOff"), ("ovs-d", "Running")]


@pytest.mark.parametrize(
    ("members", "release", "creates_headers"),
    [("1", "v1.17.6", True), ("1", "v1.16.24", False), ("3", "v1.17.6", False)],
)
def test_single_member_gets_empty_raft_headers_if_it_would_be_standalone(
    tmp_path: Path, members: str, release: str, creates_headers: bool
) -> None:
    """The function is run alone, because the rest of the installation needs a cluster."""
    function = re.search(r"(?ms)^select_raft_mode\(\) \{$.*?^\}$", LAB.read_text(encoding="utf-8"))
    stubs = 'members() { echo node; }; quiet() { "$@"; }; docker() { "${@:3}"; }'
    script = f"{stubs}\n{function[0].replace('/etc/origin/ovn', str(tmp_path))}\nselect_raft_mode"
    env = {"PATH": os.environ["PATH"], "PYTHON": sys.executable, "MEMBERS": members, "RELEASE": release}
    subprocess.run(["bash", "-c", script], cwd=ROOT, env=env, check=True)
    sizes = {path.name: path.stat().st_size for path in tmp_path.iterdir()}
    assert sizes == ({"ovnnb_db.hdr": 0, "ovnsb_db.hdr": 0} if creates_headers else {})
