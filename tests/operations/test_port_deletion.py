"""Delete outdated ports on real servers, through a lab's API server that enforces the roles in ``ci/rbac.yaml``."""

from contextlib import closing, contextmanager

import pytest
import yaml

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from harness.cluster.spec import ClusterSpec
from harness.executors.kube import discovery, port_access
from harness.executors.kube.executor import KubernetesExecutor, open_api
from harness.operations.verify.ports import verify_ports
from harness.procedures.steps import RemoveOutdatedPorts
from tests.support.lab.kube_backend import CONTEXT
from tests.support.lab.session import needs_kubectl, start_lab
from tests.support.operations.backend_adapter import RECENT
from tests.support.operations.pod_ports import NB, PORTS, RealPodPorts, build_pod, build_port
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow


@pytest.fixture
def lab(real_ovsdb, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with start_lab(tmp_path, ClusterSpec(versions=RECENT), 5.0, "ovsdb") as running:
        yield running


@pytest.fixture
def ports(lab):
    """Create four ports, of which only ``steady`` still has its pod."""
    pod_ports = RealPodPorts(lab.cluster)
    for number, name in enumerate(("steady", "job", "web", "vm"), 2):
        assert pod_ports.create_pod(name, f"10.16.0.{number}")
    with lab.cluster.guard():
        for name in ("job", "web", "vm"):
            lab.cluster.kube.store.delete("Pod", "default", name)
    return pod_ports


def create(lab, item):
    with lab.cluster.guard():
        lab.cluster.kube.store.create(item["kind"], item["metadata"].get("namespace", ""), item)


def define(lab, group, kind, scope):
    names = {"plural": f"{kind.lower()}s", "kind": kind}
    spec = {
        "group": group,
        "scope": scope,
        "names": names,
        "versions": [{"name": "v1", "served": True, "storage": True}],
    }
    create(lab, {"kind": "CustomResourceDefinition", "metadata": {"name": f"{kind.lower()}s.{group}"}, "spec": spec})


@contextmanager
def connect(lab, omitted_role=""):
    for item in yaml.safe_load_all((ROOT / "ci" / "rbac.yaml").read_text(encoding="utf-8")):
        if item["metadata"]["name"] != omitted_role:
            create(lab, item)
    lab.server.write_kubeconfig(lab.folder / "account", token=lab.server.token_for("kube-system", "ovnswap"))
    api, uid = open_api(lab.folder / "account", CONTEXT, lab.server.cluster_uid())
    with closing(KubernetesExecutor(api, discovery.find(api, uid, "kube-system"))) as executor:
        executor.acquire("ports")
        yield executor


def run_step(executor):
    return RemoveOutdatedPorts().act(executor, executor.view()).report.as_dict()


@needs_kubectl
def test_step_keeps_reserved_port_and_prints_working_command_for_port_in_doubt(lab, ports, monkeypatch):
    monkeypatch.setattr(port_access, "PAGE_SIZE", 1)
    define(lab, "kubeovn.io", "IP", "Cluster")
    define(lab, "kubevirt.io", "VirtualMachine", "Namespaced")
    for name, ip in (("other.default", "10.16.0.99"), ("web.default", "10.16.0.4")):
        create(lab, {"kind": "IP", "metadata": {"name": name}, "spec": {"podType": "StatefulSet", "ipAddress": ip}})
    create(lab, {"kind": "VirtualMachine", "metadata": {"name": "vm", "namespace": "default"}})
    with connect(lab) as executor:
        report = run_step(executor)
        assert run_step(executor) == {**report, "deleted": []}
    assert set(ports.read_ports()) == {"steady.default", "web.default", "vm.default"}, report
    (in_doubt,) = report["inDoubt"]
    result = lab.type(in_doubt["command"])
    assert set(ports.read_ports()) == {"steady.default", "web.default"}, result


def test_step_deletes_nothing_without_optional_role(lab, ports):
    with connect(lab, omitted_role="ovnswap-ports") as executor:
        assert "ovnswap-ports" in run_step(executor)["notChecked"]
    assert len(ports.read_ports()) == 4


def test_step_checks_port_again_if_it_changes_before_deletion(lab, ports, monkeypatch):
    delete = KubernetesExecutor.delete_ports

    def change_and_delete(*arguments):
        monkeypatch.setattr(KubernetesExecutor, "delete_ports", delete)
        assert ports.create_pod("web", "10.16.0.9")
        mutation = ["external_ids", "insert", ["map", [["security_groups", "new"]]]]
        operation = {"op": "mutate", "table": PORTS, "where": [["name", "==", "job.default"]], "mutations": [mutation]}
        ports.transact(lab.cluster.view().leader(NB)[0], operation)
        return delete(*arguments)

    monkeypatch.setattr(KubernetesExecutor, "delete_ports", change_and_delete)
    with connect(lab) as executor:
        report = run_step(executor)
    assert [port["name"] for port in report["deleted"]] == ["vm.default", "job.default"], report
    assert not report["inDoubt"]
    assert set(ports.read_ports()) == {"steady.default", "web.default"}


def list_warnings(executor, word):
    return [check for check in verify_ports(executor.view(), executor) if word in check.seen]


@needs_kubectl
def test_step_releases_only_port_that_is_pinned_to_wrong_node(lab, ports):
    first, second, _ = lab.cluster.spec.node_names()[:3]
    for number, (name, pin) in enumerate({"moved": first, "manual": first, "stayed": second}.items(), 20):
        ip = f"10.16.0.{number}"
        options = ["map", [["activation-strategy", "rarp"], ["other", "kept"], ["requested-chassis", pin]]]
        insert = {
            "op": "insert",
            "table": PORTS,
            "uuid-name": "new",
            "row": {**build_port(name, ip), "options": options},
        }
        attach = {"op": "mutate", "table": "Logical_Switch", "where": [["name", "==", "ovn-default"]]}
        attach["mutations"] = [["ports", "insert", ["named-uuid", "new"]]]
        ports.transact(lab.cluster.view().leader(NB)[0], insert, attach)
        launcher = build_pod(f"virt-launcher-{name}", ip)
        launcher["metadata"]["ownerReferences"] = [{"kind": "VirtualMachineInstance", "name": name, "uid": name}]
        launcher["spec"] = {"nodeName": second, "containers": launcher["spec"]["containers"]}
        create(lab, launcher)

    def read_options(name):
        select = {"op": "select", "table": PORTS, "where": [["name", "==", f"{name}.default"]]}
        return dict(ports.transact(lab.cluster.view().leader(NB)[0], select)[0]["rows"][0]["options"][1])

    with connect(lab) as executor:
        manual, _ = list_warnings(executor, "pinned")
        lab.type(manual.commands[0])
        assert [port["name"] for port in run_step(executor)["released"]] == ["moved.default"]
        assert not list_warnings(executor, "pinned")
    assert read_options("moved") == read_options("manual") == {"other": "kept"}
    assert read_options("stayed")["requested-chassis"] == second


@needs_kubectl
def test_router_port_of_deleted_subnet_is_named_with_working_command(lab, ports):
    def transact(*operations):
        return ports.transact(lab.cluster.view().leader(NB)[0], *operations)

    def insert(table, key, **row):
        return {"op": "insert", "table": table, "uuid-name": key, "row": row}

    def list_router_ports():
        return {
            row["name"] for row in transact({"op": "select", "table": "Logical_Router_Port", "where": []})[0]["rows"]
        }

    vendor, names = ["map", [["vendor", "kube-ovn"]]], ("live", "gone", "collected", "gateway")
    operations = [insert("Gateway_Chassis", "chassis", name="chassis", chassis_name="chassis")]
    for number, name in enumerate(names):
        row = {"name": f"vpc-{name}", "mac": f"02:00:00:00:30:0{number}", "networks": f"10.3{number}.0.1/24"}
        row |= {"gateway_chassis": ["named-uuid", "chassis"]} if name == "gateway" else {}
        operations.append(insert("Logical_Router_Port", f"lrp_{name}", external_ids=vendor, **row))
        options = ["map", [["router-port", f"vpc-{name}"]]]
        operations.append(insert(PORTS, f"lsp_{name}", name=f"{name}-vpc", type="router", options=options))
        operations.append(insert("Logical_Switch", name, name=name, ports=["named-uuid", f"lsp_{name}"]))
    members = ["set", [["named-uuid", f"lrp_{name}"] for name in names]]
    transact(*operations, insert("Logical_Router", "router", name="vpc", ports=members))
    define(lab, "kubeovn.io", "Subnet", "Cluster")
    create(lab, {"kind": "Subnet", "metadata": {"name": "live"}})
    with connect(lab) as executor:
        reported = {port["name"]: port["command"] for port in run_step(executor)["routerPorts"]}
        assert set(reported) == {"vpc-gone", "vpc-collected"}
        lab.type(reported["vpc-gone"])
        # The restarted controller deletes the switch, and keeps its router port.
        transact({"op": "delete", "table": "Logical_Switch", "where": [["name", "==", "collected"]]})
        (warning,) = list_warnings(executor, "router port")
        lab.type(warning.commands[0])
    assert list_router_ports() == {"vpc-live", "vpc-gateway"}
