"""Measure the checks of ports on real servers with an election timer of 5 s.

    python -m bench.outdated_ports [PORTS]

All PORTS (default: 60,000) are on one switch and in one port group, and every tenth one has lost its pod. One in 30
belongs to a node instead. The lab's API server generates these nodes, the pods and the IP objects on request.
ovn-northd is paused. The benchmark exits with 1 if a check causes an election, or if the step deletes the wrong ports.
"""

import hashlib
import ipaddress
import multiprocessing
import re
import sys
import tempfile
import time
from collections import Counter
from contextlib import closing
from functools import partial
from itertools import pairwise
from pathlib import Path
from unittest import mock

from harness import ClusterSpec, create_cluster
from harness.cluster import Versions
from harness.emulator.kube.requests import RequestHandlers
from harness.emulator.server.app import KUBECONFIG_NAME, ApiServer
from harness.executors.kube import discovery, pod_exec
from harness.executors.kube.executor import KubernetesExecutor, open_api
from harness.operations.node_stop import StopRequest, check_cluster_stop
from harness.operations.verify.ports import preview_ports, verify_ports
from harness.procedures.plan import Plan
from harness.procedures.steps import RemoveOutdatedPorts, RestoreBackup
from tests.support.operations.pod_ports import NB, PORTS, SWITCH, RealPodPorts, build_pod, build_port, derive_mac

POD_PADDING = [{"name": f"VARIABLE_{number}", "value": "x" * 40} for number in range(60)]
"""Environment variables that bring a pod to about 5 KiB."""

IP_DEFINITION = {
    "metadata": {"name": "ips.kubeovn.io"},
    "spec": {
        "group": "kubeovn.io",
        "scope": "Cluster",
        "names": {"plural": "ips", "kind": "IP"},
        "versions": [{"name": "v1", "served": True, "storage": True}],
    },
}


def build_node_port(name: str, ip: str) -> dict:
    return {**build_port(name, ip), "name": f"node-{name}", "external_ids": ["map", [["vendor", "kube-ovn"]]]}


def insert_ports(ports: RealPodPorts, node: str, rows: list[dict]) -> None:
    ports.transact(node, {"op": "insert", "table": "Port_Group", "row": {"name": SWITCH}})
    for start in range(0, len(rows), 2000):
        inserts = [
            {"op": "insert", "table": PORTS, "uuid-name": f"p{number}", "row": row}
            for number, row in enumerate(rows[start : start + 2000])
        ]
        references = ["set", [["named-uuid", insert["uuid-name"]] for insert in inserts]]
        attach = {"op": "mutate", "where": [["name", "==", SWITCH]], "mutations": [["ports", "insert", references]]}
        ports.transact(node, *inserts, {**attach, "table": "Logical_Switch"}, {**attach, "table": "Port_Group"})


def build_object(kind: str, name: str, ip: str) -> dict:
    if kind == "IP":
        spec = {"ipAddress": ip, "macAddress": derive_mac(ip), "subnet": SWITCH}
        return {"metadata": {"name": f"{name}.default"}, "spec": spec}
    pod = build_pod(name, ip)
    pod["spec"]["containers"][0]["env"] = POD_PADDING
    return pod


def build_node(name: str, ip: str) -> dict:
    annotations = build_pod(name, ip)["metadata"]["annotations"]
    status = {"addresses": [{"type": "InternalIP", "address": ip}], "conditions": [{"type": "Ready", "status": "True"}]}
    metadata = {"name": name, "annotations": {**annotations, "padding": "x" * 10_000}}
    return {"metadata": metadata, "spec": {}, "status": status}


def serve_objects(pods: list[tuple[str, str]], nodes: list[tuple[str, str]]):
    """Return a patch that generates the cluster-wide lists. The lab's scheduler cannot handle this many objects."""
    list_stored = RequestHandlers.list_objects

    def list_objects(handlers, target, options):
        kind, is_paged = target.resource.kind, "limit" in options.query
        if kind == "Node" and not any(options.query.get(key) for key in ("labelSelector", "fieldSelector")):
            stored = [] if is_paged else list_stored(handlers, target, options)["items"]
            objects, build = nodes, build_node
        elif not target.namespace and kind in ("Pod", "IP") and is_paged:
            stored, objects, build = [], pods, partial(build_object, kind)
        else:
            return list_stored(handlers, target, options)
        start = int(options.query.get("continue") or 0)
        end = start + int(options.query.get("limit") or len(objects))
        items = [*stored, *(build(*item) for item in objects[start:end])]
        return {"items": items, "metadata": {"continue": str(end) if end < len(objects) else ""}}

    return mock.patch.object(RequestHandlers, "list_objects", list_objects)


def read_peak_mib() -> int:
    return int(re.search(r"VmHWM:\s+(\d+)", Path("/proc/self/status").read_text())[1]) // 1024


def run_check(name: str, executor: KubernetesExecutor, backup: Path, worker: str) -> str:
    if name == "preview":
        with backup.open("rb") as file:
            digest = hashlib.file_digest(file, "sha256").hexdigest()
        steps = (RestoreBackup(NB, str(backup), digest=digest), RemoveOutdatedPorts())
        plan = Plan("guarded", "restore", old=None, new=None, steps=steps)
        return preview_ports(plan, executor.view(), executor)[0].seen
    if name == "step":
        return RemoveOutdatedPorts().act(executor, executor.view()).text.splitlines()[0]
    if name == "verify":
        return verify_ports(executor.view(), executor)[0].seen
    if name == "permanent, without logs":  # The logs of a machine that is down cannot be listed.
        executor.list_logs = lambda _node: None
    last = check_cluster_stop(executor, StopRequest((worker,), is_permanent=True))[-1]
    return f"{last.verdict}: {last.seen}"


def measure(name: str, kubeconfig: Path, uid: str, backup: Path, worker: str) -> None:
    """Run the check ``name``, and print its cost. This runs in a process of its own."""
    api, _ = open_api(kubeconfig, KUBECONFIG_NAME, uid)
    counts = Counter()

    def count_calls(name, function):
        def call(*arguments, **options):
            counts[name] += 1
            return function(*arguments, **options)

        return call

    with closing(KubernetesExecutor(api, discovery.find(api, uid, "kube-system"))) as executor:
        if name == "step":
            executor.acquire("benchmark")
        api.request, pod_exec.run = count_calls("requests", api.request), count_calls("execs", pod_exec.run)
        started, initial_cpu, initial_mib = time.monotonic(), time.process_time(), read_peak_mib()
        result = f"{name}: {run_check(name, executor, backup, worker)}"
        times = f"{time.monotonic() - started:.0f} s, {time.process_time() - initial_cpu:.0f} CPU s"
        print(f"{result}: {times}, {dict(counts)}, peak MiB {initial_mib} -> {read_peak_mib()}", flush=True)


def run_with_writes(ports: RealPodPorts, node: str, *arguments: object) -> None:
    """Run :func:`measure`, and write to nb ten times a second until it ends."""
    process = multiprocessing.get_context("spawn").Process(target=measure, args=arguments)
    process.start()
    writes = [time.monotonic()]
    while process.is_alive():
        process.join(0.1)
        ports.transact(node, {"op": "insert", "table": "DNS", "row": {}})
        writes.append(time.monotonic())
    print(f"longest gap between writes: {max(after - before for before, after in pairwise(writes)):.2f} s", flush=True)
    if process.exitcode:
        raise SystemExit(1)


def main() -> int:
    count = int(sys.argv[1]) if sys.argv[1:] else 60_000
    pods = [(f"web-{number:016}", str(ipaddress.ip_address("10.16.0.2") + number)) for number in range(count)]
    nodes = [(f"worker-{number}", ip) for number, (_, ip) in enumerate(pods[: count // 30])]
    pods = pods[len(nodes) :]
    live = [pod for number, pod in enumerate(pods) if number % 10]
    spec = ClusterSpec(spares=1, versions=Versions((1, 30), "v1.14.41", "3.1"), time_scale=1.0)
    with closing(create_cluster("ovsdb", spec)) as lab, tempfile.TemporaryDirectory() as directory:
        for node in spec.node_names()[: spec.members]:
            lab.control_northd(node, "pause")
        ports = RealPodPorts(lab)
        rows = [*(build_node_port(*node) for node in nodes), *(build_port(*pod) for pod in pods)]
        insert_ports(ports, lab.view().leader(NB)[0], rows)
        backup = Path(lab.backup(NB, lab.view().leader(NB)[0]).text)
        with closing(ApiServer(lab)) as server, serve_objects(live, nodes):
            with lab.guard():
                lab.kube.store.create("CustomResourceDefinition", "", IP_DEFINITION)
            kubeconfig = Path(directory) / "config"
            server.write_kubeconfig(kubeconfig)
            node, before = lab.wait(lambda: lab.view().leader(NB), 60, "a leader")
            for name in ("preview", "step", "verify", "permanent, with logs", "permanent, without logs"):
                run_with_writes(ports, node, name, kubeconfig, server.cluster_uid(), backup, spec.node_names()[-1])
        _, after = lab.wait(lambda: lab.view().leader(NB), 60, "a leader")
        is_correct = set(ports.read_ports()) == {f"{name}.default" for name, _ in live}
    print(f"nb term {before.term} -> {after.term}, timer {after.election_timer} ms; correct ports remain: {is_correct}")
    return int(not is_correct or after.term != before.term)


if __name__ == "__main__":
    sys.exit(main())
