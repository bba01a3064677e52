"""Read the results that ``collect.sh`` records itself: failed requests, and probes of the members' client ports.

A failed request is not an empty result.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from harness.cluster import DATABASES, ClusterView, Pod, Report
from harness.cluster.client_port_probes import PortProbe, add_missing_probes, parse_probe
from harness.cluster.client_ports import list_serving_members
from harness.cluster.failed_queries import is_failed_query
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


class ProbeLine(NamedTuple):
    """A line of the input with the result of one probe."""

    source: InputLocation
    probe: PortProbe


def find_probe_lines(section: CommandSection) -> Iterator[ProbeLine]:
    """Yield each result in ``section``."""
    if " port " not in section.text:
        return
    for number, line in section.lines():
        if (probe := parse_probe(line)) is not None:
            yield ProbeLine(section.source(number), probe)


def resolve_probes(lines: Sequence[ProbeLine], view: ClusterView) -> tuple[PortProbe, ...]:
    """Return the latest result for each port between the live members of ``view``, or () if the input has none."""
    latest: dict[tuple[str, str, int], ProbeLine] = {}
    for line in lines:
        key = line.probe.source, line.probe.target, line.probe.port
        if key not in latest or latest[key].source.moment.order(line.source.moment) >= 0:
            latest[key] = line
    if not latest:
        return ()
    errors = {node.address: "the input has no result" for node in list_serving_members(view)}
    return add_missing_probes((line.probe for line in latest.values()), errors)
