"""``ovs-vsctl`` on a node of a lab: no vSwitch runs there, but people look where its ovn-controller finds sb."""

from __future__ import annotations

from fake_kube.cluster import Cluster
from fake_kube.objects import uid
from harness.cluster import Database
from harness.cluster.addresses import split_list
from harness.console.shell import Call, Program, Unknown

RESET = ["-t", "ovn-controller", "sb-cluster-state-reset"]
"""What ovn-controller is told after a recovery. Here it has kept nothing of sb that it could forget."""


def vsctl(kube: Cluster, node: str) -> Program:
    """The program on ``node``."""

    async def run(call: Call) -> int:
        words = [word for word in call.words if not word.startswith("--")]
        env = next((pod.env for pod in kube.pods.values() if (pod.app, pod.node) == ("ovs", node) and pod.running), {})
        asked = " ".join(words).replace("external-ids", "external_ids").replace("open_vswitch", "Open_vSwitch")
        remote = ",".join(f"tcp:[{ip}]:{Database.SB.client_port}" for ip in split_list(env.get("OVN_DB_IPS", "")))
        if asked == "get Open_vSwitch . external_ids:ovn-remote":
            call.say(f'"{remote}"\n')
        elif words == ["show"]:
            call.say(f"{uid('ovs', node)}\n    Bridge br-int\n        fail_mode: secure\n")
        else:
            raise Unknown(f"ovs-vsctl {' '.join(words)}: not in this lab")
        return 0

    return run
