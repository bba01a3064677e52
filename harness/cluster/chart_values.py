"""The names of Helm values, as advice prints them.

Each of Kube-OVN's two charts silently ignores the other's keys, so advice always names both.
"""

from __future__ import annotations

TLS = "networking.ENABLE_SSL (chart v2: networking.enableSsl)"
MEMORY_LIMIT = "ovn-central.limits.memory (chart v2: central.resources.limits.memory)"
NORTHD_PROBE_INTERVAL = "networking.OVN_NORTHD_PROBE_INTERVAL (chart v2: central.ovnNorthdProbeInterval)"
NODE_LABEL = "MASTER_NODES_LABEL (chart v2: the map masterNodesLabels)"


def describe_setting(keys: str, value: object) -> str:
    """Return the instruction to change one Helm value. An upgrade that passes only that value resets all others."""
    return f"set {keys} to {value}, and keep all other values"
