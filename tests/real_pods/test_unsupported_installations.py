"""Tests on a real API server that unsupported installations are refused with the reason.

The tests modify a copy of the ovn-central Deployment that has no pods and is in another namespace. Release checks
reinstall the lab's own Deployment with the release under test.
"""

import copy
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest

from harness.cluster import CENTRAL
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors.backend import ApiRequestError
from harness.executors.kind.executor import KindExecutor, run_lab_script
from tests.support.kind.installation import SPEC, is_settled
from tests.support.kind.objects import objects
from tests.support.kind.operators import Operator, cli_environment

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(1200)]

NAMESPACE = "cozy-kubeovn"
Object = dict[str, Any]
Modifier = Callable[[Object], None]


def template(item: Object) -> Object:
    return item["spec"]["template"]["spec"]


def variable(name: str, **fields: object) -> Modifier:
    """Return a function that sets the container's variable ``name``, or removes it if no value is given."""

    def spoil(item: Object) -> None:
        container = template(item)["containers"][0]
        container["env"] = [other for other in container["env"] if other["name"] != name]
        if fields:
            container["env"].append({"name": name, **fields})

    return spoil


def use_recreate_strategy(item: Object) -> None:
    item["spec"]["strategy"] = {"type": "Recreate"}


def disable_host_network(item: Object) -> None:
    template(item).pop("hostNetwork")


def use_volume_claim(item: Object) -> None:
    volume = next(v for v in template(item)["volumes"] if v["name"] == "host-config-ovn")
    volume.pop("hostPath")
    volume["persistentVolumeClaim"] = {"claimName": "ovn"}


def add_second_selector(item: Object) -> None:
    template(item)["nodeSelector"]["disk"] = "fast"


def remove_selector(item: Object) -> None:
    template(item).pop("nodeSelector")


REFERENCE = {"configMapKeyRef": {"name": "addresses", "key": "nodes"}}
UNSUPPORTED_SETUPS: dict[str, tuple[Modifier, str]] = {
    "single mode": (variable("OVN_CENTRAL_MODE", value="single"), "runs a single replica"),
    "single mode by its strategy": (use_recreate_strategy, "runs a single replica"),
    "a standalone server": (variable("NODE_IPS"), "has an empty NODE_IPS"),
    "addresses from elsewhere": (variable("NODE_IPS", valueFrom=REFERENCE), "sets NODE_IPS with valueFrom"),
    "addresses of its own": (variable("DB_CLUSTER_ADDR", value="10.0.0.1"), "sets DB_CLUSTER_ADDR"),
    "on the pods' network": (disable_host_network, "does not use the host network"),
    "on a claim": (use_volume_claim, "with its data on a volume"),
    "two labels": (add_second_selector, "it requires disk=fast, kube-ovn/role=master"),
    "no label": (remove_selector, "does not select its nodes by exactly one label"),
}


@pytest.fixture
def create_object(shared_lab: KindExecutor) -> Iterator[Callable[[str, str, Object], None]]:
    """Return a function that creates objects in a second namespace. Delete them and the namespace afterwards."""
    created: list[tuple[str, str]] = []

    def put(kind: str, name: str, body: Object) -> None:
        for _ in range(2):
            try:
                shared_lab.api.request("apps", f"create_namespaced_{kind}", NAMESPACE, body)
                break
            except ApiRequestError as failure:
                if failure.status != 409:
                    raise
                shared_lab.api.request("apps", f"delete_namespaced_{kind}", name, NAMESPACE)
        created.append((kind, name))

    with suppress(ApiRequestError):  # The namespace may exist already.
        shared_lab.api.request("core", "create_namespace", {"metadata": {"name": NAMESPACE}})
    try:
        yield put
    finally:
        for kind, name in dict.fromkeys(created):
            shared_lab.api.request("apps", f"delete_namespaced_{kind}", name, NAMESPACE)
        shared_lab.api.request("core", "delete_namespace", NAMESPACE)


def copy_deployment(lab: KindExecutor) -> Object:
    """Return a copy of the ovn-central Deployment with zero replicas and no namespace."""
    item = lab.api.read("apps", "read_namespaced_deployment", CENTRAL, lab.installation.namespace)
    spec = {**copy.deepcopy(dict(item["spec"])), "replicas": 0}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": CENTRAL}, "spec": spec}


@pytest.fixture
def namespace_admin(shared_lab: KindExecutor, tmp_path: Any) -> Iterator[Operator]:
    """Return an administrator whose commands use the second namespace."""
    operator = Operator(shared_lab, {**cli_environment(shared_lab), "OVNSWAP_NAMESPACE": NAMESPACE}, tmp_path / "state")
    try:
        yield operator
    finally:
        operator.close()


def test_status_is_refused_for_unsupported_modes(
    shared_lab: KindExecutor, create_object, namespace_admin: Operator, ovn_record
) -> None:
    errors = {}
    for name, (modify, expected) in UNSUPPORTED_SETUPS.items():
        item = copy_deployment(shared_lab)
        modify(item)
        create_object("deployment", CENTRAL, item)
        result = namespace_admin.type("status")
        assert result.code == ExitCode.REFUSED, f"{name}: {result.err}"
        assert expected in result.complaint, name
        errors[name] = result.complaint
    hosted = copy_deployment(shared_lab)
    hosted["kind"] = "StatefulSet"
    hosted["spec"] = {key: hosted["spec"][key] for key in ("replicas", "selector", "template")} | {"serviceName": "ovn"}
    create_object("stateful_set", CENTRAL, hosted)
    result = namespace_admin.type("status")
    assert result.code == ExitCode.REFUSED, result.err
    assert "a hosted control plane" in result.complaint
    ovn_record(told=errors | {"hosted control plane": result.complaint})


def test_status_reports_host_names_in_node_ips(
    shared_lab: KindExecutor, create_object, namespace_admin: Operator
) -> None:
    item = copy_deployment(shared_lab)
    variable("NODE_IPS", value="ovn-0.ovn,ovn-1.ovn")(item)
    create_object("deployment", CENTRAL, item)
    result = namespace_admin.type("status")
    assert result.out.startswith("NOT safe to work"), result.out + result.err
    assert "ovnswap explain invalid-node-ips" in result.out
    assert namespace_admin.type("plan", "remove", shared_lab.view().labelled()[-1].name).code == ExitCode.REFUSED


def test_status_requires_namespace_if_there_are_two_installations(
    shared_lab: KindExecutor, create_object, namespace_admin: Operator, tmp_path: Any
) -> None:
    create_object("deployment", CENTRAL, copy_deployment(shared_lab))
    unnamed = Operator(shared_lab, cli_environment(shared_lab), tmp_path / "unnamed")
    try:
        result = unnamed.type("status")
        assert result.code == ExitCode.REFUSED
        assert f"deployment/{CENTRAL} exists in several namespaces: " in result.complaint
        named = unnamed.type("status", "-n", shared_lab.installation.namespace)
        assert named.code == ExitCode.OK, named.err
    finally:
        unnamed.close()


@pytest.fixture(scope="module")
def restore_default_release(ovn_kind_cluster: object) -> Iterator[None]:
    """Reinstall the default release afterwards, because other tests reuse the installation that they find."""
    yield
    run_lab_script("reset", SPEC)


def spec_with_release(release: str) -> ClusterSpec:
    return replace(SPEC, versions=replace(SPEC.versions, kube_ovn=release))


@pytest.mark.usefixtures("restore_default_release")
@pytest.mark.parametrize(
    ("fresh_lab", "release"),
    [pytest.param(spec_with_release(release), release, id=release) for release in INTEGRITY_CHECK_RELEASES],
    indirect=["fresh_lab"],
)
def test_only_documented_procedure_is_refused_if_kube_ovn_release_deletes_database_after_kick(
    fresh_lab: KindExecutor, operator: Operator, release: str, ovn_record
) -> None:
    """The documented procedure kicks before it updates NODE_IPS. The guarded procedure updates NODE_IPS first."""
    fresh_lab.wait(lambda: is_settled(fresh_lab), 300.0, "all rollouts to finish")
    before = objects(fresh_lab)
    node = fresh_lab.view().labelled()[-1].name
    result = operator.type("apply", "remove", node, "--procedure", "documented")
    planned = operator.type("plan", "remove", node, "--procedure", "guarded")
    assert result.code == ExitCode.REFUSED, result.err
    assert f"VERSION: in Kube-OVN {release}" in result.complaint
    assert planned.code == ExitCode.OK, planned.out + planned.err
    ovn_record(told=result.complaint)
    assert objects(fresh_lab) == before
