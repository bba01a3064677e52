"""Transfer leadership to arrange a lab's initial state, without the side effects that a procedure has to expect."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from harness.cluster import Database
from harness.executor import Executor, Reply

_IS_SETUP = ContextVar("is_setup_transfer", default=False)


def transfer_for_setup(lab: Executor, database: Database, node: str) -> Reply:
    """Transfer the leadership of ``database`` away from ``node``, as described in :func:`setup_transfers`."""
    with setup_transfers():
        return lab.move_leadership(database, node)


@contextmanager
def setup_transfers() -> Iterator[None]:
    """Mark the leadership transfers in the ``with`` block as part of the setup.

    The simulated leader checker never races with them. Its exit would restart the pod, and the lab would not have the
    requested state.
    """
    token = _IS_SETUP.set(True)
    try:
        yield
    finally:
        _IS_SETUP.reset(token)


def is_setup_transfer() -> bool:
    """Return whether the current executor call is inside :func:`setup_transfers`."""
    return _IS_SETUP.get()
