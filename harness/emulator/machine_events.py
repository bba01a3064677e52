"""Simulate infrastructure events, such as node reboots. Events are defined in TOML and run in simulated time."""

import re
import tomllib
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from fake_kube import patches
from fake_kube.api_errors import Refusal
from harness.cluster import Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.emulator.protocols import LabCluster
from harness.errors import BadInput, OvnswapError

BUILTIN_EVENTS = Path(__file__).with_suffix(".toml")
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
POLL_INTERVAL = 2.0
"""The polling interval of a waiting step, in simulated seconds."""
READY_TIMEOUT = 300.0
"""The timeout for a node to become Ready, in simulated seconds."""
DRAIN_TIMEOUT = 1800.0
"""The timeout for a drain, in simulated seconds. Cluster API waits indefinitely unless nodeDrainTimeout is set."""
REBOOT_DURATION = 120.0
"""The downtime of a rebooting machine, in simulated seconds."""
ACTIONS = ("start", "stop", "reboot", "label", "taint", "cordon", "uncordon", "drain", "delete")
_LABEL_KEY_PATTERN = r"[A-Za-z0-9][-\w./]*"
_STEP_PATTERN = re.compile(
    rf"wait \d+|(?:{'|'.join(action for action in ACTIONS if action != 'taint')}) "
    rf"\S+|label \S+ {_LABEL_KEY_PATTERN}(?:=[-\w.]*|-)"
    rf"|taint \S+ {_LABEL_KEY_PATTERN}(?:(?:=[-\w.]*)?:(?:NoSchedule|PreferNoSchedule|NoExecute)|-)",
    re.ASCII,
)
"""The syntax of a step. Labels and taints use kubectl's syntax."""


class MachineEvent(NamedTuple):
    """An infrastructure event, such as a node reboot or replacement. ``says`` is its description.

    Each step is a pair: an action and its node (with an optional label or taint), or ``wait`` and a number of seconds.
    If ``each`` is set, the steps run once for each member.
    """

    says: str
    each: bool
    steps: tuple[tuple[str, str], ...]


def parse_events(text: str, source: str) -> dict[str, MachineEvent]:
    """Parse TOML into events, keyed by name. Raise :class:`BadInput`, naming the file ``source``, if it is invalid."""
    try:
        data = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise BadInput(f"{source} is not valid TOML: {error}", todo=f"start from a copy of {BUILTIN_EVENTS}") from None
    events = dict[str, MachineEvent]()
    for name, event in data.items():
        step_texts = event.get("steps") if isinstance(event, dict) else None
        if not isinstance(step_texts, list) or not step_texts:
            raise BadInput(
                f"{source}: [{name}] has no steps",
                todo='add a list such as steps = ["stop leader", "wait 60", "start leader"]',
            )
        for step in (step for step in step_texts if not _STEP_PATTERN.fullmatch(str(step))):
            todo = (
                "use wait SECONDS, label NODE KEY=VALUE, taint NODE KEY:NoSchedule, "
                f"or ACTION NODE with one of: {', '.join(action for action in ACTIONS if action != 'taint')}"
            )
            raise BadInput(f"{source}: [{name}]: invalid step {step!r}", todo=todo)
        steps = tuple(step.partition(" ")[::2] for step in step_texts)
        events[name] = MachineEvent(str(event.get("says", "")), event.get("each") == "member", steps)
    return events


def keeps_quorum(event: MachineEvent, members: int) -> bool:
    """Return whether a cluster with ``members`` members keeps quorum during the event.

    This assumes that a controller removes a member from the Raft cluster when its node is deleted.
    """
    down, max_down = set[str](), 0
    for action, node in event.steps:
        if action == "stop":
            down.add(node)
        elif action in ("start", "delete"):
            down.discard(node)
        max_down = max(max_down, len(down | {node} if action == "reboot" else down))
    return 2 * (members - max_down) > members


class Infrastructure:
    """A runner for infrastructure events on ``cluster``.

    ``log`` records each step with its time. Call the methods only between two API requests, like those of
    :class:`harness.emulator.practice.PracticeSession`.
    """

    def __init__(self, cluster: LabCluster) -> None:
        self.log: list[tuple[float, str]] = []
        self.is_finished = True
        self._cluster = cluster

    def handle_request(self, request: Mapping[str, Any]) -> dict[str, Any]:
        """Handle an ``ovnswap lab event`` request.

        If the request has a ``name``, start that event from the TOML in ``text``. Return the log entries from index
        ``since``.
        """
        if name := str(request.get("name") or ""):
            events = parse_events(str(request["text"]), str(request["source"]))
            if name not in events:
                raise BadInput(f"unknown event {name!r}", todo=f"choose from: {', '.join(events)}")
            if not self.is_finished:
                raise BadInput("another event is still running", todo="wait for it with: ovnswap lab event --wait")
            self.start_event(events[name])
        entries = self.log[int(request.get("since", 0)) :]
        return {"over": self.is_finished, "lines": [f"{at:6.0f} s: {description}" for at, description in entries]}

    def start_event(self, event: MachineEvent) -> None:
        """Start an event. Raise :class:`BadInput` if the lab lacks a machine that the event needs."""
        steps = self._run_steps(event, self._resolve_machines_per_round(event))
        self.is_finished = False
        self._advance(steps)

    def _advance(self, steps: Iterator[float]) -> None:
        try:
            seconds = next(steps)
        except StopIteration:
            self.is_finished = True
            return
        self._cluster.kube.clock.call_later(seconds, lambda: self._advance(steps))

    def _run_steps(self, event: MachineEvent, rounds: list[dict[str, str]]) -> Iterator[float]:
        """Run the steps of the event, and yield the duration of each wait in simulated seconds."""
        for nodes in rounds:
            for action, operand in event.steps:
                if action == "wait":
                    yield float(operand)
                    continue
                role, *extra = operand.split()
                try:
                    yield from self._run_action(action, nodes.get(role, role), *extra)
                except (OvnswapError, Refusal) as error:  # Another client may have changed the node first.
                    seen = error.status["message"] if isinstance(error, Refusal) else error.seen
                    self._log_step(f"{action} {nodes.get(role, role)}: {seen}")

    def _resolve_machines_per_round(self, event: MachineEvent) -> list[dict[str, str]]:
        """Return the machine for each name that the event's steps use, such as ``leader`` or ``new``.

        The result has one mapping for each repetition of the steps. Raise :class:`BadInput` if a machine is missing.
        """
        view = self._cluster.view()
        hosts = health.member_hosts(view, Database.NB)
        members = [node.name for node in view.nodes if node.address in hosts]
        machines = self._cluster.spec.node_names()  # This includes machines that have no Node object.
        others = [name for name in machines if name not in members]
        if event.each:
            if len(others) < len(members):
                seen = f"not enough spare machines: {len(members)} required, {len(others)} available"
                raise BadInput(seen, todo=f"start the lab with: ovnswap lab --spares {len(members)}")
            return [{"old": old, "new": new} for old, new in zip(members, others, strict=False)]
        pair = view.leader(Database.NB)
        leader = pair[0] if pair is not None else members[0]
        followers = [name for name in reversed(members) if name != leader]
        roles = (("leader", "follower", "another"), [leader, *followers]), (("new", "newer"), others)
        by_role = {role: name for names, candidates in roles for role, name in zip(names, candidates, strict=False)}
        valid_names = {*by_role, *machines}
        used = (operand.split()[0] for action, operand in event.steps if action != "wait")
        if unknown := next((name for name in used if name not in valid_names), ""):
            raise BadInput(
                f"node or role {unknown} not found in this lab", todo=f"choose from: {', '.join(sorted(valid_names))}"
            )
        return [by_role]

    def _run_action(self, action: str, node: str, argument: str = "") -> Iterator[float]:
        lab = self._cluster
        self._log_step(f"{action} {node} {argument}".strip())
        match action:
            case "start" | "stop":
                lab.inject(Fault(FaultKind.NODE_UP if action == "start" else FaultKind.NODE_DOWN, (node,)))
                if action == "start":
                    yield from self._wait_until(
                        lambda: any(candidate.name == node and candidate.ready for candidate in lab.view().nodes)
                    )
            case "reboot":
                self._log_step(f"stop {node}")
                lab.inject(Fault(FaultKind.NODE_DOWN, (node,), is_clean=True))
                yield REBOOT_DURATION
                yield from self._run_action("start", node)
            case "label" if argument:
                key, equals, value = argument.partition("=")
                lab.label_node(node, key if equals else key[:-1], value if equals else None)
            case "taint":
                pair, _, effect = argument.partition(":")
                key, _, value = pair.partition("=") if effect else (pair[:-1], "", "")
                before = lab.kube.store.get("Node", "", node)["spec"].get("taints") or ()
                taints = [taint for taint in before if taint["key"] != key]
                taints += [{"key": key, "effect": effect, **({"value": value} if value else {})}] if effect else []
                lab.kube.store.patch(
                    "Node", "", node, {"spec": {"taints": taints or None}}, how=patches.MERGE_PATCH_TYPE
                )
            case "label":
                lab.label_node(node, CONTROL_PLANE, "")
                lab.label_node(node, *lab.spec.label)
            case "cordon" | "uncordon":
                self._cluster.cordon(node, action == "cordon")
            case "drain":
                # Wait only for the pods that are on the node now. ovn-central tolerates the cordon, so a new pod may be
                # scheduled on the node again.
                evicted = self._pod_names_on(node)
                yield from self._wait_until(
                    lambda: not [*map(self._evict, set(evicted) & set(self._pod_names_on(node)))], DRAIN_TIMEOUT
                )
            case "delete":
                self._cluster.delete_node(node)

    def _pod_names_on(self, node: str) -> list[str]:
        """Return the pods on a node that ``kubectl drain --ignore-daemonsets`` evicts or waits for."""
        pods = [pod for pod in self._cluster.kube.pods.values() if pod.node == node]
        return [pod.name for pod in pods if pod.owner_kind != "DaemonSet"]

    def _evict(self, pod: str) -> None:
        """Try to evict a pod. Ignore a refusal, for example from a PodDisruptionBudget."""
        with suppress(Refusal):
            self._cluster.kube.evict(self._cluster.spec.namespace, pod)

    def _wait_until(self, is_done: Callable[[], bool], timeout: float = READY_TIMEOUT) -> Iterator[float]:
        for _ in range(round(timeout / POLL_INTERVAL)):
            if is_done():
                return
            yield POLL_INTERVAL
        self._log_step(f"not within {timeout:g} s")

    def _log_step(self, description: str) -> None:
        self.log.append((self._cluster.now(), description))
