"""What an operator types: lines that several steps share. Whatever came from outside is quoted here."""

from __future__ import annotations

from collections.abc import Sequence

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, Node, Pod, nb_leader, rollout_order
from harness.cluster.names import COPY
from harness.procedures.steps.kubectl_ko import leader_label
from harness.util.quoting import Expression, clean, only_on, word

BEFORE_COST = r'kubectl version | grep -Eq "Server.*v1\.(1[0-9]|2[01])\."'
"""Whether the API server is older than 1.22; all releases of kubectl print its version in that line."""


def placeholder(text: str) -> Expression:
    """Something that the reader fills in."""
    return Expression(f"<{text}>")


def in_pod(view: ClusterView, pod: str, command: str) -> str:
    """``command`` in an ovn-central pod."""
    return f"kubectl exec -n {word(view.namespace)} {word(pod)} -c {CENTRAL} -- {command}"


def on_node(node: str, address: str, command: str) -> str:
    """``command`` for a shell of ``node``, where alone it does anything."""
    return f"{only_on(address, command)}  # on {clean(node)}"


def set_aside(directory: str, *databases: Database) -> str:
    """What renames the files and saved raft headers of ``databases`` in ``directory``, as far as they are there."""
    names = " ".join(name for database in databases for name in (database.file, database.header))
    return f"cd {directory} && for f in {names}; do [ ! -e $f ] || mv $f $f.aside-$(date +%s); done"


def pod_on(view: ClusterView, node: str) -> str:
    """The name of ovn-central's pod on ``node``."""
    pod = view.central_pod(node)
    return pod.name if pod is not None else placeholder("ITS POD")


def leader_pod(view: ClusterView, database: Database) -> str:
    """The name of the pod that leads ``database``."""
    pair = view.leader(database)
    leads = (pod.name for pod in view.pods_of(CENTRAL) if pair is not None and pod.node == pair[0])
    return next(leads, placeholder("LEADER POD"))


def status(view: ClusterView, pod: str, database: Database) -> str:
    """A server's own status."""
    return in_pod(view, pod, f"ovn-appctl -t {database.control} cluster/status {database.schema}")


def in_each_pod(namespace: str, command: str) -> str:
    """``command`` for each ovn-central pod, ``$p``."""
    return f"for p in $(kubectl get pod -n {word(namespace)} -l app={CENTRAL} -o name); do {command}; done"


def every_status(database: Database, namespace: str) -> str:
    """What prints the status of each server below ``pod/NAME nb``, so that an error says whose it is."""
    asked = f"ovn-appctl -t {database.control} cluster/status {database.schema}"
    return in_each_pod(namespace, f'echo "$p {database}"; kubectl exec -n {word(namespace)} $p -c {CENTRAL} -- {asked}')


def storage_line(view: ClusterView, database: Database, name: str, pod: str) -> str:
    """What prints ``NAME nb status: ok``: the state of the storage of the server in ``pod``, said so that it can be
    read without the command."""
    asked = f"ovn-appctl -t {database.control} ovsdb-server/get-db-storage-status {database.schema}"
    return f'echo "{name} {database} $({in_pod(view, pod, asked)})"'


def hand_over(view: ClusterView, pod: str, database: Database) -> str:
    """Let the server in ``pod`` give its leadership away. One that does not lead ignores it (ovsdb/raft.c,
    ``raft_notify_snapshot_recommended()``), so the line can be typed whichever server leads."""
    return in_pod(view, pod, f"ovn-appctl -t {database.control} cluster/failure-test transfer-leadership")


def restart(view: ClusterView, pod: str, kept: Sequence[Database]) -> str:
    """Delete ``pod``, whose Deployment makes another. Servers of the databases ``kept`` start from their files again,
    which must be their own: kube-ovn-monitor may have put copies without raft in their place."""
    own = [in_pod(view, pod, f"ovsdb-tool db-is-clustered /etc/ovn/{database.file}") for database in kept]
    return " && ".join((*own, f"kubectl delete pod -n {word(view.namespace)} {word(pod)}"))


def listed_on(view: ClusterView, node: str) -> str:
    """The ovn-central pods on a node."""
    where = f"--field-selector spec.nodeName={word(node)} -l app={CENTRAL}"
    return f"kubectl get pod -n {word(view.namespace)} -o wide {where}"


def rollout(view: ClusterView, verb: str, workload: str) -> str:
    """``kubectl rollout`` of a Deployment."""
    return f"kubectl rollout {verb} {word(f'deployment/{workload}')} -n {word(view.namespace)}"


def by_plugin(view: ClusterView, database: Database, verb: str) -> str:
    """``kubectl ko nb|sb status``, ``kick ID`` or ``backup``.

    The plugin looks into kube-system (its KUBE_OVN_NS names another, which releases before v1.16 heed in part only):
    elsewhere the line does itself what the plugin would, in the pod that it would choose. So it does without clients of
    the databases, for the plugin wants a kube-ovn-cni pod.
    """
    has_clients = not view.knows(Fact.CLIENTS) or any("OVN_DB_IPS" in one.env for one in view.workloads)
    if view.namespace == "kube-system" and has_clients:
        return f"kubectl ko {database} {verb}"
    leads = f"$(kubectl get pod -n {word(view.namespace)} -l {leader_label(database.value)}=true -o name)"
    if verb == "backup":
        return copied_out(view, Expression(leads), database, f"{database.file}.backup")
    named, _, rest = verb.partition(" ")
    command = f"ovn-appctl -t {database.control} cluster/{named} {database.schema} {rest}".rstrip()
    return in_pod(view, Expression(leads), command)


def copied_out(view: ClusterView, pod: str, database: Database, path: str) -> str:
    """A standalone copy of the database in ``pod``, written to ``path`` here.

    On its way it lies beside the database: a container may only have 1 GiB of its own, and is evicted with more
    (Kube-OVN's charts from v1.14.30, v1.15.3 and v1.16.0 on: ``ephemeral-storage``). As much room as it takes is left.
    """
    room = f'[ "$(df -B 2K --output=avail . | tail -n 1)" -lt "$(du -k {database.file} | cut -f 1)" ]'
    copy = f"cd /etc/ovn; if {room}; then echo no room for a copy; exit 1; fi >&2; "
    copy += f"chmod 700 {COPY} 2>/dev/null; rm -rf {COPY}; mkdir {COPY}; "
    copy += f"ovsdb-tool cluster-to-standalone {COPY}/db {database.file} && cat {COPY}/db"
    copy += f"; code=$?; rm -rf {COPY}; exit $code"
    return f"""{in_pod(view, pod, f"sh -c '{copy}'")} >{word(path)}"""


def look_until(view: ClusterView, words: str) -> str:
    """Both databases' status, and what to see there before the next line."""
    return f"{'; '.join(by_plugin(view, database, 'status') for database in DATABASES)}  # until {clean(words)}"


def _cost(view: ClusterView, pod: str, cost: int) -> str:
    where = f"-n {word(view.namespace)} {word(pod)}"
    return f"kubectl annotate pod {where} {rollout_order.DELETION_COST}={cost} --overwrite"


def keep_for_last(view: ClusterView, mine: Pod, older: Sequence[Pod]) -> tuple[str, ...]:
    """The lines that make a rollout delete ``mine`` last; ``older`` are the pods that would otherwise go later, where
    deletion costs do not count."""
    found = []
    either = not rollout_order.has_deletion_cost(view) and rollout_order.may_have_deletion_cost(view)
    if rollout_order.may_have_deletion_cost(view):
        if not view.knows(Fact.READY_SINCE):  # from a table, which has no annotations either
            pods = f"kubectl annotate pod -n {word(view.namespace)} -l app={CENTRAL}"
            found.append(f"{pods} {rollout_order.DELETION_COST}-")
        found.append(_cost(view, mine.name, rollout_order.cost_to_keep(view, mine)))
    if rollout_order.has_deletion_cost(view):
        return tuple(found)
    namespace = word(view.namespace)
    for pod in older:  # the longest Ready first, so that the list stays right while it is worked off
        delete = f"kubectl delete pod -n {namespace} {word(pod.name)}"
        if either:
            found.append(f"if {BEFORE_COST}; then {delete}; fi  # only Kubernetes before 1.22 needs it")
        else:
            found += [*(hand_over(view, pod.name, database) for database in DATABASES), delete]
        found.append(f"kubectl wait pod -n {namespace} -l app={CENTRAL} --for=condition=Ready --timeout=600s")
        found.append(look_until(view, f"the server at {pod.address} is a caught-up voter again in both"))
    known = "longest Ready already" if mine.ready_since is not None else "pods that were Ready before it go first"
    return tuple(found) or (f"kubectl get pod -n {namespace} {word(mine.name)} -o wide  # {known}",)


def roll(view: ClusterView, victim: Pod | None, node: Node | None, newcomer: str) -> tuple[str, ...]:
    """Let a paused rollout replace ``victim`` (None: not known yet) and hold it again. ``node`` gets the new pod, which
    is awaited; None: none does, or it is not known. ``newcomer``: the address that votes when it is there.

    The next pod is deleted half a minute after the new one is Ready (minReadySeconds), so the pause never comes late.
    """
    found = []
    if not newcomer and victim is not None and victim.ready:
        if (central := view.workload(CENTRAL)) is not None and rollout_order.must_be_chosen(view, central, victim):
            found.append(_cost(view, victim.name, rollout_order.GO_COST))
        found += [hand_over(view, victim.name, database) for database in DATABASES]
    transfer = _transfer_from_unlisted(view) if node is not None else ""
    found += [transfer] if transfer else []
    resume, pause = rollout(view, "resume", CENTRAL), rollout(view, "pause", CENTRAL)
    if newcomer and node is not None:
        return (*found, f"{resume} && {_until_ready(view, node, transfer)}; {pause}")
    home = view.node(victim.node) if victim is not None and victim.node is not None else None
    if victim is None or victim.node is None or (home is not None and home.ready):  # a dead node's pod does not go
        where = f"-n {word(view.namespace)}"
        status = f"kubectl rollout status deployment/{CENTRAL} {where} --watch=false"
        listed = f"kubectl get pod {where} -l app={CENTRAL} -o name"
        # Until a new pod is listed: the old one may stay listed as Terminating for longer than minReadySeconds.
        one_comes = f'while ! {listed} | grep -vxF "$pods" && {status} | grep Waiting; do sleep 2; done'
        found += [f"pods=$({listed})", f"{resume} && {one_comes}; {pause}"]
    else:
        found.append(f"{resume} && sleep 10; {pause}")
    if node is not None:
        found.append(_until_ready(view, node, transfer))
    return tuple(found)


def _transfer_from_unlisted(view: ClusterView) -> str:
    """Return a command that moves the leadership of nb away from the member that new pods do not list.

    Return "" if there is no such member, or if pods can start without the leader (:mod:`harness.cluster.nb_leader`).
    """
    pods = (pod for pod in view.pods_of(CENTRAL) if pod.active and pod.ready and pod.address not in view.node_ips)
    pod = next(pods, None) if nb_leader.is_required_at_start(view) else None
    return hand_over(view, pod.name, Database.NB) if pod is not None else ""


def _until_ready(view: ClusterView, node: Node, meanwhile: str = "") -> str:
    """Return a command that waits for a Ready ovn-central pod on ``node``, even if the pod does not exist yet.

    ``kubectl wait`` only watches the pods that exist when it starts, so it is repeated well within minReadySeconds.
    ``meanwhile`` is a command to run after each unsuccessful attempt.
    """
    where = f"-n {word(view.namespace)} -l app={CENTRAL} --field-selector spec.nodeName={word(node.name)}"
    retry = f"{meanwhile}; sleep 3" if meanwhile else "sleep 3"
    return f"until kubectl wait pod {where} --for=condition=Ready --timeout=10s; do {retry}; done"
