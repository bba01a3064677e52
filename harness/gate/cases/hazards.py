"""The clusters with a known hazard, which get an early fault-free run so that the verdict does not depend on luck.

The hazards are an old node that is the leader, old database files on the new node, and a new member that becomes the
leader of nb while the other pods' NODE_IPS does not list it.

The last hazard stalls sb only while an outdated pod holds ovn-northd's lock. An election in sb would release that lock,
so another member leads sb than the one whose restart causes the election in nb.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from harness.gate.cluster_matrix import ClusterVariant, old_files_variants
from harness.rehearsal.old_files import OLD_FILES


def list_new_node_hazards(verb: str, variants: Sequence[ClusterVariant], new_node: str) -> list[ClusterVariant]:
    """Return copies of the first suitable cluster in ``variants``, with each hazard of a joining node.

    See :func:`old_files_variants` for the arguments. In the default schedule, a rollout starts with the first member.
    If that member leads, the new node is therefore elected while the most pods are outdated.
    """
    hazards = []
    for variant in old_files_variants(verb, variants, new_node):
        elected = replace(variant, node_with_old_files="", next_nb_leader=variant.node_with_old_files)
        if variant.spec.members > 2:  # One member must remain a follower, because the change may need one.
            elected = replace(elected, sb_leader=variant.spec.node_names()[variant.spec.members - 1])
        hazards += [variant, elected]
    return hazards


def explain_untested_hazards(variant: ClusterVariant) -> str:
    """Return why a program gets no run with a hazard on ``variant``."""
    if variant.spec.down or variant.spec.begin:
        return "the cluster starts with a fault"
    if variant.spec.members < 2:
        return "the cluster has a single member"
    return "not exactly one removal, addition or replacement"


def list_observed_hazards(
    variant: ClusterVariant, old_node: str, new_node: str, stopped_nodes: Sequence[str]
) -> list[ClusterVariant]:
    """Return copies of ``variant`` with each hazard for a program, whose nodes are known only from its first run.

    ``old_node`` and ``new_node`` are "" if the program has no such node. ``stopped_nodes`` lists the nodes in the order
    in which their pods stopped.
    """
    spec = variant.spec
    members = spec.node_names()[: spec.members]
    has_new_node = new_node in spec.node_names()[spec.members :]
    if spec.down or spec.members < 2:
        return []
    if spec.begin:
        # The leader of a broken cluster cannot be chosen. Old files are created before the faults that break it.
        has_old_files = (OLD_FILES, new_node) in spec.begin
        return [replace(variant, node_with_old_files=new_node)] if has_new_node and not has_old_files else []
    leaders = [old_node] if old_node in members else []
    if not has_new_node:
        return [replace(variant, chosen_leader=node) for node in leaders]
    elected = [replace(variant, chosen_leader=node, next_nb_leader=new_node) for node in leaders]
    # The first restart of a remaining member causes an election while the most pods are outdated.
    if restarted := [node for node in dict.fromkeys(stopped_nodes) if node in members and node != old_node]:
        sb_leader = restarted[-1] if len(restarted) > 1 else ""
        elected.append(replace(variant, chosen_leader=restarted[0], next_nb_leader=new_node, sb_leader=sb_leader))
    return [replace(variant, node_with_old_files=new_node), *elected]
