"""Properties that check whether a run is a valid test: the model matches the files, and the faults had an effect."""

import re
from collections.abc import Iterable
from typing import override

from harness.invariants.base import EndState, Grade, Invariant
from harness.invariants.raft_history import ServerHistory

CHECK_CLUSTER_ERRORS = (
    (r"term \d+ has two different leaders", "S1"),
    (r"reports leader .* for term \d+ but record \d+ previously reported", "S1"),
    (r"votes for .* in term \d+ but a previous record for the same term voted for", "S2"),
    (r"log entries with index \d+ differ", "S3"),
    (r"precedes previous entry's term", "S3"),
    (r"truncates log from \d+ to \d+ entries while server is leader", "S4"),
    (r"leader .* for term \d+ has log entries only up to index", "S5"),
    (r"attempts to truncate log .* but commit index is already", "S6"),
    (r"votes for term \d+ but current term is", "S9"),
    (r"regresses commit index", "S9"),
    (r"advances commit index to \d+ but last log index is", "S9"),
    (r"has cluster ID .* but .* has cluster ID", "S15"),
    (r"Duplicate server ID", "S14"),
    (r"skips past expected index", "M1"),
    (r'is named ".*" but .* is named', "M1"),
    (r"all logs are empty", "M1"),
)
"""Maps the errors of ``ovsdb-tool check-cluster`` (do_check_cluster in ovsdb/ovsdb-tool.c) to property IDs.

Errors about the structure of a file, as opposed to a Raft property, map to M1. The tool also prints informational
messages and exits with code 0. These are not listed: a regular log truncation, a server that has left, and a server
that has not joined.
"""


def property_id_for_error(text: str) -> str:
    """Return the ID of the property that a ``check-cluster`` error violates, or M1 if the error is unknown."""
    return next(
        (property_id for pattern, property_id in CHECK_CLUSTER_ERRORS if re.search(pattern, text, re.DOTALL)), "M1"
    )


class ModelValidity(Invariant):
    """Checks that the database files are consistent with the Raft model and pass ``ovsdb-tool check-cluster``.

    Separately, tests/support/conformance/histories checks that fake_raft allows every event of a real run.
    """

    id = "M1"
    statement = (
        "Every database file is consistent with the Raft model, and ovsdb-tool check-cluster finds no error that the "
        "other properties missed."
    )
    source = "CCF: trace validation; etcd-io/raft #113; ovsdb-tool(1), check-cluster"
    grade = Grade.RUN

    @override
    def on_strange(self, server: ServerHistory, text: str) -> None:
        if server.source.node not in self.context.forgetful:  # A full disk leaves gaps in a file.
            self.report_violation(f"{server.display_name}: {text}", server.database, once=server.display_name)

    @override
    def at_end(self, end: EndState) -> Iterable[str]:
        already_reported = self.context.broken_raft
        return [
            f"{db}: ovsdb-tool check-cluster failed: {text}"
            for db, text in end.tool.items()
            if text and db not in already_reported
        ]


class FaultEffect(Invariant):
    """Invalidates a run in which no fault had an effect. Such a run neither passes nor fails."""

    id = "M2"
    statement = "At least one of the injected faults had an effect. In a scenario, so did each fault and deletion."
    source = "freenet #4727 (tests passed because their faults had no effect)"
    grade = Grade.RUN

    @override
    def at_end(self, end: EndState) -> Iterable[str]:
        effects = self.context.fault_effects
        return ["the fault had no effect"] if effects and not any(effects) else self.context.ineffective_requests


VALIDITY_PROPERTIES: tuple[type[Invariant], ...] = (ModelValidity, FaultEffect)
"""The properties M1 and M2, which check that a run is a valid test."""
