"""Tests of the keys of a procedure's table that state its new nodes and a dead member."""

import json
import shlex
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode
from harness.gate.scripts import build_script_case
from tests.support.cli import error_of, ovnswap
from tests.support.messages import mentions

pytestmark = pytest.mark.slow

CLUSTER = '[cluster]\nkube-ovn = "v1.16.2"\nkubernetes = "1.34"\nmembers = 3\n'
LABEL_EACH = """#!/bin/bash
set -eu
for node in "$@"; do kubectl get node "$node"; done
for node in "$@"; do
  ! kubectl get nodes -l kube-ovn/role=master -o name | grep -x "node/$node" || exit 3
  kubectl label node "$node" kube-ovn/role=master
done
"""
FIVE_ADDRESSES = """#!/bin/bash
kubectl label node db-d kube-ovn/role=master
kubectl label node db-e kube-ovn/role=master
kubectl -n kube-system set env deploy/ovn-central NODE_IPS=10.4.0.11,10.4.0.12,10.4.0.13,10.4.0.14,10.4.0.15
kubectl -n kube-system scale deploy ovn-central --replicas=5
"""
# This script touches no member, but refuses to run unless its node is down.
NOTE_OUTAGE = """#!/bin/bash
set -eu
kubectl annotate node "$1" example.org/checked=yes
kubectl get node "$1" | grep -q NotReady
"""


@pytest.fixture(autouse=True)
def in_temporary_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def find_lab(text, *, arguments=(), new_nodes=(), spec=None):
    (path := Path("change.sh")).write_text(text)
    spec = spec or ClusterSpec(spares=1, versions=V1_16_2)
    lab = build_script_case(path, spec, None, arguments, is_size_stated=True, new_nodes=new_nodes).spec
    assert len({*lab.node_names()}) == len({*lab.addresses()}) == lab.members + lab.spares
    return dict(lab.nodes[: lab.members]), dict(lab.nodes[lab.members :])


@pytest.mark.parametrize("new_nodes", [(), ("db-d", "db-e")], ids=["observed", "stated"])
def test_several_new_nodes_are_spares(new_nodes):
    members, spares = find_lab(LABEL_EACH, arguments=("db-d", "db-e"), new_nodes=new_nodes)
    assert len(members) == 3
    assert [*spares][:2] == ["db-d", "db-e"]


def test_named_node_that_gets_no_label_stays_member():
    text = '#!/bin/bash\nset -e\nssh "$2" true\nkubectl label node "$1" kube-ovn/role=master\n'
    members, spares = find_lab(text, arguments=("db-d", "db-a"), new_nodes=("db-d",))
    assert ("db-a" in members, "db-d" in spares) == (True, True)


def test_stated_addresses_of_new_nodes_are_not_members():
    with pytest.raises(BadInput):
        find_lab(FIVE_ADDRESSES)
    members, spares = find_lab(FIVE_ADDRESSES, new_nodes=("db-d=10.4.0.14", "db-e=10.4.0.15"))
    assert sorted(members.values()) == ["10.4.0.11", "10.4.0.12", "10.4.0.13"]
    assert spares == {"db-d": "10.4.0.14", "db-e": "10.4.0.15"}


def test_new_node_is_added_to_cluster_file_unless_it_is_member():
    spec = ClusterSpec(nodes=tuple((f"db-{number}", f"10.4.0.{number}") for number in (1, 2, 3)), versions=V1_16_2)
    assert find_lab(LABEL_EACH, new_nodes=("db-9",), spec=spec) == (dict(spec.nodes), {"db-9": "10.4.0.4"})
    with pytest.raises(BadInput) as error:
        find_lab(LABEL_EACH, new_nodes=("db-2",), spec=spec)
    assert mentions(error.value.seen, "db-2")


def gate(text, table, name="change.sh"):
    Path(name).write_text(text)
    Path("ovnswap.toml").write_text(f'{CLUSTER}[procedures."{name}"]\n{table}\n')
    return ovnswap("gate", name, "--runs", "1", "--jobs", "1", "--replays", "0", "-o", "json")


def replay_first_failure(result):
    """Run the printed replay command, and return the reasons of the gate and of the replay."""
    failure = json.loads(result.stdout)["subjects"][0]["stories"][0]
    _, command, subject, *options = shlex.split(failure["replay"])
    assert options == ["--as-is", "--no-faults"]
    return failure["reasons"], json.loads(ovnswap(command, subject, "-o", "json", *options).stdout)["reasons"]


def test_replay_command_uses_stated_new_nodes():
    result = gate(FIVE_ADDRESSES, 'new-nodes = ["db-d=10.4.0.14", "db-e=10.4.0.15"]')
    assert result.exit_code == ExitCode.FAILED, result.output
    reasons, replayed = replay_first_failure(result)
    assert reasons == replayed


@pytest.mark.parametrize("is_down", [False, True])
def test_stated_member_is_down_in_gate_and_replay(is_down):
    result = gate(NOTE_OUTAGE, 'arguments = ["db-b"]\n' + 'down = "db-b"' * is_down)
    reasons, replayed = replay_first_failure(result)
    assert reasons == replayed
    assert any("NotReady" in reason and "exits" in reason for reason in reasons) is not is_down


def test_unknown_dead_member_is_error():
    result = gate(NOTE_OUTAGE, 'arguments = ["db-b"]\ndown = "db-x"')
    assert result.exit_code == ExitCode.USAGE
    assert mentions(result.stderr, "db-x", "db-b")


def test_stated_nodes_are_not_ignored_for_file_with_placeholders():
    result = gate("```\nkubectl label node <node> kube-ovn/role-\n```\n", 'down = "db-b"', "remove.md")
    assert result.exit_code == ExitCode.USAGE
    assert mentions(result.stderr, "remove.md", "<node>")


def test_new_node_option_runs_script_as_written():
    Path("change.sh").write_text(FIVE_ADDRESSES)
    command = ("rehearse", "change.sh", "--new-node", "db-d=10.4.0.14", "--new-node", "db-e=10.4.0.15", "--no-faults")
    implied, explicit = (json.loads(ovnswap(*command, "-o", "json", *as_is).stdout) for as_is in ((), ("--as-is",)))
    assert implied["reasons"] == explicit["reasons"] != []


def test_new_node_option_is_rejected_with_target_node():
    Path("change.sh").write_text(LABEL_EACH)
    error = error_of(ovnswap("rehearse", "change.sh", "--new-node", "db-d", "--node", "db-a"), BadInput)
    assert mentions(str(error), "--new-node", "--as-is")
