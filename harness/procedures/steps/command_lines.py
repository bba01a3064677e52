"""Build the shell commands that several steps share. Values from external input are quoted here.

By default, a command's trailing comment is a condition that the operator waits for before the next command. Other
comments have a :class:`CommentKind`, so that exported plans can present them correctly regardless of their wording.

The loops that update and inspect the pods of a DaemonSet look up the nodes when they run, and query one node at a time.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import override

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Database,
    Fact,
    Node,
    Pod,
    nb_leader,
    rollout_order,
    rollouts,
    saved_fields,
)
from harness.cluster.backups.scripts import PRINT_BACKUP, as_one_line
from harness.cluster.failed_queries import SERVER_STOPPED_PATTERN
from harness.cluster.names import get_chart_container
from harness.cluster.plugin_syntax import has_go_plugin
from harness.cluster.transfer_risk import CHECKER_ROUND, can_transfer_stop_leader
from harness.procedures.steps.kubectl_ko import leader_label
from harness.util.quoting import Expression, clean, restrict_to_node, word

CONDITION_PREFIX = "until "
"""The prefix of comments that state a condition. Exported plans omit it."""

LACKS_DELETION_COST = r'kubectl version | grep -Eq "Server.*v1\.(1[0-9]|2[01])\."'
"""A shell test for an API server older than 1.22. The pattern matches the output of every kubectl release."""

_ADDRESSES = '.spec.containers[*].env[?(@.name=="OVN_DB_IPS")].value'
_READY = '.status.conditions[?(@.type=="Ready")].status'


class CommentKind(Enum):
    """The kinds of trailing comments, other than the default: a condition to wait for before the next command."""

    REMARK = auto()
    """Background information that needs no action."""
    INSTRUCTION = auto()
    """An action for the operator to take after the command."""
    LOCATION = auto()
    """Where to run the command, in more detail than the node name."""


@dataclass(frozen=True, slots=True)
class CommentedCommand:
    """A command with a trailing comment that is not a condition."""

    command: str
    comment: str
    kind: CommentKind

    @override
    def __str__(self) -> str:
        return f"{self.command}  # {self.comment}"


@dataclass(frozen=True, slots=True)
class PodDeletion:
    """A command that makes Kubernetes delete an ovn-central pod, on ``node`` if that is known.

    Exports insert the checks of the safety rules before this command. ``remark`` is an optional trailing comment.
    """

    command: str
    node: str = ""
    remark: str = ""

    @override
    def __str__(self) -> str:
        return f"{self.command}  # {self.remark}" if self.remark else self.command


type StepCommand = str | CommentedCommand | PodDeletion
"""One of a step's own commands. ``str()`` returns the line to print."""


def placeholder(text: str) -> Expression:
    """Return a placeholder that the operator must fill in."""
    return Expression(f"<{text}>")


def in_pod(view: ClusterView, pod: str, command: str) -> str:
    """Return a command that runs ``command`` in an ovn-central pod."""
    return f"kubectl exec -n {word(view.namespace)} {word(pod)} -c {CENTRAL} -- {command}"


def on_node(node: str, address: str, command: str) -> str:
    """Return ``command`` with a guard, so that it has an effect only when it is run on ``node``."""
    return f"{restrict_to_node(address, command)}  # on {clean(node)}"


def set_aside(directory: str, *databases: Database) -> str:
    """Return a command that renames the files of ``databases`` in ``directory``, so that servers start without them.

    This includes the saved Raft headers (``.hdr``), which would restore the old server IDs.
    """
    names = " ".join(name for database in databases for name in (database.file, database.header))
    return f"cd {directory} && for f in {names}; do [ ! -e $f ] || mv $f $f.aside-$(date +%s); done"


def find_pod_name(view: ClusterView, node: str) -> str:
    """Return the name of the ovn-central pod on ``node``, or a placeholder if there is none."""
    pod = view.central_pod(node)
    return pod.name if pod is not None else placeholder("ITS POD")


def find_leader_pod_name(view: ClusterView, database: Database) -> str:
    """Return the name of the pod that runs the leader of ``database``, or a placeholder if it is unknown."""
    leader = view.leader(database)
    names = (pod.name for pod in view.pods_of(CENTRAL) if leader is not None and pod.node == leader[0])
    return next(names, placeholder("LEADER POD"))


def query_status(view: ClusterView, pod: str, database: Database) -> str:
    """Return a command that prints the ``cluster/status`` of the server in ``pod``."""
    return in_pod(view, pod, f"ovn-appctl -t {database.control} cluster/status {database.schema}")


def in_each_pod(namespace: str, command: str) -> str:
    """Return a shell loop that runs ``command`` once for each ovn-central pod, with the pod's name in ``$p``."""
    return f"for p in $(kubectl get pod -n {word(namespace)} -l app={CENTRAL} -o name); do {command}; done"


def query_all_statuses(database: Database, namespace: str) -> str:
    """Return a command that prints each server's status under a heading such as ``pod/NAME nb``.

    The heading identifies the server even if the query fails.
    """
    query = f"ovn-appctl -t {database.control} cluster/status {database.schema}"
    return in_each_pod(namespace, f'echo "$p {database}"; kubectl exec -n {word(namespace)} $p -c {CENTRAL} -- {query}')


def query_storage_status(view: ClusterView, database: Database, name: str, pod: str) -> str:
    """Return a command that prints the storage status of the server in ``pod``, such as ``NAME nb status: ok``.

    The prefix lets the output be parsed without the command.
    """
    query = f"ovn-appctl -t {database.control} ovsdb-server/get-db-storage-status {database.schema}"
    return f'echo "{name} {database} $({in_pod(view, pod, query)})"'


def transfer_leadership(view: ClusterView, pod: str, database: Database) -> str:
    """Return a command that makes the server in ``pod`` transfer leadership.

    A server that is not the leader ignores it (ovsdb/raft.c, ``raft_notify_snapshot_recommended()``), so the command is
    safe to run on any server.
    """
    return in_pod(view, pod, f"ovn-appctl -t {database.control} cluster/failure-test transfer-leadership")


def await_checker(view: ClusterView) -> tuple[CommentedCommand, ...]:
    """Return the pause that must follow a transfer if the leader checker can end the former leader's container."""
    if not can_transfer_stop_leader(view):
        return ()
    reason = "Kube-OVN's leader checker may restart a former leader"
    return (CommentedCommand(f"sleep {CHECKER_ROUND}", reason, CommentKind.REMARK),)


def restart_command(
    view: ClusterView, pod: str, kept_databases: Sequence[Database], *, may_be_crashing: bool = False
) -> str:
    """Return a command that deletes ``pod``, so that its Deployment re-creates it.

    The servers of the databases in ``kept_databases`` restart from their existing files. The command first verifies
    that these are clustered files, because kube-ovn-monitor may have replaced them with standalone copies.

    With ``may_be_crashing``, the command skips that check while the container is in a crash loop. No command can run
    in it then, and the kubelet restarts it with the same files anyway.
    """
    checks = [in_pod(view, pod, f"ovsdb-tool db-is-clustered /etc/ovn/{database.file}") for database in kept_databases]
    if may_be_crashing:
        is_crashing = f"kubectl get pod -n {word(view.namespace)} {word(pod)} | grep -q CrashLoopBackOff"
        checks = [f"{{ {is_crashing} || {check}; }}" for check in checks]
    return " && ".join((*checks, f"kubectl delete pod -n {word(view.namespace)} {word(pod)}"))


def list_pods_on(view: ClusterView, node: str) -> str:
    """Return a command that lists the ovn-central pods on ``node``."""
    where = f"--field-selector spec.nodeName={word(node)} -l app={CENTRAL}"
    return f"kubectl get pod -n {word(view.namespace)} -o wide {where}"


def rollout_command(view: ClusterView, verb: str, workload: str) -> str:
    """Return a ``kubectl rollout`` command for a Deployment."""
    return f"kubectl rollout {verb} {word(f'deployment/{workload}')} -n {word(view.namespace)}"


def patch_command(view: ClusterView, workload: str, patch: Mapping[str, object]) -> str:
    """Return a ``kubectl patch`` command for a Deployment."""
    text = json.dumps(patch, separators=(",", ":"))
    return f"kubectl patch deployment -n {word(view.namespace)} {word(workload)} -p {word(text)}"


def set_env_command(view: ClusterView, kind: str, name: str, assignment: str, *, all_containers: bool = False) -> str:
    """Return a ``kubectl set env`` command for the main container of a workload. ``assignment`` is already quoted."""
    command = f"kubectl set env {word(f'{kind.lower()}/{name}')} -n {word(view.namespace)}"
    if all_containers:
        return f"{command} {assignment}"
    return f"{command} -c {word(find_main_container(view, name))} {assignment}"


def find_main_container(view: ClusterView, name: str) -> str:
    """Return the container of the workload ``name`` that has the addresses. Assume the chart's if it is unknown."""
    workload = view.workload(name)
    if workload is not None and workload.container:
        return workload.container
    return get_chart_container(name)


def run_via_plugin(view: ClusterView, database: Database, verb: str) -> str:
    """Return ``kubectl ko nb|sb status`` or ``kick ID``, or an equivalent if the plugin cannot be used.

    The plugin assumes the kube-system namespace. KUBE_OVN_NS overrides that, but releases before v1.16 honor it only
    partially. The plugin also requires a kube-ovn-cni pod, which a cluster without database clients lacks. Since
    v1.17.0, it has another syntax, and the operator may still have the older plugin. In these cases, the command runs
    directly in the pod that the plugin would select.

    ``backup`` always runs in that pod, because the plugin's backup can lose rows.

    This is for the documented procedure, which quotes Kube-OVN's documentation. Other steps use :func:`run_on_leader`.
    """
    has_clients = not view.knows(Fact.CLIENTS) or any("OVN_DB_IPS" in workload.env for workload in view.workloads)
    can_use_plugin = view.namespace == "kube-system" and has_clients and not has_go_plugin(view.versions.kube_ovn)
    if can_use_plugin and verb != "backup":
        return f"kubectl ko {database} {verb}"
    if verb == "backup":
        return copy_database_out(view, _select_leader_pod(view, database), database, database.file)
    subcommand, _, rest = verb.partition(" ")
    command = f"ovn-appctl -t {database.control} cluster/{subcommand} {database.schema} {rest}".rstrip()
    return run_on_leader(view, database, command)


def _select_leader_pod(view: ClusterView, database: Database) -> Expression:
    return Expression(f"$(kubectl get pod -n {word(view.namespace)} -l {leader_label(database.value)}=true -o name)")


def run_on_leader(view: ClusterView, database: Database, command: str) -> str:
    """Return a command that runs ``command`` in the pod that is labeled as the leader of ``database``."""
    return in_pod(view, _select_leader_pod(view, database), command)


def query_leader_status(view: ClusterView, database: Database) -> str:
    """Return a command that prints the leader's ``cluster/status``, without the ``kubectl ko`` plugin."""
    return query_status(view, _select_leader_pod(view, database), database)


def copy_database_out(view: ClusterView, pod: str, database: Database, path: str) -> str:
    """Return a command that saves a backup of the database in ``pod`` as the local file ``PATH.TIME.backup``.

    The name includes the time, so that the command cannot overwrite an earlier backup.
    """
    command = f"sh -c '{as_one_line(PRINT_BACKUP)}' sh {database} {database.schema}"
    return with_private_files(f"{in_pod(view, pod, command)} >{word(path)}.$(date +%Y%m%d-%H%M%S).backup")


def with_private_files(command: str) -> str:
    """Return ``command`` in a subshell in which new files are readable only by their owner."""
    return f"(umask 077; {command})"


def skip_backup_if_down(view: ClusterView, pod: str, database: Database, backup: str) -> str:
    """Return a command that runs the command ``backup``, unless the server in ``pod`` is known to be down."""
    is_down = f"{query_status(view, pod, database)} 2>&1 | grep -Eiq '{SERVER_STOPPED_PATTERN}'"
    return f"if {is_down}; then echo 'skipped the backup, because the server is down'; else {backup}; fi"


def poll_status_until(view: ClusterView, description: str) -> str:
    """Return a command that prints the status of both databases, with the condition to wait for as a comment."""
    return (
        f"{'; '.join(query_leader_status(view, database) for database in DATABASES)} "
        f" # {CONDITION_PREFIX}{clean(description)}"
    )


def set_deletion_cost(view: ClusterView, pod: str, cost: int) -> str:
    """Return a command that sets the deletion cost of ``pod``. A rollout deletes the pod with the lowest cost first."""
    where = f"-n {word(view.namespace)} {word(pod)}"
    return f"kubectl annotate pod {where} {rollout_order.DELETION_COST}={cost} --overwrite"


def delete_last_commands(view: ClusterView, kept_pod: Pod, older: Sequence[Pod]) -> tuple[StepCommand, ...]:
    """Return the commands that make a rollout delete the pod ``kept_pod`` last.

    ``older`` lists the pods that would be deleted after it if Kubernetes does not support deletion costs.
    """
    commands: list[StepCommand] = []
    is_version_unknown = not rollout_order.has_deletion_cost(view) and rollout_order.may_have_deletion_cost(view)
    if rollout_order.may_have_deletion_cost(view):
        # The input is a table of pods, which does not show annotations, so clear any existing deletion costs.
        if not view.knows(Fact.READY_SINCE):
            pods = f"kubectl annotate pod -n {word(view.namespace)} -l app={CENTRAL}"
            commands.append(f"{pods} {rollout_order.DELETION_COST}-")
        commands.append(set_deletion_cost(view, kept_pod.name, rollout_order.cost_to_keep(view, kept_pod)))
    if rollout_order.has_deletion_cost(view):
        return tuple(commands)
    namespace = word(view.namespace)
    for pod in older:  # Restart the longest-Ready pod first, so that the order of the rest stays valid.
        delete = f"kubectl delete pod -n {namespace} {word(pod.name)}"
        transfers = [transfer_leadership(view, pod.name, database) for database in DATABASES]
        if is_version_unknown:
            restart = f"if {LACKS_DELETION_COST}; then {'; '.join(transfers)}; {delete}; fi"
            commands.append(PodDeletion(restart, pod.node or "", remark="only needed before Kubernetes 1.22"))
        else:
            commands += [*transfers, PodDeletion(delete, pod.node or "")]
        commands.append(f"kubectl wait pod -n {namespace} -l app={CENTRAL} --for=condition=Ready --timeout=600s")
        commands.append(poll_status_until(view, f"the server at {pod.address} is a caught-up voter in nb and sb again"))
    if commands:
        return tuple(commands)
    show_pod = f"kubectl get pod -n {namespace} {word(kept_pod.name)} -o wide"
    if kept_pod.ready_since is not None:
        return (
            CommentedCommand(show_pod, "no action needed: this pod has been Ready the longest", CommentKind.REMARK),
        )
    instruction = "check that this pod has been Ready the longest, because only then is it deleted last"
    return (CommentedCommand(show_pod, instruction, CommentKind.INSTRUCTION),)


def roll_one_pod_commands(
    view: ClusterView, victim: Pod | None, node: Node | None, new_node: str, *, holds: bool = False
) -> tuple[StepCommand, ...]:
    """Return the commands that resume a paused rollout until it has replaced one pod, and then pause it again.

    Without a hold, the rollout deletes the next pod 30 seconds after the new pod is Ready (minReadySeconds), which
    leaves time for the pause.

    Args:
        victim: The pod to replace, or None if it is not known yet.
        node: The node on which to wait for the new pod, or None if there is none or it is unknown.
        new_node: The address that becomes a voter when the new pod starts, if any.
        holds: Whether to hold the rollout, so that it deletes no other pod if the commands are interrupted.
    """
    commands: list[StepCommand] = []
    if not new_node and victim is not None and victim.ready:
        if (central := view.workload(CENTRAL)) is not None and rollout_order.needs_deletion_cost(view, central, victim):
            commands.append(set_deletion_cost(view, victim.name, rollout_order.DELETE_FIRST_COST))
        commands += [transfer_leadership(view, victim.name, database) for database in DATABASES]
    transfer = _transfer_from_unlisted(view) if node is not None else ""
    # Where a transfer can stop the leader, only the guarded commands make this one, because they check quorum first.
    if transfer and not can_transfer_stop_leader(view):
        commands.append(transfer)
    resume, pause = rollout_command(view, "resume", CENTRAL), rollout_command(view, "pause", CENTRAL)
    if holds:
        resume, pause = _hold_commands(view)
    if new_node and node is not None:
        return (*commands, PodDeletion(f"{resume} && {_wait_until_ready(view, node, transfer)}; {pause}"))
    where = f"-n {word(view.namespace)}"
    status = f"kubectl rollout status deployment/{CENTRAL} {where} --watch=false"
    listed = f"kubectl get pod {where} -l app={CENTRAL} -o name"
    # Wait for a new pod to appear, because the old pod can stay Terminating for long, and forever on a dead node.
    wait_for_new_pod = f'while ! {listed} | grep -vxF "$pods" && {status} | grep Waiting; do sleep 2; done'
    commands += [f"pods=$({listed})", PodDeletion(f"{resume} && {wait_for_new_pod}; {pause}")]
    if node is not None:
        commands.append(_wait_until_ready(view, node, transfer))
    return tuple(commands)


def _hold_commands(view: ClusterView) -> tuple[str, str]:
    """Return the command that resumes and holds the rollout, and the command that pauses it again."""
    deadline = rollouts.read_progress_deadline(view.workload(CENTRAL))
    # The commands leave the annotation with the original minReadySeconds as it is.
    saved = {saved_fields.PROGRESS_DEADLINE: deadline} if deadline <= rollout_order.HOLD_SECONDS else {}
    return (
        patch_command(view, CENTRAL, rollouts.build_hold_patch(deadline)),
        patch_command(view, CENTRAL, rollouts.build_pause_patch(saved)),
    )


def _transfer_from_unlisted(view: ClusterView) -> str:
    """Return a command that moves the leadership of nb away from a member that is no longer in NODE_IPS.

    Return "" if there is no such member, or if pods can start without the leader (:mod:`harness.cluster.nb_leader`).
    """
    pods = (pod for pod in view.pods_of(CENTRAL) if pod.active and pod.ready and pod.address not in view.node_ips)
    pod = next(pods, None) if nb_leader.is_required_at_start(view) else None
    return transfer_leadership(view, pod.name, Database.NB) if pod is not None else ""


def _wait_until_ready(view: ClusterView, node: Node, meanwhile: str = "") -> str:
    """Return a command that waits for a Ready ovn-central pod on ``node``, even if the pod does not exist yet.

    ``kubectl wait`` only watches the pods that exist when it starts, so the command repeats it. The timeout is short,
    so that a Ready pod is noticed well before minReadySeconds ends. ``meanwhile`` is a command to run after each
    unsuccessful attempt.

    The command selects only Running pods, because ``kubectl wait`` requires every selected pod to be Ready. The node
    can also have a finished pod that was evicted or is still Terminating. Waiting for it would delay the pause.
    """
    fields = f"spec.nodeName={word(node.name)},status.phase=Running"
    where = f"-n {word(view.namespace)} -l app={CENTRAL} --field-selector {fields}"
    retry = f"{meanwhile}; sleep 3" if meanwhile else "sleep 3"
    return f"until kubectl wait pod {where} --for=condition=Ready --timeout=10s; do {retry}; done"


class DaemonSetCommands:
    """The commands for the DaemonSet ``name``. The loops need the variables from :meth:`set_variables`."""

    def __init__(self, view: ClusterView, name: str) -> None:
        workload = view.workload(name)
        self._namespace = f"-n {word(view.namespace)}"
        self._get_daemonset = f"kubectl get daemonset {word(name)} {self._namespace}"
        self._pods_on_node = f'{self._namespace} -l "app=$app" --field-selector "spec.nodeName=$node"'
        self._nodes = "$nodes" if workload is not None and not workload.current else "${nodes:?has no pod}"

    def set_variables(self) -> tuple[str, ...]:
        """Return the commands that read the app label, the new addresses and the nodes."""
        return (
            f"app=$({self._get_daemonset} -o 'jsonpath={{.spec.template.metadata.labels.app}}')",
            f"new=$({self._get_daemonset} -o 'jsonpath={{.spec.template{_ADDRESSES}}}')",
            f"""nodes=$(kubectl get pod {self._namespace} -l "app=$app" -o 'jsonpath={{.items[*].spec.nodeName}}')""",
        )

    def print_lists(self) -> tuple[str, ...]:
        """Return the commands that print the distinct values of OVN_DB_IPS in the template and in the pods."""
        rows = f'{{range .items[*]}}{{{_ADDRESSES}}}{{"\\n"}}{{end}}'
        query = f"""kubectl get pod {self._namespace} -l "app=$app" -o 'jsonpath={rows}'"""
        return (*self.set_variables()[:2], f'{{ echo "$new"; {query}; }} | sort -u')

    def wait_for_pods(self) -> str:
        """Return a loop that waits until each Ready node has only an updated, Ready pod."""
        query = f"kubectl get pod {self._pods_on_node} -o 'jsonpath={{.items[*]{_ADDRESSES}}} {{.items[*]{_READY}}}'"
        is_updated = f'[ "$({query})" = "$new True" ]'
        is_down = """{ kubectl get node "$node" --no-headers 2>&1 | grep -E 'NotReady|Unknown |NotFound'; }"""
        return f"for node in {self._nodes}; do until {is_updated} || {is_down}; do sleep 3; done; done"

    def delete_pods(self, batch_size: int) -> str:
        """Return a loop that deletes the outdated pods on Ready nodes, and waits for their replacements."""
        pods = self._pods_on_node
        is_outdated = f"""[ "$(kubectl get pod {pods} -o 'jsonpath={{.items[*]{_ADDRESSES}}}')" != "$new" ]"""
        is_up = 'kubectl get node "$node" --no-headers | grep -v NotReady'
        wait = f"until kubectl wait pod {pods} --for=condition=Ready --timeout=60s; do sleep 3; done"
        restart = f"if {is_outdated} && {is_up}; then kubectl delete pod {pods}; {wait}; fi"
        if batch_size == 1:
            return f"for node in {self._nodes}; do {restart}; done"
        limit = f"n=$((n + 1)); [ $((n % {batch_size})) != 0 ] || wait"
        return f"for node in {self._nodes}; do {{ {restart}; }} & {limit}; done; wait"

    def wait_or_delete(self, batch_size: int) -> str:
        """Return a command that reads the update strategy, and deletes pods only if the DaemonSet does not surge."""
        fields = "{.spec.updateStrategy.type}/{.spec.updateStrategy.rollingUpdate.maxSurge}"
        return (
            f"strategy=$({self._get_daemonset} -o 'jsonpath={fields}') && case $strategy in "
            f"RollingUpdate/[1-9]*) {self.wait_for_pods()} ;; *) {self.delete_pods(batch_size)} ;; esac"
        )
