"""The names of Kube-OVN's workloads and directories, and the Kubernetes rules for names.

Both the steps and the executors use these constants. User-supplied names are validated before they are used in
commands. See "Object Names and IDs" and "Labels and Selectors" in the Kubernetes documentation.
"""

import re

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

_DNS_LABEL = r"[a-z0-9](?:[-a-z0-9]*[a-z0-9])?"
_DNS_SUBDOMAIN_PATTERN = re.compile(rf"{_DNS_LABEL}(?:\.{_DNS_LABEL})*")
_DNS_LABEL_PATTERN = re.compile(_DNS_LABEL)
_QUALIFIED_NAME_PATTERN = re.compile(r"[A-Za-z0-9](?:[-A-Za-z0-9_.]*[A-Za-z0-9])?")


def get_chart_container(workload: str) -> str:
    """Return the name that both charts and install.sh give the main container of ovn-central or of a client."""
    return "openvswitch" if workload in ("ovs-ovn", "ovs-ovn-dpdk") else workload


def is_object_name(text: str) -> bool:
    """Check whether ``text`` is a valid node or pod name."""
    return len(text) <= 253 and _DNS_SUBDOMAIN_PATTERN.fullmatch(text) is not None


def is_namespace(text: str) -> bool:
    return len(text) <= 63 and _DNS_LABEL_PATTERN.fullmatch(text) is not None


def is_label(key: str, value: str) -> bool:
    """Check whether ``key=value`` is a valid label."""
    prefix, slash, name = key.rpartition("/")
    if slash and not is_object_name(prefix):
        return False
    names = (name, value) if value else (name,)
    return all(len(part) <= 63 and _QUALIFIED_NAME_PATTERN.fullmatch(part) is not None for part in names)
