"""The condition for a cluster file that ``collect.sh`` did not finish."""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster import ClusterView
from harness.cluster.preflight import Check
from harness.errors import Refused
from harness.procedures.diagnosis.base import Files, Observation, condition

_CAUSE = "collect.sh was interrupted or the end of its output was lost, and the missing part may report a fault"
_ADVICE = "collect again into a new file, and wait until the script has finished"
_COMMAND = "ovnswap collect | sh >new-cluster.txt"


def describe_truncation(place: str) -> Refused:
    """Return the error for a cluster file that ends early at ``place``."""
    todo = f"{_ADVICE}: {_COMMAND}; if you cannot, see ovnswap explain {detect_truncated_input.id}"
    return Refused(f"{place}: the cluster file is truncated", why=_CAUSE, todo=todo)


@condition("truncated-input")
def detect_truncated_input(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report a cluster file that ends early. The other conditions still apply to the part that it has."""
    if view.truncated_at:
        seen = describe_truncation(view.truncated_at).seen
        yield Observation(seen, _CAUSE, _ADVICE, (_COMMAND,), (seen,), forbids_all=True)
