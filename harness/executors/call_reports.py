"""Let a lab report its own calls to an observer, whoever makes them and from whichever thread.

The reporting is part of the lab's class. A method that was saved before the observer was attached reports too.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from functools import wraps
from typing import Any

from harness.executor import MUTATING_METHODS

POLLING_METHODS = ("view", "sleep", "wait")
FAULT_METHODS = ("inject", "arm")
_REPORTED_METHODS = (*MUTATING_METHODS, *POLLING_METHODS, *FAULT_METHODS)


@dataclass(frozen=True, slots=True)
class LabCall:
    """A call of the lab's method ``name``. The lab does nothing until the observer calls :meth:`proceed`."""

    name: str
    ordered: tuple[Any, ...]
    options: Mapping[str, Any]
    lab: object
    implementation: Callable[..., Any]

    def proceed(self) -> Any:
        return self.implementation(self.lab, *self.ordered, **self.options)


type CallObserver = Callable[[LabCall], Any]
"""A function that receives a call, and returns the call's result."""

_observers: dict[int, CallObserver] = {}
"""The observer of each observed lab, by the lab's ID. A compiled lab cannot get further attributes."""


def enable_call_reports(lab_class: type) -> None:
    """Make the methods of ``lab_class`` and of its base classes report their calls. This function is idempotent.

    A lab calls this in its constructor, so an overriding method of any subclass is covered without a decorator.
    """
    for owner in lab_class.__mro__:
        for name in () if getattr(owner, "_is_protocol", False) else _REPORTED_METHODS:
            method = vars(owner).get(name)
            if callable(method) and not isinstance(method, staticmethod) and not hasattr(method, "reports_calls"):
                setattr(owner, name, _add_report(name, method))


def _add_report(name: str, implementation: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(implementation)
    def method(lab: object, /, *ordered: Any, **options: Any) -> Any:
        if (observer := _observers.get(id(lab))) is None:
            return implementation(lab, *ordered, **options)
        return observer(LabCall(name, ordered, options, lab, implementation))

    vars(method)["reports_calls"] = True
    return method


def find_lab(executor: object) -> object:
    """Return the object that changes the cluster for ``executor``, which may be a wrapper."""
    while (inner := getattr(executor, "inner", None)) is not None:
        executor = inner
    # A wrapper without ``inner`` may forward the lab's bound methods with __getattr__.
    return getattr(getattr(executor, "now", None), "__self__", executor)


def is_observed(executor: object) -> bool:
    return id(find_lab(executor)) in _observers


@contextmanager
def report_calls(executor: object, observer: CallObserver) -> Iterator[None]:
    """Pass the calls of the lab behind ``executor`` to ``observer`` during the block."""
    lab = find_lab(executor)
    enable_call_reports(type(lab))  # A user's own lab has not done this in its constructor.
    _observers[id(lab)] = observer
    try:
        yield
    finally:
        del _observers[id(lab)]
