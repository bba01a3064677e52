"""Emulate the ``kubectl ko`` plugin's ``nb|sb status`` and ``kick`` commands.

The plugin finds the pods labeled as the leaders of nb, sb and northd, and requires all three for every command. If
several pods match, it uses the first. It then runs ovn-appctl in the selected pod.

The nb and sb pods must be 1/1 Running. From v1.16.0, this also applies to the northd pod, and the plugin tries ten
times at one-second intervals.
"""

from collections.abc import Callable

from harness.cluster import ClusterView, Database, MemberStatus, Pod
from harness.cluster.kube_ovn_releases import plugin_waits
from harness.errors import WaitTimeout
from harness.executor import Executor, Reply

LEADER_LABELS = ("nb", "sb", "northd")
MAX_ATTEMPTS = 10


def leader_label(what: str) -> str:
    """Return the label that Kube-OVN's leader checker sets on ovn-central pods for nb, sb or northd."""
    return f"ovn-{what}-leader"


def _find_labelled_pod(view: ClusterView, component: str) -> Pod | None:
    pods = sorted(view.pods_of("ovn-central"), key=lambda pod: pod.name)
    labelled = (pod for pod in pods if pod.labels.get(leader_label(component)) == "true")
    if component == "northd" and not plugin_waits(view.versions.kube_ovn):
        return next(labelled, None)
    # kubectl prints Terminating in place of Running for a pod that is being deleted.
    return next((pod for pod in labelled if pod.ready and pod.phase == "Running" and not pod.terminating), None)


def find_leader_pod(view: ClusterView, database: Database) -> Pod | None:
    """Return the pod that the plugin would use, or None unless it finds a pod for all three leader labels."""
    if any(_find_labelled_pod(view, component) is None for component in LEADER_LABELS):
        return None
    return _find_labelled_pod(view, database.value)


def find_leader_status(view: ClusterView, database: Database) -> MemberStatus | None:
    """Return the status that ``kubectl ko nb|sb status`` would show, or None if it would find no responding pod."""
    pod = find_leader_pod(view, database)
    return next((status for node, status in view.statuses(database) if pod is not None and node == pod.node), None)


def _run(executor: Executor, database: Database, command: Callable[[str], Reply]) -> Reply:
    """Call ``command`` with the node of the pod that the plugin would select."""
    try:
        attempts = MAX_ATTEMPTS if plugin_waits(executor.view().versions.kube_ovn) else 1
        pod = executor.wait(
            lambda: find_leader_pod(executor.view(), database), attempts - 1, "pods to be labeled as leaders"
        )
    except WaitTimeout:
        view = executor.view()
        missing = next(
            (component for component in LEADER_LABELS if _find_labelled_pod(view, component) is None), database.value
        )
        return Reply(1, f"{missing} leader not exists")
    assert pod.node is not None, "a Running pod is bound to a node"
    return command(pod.node)


def status(executor: Executor, database: Database) -> Reply:
    """Emulate ``kubectl ko nb|sb status``."""
    reply = _run(executor, database, lambda node: executor.status_text(database, node))
    has_storage_status = "\nstatus: " in reply.text  # Simulated storage is never damaged and reports no status.
    return Reply(reply.code, f"{reply.text.rstrip()}\nstatus: ok") if reply.ok and not has_storage_status else reply


def kick(executor: Executor, database: Database, server: str) -> Reply:
    """Emulate ``kubectl ko nb|sb kick ID``."""
    return _run(executor, database, lambda node: executor.kick(database, node, server))
