"""ADDRESSES-KEPT: continue only while NODE_IPS is as planned.

If automation has reverted the value, a later restart would add the old node again or exclude the new node.

The check is not in ``Step.guards``. It is the completion condition of the step ``ConfirmAddresses``, which precedes the
kick.
"""

from harness.cluster import CENTRAL, DATABASES, ClusterView, health, installers
from harness.cluster.addresses import join_list, split_list
from harness.procedures.rules.base import Precondition
from harness.procedures.rules.printed import (
    RuleCheck,
    format_test,
    read_node_ips,
)
from harness.util.quoting import word

RULE = Precondition(
    "ADDRESSES-KEPT",
    "The change continues only if no other tool has reverted NODE_IPS.",
    apply="Compares NODE_IPS with the plan before the kick and at the end.",
    guide="Does not accept the step until NODE_IPS matches the plan.",
    script="Compares NODE_IPS with the plan before the kick and at the end.",
    commands="Compare NODE_IPS with the plan before the kick and at the end.",
    script_functions=("confirm",),
)


def describe_difference(view: ClusterView, addresses: tuple[str, ...]) -> str | None:
    """Return how NODE_IPS or the members differ from ``addresses``, or None."""
    workload = view.workload(CENTRAL)
    actual = split_list(workload.env.get("NODE_IPS", "")) if workload is not None else ()
    if actual != addresses:
        return (
            f"NODE_IPS of {CENTRAL} is {join_list(actual) or 'empty'}: "
            f"{installers.describe_external_change(view.workload(CENTRAL))}"
        )
    for database in DATABASES:
        hosts = health.member_hosts(view, database)
        if missing := [address for address in addresses if address not in hosts]:
            return f"{missing[0]} is no longer a member of {database}: it was removed outside this run"
    return None


def has_node_ips(view: ClusterView, value: str) -> str:
    """Return a test that the Deployment's NODE_IPS is exactly ``value``."""
    return f"{read_node_ips(view)} | grep -qFx {word(value)}"


def print_check(view: ClusterView, value: str) -> RuleCheck:
    """Return the printed check that NODE_IPS is ``value``."""
    problem = f"NODE_IPS is not {value} -> stop the tool that sets it, then create a new plan"
    return format_test(RULE, has_node_ips(view, value), "check that NODE_IPS is unchanged", problem)
