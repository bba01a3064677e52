"""ADDRESS-LISTED: NODE_IPS must list a member whose pod is replaced.

Kube-OVN's start script exits if NODE_IPS lacks the pod's own address. If another tool has reverted the list, the member
would stay down.
"""

from collections.abc import Sequence

from harness.cluster import CENTRAL, ClusterView, Pod, health, installers
from harness.cluster.addresses import join_list, split_list
from harness.procedures.rules.base import WITHHELD_BY_GUIDE, Precondition, Problem
from harness.procedures.rules.printed import (
    RuleCheck,
    format_patterns,
    format_test,
    read_node_ips,
)

RULE = Precondition(
    "ADDRESS-LISTED",
    "A remaining member's pod is deleted only if NODE_IPS lists its address.",
    apply="Stops if the Deployment's NODE_IPS lacks the address.",
    guide=WITHHELD_BY_GUIDE,
    script="Stops if the Deployment's NODE_IPS lacks the address.",
    commands="Check that the Deployment's NODE_IPS has the address.",
    script_functions=("require_listed",),
)


@RULE.guard
def of_deleted_pod(step: object, view: ClusterView, pod: Pod) -> Problem | None:
    """Check that the replacement of ``pod`` could start, if it runs a member."""
    central = view.workload(CENTRAL)
    if central is None or pod.address not in health.all_member_hosts(view):
        return None
    listed = split_list(central.env.get("NODE_IPS", ""))
    if pod.address in listed:
        return None
    return Problem(
        f"the pod at {pod.address} would be replaced next, but NODE_IPS of {CENTRAL} ({join_list(listed)}) does not "
        "list it",
        why=f"{installers.describe_external_change(central)}, and the member's new pod would never start",
        todo="find and stop the tool that sets NODE_IPS, then rerun this command",
        fatal=True,
    )


def are_addresses_listed(view: ClusterView, addresses: Sequence[str]) -> str:
    """Return a test that the Deployment's NODE_IPS contains all ``addresses``."""
    listed = f"{read_node_ips(view)} | tr , '\\n'"
    return f"{listed} | grep -Fxc {format_patterns(addresses)} | grep -qx {len(addresses)}"


def print_check(view: ClusterView, addresses: Sequence[str]) -> RuleCheck:
    """Return the printed check that NODE_IPS lists ``addresses``."""
    return format_test(
        RULE,
        are_addresses_listed(view, addresses),
        f"check that NODE_IPS lists {' and '.join(addresses)}",
        "NODE_IPS lacks a member, whose new pod could not start -> stop the tool that sets it, then create a new plan",
    )
