"""The commands that findings print. They look up what the view does not know."""

from __future__ import annotations

from collections.abc import Sequence

from harness.cluster import CENTRAL, ClusterView, Database, Fact
from harness.cluster.addresses import is_ip
from harness.procedures.steps import command_lines as lines
from harness.util.quoting import Expression, clean, only_on, word

DIRECTORY_IN_POD = "/etc/ovn"
"""Directory of the databases in ovn-central's container, which does not depend on the node's directory (Kube-OVN's
chart: volume mount of ``host-config-ovn``)."""


def namespaced(view: ClusterView) -> str:
    return f"-n {word(view.namespace)}"


def pod_on(view: ClusterView, node: str) -> Expression:
    """The name of the ovn-central pod on ``node``; a command that finds it where no pod is known."""
    pod = view.central_pod(node)
    if pod is not None:
        return Expression(word(pod.name))
    field = "status.podIP" if is_ip(node) else "spec.nodeName"
    where = f"-l app={CENTRAL} --field-selector={field}={word(node)}"
    return Expression(f"$(kubectl get pod {namespaced(view)} {where} -o jsonpath='{{.items[0].metadata.name}}')")


def in_pod(view: ClusterView, node: str, command: str) -> str:
    """``command`` in the ovn-central container on ``node``."""
    return lines.in_pod(view, pod_on(view, node), command)


def ask(view: ClusterView, database: Database, node: str) -> str:
    """A command that prints the status of the server on ``node``."""
    return lines.status(view, pod_on(view, node), database)


def save(view: ClusterView, database: Database, node: str) -> str:
    """A command that copies the database's file out of the cluster, unchanged."""
    source = f"{pod_on(view, node)}:{DIRECTORY_IN_POD}/{database.file}"
    return f"kubectl cp {namespaced(view)} -c {CENTRAL} {source} {word(f'./{node}-{database.file}')}"


def move_away(view: ClusterView, database: Database, node: str) -> tuple[str, ...]:
    """Commands that rename the database file and the saved raft header on ``node``: in its pod if that runs, else on
    the node."""
    pod = view.central_pod(node)
    if pod is not None and pod.phase == "Running" and not pod.reason:
        command = in_pod(view, node, f"sh -c '{lines.set_aside(DIRECTORY_IN_POD, database)}'")
        # a container whose server was kicked ends and starts again
        return (f"until {command}; do sleep 1; done" if not pod.ready else command,)
    if view.knows(Fact.DIRECTORY):
        return _on_machine(view, database, node, lines.set_aside(word(view.directory), database))
    return print_directory(view), *_on_machine(view, database, node, lines.set_aside("DIRECTORY", database))


def _on_machine(view: ClusterView, database: Database, node: str, command: str) -> tuple[str, str]:
    """A line that names the machine, then ``command``, which does nothing on any other."""
    known = view.node(node)
    head = f"# {database}'s files, in a shell on {clean(node)} itself, not where kubectl runs:"
    return head, only_on(known.address if known is not None else node, command)


def print_directory(view: ClusterView) -> str:
    """A command that prints where the databases are on the nodes."""
    path = '{.spec.template.spec.volumes[?(@.name=="host-config-ovn")].hostPath.path}'
    return f"kubectl get deployment {CENTRAL} {namespaced(view)} -o jsonpath='{path}'  # prints DIRECTORY"


def log(view: ClusterView, node: str) -> str:
    """A command that prints the end of the ovn-central log on ``node``; if the container has ended, that of its last
    run."""
    pod = view.central_pod(node)
    previous = " --previous" if pod is not None and pod.restarts and not pod.ready else ""
    return f"kubectl logs {namespaced(view)} {pod_on(view, node)} -c {CENTRAL} --tail=50{previous}"


def server_log(view: ClusterView, database: Database, node: str) -> str:
    """A command that prints the end of the database server's own log on ``node``."""
    return in_pod(view, node, f"tail -n 50 /var/log/ovn/ovsdb-server-{database}.log")


def restart(view: ClusterView, node: str, kept: Sequence[Database] = ()) -> str:
    """Delete the one pod on ``node``; its Deployment makes another. ``kept`` as for :func:`lines.restart`."""
    return lines.restart(view, pod_on(view, node), kept)


def until_it_votes(view: ClusterView, database: Database, host: str) -> str:
    """A command to repeat until its status shows the server at ``host`` as a member that has caught up."""
    pair = view.leader(database)
    where = pair[0] if pair is not None else view.name_at(host)
    return f"{ask(view, database, where)}  # until Servers: lists {host} with the match_index of the others"
