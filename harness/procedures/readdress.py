"""A member's machine came back with another address: its old server goes, and the node comes in as a new one."""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import ClusterView
from harness.errors import BadInput
from harness.procedures.diagnosis.stray_servers import homeless
from harness.procedures.membership import Options, plan_addition, plan_replacement
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup


def plan_readdress(view: ClusterView, name: str, options: Options) -> Plan:
    """Replace the address that ``name`` had by the one that it has: raft ties a server to the address with which it
    joined (ovsdb(7)), so that its files are of no use any more.

    Raises :class:`harness.errors.NothingToDo` if the node is a member where it is, :class:`BadInput` if no address is
    left over.
    """
    node = lookup.node(view, name)
    # Its old address is that of a member without a node; of several, the first belongs to the first node that runs
    # ovn-central for nothing. A run that was cut off has left that address in NODE_IPS alone.
    members, strangers = homeless(view)
    old = next(
        (member.host for member, stranger in zip(members, strangers, strict=False) if stranger.name == node.name), ""
    )
    if not old and not lookup.is_member(view, node):
        left = {*(one.host for one in members), *(one for one in lookup.node_ips(view) if view.node_at(one) is None)}
        old = left.pop() if len(left) == 1 else ""
    if old:
        made = plan_replacement(view, old, name, options)
        return replace(made, order=f"{name} had {old} and has {node.address}: {made.order}")
    if node in view.labelled() or lookup.is_member(view, node):
        return plan_addition(view, name, options)
    seen = f"every member is at its node's address, so {name} is none that has moved"
    raise BadInput(seen, todo=f"ovnswap plan add {name}")
