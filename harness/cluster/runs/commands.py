"""The interface through which a command step starts its program, and the labs' implementation, which only records."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Protocol


class RunningCommand(Protocol):
    def poll(self) -> int | None:
        """Return the exit code, or None while the command runs."""

    def close(self) -> None:
        """End the command if it still runs."""


class CommandRunner(Protocol):
    is_simulated: bool

    def start(self, title: str, arguments: tuple[str, ...], timeout: float, *, use_run_cluster: bool) -> RunningCommand:
        """Start the command. The caller enforces ``timeout``."""


@dataclass(frozen=True, slots=True)
class CommandCall:
    """One start of a command in a lab. ``at`` is in seconds on the executor's clock."""

    title: str
    arguments: tuple[str, ...]
    at: float


@dataclass(frozen=True, slots=True)
class _SimulatedCommand:
    now: Callable[[], float]
    ends_at: float
    code: int

    def poll(self) -> int | None:
        return self.code if self.now() >= self.ends_at else None

    def close(self) -> None:
        pass


class CommandLog:
    """A command runner that executes nothing. By default, every command succeeds immediately."""

    is_simulated = True

    def __init__(self, now: Callable[[], float]) -> None:
        self.calls: list[CommandCall] = []
        self.are_slow = False
        """Whether a command without chosen results succeeds only just before its timeout."""
        self._now = now
        self._results: dict[str, tuple[list[int], float]] = {}

    def set_results(self, title: str, codes: Sequence[int], seconds: float = 0.0) -> None:
        """Set the exit codes of the next calls, of which the last repeats, and the duration of each call."""
        self._results[title] = list(codes), seconds

    def clear_results(self) -> None:
        self._results.clear()

    def start(
        self, title: str, arguments: tuple[str, ...], timeout: float, *, use_run_cluster: bool = False
    ) -> RunningCommand:
        self.calls.append(CommandCall(title, arguments, self._now()))
        codes, seconds = self._results.get(title, ([0], timeout - 0.001 if self.are_slow else 0.0))
        code = codes.pop(0) if len(codes) > 1 else codes[0]
        return _SimulatedCommand(self._now, self._now() + seconds, code)


def require_command_log(runner: CommandRunner | None) -> CommandLog:
    """Return a lab's command runner, which records the commands."""
    if not isinstance(runner, CommandLog):
        raise TypeError("commands are recorded only in a lab")
    return runner
