"""Tests that each refusal which can persist in a working cluster disappears when the operator follows its advice.

The cases are the refusals that other tests do not cover. The causes that the simulator does not model are in
tests/procedures/advice/test_refusal_advice.py.
"""

import json
import re
import shlex
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from ci.pinned import V1_17_6
from harness.cluster import Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.operations import inspection
from harness.operations.inspection import LOG_FILES, PodOutput
from tests.support.truth.advice_follower import Advice, AdviceFollower, RunOutcome, parse_command
from tests.support.truth.console import run_command
from tests.support.truth.environment import RESERVE_MACHINES, CliEnvironment

pytestmark = pytest.mark.slow

A, B, C, D = ClusterSpec(members=4, versions=V1_17_6).node_names()[:4]
REPLACE, STOP = ("replace", C, "--with", D), ("stop", B)
CENTRAL, CONTROLLER = "deployment/ovn-central -n kube-system", "deployment/kube-ovn-controller -n kube-system"


def patch(target: str, **spec: object) -> str:
    return f"kubectl patch {target} -p {shlex.quote(json.dumps({'spec': spec}))}"


def patch_pods(**spec: object) -> str:
    return patch(CENTRAL, template={"spec": spec})


def create_environment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, members: int = 3, **settings: Any
) -> CliEnvironment:
    spec = ClusterSpec(members, 1 + RESERVE_MACHINES, Versions((1, 30), "v1.14.41", "3.5"), **settings)
    return CliEnvironment(spec, 1, tmp_path, monkeypatch)


def find_refusals(environment: CliEnvironment, *arguments: str) -> dict[str, dict[str, Any]]:
    result = environment.run_cli("check", *arguments, "-o", "json")
    assert result.code in (ExitCode.OK, ExitCode.REFUSED), result.err
    return {check["id"]: check for check in json.loads(result.out)["checks"] if check["verdict"] == "refused"}


@pytest.mark.parametrize(
    ("refusal", "members", "change", "cause"),
    [
        ("STRATEGY", 3, REPLACE, patch(CENTRAL, strategy={"rollingUpdate": {"maxUnavailable": 2}})),
        ("DEPLOYMENT", 3, REPLACE, patch(CENTRAL, progressDeadlineSeconds=20)),
        ("CLIENTS", 3, REPLACE, f"kubectl rollout pause {CONTROLLER}"),
        ("ROLLOUT", 3, STOP, f"kubectl rollout pause {CENTRAL}"),
        ("DRIFT", 3, STOP, f"kubectl set env {CONTROLLER} OVN_DB_IPS=172.18.0.3"),
        ("DRIFT", 3, STOP, f"kubectl label node {C} kube-ovn/role-"),
        ("label", 3, ("remove", C), f"kubectl label node {D} kube-ovn/role=master"),
        ("invalid-node-ips", 3, STOP, f"kubectl set env {CENTRAL} NODE_IPS={A},{B},{C}"),
        ("NODE", 3, REPLACE, f"{patch_pods(tolerations=[])} && kubectl cordon {D}"),
        ("closed-node", 3, REPLACE, f"{patch_pods(tolerations=[])} && sleep 400 && kubectl cordon {A}"),
        ("Q-ROLL", 2, ("remove", B), ""),
        ("Q-STOP", 2, STOP, ""),
    ],
    ids=lambda value: value if isinstance(value, str) and " " not in value else "",
)
def test_advice_removes_refusal(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, refusal: str, members: int, change: tuple[str, ...], cause: str
) -> None:
    environment = create_environment(tmp_path, monkeypatch, members)
    for command in (cause or "true").split(" && "):
        assert run_command(environment.lab, command).code == 0
    environment.lab.sleep(200.0)
    refusals = find_refusals(environment, *change)
    assert refusal in refusals, refusals
    check = refusals[refusal]
    operator = AdviceFollower(environment, RunOutcome(1, refusal), use_pasted_input=False)
    if refusal == "Q-ROLL":
        change = (*change, *re.findall(r"--accept-stall", check["todo"]))
    elif "ovnswap status" in check["todo"]:
        operator.run()
    else:
        todo = re.sub(r"\bNODE\b", C, check["todo"]).removeprefix(check["todo"].rpartition("otherwise")[0])
        assert operator.follow(Advice(todo, check["commands"])), operator.outcome.events
        if "check the status again" in todo:
            operator.run()
    environment.lab.sleep(200.0)
    assert find_refusals(environment, *change) == {}, operator.outcome.events


def test_opening_raft_ports_removes_no_connection(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    environment = create_environment(tmp_path, monkeypatch)
    environment.lab.inject(Fault(FaultKind.BRIDGE, (B, C)))
    environment.lab.sleep(60.0)
    todo = find_refusals(environment, *REPLACE)["no-connection"]["todo"]
    assert all(environment.lab.spec.address(node) in todo for node in (B, C))
    environment.lab.inject(Fault(FaultKind.HEAL))
    environment.lab.sleep(60.0)
    assert find_refusals(environment, *REPLACE) == {}


def test_starting_new_node_removes_its_refusal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    environment = create_environment(tmp_path, monkeypatch)
    environment.lab.inject(Fault(FaultKind.NODE_DOWN, (D,)))
    environment.powered_off.add(D)
    environment.lab.sleep(100.0)
    advice = Advice(find_refusals(environment, *REPLACE)["NODE"]["todo"])
    assert AdviceFollower(environment, RunOutcome(1, "NODE"), use_pasted_input=False).follow(advice)
    environment.lab.sleep(100.0)
    assert find_refusals(environment, *REPLACE) == {}


def test_restoring_enable_ssl_removes_tls_switched(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    environment = create_environment(tmp_path, monkeypatch)
    run_command(environment.lab, f"kubectl set env {CENTRAL} ENABLE_SSL=true")
    environment.lab.sleep(300.0)
    (value,) = re.findall(r"set ENABLE_SSL back to (\w+)", find_refusals(environment, *REPLACE)["tls-switched"]["todo"])
    run_command(environment.lab, f"kubectl set env {CENTRAL} ENABLE_SSL={value}")
    environment.lab.sleep(300.0)
    assert find_refusals(environment, *REPLACE) == {}


@pytest.mark.parametrize("route", ["dedicated label", "delete the Node"])
def test_both_routes_remove_platform_label(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, route: str) -> None:
    reserved = "node-role.kubernetes.io/control-plane"
    environment = create_environment(tmp_path, monkeypatch, label=(reserved, ""))
    todo = find_refusals(environment, "remove", C)["platform-label"]["todo"]
    change = ["remove", C]
    if route == "dedicated label":
        (command,) = re.findall(r"kubectl label [^;]*", todo)
        key, value = command.split()[-1].split("=")
        assert run_command(environment.lab, command).code == 0
        assert run_command(environment.lab, patch_pods(nodeSelector={reserved: None, key: value})).code == 0
        environment.lab.sleep(300.0)
    else:
        change = parse_command(todo[todo.index("ovnswap plan") :])[2:]
    assert find_refusals(environment, *change) == {}


def test_accepted_error_allows_stop_and_unattended_change_and_is_recorded(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def read_pods(executor: Any, pods: list[Any], **_: object) -> list[PodOutput]:
        now = datetime.fromtimestamp(executor.start_time + executor.now(), UTC)
        line = f"{now:%Y-%m-%dT%H:%M:%S.%f}Z|00311|vendor_audit|ERR|the collector on port 514 is gone"
        return [PodOutput(pod, {LOG_FILES[0]: line}) for pod in pods]

    environment = create_environment(tmp_path, monkeypatch)
    monkeypatch.setattr(inspection, "read_pods", read_pods)
    journal = tmp_path / "journal.jsonl"
    apply = ("apply", *REPLACE, "--unattended", "--yes", "--no-write-probe", "--journal", str(journal))
    assert environment.run_cli(*apply).code == ExitCode.REFUSED
    todo = find_refusals(environment, *STOP)["recent-error"]["todo"]
    option = shlex.split(todo[todo.index("--accept-finding") :])
    assert find_refusals(environment, *STOP, *option) == {}
    result = environment.run_cli(*apply, *option)
    assert result.code == ExitCode.OK, result.out + result.err
    runs = [event for event in map(json.loads, journal.read_text().splitlines()) if event["event"] == "run"]
    assert runs[-1]["accepted"] == option[1:]
