"""Tests that each field of a scenario's ``ClusterSpec`` changes the lab, or is rejected."""

from contextlib import closing
from dataclasses import fields, replace

import pytest

from harness import create_cluster, scenario
from harness.cluster import CENTRAL, Database, Versions
from harness.cluster.sizes import DatabaseSizes
from harness.cluster.spec import TODAY, ClusterSpec, ServerId
from harness.errors import BadInput
from harness.executors.spec_support import UNSUPPORTED_FIELDS
from harness.lab import Lab

BASE = ClusterSpec(versions=TODAY)
A, B, C = BASE.node_names()
NB = Database.NB


def read_central(lab):
    return lab.view().workload(CENTRAL)


def read_status(lab):
    return lab.view().leader(NB)[1]


def measure_restart(lab) -> float:
    started, pod = lab.now(), lab.view().central_pod(C).name
    lab.delete_pod(pod)
    lab.wait(lambda: (new := lab.view().central_pod(C)) and new.name != pod and new.ready, 900, "the new pod")
    return lab.now() - started


EFFECTS = {
    "members": ({"members": 1}, lambda lab: len(lab.view().node_ips) == 1),
    "spares": ({"spares": 2}, lambda lab: len(lab.view().nodes) == 5),
    "versions": (
        {"versions": Versions((1, 30), "v1.14.41", "3.3.9")},
        lambda lab: read_central(lab).release == "v1.14.41",
    ),
    "election_timer_ms": ({"election_timer_ms": 2000}, lambda lab: read_status(lab).election_timer == 2000),
    "placement": ({"placement": "affinity"}, lambda lab: "nodeAffinity" in str(read_central(lab).placing)),
    "extra_workloads": ({"extra_workloads": True}, lambda lab: lab.view().workload("ovn-ic-controller") is not None),
    "clients": ({"clients": False}, lambda lab: lab.view().workload("ovs-ovn") is None),
    "nodes": (
        {"nodes": tuple((f"n{n}", f"10.1.0.{n}") for n in (1, 2, 3))},
        lambda lab: "10.1.0.2" in lab.view().node_ips,
    ),
    "down": ({"down": (C,)}, lambda lab: not lab.view().node(C).ready),
    "deleted": ({"down": (C,), "deleted": (C,)}, lambda lab: lab.view().node(C) is None),
    "ids": ({"ids": (ServerId(NB, BASE.address(A), "abcd"),)}, lambda lab: "abcd" in str(read_status(lab))),
    "clusters": ({"clusters": (("nb", "feed"),)}, lambda lab: "feed" in str(read_status(lab))),
    "begin": ({"begin": (("kicked", C),)}, lambda lab: len(read_status(lab).servers) == 2),
    "namespace": ({"namespace": "net"}, lambda lab: lab.view().namespace == "net"),
    "label": ({"label": ("db", "yes")}, lambda lab: lab.view().node(A).labels.get("db") == "yes"),
    "directory": ({"directory": "/srv/ovn"}, lambda lab: lab.view().directory == "/srv/ovn"),
    "chart_v2": ({"chart_v2": True}, lambda lab: "app.kubernetes.io/part-of" in lab.view().central_pod(A).labels),
    "version_compatibility": (
        {"version_compatibility": "25.03"},
        lambda lab: read_central(lab).sets_version_compatibility,
    ),
    "sizes": ({"sizes": DatabaseSizes(nb=100, sb=1000)}, lambda lab: measure_restart(lab) > 25),
    "deferred_lists": (
        {"deferred_lists": (("ovs-ovn", (A, B)),)},
        lambda lab: lab.view().workload("ovs-ovn").env["OVN_DB_IPS"].count(",") == 1,
    ),
    "leaders": ({"leaders": (B, C)}, lambda lab: [scenario.leader(lab, database) for database in Database] == [B, C]),
}
TESTED_ELSEWHERE = {
    "files": "it needs files from a real server, as in test_database_files.py",
    "has_tls": "only the lab's Helm reads it, as in test_helm_upgrades.py",
    "expected_restarts": "only a rehearsal sets it, as in test_omitted_workers.py",
    "omitted_workers": "only a rehearsal sets it, as in test_omitted_workers.py",
    "time_scale": "it only sets the speed of real servers",
    "uncopied_problems": "only reports read it, as in test_uncopied_problems.py",
}


def test_every_field_has_effect_or_is_unsupported_in_simulator() -> None:
    assert {field.name for field in fields(ClusterSpec)} == {*EFFECTS, *TESTED_ELSEWHERE, *UNSUPPORTED_FIELDS["sim"]}


@pytest.mark.parametrize("name", EFFECTS)
def test_field_changes_cluster_of_scenario(name: str) -> None:
    values, has_effect = EFFECTS[name]
    for spec, expected in ((BASE, False), (replace(BASE, **values), True)):
        with Lab("sim").closing(spec) as lab:
            assert bool(has_effect(lab)) is expected


@pytest.mark.parametrize("name", ["leaders", "down", "deleted", "begin", "deferred_lists"])
def test_create_cluster_applies_initial_state(name: str) -> None:
    values, has_effect = EFFECTS[name]
    with closing(create_cluster("sim", replace(BASE, **values))) as lab:
        assert has_effect(lab)


@pytest.mark.parametrize(
    ("backend", "values"),
    [
        ("sim", {"mac_prefix": "0a:00:00"}),
        ("ovsdb", {"sizes": DatabaseSizes(nb=1, sb=1)}),
        ("kind", {"namespace": "net"}),
        ("sim", {"leaders": (A,)}),
        ("sim", {"leaders": (A, "absent")}),
        ("sim", {"down": ("absent",)}),
        ("sim", {"deleted": (C,)}),
        ("sim", {"ids": (ServerId(NB, "10.0.0.1", "abcd"),)}),
        ("sim", {"clusters": (("north", "feed"),)}),
        ("sim", {"nodes": (("n1", "10.1.0.1"),)}),
    ],
)
def test_field_without_effect_is_rejected(backend: str, values: dict) -> None:
    with pytest.raises(BadInput, match=next(iter(values))):
        Lab(backend)(replace(BASE, **values))
    with pytest.raises(BadInput, match=next(iter(values))):
        create_cluster(backend, replace(BASE, **values))
