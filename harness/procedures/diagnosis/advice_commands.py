"""Build the commands that findings suggest. The commands look up any value that the view does not contain."""

import re
from collections.abc import Sequence

from harness.cluster import CENTRAL, ClusterView, Database, Fact, Pod
from harness.cluster.addresses import is_ip
from harness.cluster.installation import CONTAINER_DIRECTORY
from harness.procedures.diagnosis.servers import pods_are_listed
from harness.procedures.steps import DeletePod, Step, command_lines
from harness.util.quoting import Expression, clean, restrict_to_node, word


def kubectl_with_namespace(view: ClusterView) -> str:
    return f"-n {word(view.namespace)}"


def pod_on(view: ClusterView, node: str) -> Expression:
    """Return the name of the ovn-central pod on ``node``, or a command substitution that finds it if it is unknown."""
    pod = view.central_pod(node)
    if pod is not None:
        return Expression(word(pod.name))
    field = "status.podIP" if view.node(node) is None and is_ip(node) else "spec.nodeName"
    where = f"-l app={CENTRAL} --field-selector={field}={word(node)}"
    return Expression(
        f"$(kubectl get pod {kubectl_with_namespace(view)} {where} -o jsonpath='{{.items[0].metadata.name}}')"
    )


def in_pod(view: ClusterView, node: str, command: str) -> str:
    """Return a command that runs ``command`` in the ovn-central container on ``node``."""
    return command_lines.in_pod(view, pod_on(view, node), command)


def query_status(view: ClusterView, database: Database, node: str) -> str:
    """Return a command that prints the status of the server on ``node``."""
    return command_lines.query_status(view, pod_on(view, node), database)


def save_file(view: ClusterView, database: Database, node: str) -> str:
    """Return a command that copies the unmodified database file out of the cluster."""
    source = f"{pod_on(view, node)}:{CONTAINER_DIRECTORY}/{database.file}"
    target = word(f"./{node}-{database.file}")
    return command_lines.with_private_files(f"kubectl cp {kubectl_with_namespace(view)} -c {CENTRAL} {source} {target}")


def set_files_aside(view: ClusterView, database: Database, node: str) -> tuple[str, ...]:
    """Return commands that rename the database file and the saved Raft header (``.hdr``) on ``node``.

    The server then starts without them. The commands run in the node's pod if it is running, and otherwise on the node
    itself.
    """
    pod = view.central_pod(node)
    if pod is not None and pod.phase == "Running" and not pod.reason:
        command = in_pod(view, node, f"sh -c '{command_lines.set_aside(CONTAINER_DIRECTORY, database)}'")
        # Retry, because the container of a kicked server crash-loops.
        return (f"until {command}; do sleep 1; done" if not pod.ready else command,)
    if view.knows(Fact.DIRECTORY):
        return _command_on_machine(view, database, node, command_lines.set_aside(word(view.directory), database))
    return print_directory(view), *_command_on_machine(
        view, database, node, command_lines.set_aside("DIRECTORY", database)
    )


def _command_on_machine(view: ClusterView, database: Database, node: str, command: str) -> tuple[str, str]:
    """Return a comment that names the node, and ``command`` with a guard that disables it on other machines."""
    known = view.node(node)
    head = f"# Run this in a shell on {clean(node)} to move the {database} files aside:"
    return head, restrict_to_node(known.address if known is not None else node, command)


def print_directory(view: ClusterView) -> str:
    """Return a command that prints the path of the database directory on the nodes."""
    path = '{.spec.template.spec.volumes[?(@.name=="host-config-ovn")].hostPath.path}'
    return f"kubectl get deployment {CENTRAL} {kubectl_with_namespace(view)} -o jsonpath='{path}'  # prints DIRECTORY"


def find_failing_init_container(pod: Pod) -> str:
    """Return the name of the init container that keeps ``pod`` from starting, or "".

    A table of pods does not name it. Kube-OVN has only one, ``hostpath-init``.
    """
    is_failing = re.match(r"Init:(?!\d+/)", pod.reason) is not None
    return pod.init_container or ("hostpath-init" if is_failing else "")


def log(view: ClusterView, node: str) -> str:
    """Return a command that prints the end of the ovn-central log on ``node``.

    If the pod has restarted and is not Ready, the command prints the log of the previous container.
    """
    pod = view.central_pod(node)
    if pod is not None and (init_container := find_failing_init_container(pod)):
        return f"kubectl logs {kubectl_with_namespace(view)} {pod_on(view, node)} -c {word(init_container)} --tail=50"
    previous = " --previous" if pod is not None and pod.restarts and not pod.ready else ""
    return f"kubectl logs {kubectl_with_namespace(view)} {pod_on(view, node)} -c {CENTRAL} --tail=50{previous}"


def inspect_pod(view: ClusterView, node: str) -> str:
    """Return a command that shows why ovn-central does not run on ``node``. A node without a pod has no log."""
    if view.central_pod(node) is None and pods_are_listed(view):
        return f"kubectl get pod {kubectl_with_namespace(view)} -l app={CENTRAL} -o wide"
    return log(view, node)


def server_log_command(view: ClusterView, database: Database, node: str) -> str:
    """Return a command that prints the end of the database server's log on ``node``."""
    return in_pod(view, node, f"tail -n 50 /var/log/ovn/ovsdb-server-{database}.log")


def restart_command(view: ClusterView, node: str, kept_databases: Sequence[Database] = ()) -> str:
    """Return a command that restarts the pod on ``node`` by deleting it.

    The command first verifies the files of the databases in ``kept_databases``, which the servers will reuse (see
    :func:`lines.restart_command`).
    """
    return command_lines.restart_command(view, pod_on(view, node), kept_databases)


def wait_for_member(view: ClusterView, database: Database, host: str) -> str:
    """Return a status command to repeat until it shows the server at ``host`` as a caught-up member."""
    pair = view.leader(database)
    where = pair[0] if pair is not None else view.name_at(host)
    return (
        f"{query_status(view, database, where)}  # repeat until Servers: "
        f"lists {host} with the same match_index as the others"
    )


def format_commands(view: ClusterView, step: Step) -> tuple[str, ...]:
    """Return the commands of ``step``. They do not wait for a pod on a NotReady node, which stays Terminating."""
    if isinstance(step, DeletePod):
        node, pod = view.node(step.node), view.central_pod(step.node)
        if node is not None and pod is not None and not node.ready:
            return (f"kubectl delete pod -n {word(view.namespace)} {word(pod.name)} --wait=false",)
    return step.commands(view)
