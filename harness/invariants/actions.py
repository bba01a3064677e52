"""Types that describe an operator's changes to the cluster, and how one execution of a plan ended."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster import ClusterView, Database

STOP_SERVERS = "stop_servers"
"""The action that stops the servers on a node without deleting their pod, such as a reboot. Only programs have it."""

OPERATOR = "operator"
"""The name of the actor that runs the procedure under test. Other operators and automation have different names."""

AUTOMATION = "automation"
"""The name of the actor that represents another controller, which kicks members independently of the procedure."""


@dataclass(frozen=True, slots=True)
class OperatorAction:
    """A change that ``actor`` is about to make to the cluster, such as a kick. Parameters call it an ``act``.

    ``what`` is the name of the executor method, and ``arguments`` are its arguments in order. ``view`` is the
    cluster's actual state before the change.
    """

    at: float
    actor: str
    what: str
    arguments: tuple[object, ...]
    view: ClusterView

    @property
    def is_own(self) -> bool:
        """Whether the mutation belongs to the procedure under test."""
        return self.actor == OPERATOR

    @property
    def database(self) -> Database | None:
        return self.arguments[0] if self.arguments and isinstance(self.arguments[0], Database) else None

    def __str__(self) -> str:
        texts = [
            ", ".join(map(str, argument)) if isinstance(argument, tuple) else str(argument)
            for argument in self.arguments
        ]
        if self.what in ("restore_rows", "delete_ports"):  # Omit the transaction, which contains the rows.
            texts.pop()
        if self.what == "remove_directory" and "".join(texts[1:]):  # Only some of the files are removed.
            return f"remove {texts[1]} on {texts[0]}"
        arguments = " ".join(texts).replace(" None", "-")  # This is kubectl's syntax for removing a label.
        return f"{self.what.replace('_', ' ')} {arguments}".strip()


@dataclass(frozen=True, slots=True)
class Ending:
    """The end of one execution of a plan.

    ``how`` is done, refused, stopped or died, and ``reason`` explains it. ``acts`` is the number of changes sent to
    the cluster, and ``view`` is the cluster's current state. ``leaves`` is the address that the procedure removes, and
    ``comes`` is the address that it adds. Each is "" if there is none.
    """

    at: float
    how: str
    acts: int
    view: ClusterView
    leaves: str = ""
    comes: str = ""
    reason: str = ""
