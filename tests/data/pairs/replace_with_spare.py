#!/usr/bin/env python3
"""Replace one of five members with a spare node."""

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


def roll_out(workload, variable, addresses):
    system("set", "env", workload, f"{variable}={','.join(addresses)}")
    system("rollout", "status", workload, "--timeout=15m")


def set_min_ready(seconds):
    system("patch", "deploy", "ovn-central", "-p", json.dumps({"spec": {"minReadySeconds": seconds}}))


def clear_files(node):
    subprocess.run(["ssh", node, "sudo rm -f /etc/origin/ovn/ovnnb_db.* /etc/origin/ovn/ovnsb_db.*"], check=True)


def main():
    old, new = sys.argv[1:]
    if find_address(new) in read_node_ips():
        sys.exit(f"{new} is already listed")
    address = find_address(old)
    addresses = [ip for ip in read_node_ips() if ip != address]
    addresses.append(find_address(new))
    kubectl("ko", "nb", "backup")
    kubectl("ko", "sb", "backup")
    clear_files(new)
    wait_for_raft(5)
    for database in ("nb", "sb"):
        kick(database, address)
    selector = ("-l", "app=ovn-central", f"--field-selector=spec.nodeName={old}")
    system("wait", "pod", *selector, "--for=condition=Ready=false", "--timeout=3m")
    wait_for_raft(4)
    kubectl("label", "node", old, "kube-ovn/role-")
    kubectl("label", "node", new, "kube-ovn/role=master", "--overwrite")
    roll_out("deploy/kube-ovn-controller", "OVN_DB_IPS", addresses)
    set_min_ready(60)
    wait_for_raft(4)
    roll_out("deploy/ovn-central", "NODE_IPS", addresses)
    wait_for_raft(5)
    set_min_ready(0)
    roll_out("ds/ovs-ovn", "OVN_DB_IPS", addresses)
    clear_files(old)


if __name__ == "__main__":
    main()
