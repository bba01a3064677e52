"""The result of a preflight check of a cluster or a plan."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any

from harness.util.tagged_text import has_tag

OK, WARN, REFUSED = "ok", "warn", "refused"

INTEGRITY_CHECK_RELEASES = ("v1.15.9", "v1.15.10", "v1.16.0", "v1.16.1")
"""Kube-OVN releases whose leader deletes its database if it has fewer servers than NODE_IPS lists.

See pkg/ovn_leader_checker in Kube-OVN.
"""


class CommandTag(Enum):
    """Tags for the commands of a suggested fix."""

    KUBECTL_LOOP = auto()
    """A shell loop that runs only kubectl, and whose output the operator does not have to read."""


@dataclass(frozen=True, slots=True)
class Check:
    """The result of one check.

    ``verdict`` is ``ok``, ``warn`` or ``refused``. ``seen`` is the observed problem, ``why`` is its cause or
    consequence, and ``todo`` is the suggested fix. ``commands`` lists the commands of the fix in order. ``evidence``
    names the sources of the observation.

    ``hosts`` and ``databases`` give the scope, and are empty for the whole cluster. The problem does not block a plan
    that removes or adds all of these hosts, because that plan fixes it. If ``forbids_all`` is set, the problem blocks
    such a plan too.
    """

    id: str
    verdict: str
    seen: str
    why: str = ""
    todo: str = ""
    commands: tuple[str, ...] = ()
    evidence: tuple[str, ...] = ()
    hosts: tuple[str, ...] = ()
    databases: tuple[str, ...] = ()
    forbids_all: bool = False

    def as_dict(self) -> dict[str, Any]:
        return {
            "id": self.id,
            "verdict": self.verdict,
            "seen": self.seen,
            "why": self.why,
            "todo": self.todo,
            "commands": self.commands,
            "evidence": self.evidence,
            "hosts": self.hosts,
            "databases": self.databases,
            "forbids_all": self.forbids_all,
        }

    @classmethod
    def from_dict(cls, data: Mapping[str, Any]) -> Check:
        """Load the output of :meth:`as_dict`. Raise KeyError if a field without a default is missing."""
        return cls(
            id=data["id"],
            verdict=data["verdict"],
            seen=data["seen"],
            why=data.get("why", ""),
            todo=data.get("todo", ""),
            commands=tuple(data.get("commands", ())),
            evidence=tuple(data.get("evidence", ())),
            hosts=tuple(data.get("hosts", ())),
            databases=tuple(data.get("databases", ())),
            forbids_all=data.get("forbids_all", False),
        )

    @property
    def one_line_fix(self) -> str:
        """The suggested fix on one line.

        The commands are included if all of them are kubectl commands other than ``kubectl get``. Otherwise, the text
        refers to ``ovnswap status -v``, because the operator has to read output or log in to a node.
        """
        plain = [line for line in self.commands if not has_tag(line, CommandTag.KUBECTL_LOOP)]
        if any(not line.startswith("kubectl ") or line.startswith("kubectl get") for line in plain):
            return f"{self.todo} (ovnswap status -v shows the commands)"
        inline = "; ".join(command.partition("  # ")[0] for command in self.commands)
        return f"{self.todo} (run: {inline})" if inline else self.todo
