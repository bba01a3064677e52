"""Emulate systemd's ``reboot``, ``poweroff``, ``halt``, ``shutdown`` and ``init`` on a lab node."""

from __future__ import annotations

import re
import shlex
from functools import partial

from harness.emulator.nodes.power import NodePower
from harness.shell.errors import Unknown
from harness.shell.interpreter import ProgramCall, ShellProgram
from harness.shell.options import parse_options

MAX_DELAY_MINUTES = 60
"""The longest delay of a shutdown. A run lasts until its last shutdown, so this bounds the time to simulate."""
_DEFAULT_TIME = "+1"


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
