"""Wait for the clients after a run, because only a write that arrives shows that the cluster serves them."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from harness.cluster import DATABASES, ClusterView
from harness.cluster.client_history import Client
from harness.cluster.timeouts import extend_timeout
from harness.errors import WaitTimeout
from harness.executor import LabExecutor
from harness.invariants.liveness import WRITE_RECOVERY_SECONDS
from harness.invariants.workloads import list_unready_workloads
from harness.runner.write_probe import WriteProbe

_SCALED_TIMEOUT = 900.0
"""The timeout on real servers in scaled time. The time scale does not shorten ovn-northd's pauses of up to 8 s."""

_RESTART_TIMEOUT = 360.0
"""The seconds allowed for a client's pod to become Ready. The kubelet delays a restart by up to five minutes."""


def await_service(
    executor: LabExecutor,
    client: Client | None,
    before: ClusterView | None,
    *,
    on_wait: Callable[[str], None] = lambda _text: None,
) -> None:
    """Wait until a new write of ``client`` has arrived, and the workloads that ran in the view ``before`` run again.

    A timeout is not an error here, because the properties L1 and L4 then report the problem. ``on_wait`` receives a
    message if a real cluster is not ready at the first attempt.
    """
    if client is not None:
        await_write(executor, client, on_wait=on_wait)
    # By now, the status of a workload reflects the last change.
    if before is not None and (unready := list_unready_workloads(before, executor.view())):
        on_wait(f"all steps are done; waiting up to {_RESTART_TIMEOUT:.0f} s for a Ready pod of {unready[0].ref}")
        with suppress(WaitTimeout):
            executor.wait(
                lambda: not list_unready_workloads(before, executor.view()), _RESTART_TIMEOUT, "the clients to be Ready"
            )


def await_write(executor: LabExecutor, client: Client, *, on_wait: Callable[[str], None] = lambda _text: None) -> None:
    """Wait until nb and sb have each acknowledged a write that ``client`` starts from now on.

    An earlier write proves nothing, because it may have passed ovn-northd before the procedure's last change.
    """
    since = executor.now()

    def has_arrived() -> bool:
        history = client.history()
        arrived = {
            write.database for write in history.writes if write.invoked >= since and write.acknowledged is not None
        }
        return not history.is_measured or arrived.issuperset(DATABASES)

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
