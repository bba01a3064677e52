"""Faults that stop the databases on every member at once, for the advice tests."""

import random
from collections.abc import Sequence

from harness.cluster.faults import FaultKind
from tests.support.truth.environment import CliEnvironment
from tests.support.truth.faults import FaultInjector, inject, readdressed


def break_disks(environment: CliEnvironment, kinds: Sequence[FaultKind], nodes: Sequence[str]) -> None:
    """Apply the disk faults to ``nodes``, then crash every ovn-central container."""
    for node in nodes:
        for kind in kinds:
            inject(environment, kind, node)
        environment.removable_members.add(node)
    for node in environment.members():
        inject(environment, FaultKind.CRASH, node)


def all_sb_damaged(environment: CliEnvironment, _node: str, _rng: random.Random) -> str:
    break_disks(environment, [FaultKind.SB_DAMAGED], environment.members())
    return "the sb file is damaged on every member"


def one_copy_left(environment: CliEnvironment, node: str, rng: random.Random) -> str:
    nb, sb = FaultKind.NB_DAMAGED, FaultKind.SB_DAMAGED
    kinds = rng.choice(([FaultKind.WIPE], [nb, sb], [nb], [sb]))
    break_disks(environment, kinds, [member for member in environment.members() if member != node])
    return f"{' and '.join(kind.value for kind in kinds)} on every member except {node}"


def all_readdressed(environment: CliEnvironment, _node: str, rng: random.Random) -> str:
    for member in environment.members():
        readdressed(environment, member, rng)
    return "every member has a new address"


OUTAGES: dict[str, FaultInjector] = {
    "all-sb-damaged": all_sb_damaged,
    "one-copy-left": one_copy_left,
    "all-readdressed": all_readdressed,
}
