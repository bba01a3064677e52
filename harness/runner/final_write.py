"""Wait for a write after a run, because only a write that arrives shows that the cluster serves its clients."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from harness.cluster import DATABASES
from harness.cluster.client_history import Client
from harness.cluster.timeouts import extend_timeout
from harness.executor import LabExecutor, WaitTimeout
from harness.invariants.liveness import WRITE_RECOVERY_SECONDS
from harness.runner.write_probe import WriteProbe

_SCALED_TIMEOUT = 900.0
"""The timeout on real servers in scaled time. The time scale does not shorten ovn-northd's pauses of up to 8 s."""


def await_write(
    executor: LabExecutor, client: Client, since: float, *, on_wait: Callable[[str], None] = lambda _text: None
) -> None:
    """Wait until nb and sb have each acknowledged a write of ``client`` at or after the time ``since``.

    The timeout is long enough for the property L1 to report a write that never arrives, so it is not an error here.
    ``on_wait`` receives a message if the probe of a real cluster fails at its first attempt.
    """

    def has_arrived() -> bool:
        history = client.history()
        return not history.is_measured or all(history.last_acknowledgement(db) >= since for db in DATABASES)

    if isinstance(client, WriteProbe):
        client.write_now()
    if has_arrived():
        return
    view = executor.view()
    size = max(view.file_bytes(database) or 0 for database in DATABASES)
    timeout = _SCALED_TIMEOUT if executor.name == "ovsdb" else extend_timeout(2 * WRITE_RECOVERY_SECONDS, size)
    timeout += client.history().pause
    if isinstance(client, WriteProbe):
        on_wait(f"all steps are done; waiting up to {timeout:.0f} s for a write to reach nb and sb")
    with suppress(WaitTimeout):
        executor.wait(has_arrived, timeout, "a write to reach nb and sb")
