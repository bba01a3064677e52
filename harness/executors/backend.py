"""What a backend gives to the one executor that changes clusters: Kubernetes' objects, servers that answer and take
commands, the directories of nodes, and a clock."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from harness.cluster import Database, Report
from harness.errors import BadInput, OvnswapError
from harness.executor import Reply

Object = Mapping[str, Any]

FIELD_MANAGER = "ovnswap"
"""The name under which ``managedFields`` of an object lists our changes."""

PAUSE = 1.0
"""Seconds between two attempts to ask an API server."""


class Failure(Exception):
    """A failed request to the API server.

    ``status`` is the HTTP code, or 0 without a response. ``sent`` is true if the server may have executed the request
    anyway. ``credential_error`` is set if the request failed because its credential could not be renewed.
    """

    def __init__(self, status: int, reason: str, *, sent: bool, credential_error: BadInput | None = None) -> None:
        super().__init__(reason)
        self.credential_error = credential_error
        self.status = status
        self.reason = reason
        self.sent = sent

    @property
    def passing(self) -> bool:
        """Whether it may work again in a moment: no answer, too many requests, a server that starts or stops."""
        return self.status in (0, 429, 500, 502, 503, 504)


class Objects(Protocol):
    """Kubernetes' objects as the API server has them: JSON that nobody changes but the server.

    ``kind`` is as in a manifest; a node is in namespace "".
    """

    @property
    def patience(self) -> float:
        """Seconds for which a change is tried again while the server does not answer."""

    def find(self, kind: str, namespace: str, name: str) -> Object | None:
        """One object; None if it does not exist. Raises OvnswapError if the server can't be asked."""

    def list(self, kind: str, namespace: str, labels: str = "", fields: str = "") -> Sequence[Object]:
        """All objects of a kind that these selectors choose. Raises as :meth:`find` does."""

    def patch(self, kind: str, namespace: str, name: str, patch: Object, *, dry: bool = False) -> Object:
        """Send a strategic merge patch once; the object as it is then. Raises :class:`Failure`."""

    def delete(self, kind: str, namespace: str, name: str, uid: str, *, dry: bool = False) -> None:
        """Ask once for the deletion of the object with this UID. Raises :class:`Failure`."""

    def explain(self, failure: Failure, what: str) -> OvnswapError:
        """The error that a user sees for ``failure`` while doing ``what``."""


class Door(Protocol):
    """Each backend has this in its own way, and besides it the methods of :class:`harness.executor.Executor` that are
    about one server, or the files of a node."""

    objects: Objects
    lock: Any
    """What keeps others off the cluster; None where nobody else is."""
    began: float
    """When :meth:`now` was 0, by the API server's clock: seconds since 1970."""

    def ask(self, pods: Mapping[str, Object]) -> tuple[Report, ...]:
        """``cluster/status`` of both databases' servers on these nodes, all at once, nb's first. For each node the pod
        of ovn-central that runs there is given."""

    def tell(self, database: Database, node: str, *command: str) -> Reply:
        """Give the server on ``node`` a command of ovs-appctl, once.

        Raises :class:`harness.errors.Inconclusive` if nobody knows whether the server has heard it.
        """

    def may_change(self) -> None:
        """Called before every change: raises if this run may make none."""

    def now(self) -> float: ...

    def sleep(self, seconds: float) -> None: ...
