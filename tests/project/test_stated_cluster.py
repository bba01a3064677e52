"""Tests that the scenarios and every command with a lab use the cluster that ovnswap.toml states."""

import json
import os
import re
import shlex
import subprocess
import sys
from contextlib import closing
from dataclasses import fields, replace
from pathlib import Path

import pytest
from hypothesis import find, settings

import harness
from ci.pinned import V1_13_OVS_3_1
from harness import strategies
from harness.cluster import Versions
from harness.cluster.spec import TODAY, ClusterSpec
from harness.errors import ExitCode
from harness.executors.sim.executor import SimulatedExecutor
from harness.project.config import Statement
from harness.project.stated_cluster import StatedCluster
from tests.support.cli import PAGE, ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.lab.session import needs_kubectl
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

STATED = '[cluster]\nkube-ovn = "v1.15.24"\nkubernetes = "1.33"\nmembers = 5\n'
NODE = "kube-ovn-control-plane3"
PASTED = tuple(str(PAGE / name) for name in ("pods.txt", "nb.txt", "sb.txt"))
"""Input that shows no release."""
RUNBOOK_FOR_FIVE = ROOT / "tests" / "data" / "runbooks" / "literal" / "out-of-five.sh"
PRODUCTION = ClusterSpec(
    members=4,
    spares=1,
    versions=Versions((1, 31), "v1.14.41", "3.3.9"),
    nodes=tuple((f"rack{number}", f"10.9.0.{number}") for number in range(1, 6)),
)


@pytest.fixture(scope="module")
def cluster_file(tmp_path_factory: pytest.TempPathFactory) -> str:
    with closing(SimulatedExecutor(PRODUCTION)) as cluster:
        return create_fake_kubectl(cluster, tmp_path_factory.mktemp("kubectl")).collect().stdout


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, cluster_file: str):
    """Return a function that writes ovnswap.toml to the current directory, which also has a cluster file."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    (tmp_path / "cluster.txt").write_text(cluster_file)
    return (tmp_path / "ovnswap.toml").write_text


def succeed(*arguments: str):
    result = ovnswap(*arguments)
    assert result.exit_code == ExitCode.OK, result.output
    return result


def plan_lab(node: str, *options: str) -> tuple[str, str, int]:
    """Return the releases and the number of members of the lab in which a removal is planned."""
    plan = json.loads(succeed("plan", "remove", node, "--backend", "sim", "-o", "json", *options).stdout)
    (addresses,) = {tuple(step["addresses"]) for step in plan["steps"] if step["step"] == "ConfirmEnd"}
    return plan["lab"]["kubeOvn"], plan["lab"]["kubernetes"], len(addresses) + 1


def rehearse_lab(*arguments: str) -> tuple[str, str, int]:
    """Return the releases and the number of members of a single rehearsal of a removal."""
    run = json.loads(succeed("rehearse", *arguments, "-o", "json").stdout)
    remaining = re.search(r"scale ovn-central to (\d)", json.dumps(run))[1]
    return run["releases"]["kubeOvn"], run["releases"]["kubernetes"], int(remaining) + 1


def inject_fault(node: str, *options: str) -> tuple[str, str, int]:
    return rehearse_lab("remove", node, "--at", "2:before:delay@nb-leader", *options)


@pytest.mark.parametrize("find_lab", [plan_lab, inject_fault])
@pytest.mark.parametrize(
    ("config", "node", "options", "expected"),
    [
        (STATED, NODE, (), ("v1.15.24", "1.33", 5)),
        (STATED, NODE, ("--members", "4", "--kube-ovn", "v1.16.2"), ("v1.16.2", "1.33", 4)),
        ("", NODE, (), (TODAY.kube_ovn, "1.36", 3)),
        ('[cluster]\nfile = "cluster.txt"', "rack3", (), ("v1.14.41", "1.31", 4)),
        ('[cluster]\nfile = "cluster.txt"', NODE, ("--members", "5"), ("v1.14.41", "1.31", 5)),
        ('[cluster]\nfile = "cluster.txt"\nkubernetes = "1.35"', "rack3", (), ("v1.14.41", "1.35", 4)),
    ],
    ids=["stated", "options", "nothing", "file", "file-and-size", "file-and-release"],
)
def test_command_uses_stated_cluster(project, find_lab, config: str, node: str, options, expected) -> None:
    project(config)
    assert find_lab(node, *options) == expected


@pytest.mark.parametrize(
    "command",
    [
        "status --backend sim",
        "check remove rack3 --backend sim",
        "check stop rack3 --backend sim",
        "apply stop rack3 --backend sim",
        "apply remove rack3 --backend sim",
    ],
)
def test_every_lab_copies_stated_cluster_file(project, command: str) -> None:
    project('[cluster]\nfile = "cluster.txt"')
    output = succeed(*command.split()).output
    assert "using ovnswap.toml: a copy of the cluster in cluster.txt" in output
    assert "rack" in output
    assert "kube-ovn-control-plane" not in output


@needs_kubectl
def test_practice_lab_copies_stated_cluster_file(project) -> None:
    project('[cluster]\nfile = "cluster.txt"')
    succeed("lab", "--", "sh", "-c", "kubectl get node -o name >nodes.txt")
    assert Path("nodes.txt").read_text().split() == [f"node/{name}" for name in PRODUCTION.node_names()]


def test_lint_uses_stated_cluster_file(project) -> None:
    project('[cluster]\nfile = "cluster.txt"')
    commands = "kubectl -n kube-system set env deploy/ovn-central -c ovn-central NODE_IPS=10.9.0.1,10.9.0.2,10.9.0.3"
    Path("remove.sh").write_text(f"#!/bin/sh\nkubectl label node rack4 kube-ovn/role-\n{commands}\n")
    assert ovnswap("lint", "remove.sh").stdout == ovnswap("lint", "remove.sh", "cluster.txt").stdout != ""


@pytest.mark.parametrize("scope", ["all", "gate"])
def test_file_with_former_scope_key_applies_to_every_lab(project, scope: str) -> None:
    project(f'version = 1\napplies-to = "{scope}"\n{STATED}')
    assert plan_lab(NODE) == ("v1.15.24", "1.33", 5)


@pytest.mark.parametrize(
    "config",
    ["[cluster]\nmembers = 0", '[cluster]\nfile = "absent.txt"', "[cluster]\nmembers = ", 'applies-to = "some"'],
)
def test_invalid_file_is_error_for_lab(project, config: str) -> None:
    project(config)
    assert ovnswap("status", "--backend", "sim").exit_code == ExitCode.USAGE
    assert succeed("rehearse", "remove", NODE, "--no-faults", "--no-config")
    assert succeed("rehearse", "remove", "rack3", "--no-faults", "cluster.txt", "--no-config")


def test_single_run_with_both_releases_keeps_stated_size(project) -> None:
    project(STATED)
    assert inject_fault(NODE, "--kube-ovn", "v1.14.41", "--kubernetes", "1.30") == ("v1.14.41", "1.30", 5)


@pytest.mark.parametrize(("config", "expected"), [("", (TODAY.kube_ovn, "1.36", 3)), (STATED, ("v1.15.24", "1.33", 3))])
def test_input_without_releases_gets_default_releases(project, config: str, expected) -> None:
    project(config)
    assert rehearse_lab("remove", NODE, "--no-faults", *PASTED) == expected
    succeed("plan", "remove", NODE, *PASTED, "-f", "plan.json")
    assert rehearse_lab("plan.json", "--no-faults", *PASTED) == expected


def test_gate_gives_stated_releases_to_input_without_releases(project) -> None:
    project(STATED)
    sources = [word for name in PASTED for word in ("--from", name)]
    output = ovnswap("gate", "guarded:remove", *sources, "--runs", "1", "--jobs", "1", "--replays", "0").stdout
    assert "3 members on Kubernetes 1.33, Kube-OVN v1.15.24" in output


@pytest.mark.parametrize("options", [(), ("--from", "cluster.txt")], ids=["stated", "option"])
def test_replay_of_function_repeats_gate_run_on_cluster_file(project, monkeypatch, options: tuple[str, ...]) -> None:
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.delitem(sys.modules, "racks", raising=False)
    Path("racks.py").write_text("from harness.procedures.guarded import remove\n")
    project('[cluster]\nfile = "cluster.txt"\nmax-stall = 1')
    result = ovnswap("gate", "racks:remove", *options, "--runs", "1", "--jobs", "1", "--replays", "0", "-o", "json")
    failure = json.loads(result.stdout)["subjects"][0]["stories"][0]
    assert ("cluster.txt" in failure["replay"]) is bool(options)
    assert json.loads(ovnswap(*shlex.split(failure["replay"])[1:], "-o", "json").stdout)["digest"] == failure["digest"]


def test_input_with_releases_ignores_stated_releases(project) -> None:
    project(STATED)
    assert rehearse_lab("remove", "rack3", "--no-faults", "cluster.txt") == ("v1.14.41", "1.31", 4)


@pytest.mark.parametrize(
    ("config", "members", "versions"), [("", 3, TODAY), (STATED, 5, Versions((1, 33), "v1.15.24", "3.5.4"))]
)
def test_python_api_uses_default_cluster(project, config: str, members: int, versions: Versions) -> None:
    project(config)
    assert find(strategies.clusters(), lambda _: True, settings=settings(database=None)).versions == versions
    with closing(harness.create_cluster("sim", ClusterSpec(members=1, versions=V1_13_OVS_3_1))) as cluster:
        assert cluster.view().versions == V1_13_OVS_3_1
    with closing(harness.create_cluster("sim", ClusterSpec(members=members))) as cluster:
        assert cluster.view().versions == versions
        plan = harness.procedures.guarded.remove(cluster.view(), NODE)
    tested = harness.rehearse(plan, runs=1, jobs=1).case.spec
    assert (tested.members, tested.versions) == (members, versions)
    saved = replace(plan, lab=V1_13_OVS_3_1)
    assert harness.rehearse(saved, runs=1, jobs=1).case.spec.versions == V1_13_OVS_3_1


def test_replay_command_of_runbook_keeps_its_own_cluster(project) -> None:
    first = ovnswap("rehearse", str(RUNBOOK_FOR_FIVE), "--no-faults", "-o", "json").stdout
    assert "dc2-net4" in first
    project("[cluster]\nmembers = 3")
    assert ovnswap(*shlex.split(json.loads(first)["replay"])[1:], "-o", "json").stdout == first


@pytest.mark.parametrize(("config", "node"), [(STATED, NODE), ('[cluster]\nfile = "cluster.txt"', "rack3")])
def test_replay_command_omits_stated_cluster_and_gives_same_run(project, config: str, node: str) -> None:
    def run(*arguments: str):
        return json.loads(succeed(*arguments, "-o", "json").stdout)

    outside = run("rehearse", "remove", NODE, "--at", "2:before:delay@nb-leader", "--seed", "4")
    project(config)
    inside = run("rehearse", "remove", node, "--at", "2:before:delay@nb-leader", "--seed", "4")
    assert inside != outside
    assert run(*shlex.split(outside["replay"])[1:]) == outside
    assert inside["replay"] == f"ovnswap rehearse remove {node} --seed 4 --at 2:before:delay@nb-leader"
    assert run(*shlex.split(inside["replay"])[1:]) == inside


def test_saved_plan_keeps_its_releases_if_statement_changes(project) -> None:
    project(STATED)
    succeed("plan", "remove", NODE, "--backend", "sim", "-f", "plan.json")
    project(STATED.replace("v1.15.24", "v1.16.2"))
    assert rehearse_lab("plan.json", "--no-faults") == ("v1.15.24", "1.33", 5)


@pytest.mark.parametrize(("planned", "stated"), [(5, ""), (5, "[cluster]\nmembers = 4"), (3, STATED)])
def test_saved_plan_keeps_its_size(project, planned: int, stated: str) -> None:
    succeed("plan", "remove", NODE, "--backend", "sim", "--members", str(planned), "-f", "plan.json")
    project(stated)
    assert rehearse_lab("plan.json", "--no-faults")[2] == planned
    succeed("rehearse", "plan.json", "--runs", "2", "--jobs", "1")


def test_single_run_reports_lab_that_needs_another_plan(project) -> None:
    succeed("plan", "remove", NODE, "--backend", "sim", "--members", "5", "-f", "plan.json")
    note = "does not match this lab"
    assert note in succeed("rehearse", "plan.json", "--no-faults", "--members", "3").stderr
    assert note not in succeed("rehearse", "plan.json", "--no-faults").stderr


def test_plan_from_cluster_file_records_releases(project) -> None:
    succeed("plan", "remove", "rack3", "cluster.txt", "-f", "plan.json")
    lab = json.loads(Path("plan.json").read_text())["lab"]
    assert (lab["kubeOvn"], lab["kubernetes"]) == ("v1.14.41", "1.31")


RESTART = """\
#!/bin/sh
kubectl -n kube-system rollout restart deploy/kube-ovn-controller
kubectl -n kube-system rollout status deploy/kube-ovn-controller
"""
KEYS = {
    "kube_ovn": ('[cluster]\nkube-ovn = "v1.15.24"', "--kube-ovn v1.15.24"),
    "kubernetes": ('[cluster]\nkubernetes = "1.33"', "--kubernetes 1.33"),
    "ovs": ('[cluster]\novs = "3.3.5"', "--ovs 3.3.5"),
    "file": ('[procedures."restart.sh"]\nfile = "cluster.txt"', "--from cluster.txt"),
    "members": ('[procedures."restart.sh"]\nmembers = 5', "--members 5"),
    "max_stall": ("[cluster]\nmax-stall = 77", "--max-stall 77"),
    "arguments": ('[procedures."restart.sh"]\narguments = ["a"]', "-- a"),
    "stubs": ('[procedures."restart.sh"]\nstubs = ["amtool"]', "--stub amtool"),
    "new_nodes": ('[procedures."restart.sh"]\nnew-nodes = ["cp4"]', "--new-node cp4"),
    "down": (f'[procedures."restart.sh"]\ndown = "{NODE}"', f"--initial-fault node-loss@{NODE}"),
}


@pytest.mark.parametrize("key", [field.name for field in fields(Statement)])
def test_rehearsal_applies_every_key_and_replay_omits_it(project, monkeypatch: pytest.MonkeyPatch, key: str) -> None:
    table, option = KEYS[key]
    Path("restart.sh").write_text(RESTART)
    project(table)
    command = ("rehearse", "restart.sh", "--as-is", "--no-faults")
    assert json.loads(ovnswap(*command, "-o", "json").stdout)["replay"] == shlex.join(["ovnswap", *command])
    monkeypatch.setattr(StatedCluster, "list_options", lambda _self: ())
    assert option in json.loads(ovnswap(*command, "-o", "json").stdout)["replay"]


def test_stated_stall_limit_applies_with_cluster_file_argument(project) -> None:
    command = ("rehearse", "remove", "rack3", "--no-faults", "cluster.txt")
    project("[cluster]\nmax-stall = 1")
    assert ovnswap(*command).exit_code == ExitCode.FAILED
    succeed(*command, "--max-stall", "120")


@pytest.mark.parametrize("command", [("rehearse", "--no-faults"), ("lint",)], ids=["rehearse", "lint"])
def test_script_gets_stated_arguments_and_stubs_unless_overridden(project, command: tuple[str, ...]) -> None:
    check = '[ "$1-$(ticketctl open)" = east-T7 ] || kubectl -n kube-system scale deploy/ovn-central --replicas=1\n'
    Path("restart.sh").write_text(RESTART + check)
    project('[procedures."restart.sh"]\narguments = ["east"]\nstubs = ["ticketctl=T7"]')
    name, *options = command
    succeed(name, "restart.sh", *options)
    assert ovnswap(name, "restart.sh", *options, "--stub", "ticketctl=T8").exit_code == ExitCode.FAILED


@pytest.mark.parametrize(("limit", "code"), [(1, ExitCode.FAILED), (300, ExitCode.OK)])
def test_lint_applies_stated_stall_limit(project, limit: int, code: ExitCode) -> None:
    Path("restart.sh").write_text(RESTART.replace("kube-ovn-controller", "ovn-central"))
    project(f'[procedures."restart.sh"]\nmax-stall = {limit}\narguments = ["east"]')
    result = ovnswap("lint", "restart.sh")
    assert result.exit_code == code, result.output


def test_stated_nodes_are_error_for_procedure_that_selects_its_nodes(project) -> None:
    project(f'[procedures.guarded]\ndown = "{NODE}"')
    result = ovnswap("rehearse", "remove", NODE, "--no-faults")
    assert (result.exit_code, "runs as written" in result.stderr) == (ExitCode.USAGE, True)


SCENARIO = """
from harness import ClusterSpec, scenario
from harness.cluster.spec import TODAY


def test_clusters(ovn):
    for cluster in (
        scenario.cluster(ovn),
        scenario.cluster(ovn, members=2, kube_ovn="v1.16.2"),
        ovn(ClusterSpec(members=1)),
        ovn(ClusterSpec(members=1, versions=TODAY)),
    ):
        view = cluster.view()
        name = view.labelled()[0].name[:4]
        print("lab", view.versions.kube_ovn, view.versions.kubernetes[1], len(view.node_ips), name)
"""


def run_pytest(*arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "pytest", "-q", "-s", "-p", "no:cacheprovider", *arguments]
    env = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    return subprocess.run(command, env=env | {"PYTHONPATH": str(ROOT)}, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("config", "labs", "line"),
    [
        (STATED, ["v1.15.24 33 5 kube", "v1.16.2 33 2 kube", "v1.15.24 33 1 kube"], "using ovnswap.toml: 5 mem"),
        (
            '[cluster]\nfile = "cluster.txt"',
            ["v1.14.41 31 4 rack", "v1.16.2 31 2 kube", "v1.14.41 31 1 kube"],
            "using ovnswap.toml: a copy",
        ),
        (
            "",
            [f"{TODAY.kube_ovn} 36 3 kube", "v1.16.2 36 2 kube", f"{TODAY.kube_ovn} 36 1 kube"],
            "using ovnswap.toml: no Kube-OVN",
        ),
    ],
    ids=["stated", "file", "nothing"],
)
def test_scenario_uses_stated_cluster(project, config: str, labs: list[str], line: str) -> None:
    project(config)
    Path("test_labs.py").write_text(SCENARIO)
    result = run_pytest("test_labs.py")
    assert result.returncode == 0, result.stdout
    assert re.findall(r"(?m)^lab (.*)", result.stdout) == [*labs, f"{TODAY.kube_ovn} 36 1 kube"]
    assert line in result.stdout


def test_scenario_fails_with_error_of_invalid_file(project) -> None:
    project("[cluster]\nmembers = 0\n")
    Path("test_labs.py").write_text(SCENARIO)
    result = run_pytest("test_labs.py")
    assert result.returncode == 1
    assert "invalid value for members" in result.stdout
    assert "Traceback" not in result.stdout + result.stderr


def test_scenarios_from_init_pass_on_copy_of_cluster(project) -> None:
    succeed("init")
    config = Path("ovnswap.toml").read_text()
    project(config.replace('# file = "cluster.txt"', 'file = "cluster.txt"'))
    result = run_pytest("scenarios")
    assert result.returncode == 0, result.stdout
    assert "tested: Kube-OVN v1.14.41; Kubernetes 1.31" in result.stdout


@pytest.mark.parametrize("options", [("--runs", "2"), ("--faults", "second-operator", "--runs", "2")])
def test_short_rehearsal_is_incomplete_everywhere(project, options: tuple[str, ...]) -> None:
    succeed("plan", "remove", NODE, "--backend", "sim", "-f", "plan.json")
    result = succeed("rehearse", "plan.json", *options, "--jobs", "1", "--report", "report")
    receipt = json.loads(Path("report/receipt.json").read_text())
    assert (receipt["outcome"], receipt["verdict"]) == ("incomplete", "incomplete")
    checked = ovnswap("rehearse", "plan.json", "--check", "report/receipt.json")
    for text in (result.stdout, checked.stdout, Path("report/report.txt").read_text()):
        assert "incomplete" in text
        assert "partial" not in text
    assert re.search(r"<header.*?incomplete.*?</header>", Path("report/report.html").read_text(), re.DOTALL)
