"""The interface that a backend implements for the shared executor in ``base.py``.

A backend provides Kubernetes objects, access to the database servers and to the nodes' directories, and a clock.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from harness.cluster import Database, Report
from harness.errors import BadInput, OvnswapError
from harness.executor import Reply

type Object = Mapping[str, Any]

FIELD_MANAGER = "ovnswap"
"""The field manager name that identifies ovnswap's changes in an object's ``managedFields``."""

RETRY_DELAY = 1.0
"""The delay between retries of an API request, in seconds."""


def strip_tool_output(text: str) -> str:
    """Return a tool's output without the final newline and without the line that ovs-appctl appends to an error."""
    lines = text.rstrip("\n").split("\n")
    return "\n".join(lines[:-1] if len(lines) > 1 and lines[-1].endswith("server returned an error") else lines)


class ApiRequestError(Exception):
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
    def is_transient(self) -> bool:
        """Whether the failure is transient: no response, rate limiting, or a server error such as during a restart."""
        return self.status in (0, 429, 500, 502, 503, 504)


class ObjectApi(Protocol):
    """Access to Kubernetes objects in the API server's JSON format. Callers must not modify the returned objects.

    ``kind`` is spelled as in a manifest. Nodes use the namespace "".
    """

    @property
    def retry_timeout(self) -> float:
        """The timeout for retrying a change while the API server is unavailable, in seconds."""

    def find(self, kind: str, namespace: str, name: str) -> Object | None:
        """Return an object, or None if it does not exist. Raises OvnswapError if the request fails."""

    def list(self, kind: str, namespace: str, labels: str = "", fields: str = "") -> Sequence[Object]:
        """Return the objects that match the label and field selectors. Raises OvnswapError if the request fails."""

    def patch(self, kind: str, namespace: str, name: str, patch: Object, *, dry: bool = False) -> Object:
        """Send a strategic merge patch without retrying, and return the updated object. Raises
        :class:`ApiRequestError`.
        """

    def delete(self, kind: str, namespace: str, name: str, uid: str, *, dry: bool = False) -> None:
        """Request deletion of the object with this UID, without retrying. Raises :class:`ApiRequestError`."""

    def to_user_error(self, failure: ApiRequestError, what: str) -> OvnswapError:
        """Convert ``failure`` to a user-facing error. ``what`` describes the operation that failed."""


class Backend(Protocol):
    """The low-level operations that each backend implements for the shared executor code.

    A backend must also implement the methods of :class:`harness.executor.Executor` that access a single server or a
    node's files.
    """

    objects: ObjectApi
    lock: Any
    """The lock that excludes other runs from the cluster, or None if this run has no lock."""
    start_time: float
    """The Unix time at which the executor's clock (:meth:`now`) read 0, as measured by the API server's clock."""

    def ask(self, pods: Mapping[str, Object]) -> tuple[Report, ...]:
        """Query ``cluster/status`` of both databases on the given nodes concurrently, and return nb's reports first.

        ``pods`` maps each node name to its ovn-central pod.
        """

    def send_command(self, database: Database, node: str, *command: str) -> Reply:
        """Send an ovs-appctl command to the server on ``node``, without retrying.

        Raises :class:`harness.errors.Inconclusive` if it is unknown whether the server received the command.
        """

    def check_can_change(self) -> None:
        """Raise an error if this run is not allowed to change the cluster. This is called before each change."""

    def now(self) -> float: ...

    def sleep(self, seconds: float) -> None: ...
