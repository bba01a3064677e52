#!/usr/bin/env python3
import subprocess

MEMBERS = ["10.90.0.5", "10.90.0.6", "10.90.0.7"]
NEW_NODE, NEW_IP = "tor-4", "10.90.0.8"


def kubectl(*words):
    return subprocess.run(["kubectl", "-n", "kube-system", *words], check=True, text=True, capture_output=True).stdout


ips = ",".join([*MEMBERS, NEW_IP])
for name in ("ds/ovs-ovn", "deploy/kube-ovn-controller"):
    kubectl("set", "env", name, f"OVN_DB_IPS={ips}")
    kubectl("rollout", "status", name, "--timeout=600s")
subprocess.run(["ssh", NEW_NODE, "rm", "-rf", "/etc/origin/ovn"], check=True)
kubectl("label", "node", NEW_NODE, "kube-ovn/role=master")
kubectl("scale", "deploy/ovn-central", "--replicas=4")
kubectl("set", "env", "deploy/ovn-central", f"NODE_IPS={ips}")
kubectl("rollout", "status", "deploy/ovn-central", "--timeout=600s")
