"""The warnings for the checks of ``verify`` that could not run, and the verdicts that report them.

A check that got no response may hide a failure, so the result is inconclusive. A check that the user's roles do not
permit fails in the same way on a healthy cluster, so it is only a warning.
"""

from collections.abc import Sequence
from dataclasses import replace

from harness.cluster.failed_queries import is_forbidden
from harness.cluster.preflight import REFUSED, WARN, Check, Omission
from harness.util.phrases import join_names

_RERUN = "rerun this command; if the query keeps failing, check the load and the kubelet of that node"


def report_not_checked(check_id: str, subject: str, why: str, todo: str = "") -> Check:
    return Check(check_id, WARN, f"{subject} NOT CHECKED", why, todo, omission=Omission.NOT_CHECKED)


def mark_failed_queries(check: Check, errors: Sequence[str]) -> Check:
    """Mark ``check`` as unanswered, unless each of its queries' ``errors`` is a missing permission."""
    if all(map(is_forbidden, errors)):
        return replace(check, omission=Omission.NOT_CHECKED)
    return replace(check, omission=Omission.UNANSWERED, todo=check.todo or _RERUN)


def list_unanswered(checks: Sequence[Check]) -> list[str]:
    """Return the IDs of the checks that were permitted, but got no response."""
    return list(dict.fromkeys(check.id for check in checks if check.omission is Omission.UNANSWERED))


def describe_incomplete_result(checks: Sequence[Check]) -> str:
    """Return the verdict line if no check failed but some could not run. Otherwise return ""."""
    if any(check.verdict == REFUSED for check in checks):
        return ""
    if unanswered := list_unanswered(checks):
        return f"inconclusive: the queries of {join_names(unanswered)} failed"
    if skipped := dict.fromkeys(check.id for check in checks if check.omission is Omission.NOT_CHECKED):
        return f"healthy as far as checked: {join_names(skipped)} could not be checked completely"
    return ""
