"""Route the calls that a scenario makes on its cluster through the session that checks the properties.

The code in an ``observe`` block, and every function that it calls, already has a reference to the cluster. If it had to
use a second object instead, each forgotten reference would silently bypass the properties.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from harness._scenario.session import ScenarioExecutor
from harness.invariants.actions import MUTATING_METHODS

_METHODS = (*MUTATING_METHODS, "view", "sleep", "wait", "inject", "arm")


def is_redirected(cluster: object) -> bool:
    return isinstance(getattr(vars(cluster).get("view"), "redirect", None), CallRedirect)


class CallRedirect:
    """The replacement of the methods of ``session.inner`` with those of ``session``."""

    def __init__(self, session: ScenarioExecutor) -> None:
        self._session = session
        self._thread = threading.get_ident()
        self._is_suspended = False
        self.is_active = False

    @contextmanager
    def installed(self) -> Iterator[None]:
        """Redirect the calls that this thread makes in the block."""
        cluster = self._session.inner
        names = [name for name in _METHODS if hasattr(cluster, name)]
        own = {name: vars(cluster)[name] for name in names if name in vars(cluster)}
        for name in names:
            setattr(cluster, name, self._redirect(getattr(cluster, name), getattr(self._session, name)))
        self.is_active = True
        try:
            yield
        finally:
            self.is_active = False
            for name in names:
                delattr(cluster, name)
            vars(cluster).update(own)

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Let the calls in the block reach the cluster directly, because they come from the session."""
        before, self._is_suspended = self._is_suspended, True
        try:
            yield
        finally:
            self._is_suspended = before

    def _redirect(self, direct: Callable[..., Any], observed: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any, **options: Any) -> Any:
            # The threads of a backend, such as its test client, are not part of the scenario.
            if self._is_suspended or threading.get_ident() != self._thread:
                return direct(*arguments, **options)
            with self.suspended():
                return observed(*arguments, **options)

        vars(call)["redirect"] = self
        return call
