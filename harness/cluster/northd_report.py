"""The responses of the ovn-northd instances to the control command ``status``."""

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class NorthdReport:
    """The result of one query of the instances, which ends at the first active one.

    Attributes:
        responses: The status of each queried instance, or the error of its query, by node.
        unknown_nodes: The nodes whose query failed. The active instance does not respond while it recomputes sb.
        has_waited: Whether the query was repeated until a standby instance had had enough time to take the lock.
    """

    responses: Mapping[str, str]
    active_node: str | None
    paused_nodes: tuple[str, ...]
    unknown_nodes: tuple[str, ...]
    has_waited: bool = False

    @property
    def is_all_paused(self) -> bool:
        return len(self.paused_nodes) == len(self.responses)

    @property
    def proves_outage(self) -> bool:
        """Whether every instance responded, none is active, and a handover of the lock cannot explain that."""
        if self.active_node is not None or self.unknown_nodes:
            return False
        return self.is_all_paused or self.has_waited
