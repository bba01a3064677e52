"""The errors that can end a run.

Each error states the problem, its cause and the fix, and has an exit code in the style of kubectl: 0 done, 1 failed, 2
usage, 3 refused, 4 stopped at a safe point, 5 stopped and needs attention, 6 locked, 7 inconclusive, 8 drift or stale
plan, 130 interrupted.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from enum import Enum, IntEnum


class ExitCode(IntEnum):
    """Exit codes of the ``ovnswap`` command; docs/reference/commands.md documents them."""

    OK = 0
    FAILED = 1
    USAGE = 2
    REFUSED = 3
    STOPPED_SAFE = 4
    NEEDS_ATTENTION = 5
    LOCKED = 6
    INCONCLUSIVE = 7
    STALE = 8
    INTERRUPTED = 130


@dataclass(frozen=True, slots=True)
class NeedsAccess:
    """A fix that recommends ``ovnswap apply``, because reading the database files needs cluster access.

    ``recommendation`` is the text of the fix without any alternatives that follow it.
    """

    recommendation: str


@dataclass(frozen=True, slots=True)
class NeedsOutput:
    """A fix that asks for the output of ``command``. ``suffix`` is the text between the request and the command."""

    command: str
    suffix: str = ""


class OvnswapError(Exception):
    """The base class of user-facing errors.

    ``seen`` is the problem, ``why`` is its cause or consequence, and ``todo`` is the fix or the next command to run.
    ``kind`` identifies the problem for a caller that handles it specially. It is neither printed nor stored.
    ``unlabeled_member`` names the member whose missing label stopped a run, so that a rehearsal can find the cause.
    ``needs`` has the parts of a ``todo`` that asks for more input, so that other advice can reuse them.
    """

    exit_code: ExitCode = ExitCode.FAILED

    def __init__(
        self,
        seen: str,
        *,
        why: str = "",
        todo: str = "",
        kind: Enum | None = None,
        unlabeled_member: str = "",
        needs: NeedsAccess | NeedsOutput | None = None,
    ) -> None:
        super().__init__(seen)
        self.seen = seen
        self.why = why
        self.todo = todo
        self.kind = kind
        self.unlabeled_member = unlabeled_member
        self.needs = needs

    def __str__(self) -> str:
        return " ".join(
            part for part in (self.seen, self.why and f"({self.why})", self.todo and f"-> {self.todo}") if part
        )


class BadInput(OvnswapError):
    """The user's input is invalid. Nothing was changed."""

    exit_code = ExitCode.USAGE


def build_nesting_error(name: str) -> BadInput:
    """Return the error for a RecursionError that a parser raised for the input ``name``."""
    return BadInput(f"{name} is nested too deeply", why="the limit of its parser", todo="check the file's brackets")


_PARSER_ERRORS = (ValueError, TypeError, LookupError, AttributeError, ArithmeticError, AssertionError)


@contextmanager
def parsing_file(name: str) -> Iterator[None]:
    """Convert unexpected errors that occur while parsing the user's file ``name`` to :class:`BadInput`.

    Files can be truncated, edited or mixed up in more ways than a parser can check explicitly.
    """
    try:
        yield
    except RecursionError:
        raise build_nesting_error(name) from None
    except _PARSER_ERRORS as error:
        seen = f"cannot parse {name}: the file is damaged or has an unsupported format"
        why = " ".join(str(error).split())[:200] if isinstance(error, ValueError) else ""
        todo = "save the file again; if it is intact, please report this with the output of `ovnswap --debug`"
        raise BadInput(seen, why=why, todo=todo) from error


class NothingToDo(BadInput):
    """The cluster is already in the requested state. Nothing was changed."""


class Refused(OvnswapError):
    """A preflight check failed. Nothing was changed."""

    exit_code = ExitCode.REFUSED


class PlanStale(OvnswapError):
    """The saved plan is for another cluster, or for an earlier state of this one. Nothing was changed."""

    exit_code = ExitCode.STALE


class Locked(OvnswapError):
    """Another run is working on this cluster. Nothing was changed."""

    exit_code = ExitCode.LOCKED


class StepFailed(OvnswapError):
    """A step was started but did not reach its completion condition."""

    exit_code = ExitCode.NEEDS_ATTENTION


class Inconclusive(OvnswapError):
    """The outcome of a mutation is unknown. Check the state of the cluster before retrying."""

    exit_code = ExitCode.INCONCLUSIVE


class StoppedSafe(OvnswapError):
    """The run was asked to stop, and did so between two steps at which the cluster can safely be left as it is."""

    exit_code = ExitCode.STOPPED_SAFE


class Interrupted(OvnswapError):
    """The operator interrupted the run. The journal records the step."""

    exit_code = ExitCode.INTERRUPTED


class WaitTimeout(Exception):
    """A wait timed out. ``reason`` describes the condition that was not met, or the step if ``is_step`` is set."""

    def __init__(self, reason: str, timeout: float, is_step: bool = False) -> None:
        # Keep this format stable. Run records store the message, and operations.history searches it for a step's title,
        # followed by ": ", to find the step that timed out.
        super().__init__(f"timed out after {timeout:g} s {'in step:' if is_step else 'waiting for'} {reason}")
        self._is_step = is_step
        self.reason = reason
        self.timeout = timeout

    def __reduce__(self) -> tuple[type[WaitTimeout], tuple[str, float, bool]]:
        """Support pickling, because worker processes also raise this error."""
        return type(self), (self.reason, self.timeout, self._is_step)
