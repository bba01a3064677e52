"""Tests for detecting non-default Helm chart settings from Kubernetes objects, in every supported output format."""

import copy
import json
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import replace
from functools import cache, partial
from typing import Any

import pytest
import yaml

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.errors import Refused
from harness.executors.sim.executor import SimulatedExecutor
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures import guarded
from harness.procedures.advice.search import diagnose
from harness.procedures.steps import Label, SetEnv, Unlabel
from harness.rehearsal.durations import estimate_durations
from tests.support.collect.fake_kubectl import FakeKubectl, create_fake_kubectl
from tests.support.messages import mentions

pytestmark = pytest.mark.slow

NODES = tuple((f"host-{name}", f"10.9.0.{number}") for number, name in enumerate("abcd", 11))
A, B, C, D = (name for name, _ in NODES)
SPEC = ClusterSpec(members=3, spares=1, nodes=NODES, namespace="net", label=("acme/db", "yes"), versions=V1_17_6)
Objects = list[dict[str, Any]]
dump_yaml = partial(yaml.dump, Dumper=getattr(yaml, "CSafeDumper", yaml.SafeDumper))


@pytest.fixture(scope="module")
def kubectl(tmp_path_factory: pytest.TempPathFactory) -> Iterator[FakeKubectl]:
    with closing(SimulatedExecutor(SPEC)) as lab:
        yield create_fake_kubectl(lab, tmp_path_factory.mktemp("kubectl"))


@pytest.fixture(scope="module")
def collect(kubectl: FakeKubectl) -> Callable[[str], str]:
    """Return a cached function that runs collect.sh against the objects in a JSON string."""
    return cache(lambda objects: replace(kubectl, objects=json.loads(objects)).collect().stdout)


@pytest.fixture(params=["collected", "json", "yaml", "yaml of each kind"])
def printed(request: pytest.FixtureRequest, kubectl: FakeKubectl, collect: Callable[[str], str]) -> Callable[..., str]:
    """Return a function that edits the cluster's objects and prints them in the parametrized format."""

    def text(edit: Callable[[Objects], None]) -> str:
        objects = copy.deepcopy(kubectl.objects)
        edit(objects)
        collected = collect(json.dumps(objects))
        if request.param == "collected":
            return collected
        statuses = "$ kubectl" + collected.partition(" exec ")[0].rpartition("$ kubectl")[2] + " exec "
        statuses += collected.partition(" exec ")[2]
        listing = {"apiVersion": "v1", "kind": "List", "items": objects}
        if request.param == "json":
            return f"$ kubectl get node,deploy,ds,sts,pod -n net -o json\n{json.dumps(listing, indent=4)}\n{statuses}"
        if request.param == "yaml":
            return dump_yaml(listing) + statuses
        kinds = dict.fromkeys(item["kind"] for item in objects)
        parts = [f"$ kubectl -n net get {kind.lower()} -o yaml\n" for kind in kinds]
        for number, kind in enumerate(kinds):
            parts[number] += dump_yaml({**listing, "items": [entry for entry in objects if entry["kind"] == kind]})
        return "".join(parts) + statuses

    return text


def find_central(objects: Objects) -> dict[str, Any]:
    return next(item for item in objects if item["metadata"]["name"] == "ovn-central")


def set_node_selection(objects: Objects, selector: dict[str, str], *terms: dict[str, str]) -> None:
    """Make ovn-central require every label in ``selector``, plus the labels of any one of ``terms``."""
    spec = find_central(objects)["spec"]["template"]["spec"]
    selector_terms = [
        {"matchExpressions": [{"key": k, "operator": "In", "values": [v]} for k, v in t.items()]} for t in terms
    ]
    spec["nodeSelector"] = {"kubernetes.io/os": "linux", **selector}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": selector_terms}}
    spec["affinity"] |= {"nodeAffinity": required if terms else {}}


def label_member_nodes(objects: Objects, **labels: str) -> None:
    """Add ``labels`` to every member node. In a label name, ``__`` stands for ``/``."""
    for item in objects:
        if item["kind"] == "Node":
            extra_labels = {key.replace("__", "/"): value for key, value in labels.items()}
            item["metadata"]["labels"] |= {"kubernetes.io/os": "linux"} | (
                extra_labels if item["metadata"]["name"] != D else {}
            )


def test_remove_deletes_only_helm_chart_label_if_node_selector_has_several_labels(printed: Callable[..., str]) -> None:
    def add_pool_selector(objects: Objects) -> None:
        label_member_nodes(objects, pool="infra")
        set_node_selection(objects, {"pool": "infra"}, {"acme/db": "yes"})

    view = read_cluster([Text("a", printed(add_pool_selector))]).view
    steps = guarded.remove(view, B).steps
    assert [step.key for step in steps if isinstance(step, Unlabel)] == ["acme/db"]
    (refusal,) = guarded.add(view, D).refusals
    assert mentions(refusal.seen, "pool=infra")


def test_plan_ignores_redundant_node_affinity_term(printed: Callable[..., str]) -> None:
    def add_affinity_terms(objects: Objects) -> None:
        label_member_nodes(objects, zone="a")
        set_node_selection(objects, {"acme/db": "yes"}, {"acme/db": "yes"}, {"zone": "a"})

    plan = guarded.replace(read_cluster([Text("a", printed(add_affinity_terms))]).view, B, D)
    assert not plan.refusals
    assert {step.key for step in plan.steps if isinstance(step, Label | Unlabel)} == {"acme/db"}


def test_plan_is_refused_if_several_labels_could_be_ovn_central_node_label(printed: Callable[..., str]) -> None:
    def require_two_labels(objects: Objects) -> None:
        label_member_nodes(objects, rack="7")
        set_node_selection(objects, {"acme/db": "yes", "rack": "7"})

    refusals = guarded.remove(read_cluster([Text("a", printed(require_two_labels))]).view, B).refusals
    assert [check.id for check in refusals] == ["unsupported-mode"]
    assert mentions(refusals[0].seen, "acme/db=yes", "rack=7")


def test_single_replica_on_persistent_volume_is_diagnosed_as_unsupported_mode(printed: Callable[..., str]) -> None:
    def use_single_replica(objects: Objects) -> None:
        deployment = find_central(objects)
        deployment["spec"] |= {"replicas": 1, "strategy": {"type": "Recreate"}}
        spec = deployment["spec"]["template"]["spec"]
        spec["volumes"] = [{"name": "host-config-ovn", "persistentVolumeClaim": {"claimName": "ovn-central-data"}}]
        next(e for e in spec["containers"][0]["env"] if e["name"] == "NODE_IPS").update(value="")

    findings = diagnose(read_cluster([Text("a", printed(use_single_replica))]).view)
    assert [check.id for check in findings if check.verdict == "refused"] == ["unsupported-mode"]
    assert mentions(findings[0].seen, "replica", "volume")


@pytest.mark.parametrize(
    ("added", "is_refused"), [(("ovn-nb", "ovn-sb", "ovn-northd"), True), (("log-shipper", "ovn-exporter"), False)]
)
def test_plan_is_refused_only_if_databases_have_separate_containers(
    printed: Callable[..., str], added: tuple[str, ...], is_refused: bool
) -> None:
    def add_containers(objects: Objects) -> None:
        containers = find_central(objects)["spec"]["template"]["spec"]["containers"]
        containers += [{**copy.deepcopy(containers[0]), "name": name} for name in added]
        if is_refused:
            del containers[0]["readinessProbe"]  # Only the added containers have probes in this layout.

    view = read_cluster([Text("a", printed(add_containers))]).view
    refusals = guarded.replace(view, B, D).refusals
    assert [check.id for check in refusals] == ["unsupported-mode"] * is_refused
    assert all(mentions(check.seen, "ovn-nb", "ovn-sb") for check in refusals)
    assert ("unsupported-mode" in {check.id for check in diagnose(view)}) == is_refused


def test_read_cluster_refuses_hosted_control_plane(printed: Callable[..., str]) -> None:
    def use_statefulset(objects: Objects) -> None:
        workload = find_central(objects)
        workload["kind"] = "StatefulSet"
        names = ",".join(f"ovn-central-{number}.ovn-central.net.svc" for number in range(3))
        env = workload["spec"]["template"]["spec"]["containers"][0]["env"]
        next(e for e in env if e["name"] == "NODE_IPS").update(value=names)

    with pytest.raises(Refused, match=r"StatefulSet.*\bnet\b"):
        read_cluster([Text("a", printed(use_statefulset))])


def test_plan_updates_only_ovn_central_if_cluster_has_no_client_workloads(printed: Callable[..., str]) -> None:
    def remove_clients(objects: Objects) -> None:
        objects[:] = [
            item for item in objects if item["metadata"]["name"] == "ovn-central" or item["kind"] != "Deployment"
        ]
        objects[:] = [item for item in objects if item["kind"] != "DaemonSet"]

    view = read_cluster([Text("a", printed(remove_clients))]).view
    plan = guarded.remove(view, B)
    assert not plan.refusals
    assert {step.workload for step in plan.steps if isinstance(step, SetEnv)} == {"ovn-central"}
    assert len(estimate_durations(plan, view).seconds) == len(
        plan.steps
    )  # The lab that estimates the durations must also work without clients.
    assert any("installMode=controlPlaneOnly" in note and "10.9.0.12" in note for note in plan.notes)


def test_read_cluster_refuses_cluster_with_external_databases(printed: Callable[..., str]) -> None:
    def clients_only(objects: Objects) -> None:
        objects[:] = [item for item in objects if item["metadata"].get("labels", {}).get("app") != "ovn-central"]
        objects.remove(find_central(objects))
        controller = next(item for item in objects if item["metadata"]["name"] == "kube-ovn-controller")
        spec = controller["spec"]["template"]["spec"]["containers"][0]
        spec["env"] = [{"name": "OVN_NB_ADDR", "value": "tcp:192.0.2.9:6641"}]

    text = printed(clients_only).partition(" exec ")[0]
    expected = r"kube-ovn-controller .*tcp:192\.0\.2\.9:6641"
    if text.count("\n") < 2:  # collect.sh exited early because it did not find ovn-central.
        expected = r"collect\.sh"
    with pytest.raises(Refused, match=expected):
        read_cluster([Text("a", text)])


def test_remove_is_refused_if_remaining_member_is_on_cordoned_node(printed: Callable[..., str]) -> None:
    def cordon_node(objects: Objects) -> None:
        tolerations = [{"key": "CriticalAddonsOnly", "operator": "Exists"}]
        find_central(objects)["spec"]["template"]["spec"]["tolerations"] = tolerations
        next(item for item in objects if item["metadata"]["name"] == C)["spec"]["unschedulable"] = True

    view = read_cluster([Text("a", printed(cordon_node))]).view
    assert [check.id for check in guarded.remove(view, B).refusals] == ["closed-node"]
    assert not guarded.remove(view, C).refusals


@pytest.mark.parametrize(
    ("metadata", "expected"),
    [
        ({"annotations": {"argocd.argoproj.io/tracking-id": "net:apps/Deployment:net/x"}}, "Argo CD"),
        ({"labels": {"app.kubernetes.io/instance": "net"}}, "Argo CD"),
        ({"labels": {"helm.toolkit.fluxcd.io/name": "x", "app.kubernetes.io/managed-by": "Helm"}}, "spec.suspend"),
        ({"labels": {"app.kubernetes.io/managed-by": "Helm"}}, "helm upgrade"),
    ],
)
def test_plan_note_names_tool_that_manages_deployment(
    printed: Callable[..., str], metadata: dict[str, Any], expected: str
) -> None:
    plan = guarded.remove(
        read_cluster([Text("a", printed(lambda objects: find_central(objects)["metadata"].update(metadata)))]).view, B
    )
    assert any(expected in note and "10.9.0.11,10.9.0.13" in note.replace("\\", "") for note in plan.notes)
