"""Procedures with real commands. Each command appends a word to the file that ``TEAM_LOG`` names.

A command fails while a file with the name ``$TEAM_LOG.WORD`` exists.
"""

import dataclasses

from harness import resumable
from harness.procedures import guarded, steps

WORDS = ["silence", "check", "inventory", "unsilence"]
_APPEND = 'echo "$TEAM_SECRET"; [ ! -e "$TEAM_LOG.$1" ] && echo "$1" >>"$TEAM_LOG"'


def command(word, node="", **options):
    return steps.RunCommand(word, ["sh", "-c", _APPEND, "sh", word, node], **options)


def _with_commands(plan):
    node = plan.target.node
    check = command("check", until_success=True, timeout=20)
    final = (check, command("inventory", node), command("unsilence", node, cleanup=True))
    return dataclasses.replace(plan, steps=(command("silence", node), *plan.steps, *final))


def replace(view, old, new):
    return _with_commands(guarded.replace(view, old, new))


@resumable
def replace_with_takeover(view, old, new):
    return replace(view, old, new)


def remove(view, name):
    return _with_commands(guarded.remove(view, name))


def add(view, name):
    return _with_commands(guarded.add(view, name))


def remove_and_forget(view, name):
    """Return the commands only while the node is listed, so that a resumed run lacks them."""
    plan = guarded.remove(view, name)
    return _with_commands(plan) if plan.old.address in view.node_ips else plan


def remove_with_slow_command(view, name):
    """Run a command while the old node's pod is down, before the kick."""
    plan = guarded.remove(view, name)
    kick = next((index for index, step in enumerate(plan.steps) if isinstance(step, steps.Remove)), 0)
    return dataclasses.replace(plan, steps=(*plan.steps[:kick], command("check", timeout=200), *plan.steps[kick:]))


def remove_with_missing_program(view, name):
    plan = guarded.remove(view, name)
    return dataclasses.replace(plan, steps=(*plan.steps, steps.RunCommand("notify", ["no-such-program"])))


def remove_and_clear_last(view, name):
    plan = guarded.remove(view, name)
    ordered = sorted(plan.steps, key=lambda step: isinstance(step, steps.ClearFiles))
    return dataclasses.replace(plan, steps=tuple(ordered))


@resumable
def remove_without_controller(view, name):
    plan = guarded.remove(view, name)
    change = [step for step in plan.steps if step != steps.AwaitClients(steps.CONTROLLER)]
    return dataclasses.replace(
        plan, steps=(steps.Scale(steps.CONTROLLER, 0), *change, steps.Scale(steps.CONTROLLER, 2))
    )


def remove_with_commands_between_kicks(view, name):
    plan = guarded.remove(view, name)
    second = max((index for index, step in enumerate(plan.steps) if isinstance(step, steps.Remove)), default=0)
    commands = command("check"), command("inventory")
    return dataclasses.replace(plan, steps=(*plan.steps[:second], *commands, *plan.steps[second:]))


def remove_and_restart_with_kubectl(view, name):
    plan = guarded.remove(view, name)
    restart = steps.RunCommand("restart", ["kubectl", "rollout", "restart", "-n", view.namespace, "deploy/ovn-central"])
    return dataclasses.replace(plan, steps=(*plan.steps, restart))
