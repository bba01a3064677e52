"""Tests for reading Kubernetes objects from kubectl's JSON and YAML output."""

import json

import pytest
import yaml

from harness.cluster import Fact
from harness.errors import BadInput
from harness.pasted.merge import KnownCluster
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.advice.search import diagnose
from tests.support.messages import mentions
from tests.support.pasted.outputs import (
    ADDRESSES,
    NB,
    PODS,
    SB,
    as_json_list,
    deployment,
    node_object,
    objects,
    ovs_daemonset,
    pod_object,
)

ALL_OBJECTS = objects()


def read(*texts: str) -> KnownCluster:
    return read_cluster([Text(f"file {n}", text) for n, text in enumerate([*texts, NB + SB], 1)])


def build_session(serialize) -> str:
    """Return a terminal session with one ``kubectl get`` command for each kind."""
    kinds = dict.fromkeys(item["kind"] for item in ALL_OBJECTS)
    parts = [
        f"$ kubectl get {kind} -A -o x\n{serialize([i for i in ALL_OBJECTS if i['kind'] == kind])}\n" for kind in kinds
    ]
    return "".join(parts) + "$ date -u\nSat Mar  1 09:30:00 UTC 2031\n"


FORMATS = {
    "json": as_json_list(ALL_OBJECTS),
    "json in one line": json.dumps(json.loads(as_json_list(ALL_OBJECTS))),
    "a list of the API": json.dumps({"kind": "List", "apiVersion": "v1", "metadata": {}, "items": ALL_OBJECTS}),
    "json, one object after another": "\n".join(json.dumps(item, indent=2) for item in ALL_OBJECTS),
    "yaml": yaml.safe_dump(json.loads(as_json_list(ALL_OBJECTS)), sort_keys=True),
    "yaml, several documents": "---\n".join(yaml.safe_dump(item) for item in ALL_OBJECTS),
    "a log with json": build_session(as_json_list),
    "a log with yaml": build_session(
        lambda items: yaml.safe_dump({"apiVersion": "v1", "items": items, "kind": "List"})
    ),
    "indented": "".join(
        f"    {line}" for line in yaml.safe_dump(json.loads(as_json_list(ALL_OBJECTS))).splitlines(keepends=True)
    ),
    "quoted": "".join(
        f"> {line}" for line in yaml.safe_dump(json.loads(as_json_list(ALL_OBJECTS))).splitlines(keepends=True)
    ),
}


@pytest.mark.parametrize("form", FORMATS)
def test_objects_provide_everything_needed_for_plan(form: str) -> None:
    known = read(FORMATS[form])
    view = known.view
    assert (view.namespace, view.label, view.directory) == ("net-system", ("example.com/ovn", "yes"), "/srv/ovn")
    assert view.node_ips == tuple(reversed(ADDRESSES.values()))
    assert (view.versions.kubernetes, view.versions.kube_ovn) == ((1, 29), "v1.13.2")
    assert view.unknown == frozenset({Fact.STORAGE}), "Kubernetes objects do not include the storage status"
    assert [node.name for node in view.labelled()] == list(ADDRESSES)
    assert len(view.nodes) == 4
    daemonset = view.workload("ovs-ovn")
    assert daemonset is not None
    assert (daemonset.strategy, daemonset.replicas, daemonset.managed_by) == ("OnDelete", 4, "Helm")
    assert [(pod.name, pod.restarts, pod.ready) for pod in view.pods] == [(name, 2, True) for name in PODS.values()]
    assert len(known.assumptions) == 1, "the only assumption is that the servers that were not queried are up"


def test_pod_ready_time_is_relative_to_date_in_session() -> None:
    parts = build_session(as_json_list).split("$ date")
    known = read(f"$ date{parts[1]}{parts[0]}")
    assert {pod.ready_since for pod in known.view.pods} == {-1800.0}


def test_node_address_in_node_ips_is_preferred() -> None:
    items = objects()
    items[3]["status"]["addresses"].insert(0, {"type": "InternalIP", "address": "192.0.2.9"})
    items[0]["status"]["addresses"].insert(0, {"type": "InternalIP", "address": "192.0.2.1"})
    view = read(as_json_list(items)).view
    assert [node.address for node in view.nodes][:3] == list(ADDRESSES.values())


def test_invalid_json_or_yaml_is_rejected_with_line_number() -> None:
    text = as_json_list(ALL_OBJECTS)
    with pytest.raises(BadInput, match=r"file 1, line \d+: .*\bJSON\b"):
        read(text[: len(text) // 2])
    with pytest.raises(BadInput, match=r"file 1, line \d+: .*\bYAML\b"):
        read(yaml.safe_dump(pod_object("ctl-a")).replace("spec:", "spec: [", 1))


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (lambda items: items[4]["spec"].update(nodeName="ctl-a;reboot"), "invalid node name 'ctl-a;reboot'"),
        (lambda items: items[4]["status"].update(podIP="10.44.0.21$(id)"), "invalid IP address"),
        (lambda items: items[0]["metadata"]["labels"].update({"a": "b c"}), "invalid label 'a=b c'"),
        (lambda items: items[4].pop("spec"), "field spec"),
        (lambda items: items[7]["spec"]["template"].pop("metadata"), "spec.template.metadata"),
        (lambda items: items[0]["status"]["addresses"][0].pop("type"), "status.addresses[0].type"),
    ],
)
def test_invalid_or_missing_object_field_is_rejected(change, expected: str) -> None:
    items = objects()
    change(items)
    with pytest.raises(BadInput) as caught:
        read(as_json_list(items))
    assert expected in caught.value.seen
    assert caught.value.seen.startswith("file 1, line ")


@pytest.mark.parametrize("form", [as_json_list, lambda items: "---\n".join(yaml.safe_dump(item) for item in items)])
@pytest.mark.parametrize(("number", "kind"), [(0, "node"), (4, "Pdo"), (7, "Deploymen"), (7, None)])
def test_object_with_misspelled_kind_is_rejected(form, number: int, kind: str | None) -> None:
    items = objects()
    items[number]["kind"] = kind
    with pytest.raises(BadInput, match=rf"file 1, line \d+: .*\bkind\b.*{kind or ''}"):
        read(form(items))


def test_quoted_yaml_kind_is_parsed() -> None:
    text = "---\n".join(yaml.safe_dump(item, default_style='"') for item in ALL_OBJECTS)
    assert len(read(text).view.nodes) == 4


def test_label_is_not_inferred_from_deployment_in_unsupported_mode() -> None:
    single = deployment()
    single["spec"]["strategy"]["type"] = "Recreate"
    items = [*(item for item in ALL_OBJECTS if item["metadata"]["name"] != "ovn-central"), single]
    known = read(as_json_list(items))
    assert not known.view.knows(Fact.LABEL)
    (finding,) = [check for check in diagnose(known.view) if check.id == "unsupported-mode"]
    assert mentions(finding.seen, "replica", "volume")


def test_pod_table_and_deployment_object_are_merged() -> None:
    """This happens when a user adds the Deployment to the input, as ``status`` suggests."""
    text = yaml.safe_dump(deployment())
    rows = "".join(f"{PODS[node]} 1/1 Running 0 3h {address} {node}\n" for node, address in ADDRESSES.items())
    view = read(rows, text).view
    assert (view.label, view.directory) == (("example.com/ovn", "yes"), "/srv/ovn")
    assert not view.knows(Fact.CLIENTS)
    assert view.namespace == "net-system"
    assert read(rows, text, yaml.safe_dump(ovs_daemonset())).view.knows(Fact.CLIENTS)


def test_kube_ovn_version_is_read_from_pod_image() -> None:
    view = read(as_json_list([pod_object(node) for node in ADDRESSES])).view
    assert view.versions.kube_ovn == "v1.13.2"
    assert view.knows(Fact.KUBE_OVN)


def test_unrelated_objects_are_ignored() -> None:
    other = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "x"}, "data": {"a": "b"}}
    config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "y"}, "data": {"NODE_IPS": "x"}}
    replica_set = {**deployment(), "kind": "ReplicaSet"}
    view = read(as_json_list([other, *ALL_OBJECTS, config_map, replica_set, node_object("zz", "10.44.0.99")])).view
    assert len(view.nodes) == 5


def test_client_pods_are_not_counted_as_central_replicas() -> None:
    client = pod_object("ctl-a")
    client["metadata"] |= {"name": "ovs-ovn-x7k2p", "labels": {"app": "ovs"}}
    client["spec"]["containers"][0]["env"] = [{"name": "OVN_DB_IPS", "value": ",".join(ADDRESSES.values())}]
    central = read(as_json_list([*(pod_object(node) for node in ADDRESSES), client])).view.workload("ovn-central")
    assert central is not None
    assert central.replicas == len(ADDRESSES)
