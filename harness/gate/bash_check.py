"""The result of checking the built-in interpreter against real bash, and its form in reports."""

from dataclasses import dataclass
from enum import StrEnum

from harness.util.quoting import clean


class BashOutcome(StrEnum):
    SAME = "same"
    DIFFERENT = "different"
    NOT_CHECKED = "not-checked"


@dataclass(frozen=True, slots=True)
class BashCheck:
    """The comparison of a script's first fault-free run in the interpreter with the same run in the sandbox.

    Attributes:
        detail: The first difference, or the reason why the check did not run.
        fix: The way to get the check if it did not run.
        seconds: The wall-clock time of the run in the sandbox.
    """

    outcome: BashOutcome
    detail: str = ""
    fix: str = ""
    seconds: float = 0.0


_SUMMARIES = {
    BashOutcome.SAME: "the first fault-free run has the same changing commands and exit code in real bash",
    BashOutcome.DIFFERENT: "the built-in interpreter differs from real bash, so all runs used the sandbox",
    BashOutcome.NOT_CHECKED: "the interpreter's result was not checked against real bash",
}


def is_sandbox_required(check: BashCheck | None) -> bool:
    """Return whether all runs of the script, including replays, must use the sandbox."""
    return check is not None and check.outcome is BashOutcome.DIFFERENT


def describe_bash_check(check: BashCheck) -> str:
    text = _SUMMARIES[check.outcome]
    if check.detail:
        text += f" ({check.detail})"
    return clean(f"{text} -> {check.fix}" if check.fix else text)


def list_bash_caveats(check: BashCheck | None) -> list[str]:
    """Return the description of ``check``, unless bash has confirmed the interpreter or no check applies."""
    return [] if check is None or check.outcome is BashOutcome.SAME else [describe_bash_check(check)]


def serialize_bash_check(check: BashCheck | None) -> dict[str, str | None] | None:
    if check is None:
        return None
    return {"result": check.outcome.value, "detail": check.detail or None, "fix": check.fix or None}
