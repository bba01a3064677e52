"""The rule that the OVN_DB_IPS of ovs-ovn-dpdk does not count.

Its ovn-controller connects to the Service ovn-sb (dist/images/start-ovs-dpdk-v2.sh), and a restart takes the node's
datapath down. Views omit the variable, so no plan updates it and no check compares it.
"""

from __future__ import annotations

DPDK_DAEMONSET = "ovs-ovn-dpdk"


def is_unused(workload: str, variable: str) -> bool:
    """Return whether the pods of ``workload`` never read ``variable``."""
    return workload == DPDK_DAEMONSET and variable == "OVN_DB_IPS"


def omit_unused(workload: str, env: dict[str, str]) -> dict[str, str]:
    """Return the environment ``env`` of ``workload``, or of one of its pods, without the unused variable."""
    return {name: value for name, value in env.items() if not is_unused(workload, name)}
