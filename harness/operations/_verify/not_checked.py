"""The warning for a check of ``verify`` that could not run, and the verdict that admits it."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, auto

from harness.cluster.preflight import REFUSED, WARN, Check
from harness.util.phrases import join_names
from harness.util.tagged_text import has_tag, tag


class _CheckTag(Enum):
    NOT_CHECKED = auto()


def report_not_checked(check_id: str, subject: str, why: str, todo: str = "") -> Check:
    return Check(check_id, WARN, tag(f"{subject} NOT CHECKED", _CheckTag.NOT_CHECKED), why, todo)


def describe_incomplete_result(checks: Sequence[Check]) -> str:
    """Return the verdict line if no check failed but some could not run. Otherwise return ""."""
    skipped = dict.fromkeys(check.id for check in checks if has_tag(check.seen, _CheckTag.NOT_CHECKED))
    if not skipped or any(check.verdict == REFUSED for check in checks):
        return ""
    return f"healthy as far as checked: {join_names(skipped)} could not be checked completely"
