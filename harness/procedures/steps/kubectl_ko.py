"""What the ``kubectl ko`` plugin does for ``nb|sb status`` and ``kick``.

It looks for the pods labelled as leader of nb, of sb and of northd, needs all three whatever it was asked, takes the
first of several, and runs ovn-appctl in the pod it found. They must be 1/1 Running, northd's from v1.16.0 on; since
then it tries ten times, a second apart.
"""

from __future__ import annotations

from collections.abc import Callable

from harness.cluster import ClusterView, Database, MemberStatus, Pod
from harness.cluster.kube_ovn_releases import plugin_waits
from harness.executor import Executor, Reply, WaitTimeout

LEADER_LABELS = ("nb", "sb", "northd")
TRIES = 10


def leader_label(what: str) -> str:
    """The label that the leader checker keeps on ovn-central's pods."""
    return f"ovn-{what}-leader"


def _first(view: ClusterView, what: str) -> Pod | None:
    pods = sorted(view.pods_of("ovn-central"), key=lambda pod: pod.name)
    labelled = (pod for pod in pods if pod.labels.get(leader_label(what)) == "true")
    if what == "northd" and not plugin_waits(view.versions.kube_ovn):
        return next(labelled, None)
    # kubectl prints Terminating in place of Running for a pod that is being deleted.
    return next((pod for pod in labelled if pod.ready and pod.phase == "Running" and not pod.terminating), None)


def labelled_pod(view: ClusterView, database: Database) -> Pod | None:
    """The pod that the plugin would run in; None while any of the three leaders is not labelled."""
    if any(_first(view, what) is None for what in LEADER_LABELS):
        return None
    return _first(view, database.value)


def labelled_status(view: ClusterView, database: Database) -> MemberStatus | None:
    """What ``kubectl ko nb|sb status`` shows; None if it finds no pod, or that one does not answer."""
    pod = labelled_pod(view, database)
    return next((status for node, status in view.statuses(database) if pod is not None and node == pod.node), None)


def _run(executor: Executor, database: Database, command: Callable[[str], Reply]) -> Reply:
    """``command`` on the node of the pod that the plugin finds."""
    try:
        tries = TRIES if plugin_waits(executor.view().versions.kube_ovn) else 1
        pod = executor.wait(lambda: labelled_pod(executor.view(), database), tries - 1, "pods labelled as leaders")
    except WaitTimeout:
        view = executor.view()
        missing = next((what for what in LEADER_LABELS if _first(view, what) is None), database.value)
        return Reply(1, f"{missing} leader not exists")
    assert pod.node is not None, "a Running pod is bound"
    return command(pod.node)


def status(executor: Executor, database: Database) -> Reply:
    """``kubectl ko nb|sb status``."""
    reply = _run(executor, database, lambda node: executor.status_text(database, node))
    told = "\nstatus: " in reply.text  # a simulated storage is never damaged, and says nothing
    return Reply(reply.code, f"{reply.text.rstrip()}\nstatus: ok") if reply.ok and not told else reply


def kick(executor: Executor, database: Database, server: str) -> Reply:
    """``kubectl ko nb|sb kick ID``."""
    return _run(executor, database, lambda node: executor.kick(database, node, server))
