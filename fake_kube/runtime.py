"""The interfaces that the Kubernetes model depends on: a clock, a source of decisions and a container runtime.

The ``sim`` backend supplies virtual time and simulated servers. The ``ovsdb`` backend supplies scaled real time and
real processes. All times are in simulated seconds.
"""

from collections.abc import Callable
from enum import Enum
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from fake_kube.objects import Pod


class Timer(Protocol):
    def cancel(self) -> None: ...


class Clock(Protocol):
    """A clock that runs callbacks one at a time in time order, and never from within ``call_later``."""

    def now(self) -> float: ...

    def call_later(self, delay: float, callback: Callable[[], object]) -> Timer: ...


class Choices(Protocol):
    """A source of nondeterministic decisions, such as delays and tie-breaks.

    Each decision has a name and picks a number in ``range(n)``, where 0 is the fault-free default.
    """

    def choose(self, name: str, n: int) -> int: ...


class ProbeKind(Enum):
    READINESS = "readiness"
    LIVENESS = "liveness"


class Runtime(Protocol):
    """The container runtime of all nodes.

    Each pod has one container. ``exited`` may be called at most once per start. It must not be called from within
    ``start`` or after the container was killed.
    """

    def start(self, pod: Pod, exited: Callable[[int], None]) -> None:
        """Start the container on ``pod.node`` with ``pod.env``. Call ``exited(code)`` if it exits on its own."""

    def kill(self, pod: Pod) -> None:
        """Kill all of the container's processes before returning, as SIGKILL to its PID 1 does."""

    def probe(self, pod: Pod, kind: ProbeKind, done: Callable[[bool], None]) -> bool | None:
        """Run the probe and call ``done(healthy)``, synchronously or later.

        Return True if the container is healthy and will stay healthy until it is killed.
        """
