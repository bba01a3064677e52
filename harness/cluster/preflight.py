"""The result of a preflight check of a cluster or a plan."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any

OK, WARN, REFUSED = "ok", "warn", "refused"

INTEGRITY_CHECK_RELEASES = ("v1.15.9", "v1.15.10", "v1.16.0", "v1.16.1")
"""Kube-OVN releases whose leader deletes its database if it has fewer servers than NODE_IPS lists.

See pkg/ovn_leader_checker in Kube-OVN.
"""


@dataclass(frozen=True, slots=True)
class Check:
    """The result of one check: ``ok``, ``warn`` or ``refused``, with the problem, its cause and the fix.

    ``commands`` lists the commands to run in order, if the fix needs several. ``evidence`` names the sources of the
    observation. ``hosts`` and ``databases`` give the scope, and are empty for the whole cluster. A plan that removes or
    adds exactly these hosts fixes the problem, unless ``forbids_all`` is set.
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
        return asdict(self)

    @classmethod
    def from_dict(cls, data: Mapping[str, Any]) -> Check:
        """Load the output of :meth:`as_dict`, also from an older release. Raise TypeError for unknown keys."""
        values: dict[str, Any] = {key: tuple(v) if isinstance(v, list) else v for key, v in data.items()}
        return cls(**values)

    @property
    def one_line_fix(self) -> str:
        """The fix in one line. It includes the commands unless they need manual inspection or a login."""
        if any(not line.startswith("kubectl ") or line.startswith("kubectl get") for line in self.commands):
            return f"{self.todo} (ovnswap status -v shows the commands)"
        inline = "; ".join(command.partition("  # ")[0] for command in self.commands)
        return f"{self.todo} (run: {inline})" if inline else self.todo
