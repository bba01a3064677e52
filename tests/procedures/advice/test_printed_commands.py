"""Run printed commands that need the real kubectl or real database servers, through a lab's API server."""

import json
import re
import shlex
import shutil
from dataclasses import replace

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from harness.cluster import CENTRAL, DATABASES, Database, costs, health, northd
from harness.cluster.database_copy import LAST_COPY
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.sizes import DatabaseSizes
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.executors.kube import executor
from harness.procedures.diagnosis.conditions import size
from harness.procedures.notes import add_stop_notes
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import StopCentral
from harness.runner import run
from tests.support.cli import ovnswap
from tests.support.kept_rows.servers import wait_until
from tests.support.lab.kube_backend import CONTEXT
from tests.support.lab.session import needs_kubectl, start_lab
from tests.support.operations.backend_adapter import RECENT
from tests.support.operations.pod_ports import RealPodPorts
from tests.support.truth.explained_commands import read_explained_command
from tests.support.truth.printed_commands import A, B, C, D

pytestmark = [pytest.mark.slow, needs_kubectl]
NB = Database.NB
REPLACE = ("check", "replace", C, "--with", D)
RECOVER = PlanRequest("guarded", "recover", "")


@pytest.fixture
def lab(real_ovsdb, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with start_lab(tmp_path, ClusterSpec(versions=RECENT), 5.0, "ovsdb") as running:
        wait_until_healthy(running)
        yield running


@pytest.fixture
def simulated_lab(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with start_lab(tmp_path, ClusterSpec(spares=1, versions=RECENT)) as running:
        yield running


def wait_until_healthy(lab):
    def is_healthy():
        view = lab.cluster.view()
        pods = view.pods_of(CENTRAL)
        labels = [pod.labels.get("ovn-nb-leader") for pod in pods if pod.ready and pod.active]
        # A replaced pod keeps its leader label until it is gone, and kubectl ko would select it.
        return not health.all_problems(view) and len(pods) == len(labels) == 3 and labels.count("true") == 1

    lab.cluster.wait(is_healthy, 600, "a healthy cluster")


def run_printed(lab, line):
    result = lab.type(line)
    assert result.returncode == 0, f"{line}: {result.stderr}"
    return result.stdout.strip()


def read_checks(lab, check_id, *arguments):
    """Run a read-only command. Return its findings or checks with this ID that did not pass."""
    env = {"OVNSWAP_BACKEND": "kube", "OVNSWAP_CONTEXT": CONTEXT, "OVNSWAP_ALLOW_CLUSTER": lab.server.cluster_uid()}
    result = ovnswap(*arguments, "--kubeconfig", str(lab.kubeconfig), "-o", "json", env=env)
    assert result.stdout, result.output
    report = json.loads(result.stdout)
    checks = report.get("checks", report.get("findings"))
    return [check for check in checks if check["id"] == check_id and check["verdict"] != "ok"]


def test_printed_command_removes_only_blocking_taint(simulated_lab):
    lab, tolerations = simulated_lab, [{"key": "example.org/allowed", "operator": "Exists"}]
    patch = json.dumps({"spec": {"template": {"spec": {"tolerations": tolerations}}}})
    run_printed(lab, f"kubectl patch deployment/{CENTRAL} -n kube-system -p '{patch}'")
    run_printed(lab, f"kubectl rollout status deployment/{CENTRAL} -n kube-system")
    run_printed(lab, f"kubectl taint node {D} example.org/allowed:NoSchedule example.org/gpu=yes:NoSchedule")
    (check,) = read_checks(lab, "NODE", *REPLACE)
    run_printed(lab, check["todo"])
    assert run_printed(lab, f"kubectl get node {D} -o 'jsonpath={{.spec.taints[*].key}}'") == "example.org/allowed"
    assert read_checks(lab, "NODE", *REPLACE) == []


def test_printed_command_replaces_value_from_with_addresses(simulated_lab):
    lab, controller = simulated_lab, "deployment/kube-ovn-controller -n kube-system"
    addresses = ",".join(lab.cluster.view().node_ips)
    run_printed(lab, f"kubectl create configmap ovn -n kube-system --from-literal=OVN_DB_IPS={addresses}")
    run_printed(lab, f"kubectl set env {controller} --from=configmap/ovn")
    (check,) = read_checks(lab, "CLIENTS", *REPLACE)
    run_printed(lab, check["todo"])
    assert lab.cluster.view().workload("kube-ovn-controller").env["OVN_DB_IPS"] == addresses
    assert read_checks(lab, "CLIENTS", *REPLACE) == []


def test_printed_commands_set_probe_interval_of_northd(lab, monkeypatch):
    def read_interval():
        return northd.parse_probe_interval(run_printed(lab, f"kubectl ko nbctl get {northd.PROBE_INTERVAL_OPTION}"))

    for module in (size, costs, executor):
        monkeypatch.setattr(module, "database_sizes", lambda _view: DatabaseSizes(10, 400))
    (finding,) = read_checks(lab, "northd-probe-too-short", "status")
    run_printed(lab, *finding["commands"])
    assert read_interval() == size.SUGGESTED_PROBE_MS
    assert read_checks(lab, "northd-probe-too-short", "status") == []

    # A plan that stops ovn-central has a note on how to set the current value again.
    view = replace(lab.cluster.view(), northd_probe_ms=60_000)
    plan = add_stop_notes(view, Plan("guarded", "recover", None, None, (StopCentral(("nb",), ()),)))
    (command,) = re.findall(r"`(kubectl .*)`", "\n".join(plan.notes))
    run_printed(lab, command)
    assert read_interval() == 60_000


def test_explained_command_removes_only_keys_of_write_probe(lab):
    query = "kubectl ko nbctl get NB_Global . external_ids options"
    run_printed(lab, "kubectl ko nbctl --wait=sb set NB_Global . external_ids:other=1")
    before = run_printed(lab, query)
    run_printed(lab, "kubectl ko nbctl set NB_Global . external_ids:ovnswap=1 options:ovnswap=1")
    pod = run_printed(lab, "kubectl get pod -n kube-system -l ovn-nb-leader=true -o name")
    run_printed(lab, f"kubectl exec -n kube-system {pod} -- {read_explained_command('write-stalls', 'ovn-nbctl')}")
    assert run_printed(lab, query) == before


def test_printed_commands_delete_only_outdated_ports(lab):
    ports = RealPodPorts(lab.cluster)
    for name, address in (("job", "10.16.0.2"), ("web", "10.16.0.3")):
        assert ports.create_pod(name, address)
        with lab.cluster.guard():
            lab.cluster.kube.store.delete("Pod", "default", name)
    assert ports.create_pod("new", "10.16.0.2")
    checks = read_checks(lab, "PORTS", "verify")
    (shared,) = (check for check in checks if check["verdict"] == "refused")
    run_printed(lab, shared["commands"][0].replace("PORT", "job.default"))
    (outdated,) = read_checks(lab, "PORTS", "verify")
    run_printed(lab, *outdated["commands"])
    assert list(ports.read_ports()) == ["new.default"]


def test_printed_commands_rewrite_replaced_file(lab):
    assert RealPodPorts(lab.cluster).create_pod("web", "10.16.0.2")
    pod = lab.cluster.view().central_pod(B).name
    convert = f"cd /etc/ovn && ovsdb-tool cluster-to-standalone copy {NB.file} && mv copy {NB.file}"
    run_printed(lab, f"kubectl exec -n kube-system {pod} -- sh -c '{convert}'")
    (finding,) = read_checks(lab, "replaced-file", "status")
    for line in finding["commands"]:
        run_printed(lab, line)
    run_printed(lab, f"kubectl exec -n kube-system {pod} -- ovsdb-tool check-cluster /etc/ovn/{NB.file}")
    assert read_checks(lab, "replaced-file", "status") == []
    assert lab.cluster.view().workload("kube-ovn-monitor").replicas == 0


def test_printed_commands_reset_northd_on_every_member(lab, tmp_path):
    """The lab's shell does not forward these commands, so the test sends them to each control socket."""
    log = "2026-12-20T10:00:00.000Z|00009|ovsdb_cs|WARN|tcp:172.18.0.3:{}: clustered database server has stale data"
    listing = run_printed(lab, "kubectl get pod -n kube-system -o wide; kubectl ko nb status; kubectl ko sb status")
    pod = lab.cluster.view().central_pod(A).name
    errors = "\n".join(log.format(database.client_port) for database in DATABASES)
    path = tmp_path / "cluster.txt"
    path.write_text(f"{listing}\n$ kubectl exec -n kube-system {pod} -- tail /var/log/ovn/ovn-northd.log\n{errors}\n")
    findings = json.loads(ovnswap("status", str(path), "-o", "json").stdout)["findings"]
    lines = [line for finding in findings if finding["id"] == "stale-client" for line in finding["commands"]]
    assert len(lines) == 6
    nodes = {pod.name: pod.node for pod in lab.cluster.view().pods_of(CENTRAL)}
    for line in lines:
        name, command = re.fullmatch(r"kubectl exec -n \S+ (\S+) .* -- ovn-appctl -t ovn-northd (.*)", line).groups()
        assert lab.cluster.control_northd(nodes[name], command).ok, line


def test_printed_node_ips_convert_standalone_databases_and_keep_first(lab, tmp_path):
    cluster, central = lab.cluster, f"deployment/{CENTRAL} -n kube-system"
    run_printed(lab, f"kubectl scale {central} --replicas=0")
    cluster.wait(lambda: not cluster.view().pods_of(CENTRAL), 600, "the pods to stop")
    cluster.inject(Fault(FaultKind.WIPE, (A, B, C)))
    run_printed(lab, f"kubectl set env {central} NODE_IPS= && kubectl scale {central} --replicas=3")

    def is_serving():
        names = [pod.name for pod in cluster.view().pods_of(CENTRAL)]
        queries = (f"kubectl exec -n kube-system {name} -- sh -c 'ovn-nbctl show && ovn-sbctl show'" for name in names)
        return len(names) == 3 and all(lab.type(query).returncode == 0 for query in queries)

    wait_until(is_serving, "the standalone servers")
    commands = [f"kubectl get {central} -o json", "kubectl get pod -n kube-system -l app=ovn-central -o wide"]
    for pod in cluster.view().pods_of(CENTRAL):
        in_pod = f"kubectl exec -n kube-system {pod.name} --"
        run_printed(lab, f"{in_pod} ovn-nbctl ls-add {pod.address}")
        commands += [f"{in_pod} ovn-appctl -t {db.control} cluster/status {db.schema}" for db in DATABASES]
    path = tmp_path / "cluster.txt"
    path.write_text("".join(f"$ {line}\n{lab.type(f'{line} 2>&1').stdout}" for line in commands))
    result = ovnswap("status", str(path), "-o", "json")
    assert result.stdout, result.output
    finding, *_ = json.loads(result.stdout)["findings"]
    assert finding["id"] == "standalone-database"
    run_printed(lab, " && ".join(finding["commands"]))
    wait_until_healthy(lab)
    assert run_printed(lab, "kubectl ko nbctl --bare --columns=name list Logical_Switch") == cluster.view().node_ips[0]


def test_saved_copy_is_recovered_after_printed_commands(lab):
    """The files of nb are damaged, and the first attempt to read the copy that an earlier recovery has kept fails."""
    cluster, ports = lab.cluster, RealPodPorts(lab.cluster)
    assert ports.create_pod("web", "10.16.0.2")
    run_printed(lab, f"kubectl scale deployment/{CENTRAL} -n kube-system --replicas=0")
    cluster.wait(lambda: not cluster.view().pods_of(CENTRAL), 600, "the pods to stop")
    path = cluster.machines.require_machine(A).database_path(NB)
    shutil.copy(path, path.with_name(f"{NB.file}{LAST_COPY}1"))
    cluster.inject(Fault(FaultKind.NB_DAMAGED, (A, B, C)))

    def read_files_except_copy(node):
        files = cluster.files(node)
        return replace(files, copies=tuple(copy for copy in files.copies if not copy.is_kept))

    with pytest.raises(BadInput) as raised:
        build_plan(RECOVER, cluster.view(), read_files_except_copy)
    _, *commands, last = re.split(r";? \(\d\) ", raised.value.todo)
    assert last == "rerun this command"
    for line in commands:
        on_node = re.fullmatch(r"on (\S+): (.*)", line)
        assert run_printed(lab, shlex.join(["ssh", *on_node.groups()]) if on_node else line) != "wrong node"
    assert path.read_bytes() == path.with_name(f"{NB.file}{LAST_COPY}1").read_bytes()
    run(cluster, build_plan(RECOVER, cluster.view(), cluster.files))
    wait_until_healthy(lab)
    assert list(ports.read_ports()) == ["web.default"]
