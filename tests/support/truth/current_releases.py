"""The faults that Kube-OVN's start script handles differently since v1.15.36 and v1.16.18, for the advice tests."""

import random

from harness.cluster import CENTRAL, Database
from harness.cluster.addresses import join_list
from harness.cluster.faults import FaultKind
from tests.support.truth.environment import CliEnvironment
from tests.support.truth.faults import FaultInjector, inject
from tests.support.truth.outages import break_disks

RELEASES = ("v1.15.39", "v1.16.24", "v1.17.1", "v1.17.6", "v1.17.6")
"""The newest release of each branch, and one that rejects a file that ends in zeros."""


def truncated(environment: CliEnvironment, node: str, rng: random.Random) -> str:
    kind = rng.choice((FaultKind.NB_TRUNCATED, FaultKind.SB_TRUNCATED))
    inject(environment, kind, node)
    inject(environment, FaultKind.CRASH, node)
    environment.removable_members.add(node)
    return f"{kind.value} on {node}"


def zero_tail(environment: CliEnvironment, node: str, _rng: random.Random) -> str:
    inject(environment, FaultKind.ZERO_TAIL, node)
    environment.removable_members.add(node)
    return f"the files on {node} end in zeros"


def standalone_file(environment: CliEnvironment, node: str, _rng: random.Random) -> str | None:
    """Replace the nb file of the only member with a standalone copy, as Kube-OVN's recovery procedure does."""
    machine = environment.lab.machines.require_machine(node)
    if environment.members() != [node] or not machine.convert(Database.NB).ok:
        return None
    machine.use_converted(Database.NB)
    inject(environment, FaultKind.CRASH, node)
    return f"the nb file on {node} was replaced with a standalone copy"


def empty_address(environment: CliEnvironment, _node: str, _rng: random.Random) -> str:
    environment.lab.set_env("Deployment", CENTRAL, "NODE_IPS", join_list(environment.lab.view().node_ips) + ",")
    return "NODE_IPS ends with a comma"


def all_zero_tails(environment: CliEnvironment, _node: str, _rng: random.Random) -> str:
    break_disks(environment, [FaultKind.ZERO_TAIL], environment.members())
    return "every file ends in zeros"


def two_damaged(environment: CliEnvironment, node: str, rng: random.Random) -> str:
    """Damage one file on ``node`` and one on the next member, as a power failure can."""
    members = environment.members()
    index = members.index(node) if node in members else 0
    victims = dict.fromkeys((members[index], members[(index + 1) % len(members)]))
    kinds = (FaultKind.NB_TRUNCATED, FaultKind.SB_TRUNCATED, FaultKind.NB_DAMAGED, FaultKind.SB_DAMAGED)
    damage = {victim: rng.choice(kinds) for victim in victims}
    for victim, kind in damage.items():
        inject(environment, kind, victim)
        environment.removable_members.add(victim)
    break_disks(environment, [], [])
    return " and ".join(f"{kind.value} on {victim}" for victim, kind in damage.items())


CURRENT_FAULTS: dict[str, FaultInjector] = {
    "truncated": truncated,
    "zero-tail": zero_tail,
    "standalone-file": standalone_file,
    "empty-address": empty_address,
    "all-zero-tails": all_zero_tails,
    "two-damaged": two_damaged,
}


def with_current_release(state: str, rng: random.Random) -> str:
    """Return ``state`` on one of :data:`RELEASES`. In half of the results, a fault of this module replaces the last."""
    cluster, *faults = state.split()
    if rng.random() < 0.5:
        faults[-1] = f"{rng.choice(list(CURRENT_FAULTS))}:{faults[-1].partition(':')[2]}"
    return " ".join([f"{cluster.partition('@')[0]}@{rng.choice(RELEASES)}", *faults])
