"""Names of workloads and directories that both the steps and the executors use."""

CONTROLLER = "kube-ovn-controller"
MONITOR = "kube-ovn-monitor"

COPY_DIRECTORY = "ovnswap-copy"
"""The temporary directory under /etc/ovn in which a database is copied.

If a broken connection leaves it behind, the next copy removes it. That copy first restores the directory's execute
permission, which Kube-OVN's start script removes with ``chmod 600 /etc/ovn/*``."""

UNLOCKED_COPY = "ovnswap-backup"
"""The directory that replaces :data:`COPY_DIRECTORY` for a backup without the cluster lock, which must not disturb a
run.
"""
