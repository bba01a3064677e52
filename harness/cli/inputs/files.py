"""Read the files named on the command line, and distinguish cluster files from plans and runbooks."""

from __future__ import annotations

from pathlib import Path

from harness.errors import BadInput
from harness.pasted.collect import is_cluster_file
from harness.util.text_files import TextFiles


def plan_as_json(text: str) -> str:
    """Convert a YAML plan to JSON, and return any other text unchanged. Raises ValueError for invalid YAML."""
    from harness.procedures.plan_file import to_json  # Imported late because most commands do not read plans.

    return to_json(text)


def contains_cluster_state(path: Path) -> bool:
    """Return whether the file ``path`` contains full or partial cluster state that a command could read."""
    try:
        if not path.is_file() or not path.stat().st_size:
            return False
        text = TextFiles().read(str(path), "")
    except (OSError, BadInput):
        return False
    from harness.pasted.facts import gather_facts
    from harness.pasted.transcript import Text  # Imported lazily because the file rarely exists.

    try:
        return gather_facts([Text(str(path), text)]).has_state
    except BadInput:  # The file is damaged or has no cluster information.
        return is_cluster_file(text)


def reject_cluster_file(content: bytes | str, name: str, command: str) -> None:
    """Raise :class:`BadInput` if a cluster file was passed instead of a plan or runbook."""
    if is_cluster_file(content):
        raise BadInput(f"{name} is a cluster file, not a runbook or plan", todo=f"ovnswap {command} {name}")
