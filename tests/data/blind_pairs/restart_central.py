#!/usr/bin/env python3
"""Restart the ovn-central pods on the given nodes, one at a time."""

import argparse
import json
import re
import subprocess
import sys
import time

DATABASES = {"nb": "OVN_Northbound", "sb": "OVN_Southbound"}
MAX_LAG = 20
MAX_POLLS = 60
POLL_SECONDS = 5


def kubectl(*arguments: str, timeout: int = 30) -> str:
    command = ["kubectl", "-n", "kube-system", *arguments]
    return subprocess.run(command, check=True, capture_output=True, text=True, timeout=timeout).stdout


def appctl(pod: str, database: str, *arguments: str) -> str:
    socket = f"/var/run/ovn/ovn{database}_db.ctl"
    return kubectl("exec", pod, "-c", "ovn-central", "--", "ovn-appctl", "-t", socket, *arguments)


def list_pods() -> dict[str, str]:
    """Return the name of the ovn-central pod on each node, without terminating and unscheduled pods."""
    items = json.loads(kubectl("get", "pods", "-l", "app=ovn-central", "-o", "json"))["items"]
    return {
        item["spec"]["nodeName"]: item["metadata"]["name"]
        for item in items
        if item["spec"].get("nodeName") and "deletionTimestamp" not in item["metadata"]
    }


def is_status_healthy(status: str, size: int) -> bool:
    if "Status: cluster member" not in status or "Leader: unknown" in status:
        return False
    if status.count(" at tcp:") != size:
        return False
    # Only the leader reports match_index.
    log_end = int(re.findall(r"Log: \[\d+, (\d+)\]", status)[0])
    return all(log_end - int(index) <= MAX_LAG for index in re.findall(r"match_index=(\d+)", status))


def is_member_healthy(pod: str, size: int) -> bool:
    try:
        ready = kubectl("get", "pod", pod, "-o", 'jsonpath={.status.conditions[?(@.type=="Ready")].status}')
        if ready != "True":
            return False
        for database, schema in DATABASES.items():
            if not is_status_healthy(appctl(pod, database, "cluster/status", schema), size):
                return False
            if "status: ok" not in appctl(pod, database, "ovsdb-server/get-db-storage-status", schema):
                return False
    except subprocess.SubprocessError:
        return False
    return True


def wait_until_healthy(size: int) -> dict[str, str]:
    """Wait until every member is healthy, and return the pods by node."""
    for _ in range(MAX_POLLS):
        pods = list_pods()
        if len(pods) == size and all(is_member_healthy(pod, size) for pod in pods.values()):
            return pods
        time.sleep(POLL_SECONDS)
    sys.exit("timed out waiting for healthy nb and sb clusters")


def transfer_leadership(pod: str) -> bool:
    """Transfer the pod's leaderships, and return whether it had any."""
    has_transferred = False
    for database, schema in DATABASES.items():
        if "Role: leader" in appctl(pod, database, "cluster/status", schema):
            appctl(pod, database, "cluster/failure-test", "transfer-leadership")
            has_transferred = True
    return has_transferred


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nodes", nargs="+", metavar="NODE")
    nodes = parser.parse_args().nodes
    size = int(kubectl("get", "deployment", "ovn-central", "-o", "jsonpath={.spec.replicas}"))
    if size < 3:
        sys.exit(f"a restart would lose quorum with {size} members")
    if unknown := set(nodes) - set(list_pods()):
        sys.exit(f"no ovn-central pod found on {', '.join(sorted(unknown))}")

    for node in nodes:
        pod = wait_until_healthy(size)[node]
        if transfer_leadership(pod):
            time.sleep(2)
            pod = wait_until_healthy(size)[node]
        print(f"restarting {pod} on {node}", flush=True)
        kubectl("delete", "pod", pod, "--timeout=120s", timeout=150)
    wait_until_healthy(size)


if __name__ == "__main__":
    main()
