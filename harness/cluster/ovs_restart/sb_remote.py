"""The command that gives a running ovn-controller new sb addresses.

start-ovs.sh turns OVN_DB_IPS into ``external_ids:ovn-remote`` at each container start. ovn-controller follows changes
of that key without a restart (``update_sb_db`` in controller/ovn-controller.c).
"""

from __future__ import annotations

from collections.abc import Sequence

OVS_APP = "ovs"
"""The ``app`` label of the ovs-ovn pods."""

# The protocol and the port come from the current value, so the script needs no knowledge of the installation.
# export/functions/recovery.sh has a copy.
_SCRIPT = (
    'old=$(ovs-vsctl --timeout=5 get Open_vSwitch . external_ids:ovn-remote | tr -d \\"); new=; '
    "case $old in tcp:* | ssl:*) ;; *) exit 1 ;; esac; "
    'for ip in "$@"; do case $old in *"[$ip]"*) exit 0 ;; esac; new="$new,${old%%:*}:[$ip]:${old##*:}"; done; '
    'ovs-vsctl --timeout=5 --no-wait set Open_vSwitch . "external_ids:ovn-remote=${new#,}"'
)


def build_reconnect_command(addresses: Sequence[str]) -> tuple[str, ...]:
    """Return the command for an ovs-ovn pod. It changes nothing if ovn-controller already uses one of ``addresses``."""
    return ("sh", "-c", _SCRIPT, "sh", *addresses)
