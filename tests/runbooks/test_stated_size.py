"""Tests that a program supplies the names of a cluster's nodes, but never overrules its stated size."""

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.runbooks.execution.program import infer_program_cluster
from tests.support.messages import mentions

DRAIN = "kubectl drain {}"
ADD = "kubectl label node {} kube-ovn/role=master"
REMOVE = "kubectl label node {} kube-ovn/role-"
LISTED = "kubectl set env deploy/ovn-central NODE_IPS=10.7.0.1,10.7.0.2,10.7.0.3,10.7.0.4"


def infer(directory, members, *lines, arguments=()):
    (path := directory / "change.sh").write_text("\n".join(["#!/bin/bash", *lines, ""]))
    return infer_program_cluster(
        path, ClusterSpec(members=members, spares=1, versions=V1_17_6), arguments, is_size_stated=True
    )


@pytest.mark.parametrize("members", [2, 3, 4, 5, 7])
@pytest.mark.parametrize(
    ("lines", "inside", "outside"),
    [
        ([DRAIN.format("$1")], {"db-2"}, set()),
        ([REMOVE.format('"$1"'), "kubectl scale deploy ovn-central --replicas=4"], {"db-2"}, set()),
        ([ADD.format('"$2"')], set(), {"db-9"}),
        ([ADD.format('"$2"'), REMOVE.format('"$1"')], {"db-2"}, {"db-9"}),
    ],
    ids=["restart", "remove", "add", "replace"],
)
def test_stated_size_applies_and_named_nodes_keep_their_roles(tmp_path, members, lines, inside, outside):
    spec = infer(tmp_path, members, *lines, arguments=("db-2", "db-9"))
    names = spec.node_names()
    assert spec.members == members
    assert inside <= {*names[:members]}
    assert outside <= {*names[members:]}
    assert len({*names}) == len({*spec.addresses()}) == spec.members + spec.spares


def test_all_named_nodes_are_members_if_stated_size_has_room(tmp_path):
    names = [f"db-{number}" for number in range(1, 6)]
    spec = infer(tmp_path, 5, *map(DRAIN.format, names))
    assert sorted(spec.node_names()[:5]) == names


def test_default_lab_is_kept_if_it_has_named_node(tmp_path):
    assert infer(tmp_path, 5, REMOVE.format("kube-ovn-control-plane4")) == ClusterSpec(
        members=5, spares=1, versions=V1_17_6
    )


@pytest.mark.parametrize("members", [3, 5])
def test_old_node_is_member_even_if_default_lab_has_its_name_as_spare(tmp_path, members):
    node = ClusterSpec(members=members + 1, versions=V1_17_6).node_names()[-1]
    spec = infer(tmp_path, members, REMOVE.format(node))
    assert node in spec.node_names()[:members]


def test_file_with_addresses_of_more_members_is_rejected(tmp_path):
    lines = (REMOVE.format("db-5"), LISTED)
    assert [infer(tmp_path, members, *lines).members for members in (5, 6)] == [5, 6]
    with pytest.raises(BadInput) as error:
        infer(tmp_path, 3, *lines)
    assert mentions(error.value.seen, "change.sh", 5, 3)


@pytest.mark.parametrize("members", [3, 4])
def test_name_and_listed_address_count_as_one_member_if_size_requires_it(tmp_path, members):
    lines = (
        "ALL=10.7.0.1,10.7.0.2,10.7.0.3",
        REMOVE.format("db-3"),
        "kubectl set env deploy/ovn-central NODE_IPS=$ALL",
    )
    spec = infer(tmp_path, members, *lines)
    assert "db-3" in spec.node_names()[:members]
    assert {"10.7.0.1", "10.7.0.2", "10.7.0.3"} <= {*spec.addresses()[:members]}


def test_maintenance_script_pairs_names_and_addresses_in_order(tmp_path):
    nodes = (("db-c", "10.7.0.9"), ("db-a", "10.7.0.4"), ("db-b", "10.7.0.6"))
    lines = [line for name, address in nodes for line in (DRAIN.format(name), f"ssh {address} reboot")]
    assert infer(tmp_path, 3, *lines).nodes == nodes
