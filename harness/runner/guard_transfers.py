"""Distinguish the leadership transfers that the runner requests outside a step's action from the step's own changes."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_IS_OUTSIDE_ACTION = ContextVar("is_outside_action", default=False)


@contextmanager
def mark_transfer(*, is_outside_action: bool) -> Iterator[None]:
    """Mark the leadership transfer that the runner requests in this block."""
    token = _IS_OUTSIDE_ACTION.set(is_outside_action)
    try:
        yield
    finally:
        _IS_OUTSIDE_ACTION.reset(token)


def is_transfer_outside_action() -> bool:
    """Return whether the current executor call is a transfer that the runner requests outside a step's action."""
    return _IS_OUTSIDE_ACTION.get()
