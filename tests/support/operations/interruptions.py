"""Interrupt a command on the ``kube`` backend at a chosen point, while the simulated cluster keeps running.

A process that is killed or suspended runs no cleanup code. To simulate that, the test continues inside a callback of
the interrupted command. That command does not regain control before the callback returns.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from contextvars import Context
from enum import StrEnum
from typing import Any

import pytest
from click.testing import Result

from harness.cli import change_output
from harness.cluster import CENTRAL
from harness.executors.kube import ovsdb_commands, pod_exec
from harness.executors.kube.lease import LeaseLock
from harness.runner import Progress
from tests.support.operations.backend_adapter import LabApi
from tests.support.operations.operators import Killed, Operators

CHANGING_REQUEST = re.compile(r"(patch|replace|delete)_(?!.*lease)")
CHANGING_COMMAND = re.compile(r"cluster/kick|transfer-leadership|aside-|ovsdb-server/compact|ovsdb-client restore")
HELPER_POD_PREFIX = "ovnswap-files-"


class Point(StrEnum):
    """A kind of point in a run. A number selects the step, or for ``ROLLOUT`` the occurrence."""

    START = "start"
    """The step has been recorded, but has done nothing."""
    CHANGE = "change"
    """The step's first change has been applied, but not its response. A step without changes has just ended."""
    ROLLOUT = "rollout"
    """ovn-central's rollout has just been resumed. This can follow a step's first change, such as a transfer."""


class _Reporter(nullcontext):
    """A reporter that passes the progress events to ``watch``, and prints nothing."""

    def __init__(self, watch: Callable[[Progress], None]) -> None:
        super().__init__()
        self._watch = watch

    def margins(self, _values: object) -> None:
        return

    def __call__(self, progress: Progress) -> None:
        self._watch(progress)


class InterruptedCommand:
    """Runs one command, and calls a function when it reaches a point. ``steps`` and ``rollouts`` count its work."""

    def __init__(self, operators: Operators, point: Point, number: int) -> None:
        self.steps = 0
        self.rollouts = 0
        self.step_title = ""
        """The title of the step that was interrupted."""
        self._operators = operators
        self._target = point, number
        self._current: Progress | None = None
        self._interrupt: Callable[[], None] | None = None
        self._failure: BaseException | None = None
        self._locks: list[LeaseLock] = []

    def run(self, arguments: Sequence[str], interrupt: Callable[[], None]) -> Result:
        """Run the command. ``interrupt`` may raise :class:`Killed` to end it, after the test has taken its results."""
        self._interrupt = interrupt
        with pytest.MonkeyPatch.context() as patch:
            self._install_hooks(patch)
            result = self._operators.type(*arguments)
        if self._failure is not None:
            raise self._failure
        return result

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Keep the command from renewing its lock, which it does in the background."""
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(self._locks[0], "_renew", lambda: None)
            yield

    def mark_dead(self) -> None:
        self._operators.edit_lock({"pid": str(2**22 + 1)})  # This PID is above the Linux maximum.

    def _install_hooks(self, patch: pytest.MonkeyPatch) -> None:
        send, start_job, acquire = LabApi.request, pod_exec.ExecJob, LeaseLock.acquire

        def request(client: LabApi, api: str, method: str, *arguments: Any, **options: Any) -> dict[str, Any]:
            if not CHANGING_REQUEST.match(method) or options.get("dry_run"):
                return send(client, api, method, *arguments, **options)
            was_paused = self._is_paused()
            response = send(client, api, method, *arguments, **options)
            if not arguments[0].startswith(HELPER_POD_PREFIX):
                self._on_change(resumes_rollout=was_paused and not self._is_paused())
            return response

        def execute(client: LabApi, place: pod_exec.ContainerRef, command: Sequence[str], *rest: Any) -> Any:
            job = start_job(client, place, command, *rest)
            if CHANGING_COMMAND.search(" ".join(command)):
                self._on_change(resumes_rollout=False)
            return job

        def record_lock(lock: LeaseLock, **options: Any) -> Any:
            self._locks.append(lock)
            return acquire(lock, **options)

        patch.setattr(LabApi, "request", request)
        patch.setattr(LeaseLock, "acquire", record_lock)
        for module in (pod_exec, ovsdb_commands):
            patch.setattr(module, "ExecJob", execute)
        patch.setattr(change_output, "create_reporter", lambda *_: _Reporter(self._on_progress))

    def _is_paused(self) -> bool:
        return bool(self._operators.lab.kube.store.get("Deployment", "kube-system", CENTRAL)["spec"].get("paused"))

    def _on_progress(self, progress: Progress) -> None:
        if progress.kind == "started":
            self._current, self.steps = progress, progress.total
            self._reach(Point.START, progress.number)
        elif progress.kind in ("done", "skipped"):
            self._reach(Point.CHANGE, progress.number)

    def _on_change(self, *, resumes_rollout: bool) -> None:
        if self._current is None:
            return
        self._reach(Point.CHANGE, self._current.number)
        if resumes_rollout:
            self.rollouts += 1
            self._reach(Point.ROLLOUT, self.rollouts)

    def _reach(self, point: Point, number: int) -> None:
        if self._interrupt is None or (point, number) != self._target:
            return
        assert self._current is not None
        self.step_title = self._current.step.title
        interrupt, self._interrupt = self._interrupt, None
        try:
            Context().run(interrupt)  # Another process would not inherit the command's context variables.
        except (Exception, pytest.fail.Exception) as failure:
            self._failure = failure  # The command would report it as its own internal error.
            raise Killed from None
