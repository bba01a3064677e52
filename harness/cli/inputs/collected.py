"""Report a cluster's state as a refusal, so that a valid file from ``ovnswap collect`` is never called bad input."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from harness.cli.inputs.snapshot import ClusterSnapshot
from harness.cluster.procedure_names import PlanVerb
from harness.errors import BadInput, NeedsOutput, Refused
from harness.procedures.recover_errors import CopyProblem
from harness.procedures.request import PlanRequest


@contextmanager
def refusing_collected_state(snapshot: ClusterSnapshot, request: PlanRequest) -> Iterator[None]:
    """Raise :class:`Refused` if a recovery cannot be planned from a cluster file, unless an option is at fault."""
    try:
        yield
    except BadInput as error:
        is_collected = snapshot.view.from_input and snapshot.read_at is not None
        lacks_files = isinstance(error.needs, NeedsOutput) or error.kind is CopyProblem.NONE_LEFT
        if is_collected and request.verb == PlanVerb.RECOVER and (lacks_files or not (request.gone or request.node)):
            raise Refused(error.seen, why=error.why, todo=error.todo) from None
        raise
