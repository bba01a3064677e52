"""Measure the check for outdated ports on real servers with an election timer of 5 s.

    python -m bench.outdated_ports [PORTS]

All PORTS (default: 60,000) are on one switch and in one port group, and every tenth one has lost its pod. The lab's API
server generates the pods and IP objects on request. ovn-northd is paused. The benchmark exits with 1 if the step causes
an election or deletes the wrong ports.
"""

from __future__ import annotations

import ipaddress
import multiprocessing
import re
import sys
import tempfile
import time
from collections import Counter
from contextlib import closing
from itertools import pairwise
from pathlib import Path
from unittest import mock

from harness import ClusterSpec, create_cluster
from harness.addons.lab.kube.requests import RequestHandlers
from harness.addons.lab.server.app import KUBECONFIG_NAME, ApiServer
from harness.cluster import Versions
from harness.executors.kube import discovery, pod_exec
from harness.executors.kube.executor import KubernetesExecutor, open_api
from harness.operations._port_checks import read_backup_ports
from harness.procedures.steps import RemoveOutdatedPorts
from harness.procedures.steps._port_client import find_suspects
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


def insert_ports(ports: RealPodPorts, node: str, pods: list[tuple[str, str]]) -> None:
    ports.transact(node, {"op": "insert", "table": "Port_Group", "row": {"name": SWITCH}})
    for start in range(0, len(pods), 2000):
        inserts = [
            {"op": "insert", "table": PORTS, "uuid-name": f"p{number}", "row": build_port(*pod)}
            for number, pod in enumerate(pods[start : start + 2000])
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


def serve_pods(pods: list[tuple[str, str]]):
    """Return a patch that generates the cluster-wide lists. The lab's scheduler cannot handle this many pods."""
    list_stored = RequestHandlers.list_objects

    def list_objects(handlers, target, options):
        if target.namespace or target.resource.kind not in ("Pod", "IP") or "limit" not in options.query:
            return list_stored(handlers, target, options)
        start = int(options.query.get("continue") or 0)
        end = start + int(options.query["limit"])
        items = [build_object(target.resource.kind, *pod) for pod in pods[start:end]]
        return {"items": items, "metadata": {"continue": str(end) if end < len(pods) else ""}}

    return mock.patch.object(RequestHandlers, "list_objects", list_objects)


def read_peak_mib() -> int:
    return int(re.search(r"VmHWM:\s+(\d+)", Path("/proc/self/status").read_text())[1]) // 1024


def measure(kubeconfig: Path, uid: str, backup: Path | None) -> None:
    """Run the preview of ``backup``, or else the step, and print its cost. This runs in a process of its own."""
    api, _ = open_api(kubeconfig, KUBECONFIG_NAME, uid)
    counts = Counter()

    def count_calls(name, function):
        def call(*arguments, **options):
            counts[name] += 1
            return function(*arguments, **options)

        return call

    with closing(KubernetesExecutor(api, discovery.find(api, uid, "kube-system"))) as executor:
        executor.acquire("benchmark")
        view = executor.view()
        api.request, pod_exec.run = count_calls("requests", api.request), count_calls("execs", pod_exec.run)
        started, initial_mib = time.monotonic(), read_peak_mib()
        if backup is None:
            result = RemoveOutdatedPorts().act(executor, view).text.splitlines()[0]
        else:
            result = f"preview of {len(find_suspects(executor, read_backup_ports(backup))[0])} ports"
        seconds = time.monotonic() - started
        print(f"{result}: {seconds:.0f} s, {dict(counts)}, peak MiB {initial_mib} -> {read_peak_mib()}", flush=True)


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
    live = [pod for number, pod in enumerate(pods) if number % 10]
    spec = ClusterSpec(versions=Versions((1, 30), "v1.13.15", "3.1"), time_scale=1.0)
    with closing(create_cluster("ovsdb", spec)) as lab, tempfile.TemporaryDirectory() as directory:
        for node in spec.node_names()[: spec.members]:
            lab.control_northd(node, "pause")
        ports = RealPodPorts(lab)
        insert_ports(ports, lab.view().leader(NB)[0], pods)
        backup = Path(lab.backup(NB, lab.view().leader(NB)[0]).text)
        with closing(ApiServer(lab)) as server, serve_pods(live):
            with lab.guard():
                lab.kube.store.create("CustomResourceDefinition", "", IP_DEFINITION)
            kubeconfig = Path(directory) / "config"
            server.write_kubeconfig(kubeconfig)
            node, before = lab.wait(lambda: lab.view().leader(NB), 60, "a leader")
            for file in (backup, None):
                run_with_writes(ports, node, kubeconfig, server.cluster_uid(), file)
        _, after = lab.wait(lambda: lab.view().leader(NB), 60, "a leader")
        is_correct = set(ports.read_ports()) == {f"{name}.default" for name, _ in live}
    print(f"nb term {before.term} -> {after.term}, timer {after.election_timer} ms; correct ports remain: {is_correct}")
    return int(not is_correct or after.term != before.term)


if __name__ == "__main__":
    sys.exit(main())
