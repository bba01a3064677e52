"""Read the requests that collect.sh reports as failed. A failed request is not an empty result."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from harness.cluster import DATABASES, Pod, Report
from harness.cluster.exec_errors import is_failed_query
from harness.pasted.transcript import CommandSection, InputLocation, ParsedCommand

_ERROR_PREFIX = "error: "
"""The prefix that collect.sh gives to each line of a failed request's error."""


class FailedRequest(NamedTuple):
    """A failed ``kubectl get``, or an exec into ``pod`` that leaves the state of its servers unknown."""

    source: InputLocation
    error: str
    pod: str


def find_failed_requests(section: CommandSection, command: ParsedCommand) -> Iterator[FailedRequest]:
    """Yield the failure in a section of a cluster file, if there is one."""
    if not section.text.startswith(_ERROR_PREFIX):
        return
    error = section.text.partition("\n")[0].removeprefix(_ERROR_PREFIX)
    if "get" in command.words:
        yield FailedRequest(section.source(), error, "")
    elif command.pod and "exec" in section.command.split() and is_failed_query(section.text):
        yield FailedRequest(section.source(), error, command.pod)


def report_failed_queries(
    reports: Sequence[Report], pods: Iterable[Pod], failures: Sequence[FailedRequest]
) -> tuple[Report, ...]:
    """Return ``reports`` with a failed query for each server that has no report because its exec failed."""
    errors = {failure.pod: failure.error for failure in failures}
    known = {(report.node, report.database) for report in reports}
    failed = (
        Report(pod.node, database, None, errors[pod.name], query_failed=True)
        for pod in pods
        for database in DATABASES
        if pod.node and pod.name in errors and (pod.node, database) not in known
    )
    return (*reports, *failed)
