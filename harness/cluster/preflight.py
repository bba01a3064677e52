"""One verdict on a cluster, or on a plan for it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any

OK, WARN, REFUSED = "ok", "warn", "refused"

INTEGRITY_CHECK_RELEASES = ("v1.15.9", "v1.15.10", "v1.16.0", "v1.16.1")
"""Kube-OVN releases whose leader deletes its database when it has fewer servers than NODE_IPS (Kube-OVN's
pkg/ovn_leader_checker)."""


@dataclass(frozen=True, slots=True)
class Check:
    """One verdict: ``ok``, ``warn`` or ``refused``, with what was seen, why it matters and what to do.

    ``commands`` are typed in this order to do it, where one is not enough. ``evidence`` names the source of what was
    seen. ``hosts`` and ``databases`` are what it is about; none means the whole cluster. A plan that takes just these
    hosts out, or brings them in, mends what was seen, unless it ``forbids_all``.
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
        """What :meth:`as_dict` gave, also from a file of an older release. Raises TypeError for other keys."""
        values: dict[str, Any] = {key: tuple(v) if isinstance(v, list) else v for key, v in data.items()}
        return cls(**values)

    @property
    def brief(self) -> str:
        """``todo`` in one line, with its commands unless somebody has to look or log in between them."""
        if any(not one.startswith("kubectl ") or one.startswith("kubectl get") for one in self.commands):
            return f"{self.todo} (the commands: ovnswap status -v)"
        typed = "; ".join(command.partition("  # ")[0] for command in self.commands)
        return f"{self.todo} (the commands: {typed})" if typed else self.todo
