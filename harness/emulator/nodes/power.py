"""Reboot and power off the lab's nodes, immediately or after the delay of a ``shutdown`` command.

The programs ``reboot``, ``poweroff``, ``halt``, ``shutdown`` and ``init`` behave like those of systemd.
"""

import re
import shlex
from collections.abc import Callable, Sequence, Set
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from functools import partial

from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.emulator.protocols import LabCluster
from harness.shell.errors import Unknown
from harness.shell.interpreter import ProgramCall, ShellProgram
from harness.shell.options import parse_options

REBOOT_DURATION = 60.0
"""The downtime of a rebooting machine, in simulated seconds."""

MAX_DELAY_MINUTES = 60
"""The longest delay of a shutdown. A run lasts until its last shutdown, so this bounds the time to simulate."""
_DEFAULT_TIME = "+1"
_NOLOGIN_SECONDS = 300.0
"""The time before a shutdown at which systemd creates /run/nologin, so that PAM rejects every user except root."""


@dataclass(frozen=True, slots=True, eq=False)
class PendingShutdown:
    """A shutdown of ``node`` that starts at the simulated time ``due_at``.

    ``earlier_faults`` is the number of faults that had fired when the shutdown was scheduled.
    """

    node: str
    due_at: float
    reboots: bool
    earlier_faults: int


def describe_overlapping_shutdowns(nodes: Sequence[str]) -> str:
    """Return the warning for a script that passed although ``nodes`` had pending shutdowns at the same time."""
    return (
        f"{len(nodes)} members had pending shutdowns at the same time; a reboot that takes longer than the lab's "
        f"{REBOOT_DURATION:g} s can cause quorum loss, so use shutdown -r now"
    )


class NodePower:
    """The power switches of all nodes. Like systemd-logind, each node keeps at most one pending shutdown.

    ``watch_shutdown`` returns a context manager that encloses the moment at which a pending shutdown stops its node.
    """

    def __init__(self, cluster: LabCluster) -> None:
        self.watch_shutdown: Callable[[PendingShutdown], AbstractContextManager[object]] = nullcontext
        self._cluster = cluster
        self._scheduled: dict[str, PendingShutdown] = {}
        self._pending_sets: set[frozenset[str]] = set()

    def stop(self, node: str, *, reboots: bool, is_clean: bool = True) -> None:
        """Power off ``node`` immediately. If ``reboots`` is set, power it on after :data:`REBOOT_DURATION` seconds.

        Without ``is_clean``, no process gets to close its connections.
        """
        if reboots:
            self._cluster.arm(FaultPlan((TimedFault(REBOOT_DURATION, Fault(FaultKind.NODE_UP, (node,))),)))
        self._cluster.inject(Fault(FaultKind.NODE_DOWN, (node,), is_clean=is_clean))

    def schedule(self, node: str, delay: float, *, reboots: bool) -> None:
        """Stop ``node`` in ``delay`` simulated seconds, instead of any shutdown that is pending there."""
        cluster = self._cluster
        shutdown = PendingShutdown(node, cluster.now() + delay, reboots=reboots, earlier_faults=len(cluster.fired()))
        with cluster.guard():
            self._scheduled[node] = shutdown
            cluster.kube.clock.call_later(delay, partial(self._start_shutdown, shutdown))
        self._pending_sets.add(frozenset(pending.node for pending in self.list_pending()))

    def cancel(self, node: str) -> None:
        self._scheduled.pop(node, None)

    def find_pending(self, node: str) -> PendingShutdown | None:
        """Return the pending shutdown of ``node``, if any."""
        shutdown = self._scheduled.get(node)
        if shutdown is None:
            return None
        # systemd keeps the schedule in /run, so a node that has gone down in the meantime has forgotten it.
        for _, fault, _ in self._cluster.fired()[shutdown.earlier_faults :]:
            if fault.kind is FaultKind.NODE_DOWN and node in fault.nodes:
                return None
        return shutdown

    def can_log_in(self, node: str, user: str) -> bool:
        shutdown = self.find_pending(node)
        return user == "root" or shutdown is None or shutdown.due_at - self._cluster.now() > _NOLOGIN_SECONDS

    def list_pending(self) -> list[PendingShutdown]:
        return [shutdown for node in self._scheduled if (shutdown := self.find_pending(node)) is not None]

    def list_overlapping(self, nodes: Set[str]) -> tuple[str, ...]:
        """Return those of ``nodes`` that have had a pending shutdown at the same time as another one of them."""
        groups = (pending & nodes for pending in self._pending_sets)
        return tuple(sorted({node for group in groups if len(group) > 1 for node in group}))

    def _start_shutdown(self, shutdown: PendingShutdown) -> None:
        if self.find_pending(shutdown.node) is shutdown:
            with self.watch_shutdown(shutdown):
                self.stop(shutdown.node, reboots=shutdown.reboots)


def power_programs(power: NodePower, node: str) -> dict[str, ShellProgram]:
    """Return the power commands of ``node``, by name."""
    programs: dict[str, ShellProgram] = {
        name: partial(_run_halt, power, node, name) for name in ("reboot", "poweroff", "halt")
    }
    return {**programs, "shutdown": partial(_run_shutdown, power, node), "init": partial(_run_init, power, node)}


def decline(program: str, call: ProgramCall, supported: str) -> Unknown:
    """Return the error for a form of ``program`` that the lab does not model."""
    return Unknown(f"{shlex.join([program, *call.words])}: the lab supports only {supported}")


async def _run_halt(power: NodePower, node: str, program: str, call: ProgramCall) -> int:
    """Run ``reboot``, ``poweroff`` or ``halt``, which are one program with different default actions."""
    actions, operands = parse_options(
        program, call.words, "reboot p|poweroff halt f|force", ignored="d|no-wtmp n|no-sync no-wall i h"
    )
    is_forced = "f" in actions  # The program then calls the kernel directly, and systemd stops no process.
    reboots = program == "reboot" or "reboot" in actions
    # The manual says that `reboot -p` powers off, but systemd's code reboots.
    is_ambiguous = reboots and bool(actions.keys() - {"reboot", "f"})
    # Only a reboot accepts an argument. It is meant for the firmware, and the common `now` has no effect.
    has_valid_operands = not operands or (reboots and operands == ["now"])
    if is_ambiguous or not has_valid_operands:
        raise decline(program, call, "a plain reboot, poweroff or halt")
    power.stop(node, reboots=reboots, is_clean=not is_forced)
    return 0


async def _run_shutdown(power: NodePower, node: str, call: ProgramCall) -> int:
    """Run ``shutdown [OPTION...] [TIME [MESSAGE...]]`` or ``shutdown -c [MESSAGE...]``."""
    actions, operands = parse_options(
        "shutdown", call.words, "r|reboot P|poweroff H|halt h c", ignored="no-wall a f F t="
    )
    if len(actions) > 1 and actions.keys() & {"r", "c"}:
        raise decline("shutdown", call, "one of -r, -h and -c")
    if "c" in actions:
        power.cancel(node)
        return 0
    minutes = _parse_minutes(operands[0] if operands else _DEFAULT_TIME)
    if minutes is None:
        raise decline("shutdown", call, f"the times now and +MINUTES, up to +{MAX_DELAY_MINUTES}")
    if minutes:
        power.schedule(node, 60.0 * minutes, reboots="r" in actions)
    else:
        power.stop(node, reboots="r" in actions)
    return 0


def _parse_minutes(time: str) -> int | None:
    """Return the delay for the time argument of ``shutdown``, or None if the lab does not support it."""
    if time == "now":
        return 0
    # The plus sign is optional, and Ansible's reboot module omits it. systemd reads a leading zero as octal.
    if re.fullmatch(r"\+?(?:0|[1-9][0-9]?)", time) and int(time) <= MAX_DELAY_MINUTES:
        return int(time)
    return None


async def _run_init(power: NodePower, node: str, call: ProgramCall) -> int:
    _, operands = parse_options("init", call.words, ignored="no-wall")
    if operands not in (["0"], ["6"]):
        raise decline("init", call, "init 0 and init 6")
    power.stop(node, reboots=operands == ["6"])
    return 0
