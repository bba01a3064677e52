"""Commands that delete a node's Chassis row, which remains in sb after the machine is removed."""

from __future__ import annotations

from harness.cluster.addresses import is_ip

_REMOVE_CHASSIS_SCRIPT = """names=$(ovn-sbctl --no-leader-only --bare --columns="$1" find "$2" "$3") || exit
for name in $names; do
  ovn-sbctl --no-leader-only chassis-del "$name" && echo "$name" || exit
done
"""


def lookup_arguments(node: str, *, has_node_object: bool = False) -> tuple[str, str, str]:
    """Return the column, table and condition that look up the chassis name of ``node``.

    A node name is matched against the hostname, and an IP address against the tunnel endpoint. If ``node`` has a Node
    object, it is a name, even if it looks like an address.
    """
    if not has_node_object and is_ip(node):
        return "chassis_name", "Encap", f'ip="{node}"'
    return "name", "Chassis", f'hostname="{node}"'


def delete_command(node: str, *, has_node_object: bool = False) -> list[str]:
    """Return the command that deletes the chassis of ``node`` and prints its name. It needs a local sb server."""
    arguments = lookup_arguments(node, has_node_object=has_node_object)
    return ["sh", "-c", _REMOVE_CHASSIS_SCRIPT, "chassis-del", *arguments]
