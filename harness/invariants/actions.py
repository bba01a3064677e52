"""What an operator does, and how an attempt ends, as values."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster import ClusterView, Database

CHANGES = (
    *("kick", "move_leadership", "label_node", "annotate_pod", "scale", "set_env", "patch_rollout", "pause", "resume"),
    *("delete_pod", "delete_pods", "remove_directory", "set_aside", "found_cluster", "restore", "reset_agents"),
    *("remove_chassis", "cordon", "delete_node", "stop_machine", "convert_file", "use_converted", "restart_rollout"),
)
"""The changes (methods of :class:`harness.executor.Executor`) that properties know. No other can be made while they
judge."""


OPERATOR = "operator"
"""The actor that follows the judged procedure. Second operators and automation have other names."""

AUTOMATION = "automation"
"""The actor that represents another controller, which kicks members independently of the procedure."""


@dataclass(frozen=True, slots=True)
class Act:
    """A change that ``actor`` is about to make, with the real state of the cluster in ``view``. ``what`` is the
    executor's method, ``arguments`` its arguments in order."""

    at: float
    actor: str
    what: str
    arguments: tuple[object, ...]
    view: ClusterView

    @property
    def own(self) -> bool:
        """Whether the judged procedure makes this change."""
        return self.actor == OPERATOR

    @property
    def database(self) -> Database | None:
        return self.arguments[0] if self.arguments and isinstance(self.arguments[0], Database) else None

    def __str__(self) -> str:
        each = [", ".join(map(str, one)) if isinstance(one, tuple) else str(one) for one in self.arguments]
        if self.what == "remove_directory" and "".join(each[1:]):  # not all of it
            return f"remove {each[1]} on {each[0]}"
        words = " ".join(each).replace(" None", "-")  # as kubectl label has it
        return f"{self.what.replace('_', ' ')} {words}".strip()


@dataclass(frozen=True, slots=True)
class Ending:
    """The end of one attempt: ``how`` is done, refused, stopped or died, ``reason`` says why; ``acts`` is the number of
    changes; ``view`` is the cluster now. ``leaves`` and ``comes`` are the addresses that the procedure removes and adds
    ("" for none)."""

    at: float
    how: str
    acts: int
    view: ClusterView
    leaves: str = ""
    comes: str = ""
    reason: str = ""
