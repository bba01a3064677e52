"""A file from collect.sh is never bad input, whatever values the cluster has and whichever requests fail."""

import json
import random
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import cycle
from pathlib import Path
from typing import Any

import pytest

from ci.pinned import V1_17_6
from ci.searches.state import SearchCase
from harness.cluster import Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(members=3, spares=1, versions=V1_17_6)
NODES = SPEC.node_names()
WRONG_LISTS = ("db-a,db-b,db-c", "172.18.0.3,172.18.0.3", "10.9.0.0/24", "fd00::7", "a b;$(id)", "")
WRONG_ADDRESSES = ("100.64.0.9", "172.18.0.3", "172.18.0.6", "fd00::7")

Objects = list[dict[str, Any]]


def pick(objects: Objects, rng: random.Random, *kinds: str) -> dict[str, Any]:
    candidates = [item for item in objects if item["kind"] in kinds]
    central = [item for item in candidates if item["metadata"]["name"].startswith("ovn-central")]
    # The choices must not depend on the objects, or a change to the collection script would invalidate stored states.
    prefers_central, position = rng.randrange(100) < 80, rng.randrange(840)
    options = central if central and prefers_central else candidates
    return options[position % len(options)]


def set_address_list(objects: Objects, rng: random.Random) -> None:
    item = pick(objects, rng, "Deployment", "DaemonSet", "Pod")
    values = cycle(rng.choices(WRONG_LISTS, k=3))
    for container in item["spec"].get("template", item)["spec"]["containers"]:
        for variable in container.get("env", ()):
            if variable["name"].endswith("_IPS"):
                variable["value"] = next(values)


def set_node_address(objects: Objects, rng: random.Random) -> None:
    chosen = rng.sample(WRONG_ADDRESSES, rng.randint(0, 2))
    addresses = [{"type": "InternalIP", "address": address} for address in chosen]
    pick(objects, rng, "Node")["status"]["addresses"] = addresses


def set_pod_address(objects: Objects, rng: random.Random) -> None:
    pick(objects, rng, "Pod")["status"]["podIP"] = rng.choice(WRONG_ADDRESSES)


def move_pod(objects: Objects, rng: random.Random) -> None:
    pick(objects, rng, "Pod")["spec"]["nodeName"] = rng.choice((*NODES, "deleted-node"))


def unregister_node(objects: Objects, rng: random.Random) -> None:
    pick(objects, rng, "Node")["status"] = {"nodeInfo": {"kubeletVersion": ""}}


def set_replicas(objects: Objects, rng: random.Random) -> None:
    pick(objects, rng, "Deployment")["spec"]["replicas"] = rng.choice((0, 1, 7))


CHANGES: tuple[Callable[[Objects, random.Random], None], ...] = (
    set_address_list,
    set_node_address,
    set_pod_address,
    move_pod,
    unregister_node,
    set_replicas,
)


def change_objects(text: str, rng: random.Random) -> str:
    """Return the file that collect.sh would write if one or two objects had other values. It has one per line."""
    lines = text.split("\n")
    positions = [at for at, line in enumerate(lines) if line.startswith('{"kind":') and '"List"' not in line]
    objects = [json.loads(lines[at].removesuffix(",")) for at in positions]
    for change in rng.choices(CHANGES, k=rng.randint(1, 2)):
        change(objects, rng)
    for at, item in zip(positions, objects, strict=True):
        lines[at] = json.dumps(item, separators=(",", ":")) + "," * lines[at].endswith(",")
    return "\n".join(lines)


@pytest.fixture(scope="module")
def collected(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    """Yield the files of a healthy cluster and of a cluster with a dead member."""
    with closing(SimulatedExecutor(SPEC)) as lab:
        healthy = create_fake_kubectl(lab, tmp_path_factory.mktemp("healthy")).collect().stdout
        lab.inject(Fault(FaultKind.NODE_DOWN, (NODES[1],)))
        lab.sleep(90)
        broken = create_fake_kubectl(lab, tmp_path_factory.mktemp("broken")).collect().stdout
        yield {"healthy": healthy, "dead member": broken}


def read_findings(text: str, directory: Path) -> tuple[list[dict[str, Any]] | None, str]:
    """Run ``status`` and ``plan``, and assert that neither crashes.

    Return the findings, or None if ``status`` refused, and the output of the commands that reported bad input.
    """
    (path := directory / "cluster.txt").write_text(text)
    status = ovnswap("status", str(path), "-o", "json")
    # Name the member by its address, which is valid even if its Node is missing.
    plan = ovnswap("plan", "remove", "172.18.0.5", "--accept-stall", str(path))
    for result in (status, plan):
        assert result.exit_code in (ExitCode.OK, ExitCode.REFUSED, ExitCode.USAGE), result.output
    rejections = "".join(result.output for result in (status, plan) if result.exit_code == ExitCode.USAGE)
    return None if status.exit_code else json.loads(status.stdout)["findings"], rejections


@pytest.mark.search("wrong-values", sample=30, new=400, at_least={"reported": 0.1})
def test_collected_file_with_wrong_values_is_never_bad_input(
    collected: dict[str, str], tmp_path: Path, search: SearchCase
) -> None:
    text = collected[search.cycle("cluster", list(collected))]
    findings, rejections = read_findings(change_objects(text, search.rng), tmp_path)
    search.expect(not rejections, f"bad input: {' '.join(rejections.split())}")
    for finding in findings or ():
        search.expect(finding["todo"], f"{finding['id']} has no advice")
        search.count(reported=finding["id"] in ("invalid-node-ips", "node-address-differs", "unexplained-state"))


@pytest.mark.parametrize("request_word", ["node", "pod", "exec", "deployment,daemonset", "get"])
def test_collected_file_with_failed_request_is_never_bad_input(request_word: str, tmp_path: Path) -> None:
    with closing(SimulatedExecutor(SPEC)) as lab:
        kubectl = create_fake_kubectl(lab, tmp_path)
    kubectl.fails[request_word] = "Error from server (Forbidden): the policy lockdown denies this request"
    findings, rejections = read_findings(kubectl.collect().stdout, tmp_path)
    assert not rejections
    assert findings is None or "lockdown" in json.dumps(findings)


def test_rehearse_refuses_collected_file_in_which_no_server_responds(tmp_path: Path) -> None:
    with closing(SimulatedExecutor(SPEC)) as lab:
        lab.inject(Fault(FaultKind.NODE_DOWN, tuple(NODES[:3])))
        lab.sleep(90)
        (path := tmp_path / "cluster.txt").write_text(create_fake_kubectl(lab, tmp_path).collect().stdout)
    result = ovnswap("rehearse", "recover", str(path))
    assert result.exit_code == ExitCode.REFUSED, result.output
    assert "ovnswap status" in result.output


def test_recovery_is_refused_if_collected_file_does_not_show_database_files(tmp_path: Path) -> None:
    with closing(SimulatedExecutor(SPEC)) as lab:
        lab.inject(Fault(FaultKind.NODE_DOWN, tuple(NODES[:3])))
        lab.sleep(90)
        (path := tmp_path / "cluster.txt").write_text(create_fake_kubectl(lab, tmp_path).collect().stdout)
    for command in ("plan", "check"):
        result = ovnswap(command, "recover", str(path))
        assert result.exit_code == ExitCode.REFUSED, result.output
    assert ovnswap("plan", "recover", "--copy", "no-such-node", str(path)).exit_code == ExitCode.USAGE


def test_rehearse_refuses_collected_file_whose_members_lab_cannot_have(tmp_path: Path) -> None:
    with closing(SimulatedExecutor(SPEC)) as lab:
        lab.inject(Fault(FaultKind.NODE_DOWN, (NODES[2],)))
        lab.sleep(90)
        node, leader = lab.view().leader(Database.SB)
        lab.kick(Database.SB, node, leader.entry_at("172.18.0.5")[0].sid4)
        lab.sleep(5)
        (path := tmp_path / "cluster.txt").write_text(create_fake_kubectl(lab, tmp_path).collect().stdout)
    result = ovnswap("rehearse", "remove", NODES[1], "--no-faults", str(path))
    assert result.exit_code == ExitCode.REFUSED, result.output
    assert "172.18.0.5" in result.output
