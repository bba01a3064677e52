#!/usr/bin/env python3
"""Reboot the database nodes in batches that keep quorum."""

import json
import re
import subprocess
import sys
import time


def kubectl(*args):
    return subprocess.check_output(["kubectl", *args], text=True)


def system(*args):
    return kubectl("-n", "kube-system", *args)


def get(*args):
    return json.loads(system("get", *args, "-o", "json"))


def is_healthy(database, size):
    try:
        status = kubectl("ko", database, "status")
    except subprocess.CalledProcessError:
        return False
    recent = [age for age in re.findall(r"last msg (\d+) ms", status) if int(age) < 3000]
    return status.count(" at tcp:") == size and len(recent) == size - 1


def wait_for_raft(size):
    for _ in range(60):
        time.sleep(8)
        if is_healthy("nb", size) and is_healthy("sb", size):
            return
    sys.exit(f"timed out waiting for {size} healthy members")


def main():
    nodes = [node["metadata"]["name"] for node in get("nodes", "-l", "kube-ovn/role=master")["items"]]
    batch_size = (len(nodes) - 1) // 2
    for start in range(0, len(nodes), batch_size):
        batch = nodes[start : start + batch_size]
        wait_for_raft(len(nodes))
        for node in batch:
            result = subprocess.run(["ssh", node, "sudo", "reboot"], check=False)
            if result.returncode not in (0, 255):
                sys.exit(f"failed to reboot {node}")
        time.sleep(120)
        kubectl("wait", "node", *batch, "--for=condition=Ready", "--timeout=10m")
    wait_for_raft(len(nodes))


if __name__ == "__main__":
    main()
