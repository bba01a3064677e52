"""Names of workloads and directories that both the steps and the executors use."""

CONTROLLER = "kube-ovn-controller"
MONITOR = "kube-ovn-monitor"

COPY_DIRECTORY = "ovnswap-copy"
"""The temporary directory under /etc/ovn in which a database is copied for a backup.

If a broken connection leaves the directory behind, the next backup removes it. That backup must first restore the
directory's execute permission, because Kube-OVN's start script runs ``chmod 600 /etc/ovn/*``.
"""

UNLOCKED_COPY = "ovnswap-backup"
"""The temporary directory that a backup uses instead of :data:`COPY_DIRECTORY` if it does not hold the cluster lock.

A run that holds the lock may be creating its own backup at the same time, so the directories must differ.
"""


def get_chart_container(workload: str) -> str:
    """Return the name that both charts and install.sh give the main container of ovn-central or of a client."""
    return "openvswitch" if workload in ("ovs-ovn", "ovs-ovn-dpdk") else workload
