"""Describe the commands that change the cluster as executor calls, so that properties and faults apply to them."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from harness.cluster import DATABASES, ClusterView
from harness.executor import Executor, Reply
from harness.runner.executor_wrapper import ExecutorCall, ExecutorWrapper
from harness.shell.cmdline.kubectl_options import parse_kubectl_arguments

Change = tuple[str, tuple[object, ...]]
"""The name of the executor method that has the same effect as a command, and its arguments."""
_KINDS = {"deploy": "Deployment", "deployment": "Deployment", "ds": "DaemonSet", "daemonset": "DaemonSet"}


class CommandCall(ExecutorCall[Reply]):
    """A change that passes through the executor's wrappers like any other, but is made by the callback ``run``."""

    __slots__ = ("_run",)

    def __init__(self, change: Change, run: Callable[[], Reply]) -> None:
        self.method_name, self.arguments = change
        self._run = run

    def apply_to(self, executor: Executor) -> Reply:
        return executor.perform(self) if isinstance(executor, ExecutorWrapper) else self._run()


def describe_kubectl(words: Sequence[str]) -> Change | None:
    """Return the change that kubectl makes with the arguments ``words``, or None if no executor method matches."""
    parsed = [*parse_kubectl_arguments(words)]
    options = {part.name: part.value for part in parsed if not isinstance(part, str)}
    names = [part for part in parsed if isinstance(part, str)]
    # Split KIND/NAME, which is the second or third word. Later words, such as labels, may also contain a slash.
    at = 2 if names[:1] in (["set"], ["rollout"]) else 1
    names[at : at + 1] = names[at].split("/", 1) if names[at:] else []
    match names:
        case ["ko", database, "kick", server]:
            return "kick", (next(db for db in DATABASES if db.value == database), "", server)
        case ["label" | "annotate" as verb, "node" | "pod" as kind, name, edit] if (verb == "label") is (
            kind == "node"
        ):
            key, equals, value = edit.partition("=")
            return f"{verb}_{kind}", (name, key, value) if equals else (name, key.removesuffix("-"), None)
        case ["delete", "pod" | "node" as kind, name]:
            return f"delete_{kind}", (name,)
        case ["delete", "pod"] if options.get("selector", "").startswith("app=") and "field-selector" not in options:
            return "delete_pods", (options["selector"].removeprefix("app="),)
        case ["cordon" | "uncordon" as verb, node]:
            return "cordon", (node, verb == "cordon")
    return _describe_workload_change(names, options)


def _describe_workload_change(names: Sequence[str], options: dict[str, str]) -> Change | None:
    match names:
        case ["scale", _, workload] if options.get("replicas", "").isdecimal():
            return "scale", (workload, int(options["replicas"]))
        case ["set", "env", kind, workload, assignment] if kind in _KINDS:
            return "set_env", (_KINDS[kind], workload, *assignment.partition("=")[::2])
        case ["rollout", "pause" | "resume" as verb, _, workload]:
            return verb, (workload,)
        case ["rollout", "restart", kind, workload] if kind in _KINDS:
            return "restart_rollout", (_KINDS[kind], workload)
        case ["patch", kind, workload] if kind in _KINDS:
            with suppress(ValueError, LookupError, TypeError):
                spec = json.loads(options["patch"])["spec"]
                if "paused" in spec:  # This also starts or ends a hold of the rollout.
                    return "pause" if spec["paused"] else "resume", (workload,)
                return "patch_rollout", (workload, spec["minReadySeconds"])
    return None


def describe_remote_command(name: str, words: Sequence[str], place: Sequence[str], view: ClusterView) -> Change | None:
    """Return the change that the program ``name`` makes in a pod or on a node, or None.

    ``place`` is the command that reached the pod or node: ``ssh NODE`` or ``kubectl exec POD --``.
    """
    if place[0] == "ssh":
        node = place[1]
    else:
        node = next((pod.node or "" for pod in view.pods if pod.name == place[-2].removeprefix("pod/")), "")
    text = " ".join(words)
    for database in DATABASES:
        if name.endswith("-appctl") and f"cluster/kick {database.schema} " in text:
            return "kick", (database, node, words[-1])
        if name == "ovsdb-client" and "restore" in words and database.schema in words:
            return "restore", (database, node, Path("/dev/stdin"))
        # A transfer has no effect on a follower, and printed commands send it without knowing the leader.
        is_leader = any(leader == node for leader, _ in view.leaders(database))
        if name.endswith("-appctl") and is_leader and re.search(rf"{database}_db\.ctl .*transfer-leadership", text):
            return "move_leadership", (database, node)
        sources = words[:-1] if name == "mv" else words if name == "rm" else ()
        if any(path.rpartition("/")[2] == database.file for path in sources):
            # A member's file is renamed only by a repair or recovery, which keeps it as a copy.
            return "set_aside" if name == "mv" and view.leader(database) is None else "remove_directory", (
                node,
                (database.file,),
            )
    return None
