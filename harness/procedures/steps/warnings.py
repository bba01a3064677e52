"""Let a step or a guard report a problem that does not stop the run, such as a check that could not run.

A step receives only an executor, which may be any wrapper or backend. The runner's callback is therefore stored in a
context variable.
"""

import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_RECEIVER: ContextVar[Callable[[str], None] | None] = ContextVar("warning_receiver", default=None)


def report_warning(text: str) -> None:
    """Report ``text``, which has the format ``problem (cause) -> fix``. Outside a run, issue a Python warning."""
    if (receiver := _RECEIVER.get()) is None:
        warnings.warn(text, RuntimeWarning, stacklevel=2)
    else:
        receiver(text)


@contextmanager
def receive_warnings(receiver: Callable[[str], None]) -> Iterator[None]:
    """Pass each warning that is reported in this block to ``receiver``."""
    token = _RECEIVER.set(receiver)
    try:
        yield
    finally:
        _RECEIVER.reset(token)
