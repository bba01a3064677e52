"""Find the faults and deletions of a scenario that had no effect. Such a scenario has not tested what it names."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.faults import CLEARING_FAULTS, Fault
from harness.executor import Capability, LabExecutor, Reply
from harness.runner.executor_wrapper import ExecutorCall

_DELETIONS = ("remove_directory", "set_aside", "delete_pods")
"""The deletions that can return without an effect. The others raise an error if their object is not found."""


class EffectLog:
    """The faults and deletions that a scenario has requested from ``lab``, whose initial state is ``view``.

    If ``has_own_faults`` is false, the faults may be generated, so only one that names no node is a mistake. A request
    counts as effective if any identical request was, because a scenario may retry it.
    """

    def __init__(self, lab: LabExecutor, view: ClusterView, *, has_own_faults: bool) -> None:
        self._lab, self._view, self._has_own_faults = lab, view, has_own_faults
        self._earlier_faults = len(self._list_fired())
        self._faults: dict[Fault, None] = {}
        self._problems: dict[str, str] = {}
        """The problem of each deletion by its description, or "" if it had an effect."""

    def record_faults(self, faults: Iterable[Fault]) -> None:
        """Record faults that were injected or scheduled. Ending a fault that is not active is harmless."""
        self._faults.update(dict.fromkeys(fault for fault in faults if fault.kind not in CLEARING_FAULTS))

    def record_change(self, action: ExecutorCall[Any], perform: Callable[[], Any]) -> Any:
        """Call ``perform``, which makes the change ``action``, and return its result."""
        if action.method_name not in _DELETIONS:
            return perform()
        missing_files = self._describe_missing_files(action) if action.method_name == "remove_directory" else ""
        result = perform()
        if isinstance(result, Reply):
            problem = missing_files if result.ok else f"was rejected ({result.text}) -> make sure that the node is up"
        else:
            labels = ", ".join(sorted({pod.app for pod in self._view.pods if pod.app}))
            problem = "" if result else f"selected no pod -> pass the value of the label app, one of: {labels}"
        if self._problems.get(call := f"{action.method_name}({', '.join(map(repr, action.arguments))})") != "":
            self._problems[call] = problem
        return result

    def _describe_missing_files(self, action: ExecutorCall[Any]) -> str:
        """Return the problem of a deletion that names only missing files. Clearing an empty directory is routine."""
        node, names = (*action.arguments, ())[:2]
        if not isinstance(node, str) or not isinstance(names, tuple) or not names:
            return ""
        present = self._lab.files(node).names
        if present is None or set(names) & set(present):
            return ""
        return f"selected no file -> the node has: {', '.join(present) or 'no files'}"

    def list_problems(self) -> list[str]:
        problems = [f"{call} {problem}" for call, problem in self._problems.items() if problem]
        return problems + [f"the fault {fault} {problem}" for fault in self._faults if (problem := self._check(fault))]

    def _check(self, fault: Fault) -> str:
        nodes = ", ".join(node.name for node in self._view.nodes)
        if not fault.nodes:
            return f"selected no node -> pass a tuple with any of: {nodes}"
        effects = [had_effect for _, fired, had_effect in self._list_fired()[self._earlier_faults :] if fired == fault]
        if any(effects) or not self._has_own_faults:
            return ""
        if not effects:
            return "was scheduled, but the block ended first -> sleep until it is due"
        members = ", ".join(sorted(pod.node for pod in self._view.pods_of(CENTRAL) if pod.node))
        return f"had no effect -> select a node that it can affect now. At the start, ovn-central ran on: {members}"

    def _list_fired(self) -> tuple[tuple[float, Fault, bool], ...]:
        return self._lab.fired() if Capability.FAULTS in self._lab.capabilities else ()

    @contextmanager
    def expect_no_effect(self) -> Iterator[None]:
        """Assert that a request in the block has no effect, and leave the block's requests out of the problems."""
        __tracebackhide__ = True
        outer = self._faults, self._problems, self._earlier_faults
        self._faults, self._problems, self._earlier_faults = {}, {}, len(self._list_fired())
        try:
            yield
            requests = ", ".join([*map(str, self._faults), *self._problems])
            actual = f"these had an effect: {requests}" if requests else "the block had none"
            assert self.list_problems(), f"expected a fault or a deletion without an effect, but {actual}"
        finally:
            self._faults, self._problems, self._earlier_faults = outer
