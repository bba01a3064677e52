"""Find the results of the probes of the members' client ports, which ``collect.sh`` records."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from harness.cluster import ClusterView
from harness.cluster.client_ports.probes import PortProbe, add_missing_probes
from harness.cluster.client_ports.problems import list_serving_members
from harness.cluster.client_ports.script import parse_probe
from harness.pasted.transcript import CommandSection, InputLocation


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
