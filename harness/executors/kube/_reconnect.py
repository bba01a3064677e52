"""Set the sb addresses of the running ovn-controllers, in several pods concurrently."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence

from harness.cluster.ovs_restart.sb_remote import build_reconnect_command
from harness.executor import Reply
from harness.executors.kube import pod_exec
from harness.executors.kube.api import ApiServerClient
from harness.executors.kube.ovsdb_commands import APPCTL_TIMEOUT, EXEC_OVERHEAD
from harness.executors.kube.pod_exec import ContainerRef, ExecJob

_MAX_CONCURRENT_PODS = 20
"""The limit of concurrent commands. Each one needs a connection through the API server."""

_MAX_ATTEMPTS = 3
_MAX_NAMED_PODS = 10


def reconnect(
    api: ApiServerClient, containers: Sequence[ContainerRef], addresses: Sequence[str], check_lock: Callable[[], None]
) -> Reply:
    """Run the command in ``containers``, and report those in which it keeps failing."""
    command = build_reconnect_command(addresses)
    pending = list(containers)
    for _ in range(_MAX_ATTEMPTS):
        jobs = _start_jobs(api, pending, command, check_lock)
        pending = [container for container, job in jobs if not job.result().ok]
    text = f"{len(containers) - len(pending)} of {len(containers)} running ovs-ovn pods list a surviving member"
    if pending:
        names = ", ".join(container.pod for container in pending[:_MAX_NAMED_PODS])
        if len(pending) > _MAX_NAMED_PODS:
            names += f" and {len(pending) - _MAX_NAMED_PODS} more"
        text += f"; NOT RECONNECTED until the rollout replaces them: {names}"
    return Reply(0, text)


def _start_jobs(
    api: ApiServerClient, containers: Sequence[ContainerRef], command: Sequence[str], check_lock: Callable[[], None]
) -> Iterator[tuple[ContainerRef, ExecJob]]:
    """Yield one job per container. The caller waits for each job, which limits the number of running jobs."""
    running: deque[tuple[ContainerRef, ExecJob]] = deque()
    for container in containers:
        if len(running) == _MAX_CONCURRENT_PODS:
            yield running.popleft()
        check_lock()
        running.append((container, pod_exec.ExecJob(api, container, command, APPCTL_TIMEOUT + EXEC_OVERHEAD)))
    yield from running
