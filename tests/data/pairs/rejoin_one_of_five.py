#!/usr/bin/env python3
"""Rebuild the files of one of five members."""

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


def find_address(node):
    addresses = get("node", node)["status"]["addresses"]
    return next(entry["address"] for entry in addresses if entry["type"] == "InternalIP")


def read_node_ips():
    container = get("deploy", "ovn-central")["spec"]["template"]["spec"]["containers"][0]
    return next(entry["value"] for entry in container["env"] if entry["name"] == "NODE_IPS").split(",")


def kick(database, address):
    match = re.search(rf"\((\w+) at tcp:\[{re.escape(address)}\]", kubectl("ko", database, "status"))
    kubectl("ko", database, "kick", match[1])
    time.sleep(15)  # The leader labels lag if the kicked server was the leader.


def clear_files(node):
    subprocess.run(["ssh", node, "sudo rm -f /etc/origin/ovn/ovnnb_db.* /etc/origin/ovn/ovnsb_db.*"], check=True)


def main():
    node = sys.argv[1]
    address = find_address(node)
    if address not in read_node_ips()[1:]:
        sys.exit("the node must be a member, and must not be first in NODE_IPS")
    kubectl("ko", "nb", "backup")
    kubectl("ko", "sb", "backup")
    wait_for_raft(5)
    for database in ("nb", "sb"):
        kick(database, address)
    wait_for_raft(4)
    clear_files(node)
    system("delete", "pod", "-l", "app=ovn-central", f"--field-selector=spec.nodeName={node}")
    wait_for_raft(5)


if __name__ == "__main__":
    main()
