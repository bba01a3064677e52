"""A reservation of the cluster lock for a node's stop. It outlives the process that takes it.

The caller of ``ovnswap apply stop`` stops the node after that command has exited, and may be on that node itself. The
Lease therefore stays held without renewal. It is free again once every reserved node reports a new boot ID, when it
expires, or when it is released.
"""

from __future__ import annotations

import json
import math
from collections.abc import Mapping, Sequence

from harness.errors import StepFailed
from harness.executors.backend import Object
from harness.executors.kube import lease
from harness.executors.kube.api import ApiServerClient
from harness.executors.kube.lease import STOPPING_ANNOTATION, parse_holder, read_annotations, read_boot_id

_GRANTED = "granted"
"""The annotation that shows that a caller has received permission to stop the nodes."""


def reservation_id(nodes: Sequence[str]) -> str:
    """Return the run ID of the reservation for ``nodes``. It is predictable, so that scripts can release it."""
    return "stop-" + "+".join(sorted(nodes))


class StopReservation(lease.LeaseLock):
    """The lock for stopping ``nodes``, valid for ``seconds``. Callers for the same nodes share one reservation."""

    def __init__(self, api: ApiServerClient, namespace: str, nodes: Sequence[str], seconds: int) -> None:
        super().__init__(api, namespace, reservation_id(nodes))
        self.seconds = self._requested_seconds = seconds
        """The time for which the reservation was valid when it was last written."""
        self._boot_ids = {node: read_boot_id(api, node) or "" for node in nodes}
        self._is_granted = False

    def grant(self) -> None:
        """Keep the lock after this process has exited. Raises :class:`StepFailed` if the lock was lost."""
        self._is_granted = True
        renewed_at = self._renewed_at
        self._renewed_at = 0.0
        self._renew()
        if not self._renewed_at:
            self._is_granted, self._renewed_at = False, renewed_at
            raise StepFailed(
                "failed to reserve the lock", why=self._loss_reason or "the Lease was not updated", todo="try again"
            )

    def _can_share(self, holder: lease.LeaseHolder) -> bool:
        return bool(holder.stopping) and holder.run_id == self.run_id

    def _choose_duration(self, item: Object | None) -> int:
        """Never shorten a reservation, because its first caller may still rely on it."""
        holder = parse_holder(item, self._api)
        remaining = holder.ttl - holder.seconds_since_renewal if holder is not None and self._can_share(holder) else 0
        self.seconds = max(self._requested_seconds, math.ceil(remaining))
        return self.seconds

    def _describe_holder(self, item: Object | None) -> Mapping[str, str]:
        notes = {**super()._describe_holder(item), STOPPING_ANNOTATION: json.dumps(self._boot_ids)}
        del notes["pid"]  # Other runs would take over the lock of a local process that has exited.
        if self._is_granted or self._was_granted(item):
            notes[_GRANTED] = "true"
        return notes

    def _should_clear(self, item: Object) -> bool:
        """Keep a reservation that any caller was granted, because that caller may be about to stop the nodes."""
        return not self._was_granted(item)

    def _was_granted(self, item: Object | None) -> bool:
        holder = parse_holder(item, self._api)
        return (
            item is not None and holder is not None and self._can_share(holder) and _GRANTED in read_annotations(item)
        )
