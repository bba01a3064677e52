"""Build the shell commands with which an operator enforces a safety rule.

Each command is self-contained, and is either a test or a wait. A test that fails prints a line that starts with
``STOP:`` and exits with a nonzero code. A wait loops until its condition holds. Unless a docstring says otherwise, a
failed query does not count as success.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Sequence

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, nb_leader, northd_lock, run_record
from harness.cluster.backups.copy_scripts import FREE_MEMORY, as_one_line
from harness.cluster.client_ports.script import CONFIRMED_BLOCKS_SED, PROBE_SCRIPT
from harness.cluster.health import majority
from harness.cluster.transfer_risk import CHECKER_ROUND, can_transfer_stop_leader, is_release_known_to_be_affected
from harness.procedures.safety_rules import LEADERS_LISTED, SafetyRule
from harness.procedures.steps import command_lines
from harness.util.quoting import Expression, clean, word

STOP_PREFIX = "STOP: "
"""The start of the line that a failed test prints."""

_MAX_TRANSFERS = 16
_EACH_POD = Expression("$p")
_NODE_IPS = '.spec.containers[*].env[?(@.name=="NODE_IPS")].value'
_CHECK_FILES = rf"""{FREE_MEMORY}[ -z "$free" ] || {{ ulimit -c 0; ulimit -v "$((free * 3 / 4 + 1))"; }} 2>/dev/null;
for db in @DATABASES@; do
  for try in 1 2 3; do
    error=$(ovsdb-tool check-cluster "/etc/ovn/ovn${{db}}_db.db" 2>&1 >/dev/null) && code=0 && break;
    code=1;
    case $error in *"all logs are empty"*) code=0; break ;; esac;
  done;
  [ "$code" = 0 ] || {{ echo "$db: $error" | cut -c -300; exit 1; }};
done
"""
"""A script that verifies the database files in a pod.

The memory limit makes ovsdb-tool fail instead of triggering the OOM killer. A record that is being written looks
truncated, so a rejected file is checked again. A file with a snapshot and no log entries is valid.
"""


def stop_unless(test: str, rule: SafetyRule, problem: str) -> str:
    """Return a command that reports ``problem`` and fails, unless ``test`` succeeds."""
    return f"{test} || {{ echo {word(f'{STOP_PREFIX}{rule.id}: {problem}')}; false; }}"


def wait_until(test: str) -> str:
    """Return a command that repeats ``test`` until it succeeds."""
    return f"until {test}; do sleep 3; done"


def is_lock_free(view: ClusterView) -> str:
    """Return a test that the lock has no holder, or has expired according to the operator's clock."""
    path = f"jsonpath={{.metadata.annotations.{run_record.EXPIRY_ANNOTATION}}}"
    query = f"kubectl get lease {run_record.LEASE} -n {word(view.namespace)} --ignore-not-found -o {word(path)}"
    return f'expires=$({query}) && [ "${{expires:-0}}" -le "$(date +%s)" ]'


def format_label_selector(view: ClusterView) -> str:
    """Return the selector of the ovn-central label. If the label is unknown, the result uses ``$label``."""
    return word("=".join(view.label)) if view.knows(Fact.LABEL) else '"$(echo $label | tr " " ,)"'


def _format_patterns(texts: Iterable[str]) -> str:
    return " ".join(f"-e {word(text)}" for text in texts)


def _format_node_patterns(nodes: Sequence[str]) -> str:
    return " ".join(f"-e {shlex.quote(f' {clean(node)} ')}" for node in nodes)


def _select_nodes(nodes: Sequence[str]) -> str:
    """Return a command that selects the rows of ``kubectl get pod -o wide`` that have one of ``nodes``."""
    return f"grep -F {_format_node_patterns(nodes)}"


def _list_running_pods(view: ClusterView, *, is_ready: bool = False) -> str:
    """Return a pipeline that prints one row for each running pod.

    The table of pods is used, because no field selector excludes a terminating pod.
    """
    state = "' [1-9]/[1-9] +Running '" if is_ready else "' Running '"
    return f"kubectl get pod -n {word(view.namespace)} -l app={CENTRAL} -o wide | grep -E {state}"


def _in_pods_on(view: ClusterView, nodes: Sequence[str], command: str, *, is_ready: bool = False) -> str:
    """Return a pipeline that runs ``command`` for each running pod on ``nodes``, with the pod's name in ``$p``."""
    pods = _list_running_pods(view, is_ready=is_ready)
    return f"{pods} | {_select_nodes(nodes)} | while read -r p rest; do {command}; done"


def _query_statuses(
    view: ClusterView, nodes: Sequence[str], databases: Sequence[Database], *, is_ready: bool = False
) -> str:
    queries = "; ".join(command_lines.query_status(view, _EACH_POD, database) for database in databases)
    return _in_pods_on(view, nodes, queries, is_ready=is_ready)


def are_all_healthy(view: ClusterView, nodes: Sequence[str]) -> str:
    """Return a test that the Ready pods on ``nodes`` run all members, with one leader for each database.

    Each server prints one line for its membership and one for its connections. Each follower adds one for its leader.
    """
    pattern = "'^(Status: cluster member|Connections:[^(]*|Leader: [0-9a-f]{4})$'"
    count = len(DATABASES) * (3 * len(nodes) - 1)
    return f"{_query_statuses(view, nodes, DATABASES, is_ready=True)} | grep -Ec {pattern} | grep -qx {count}"


def are_following(
    view: ClusterView, nodes: Sequence[str], databases: Sequence[Database], *, is_ready: bool = False
) -> str:
    """Return a test that the servers on ``nodes`` are members and know a leader, which may be on another node."""
    pattern = "'^(Status: cluster member|Leader: (self|[0-9a-f]{4}))$'"
    count = 2 * len(databases) * len(nodes)
    return f"{_query_statuses(view, nodes, databases, is_ready=is_ready)} | grep -Ec {pattern} | grep -qx {count}"


def is_majority_following(view: ClusterView, nodes: Sequence[str], database: Database) -> str:
    """Return a test that a majority of the servers on ``nodes`` know a leader."""
    counts = _format_patterns(map(str, range(majority(len(nodes)), len(nodes) + 1)))
    pattern = "'^Leader: (self|[0-9a-f]{4})$'"
    return f"{_query_statuses(view, nodes, (database,))} | grep -Ec {pattern} | grep -qx {counts}"


def is_not_member(view: ClusterView, nodes: Sequence[str], databases: Sequence[Database], address: str) -> str:
    """Return a test that a server on ``nodes`` responds, and that none of them lists a server at ``address``."""
    patterns = _format_patterns(("Servers:", f":[{address}]:", f":{address}:"))
    statuses = _query_statuses(view, nodes, databases)
    return f"{statuses} | grep -oF {patterns} | sort -u | tr -d '\\n' | grep -qx Servers:"


def is_removed_by_leader(view: ClusterView, nodes: Sequence[str], database: Database, address: str) -> str:
    """Return a test that the leader is on one of ``nodes``, and has committed the removal of the server at ``address``.

    Until then, the leader's status has the address in the line ``Removing server``.
    """
    patterns = _format_patterns(("Role: leader", f":[{address}]:", f":{address}:"))
    summary = f"{command_lines.query_status(view, _EACH_POD, database)} | grep -oF {patterns} | tr -d '\\n'; echo"
    return f"{_in_pods_on(view, nodes, summary)} | grep -cx 'Role: leader' | grep -qx 1"


def has_no_leader(view: ClusterView, databases: Sequence[Database], ignored_clusters: Sequence[str]) -> str:
    """Return a test that no server leads one of ``databases``, except in the Raft clusters ``ignored_clusters``.

    A server that does not respond passes the test, because most servers are down during a recovery.
    """
    queries = "; ".join(command_lines.query_status(view, _EACH_POD, database) for database in databases)
    pods = f"kubectl get pod -n {word(view.namespace)} -l app={CENTRAL} -o name"
    roles = f"{pods} | while read -r p; do {queries}; done | grep -E '^(Cluster ID|Role):'"
    clusters = f"{roles} | grep -B 1 '^Role: leader' | grep '^Cluster ID:'"
    others = f" | grep -vF {_format_patterns(ignored_clusters)}" if ignored_clusters else ""
    return f"! {clusters}{others}"


def are_pods_gone(view: ClusterView, nodes: Sequence[str]) -> str:
    """Return a test that no ovn-central pod is running or terminating on ``nodes``."""
    where = f"-n {word(view.namespace)} -l app={CENTRAL} --field-selector status.phase=Running"
    return f'rows=$(kubectl get pod {where} -o wide) && ! echo "$rows" | {_select_nodes(nodes)}'


def are_files_intact(view: ClusterView, pod: str, databases: Sequence[Database] = DATABASES) -> str:
    """Return a test that the files of ``databases`` in ``pod`` pass ``ovsdb-tool check-cluster``."""
    script = _CHECK_FILES.replace("@DATABASES@", " ".join(database.value for database in databases))
    return command_lines.in_pod(view, pod, f"sh -c '{as_one_line(script)}'")


def are_client_ports_open(view: ClusterView, sources: Sequence[str], addresses: Sequence[str]) -> str:
    """Return a test that no pod on the nodes ``sources`` finds a client port at one of ``addresses`` blocked.

    The test prints every result. A probe that could not run is printed too, but does not fail the test.
    """
    script = f"sh -c '{as_one_line(PROBE_SCRIPT)}' sh {' '.join(map(word, addresses))}"
    probe = f'{command_lines.in_pod(view, _EACH_POD, script)} || echo "from $p: not checked"'
    results = _in_pods_on(view, sources, probe)
    show = f'results=$({results}); echo "${{results:-no pod found: not checked}}"'
    patterns = f"""blocked=$(echo "$results" | sed -n '{CONFIRMED_BLOCKS_SED}')"""
    return f'{show}; {patterns}; ! echo "$results" | grep -qF "${{blocked:-no port is open}}"'


def _read_node_ips(view: ClusterView) -> str:
    return f"kubectl get deployment {CENTRAL} -n {word(view.namespace)} -o 'jsonpath={{.spec.template{_NODE_IPS}}}'"


def are_addresses_listed(view: ClusterView, addresses: Sequence[str]) -> str:
    """Return a test that the Deployment's NODE_IPS contains all ``addresses``."""
    listed = f"{_read_node_ips(view)} | tr , '\\n'"
    return f"{listed} | grep -Fxc {_format_patterns(addresses)} | grep -qx {len(addresses)}"


def has_node_ips(view: ClusterView, value: str) -> str:
    """Return a test that the Deployment's NODE_IPS is exactly ``value``."""
    return f"{_read_node_ips(view)} | grep -qFx {word(value)}"


def are_pods_updated(view: ClusterView) -> str:
    """Return a test that every running pod has the Deployment's template, unless it is terminating.

    The Deployment's status covers the whole template. NODE_IPS is compared too, because the status can lag behind.
    """
    row = f'{{range .items[*]}}{{.metadata.deletionTimestamp}}={{{_NODE_IPS}}}{{"\\n"}}{{end}}'
    where = f"-n {word(view.namespace)} -l app={CENTRAL} --field-selector status.phase=Running"
    outdated = f'echo "$rows" | grep ^= | grep -vFx "=$({_read_node_ips(view)})"'
    updated = f"kubectl get deployment {CENTRAL} -n {word(view.namespace)} -o 'jsonpath={{.status.updatedReplicas}}'"
    are_counted = f'[ "$(echo "$rows" | grep -c ^=)" -le "0$({updated})" ]'
    return f"rows=$(kubectl get pod {where} -o 'jsonpath={row}') && ! {outdated} && {are_counted}"


def are_labeled(view: ClusterView, required: Sequence[str], allowed: Sequence[str] | None) -> str:
    """Return a test that the ``required`` nodes have the label. If ``allowed`` is given, only those may have it."""
    labeled = f"kubectl get node -l {format_label_selector(view)} -o name"
    test = f"{labeled} | grep -Fxc {_format_patterns(f'node/{node}' for node in required)} | grep -qx {len(required)}"
    if allowed is None:
        return test
    return f"{test} && ! {labeled} | grep -vFx {_format_patterns(f'node/{node}' for node in allowed)}"


def is_leader_elsewhere(view: ClusterView, nodes: Sequence[str], database: Database) -> str:
    """Return a test that a server outside ``nodes`` reports that it is the leader of ``database``."""
    pods = f"{_list_running_pods(view)} | grep -vF {_format_node_patterns(nodes)}"
    statuses = f"{pods} | while read -r p rest; do {command_lines.query_status(view, _EACH_POD, database)}; done"
    return f"{statuses} | grep -c '^Role: leader' | grep -qx 1"


def move_leader_off(
    view: ClusterView, nodes: Sequence[str], database: Database, members: Sequence[str], outdated: Sequence[str] = ()
) -> str:
    """Return a command that transfers leadership until the leader of ``database`` is not on one of ``nodes``.

    The attempts are limited, because older OVS releases always choose the same successor. Two of the nodes can then
    pass the leadership back and forth. If a transfer cannot stop the leader, a failed request also ends the attempts,
    because a later transfer is safe.

    If a transfer can stop the leader, each attempt first waits for the pods on ``members``. Only one node then
    transfers, and the command waits for the leader checker. These releases choose a random successor, so they get more
    attempts. During the wait, ovn-northd's lock leaves the ``outdated`` nodes, whose pods may not list the successor.
    Only a leader on another node ends the attempts early. On a release that is known to be affected, the command fails
    if it finds no such leader, because leadership would then have to move while another member is down.
    """
    is_leader = f"{command_lines.query_status(view, _EACH_POD, database)} | grep -q '^Role: leader'"
    if not can_transfer_stop_leader(view):
        transfers = _in_pods_on(
            view, nodes, f"{is_leader} && {command_lines.transfer_leadership(view, _EACH_POD, database)}"
        )
        return f"for try in 1 2 3 4; do {transfers} | grep . || break; sleep 2; done"
    wait = wait_until(are_following(view, members, DATABASES, is_ready=True))
    # Move both databases, because the other one would need an election if the container exited. If pods need the
    # leader of nb to start, nb moves alone (see harness.cluster.transfer_risk.select_databases).
    databases = (database,) if nb_leader.is_required_at_start(view) else DATABASES
    transfers = "; ".join(command_lines.transfer_leadership(view, _EACH_POD, selected) for selected in databases)
    from_one_node = _in_pods_on(view, nodes, f"{is_leader} || continue; {transfers}; break")
    pause = f"sleep {CHECKER_ROUND}"
    if outdated:
        script = word(northd_lock.build_northd_script(*northd_lock.REQUEUE))
        requeue = _in_pods_on(view, outdated, command_lines.in_pod(view, _EACH_POD, f"sh -c {script}"))
        pause = f"sleep 1; {requeue}; {pause}"
    has_moved = is_leader_elsewhere(view, nodes, database)
    loop = f"for try in $(seq {_MAX_TRANSFERS}); do {wait}; {has_moved} && break; {from_one_node}; {pause}; done"
    if not is_release_known_to_be_affected(view):
        # So many failed attempts indicate an OVS with a fixed successor, which only the unaffected releases ship.
        # A failure would stop their operators at every retry.
        return loop
    problem = (
        f"the leader of {database} may still be on {' or '.join(nodes)}, so the next restart could cost quorum -> "
        "fix any kubectl error above, check whether the other members lag behind, and run this command again"
    )
    return f"{loop}; {stop_unless(has_moved, LEADERS_LISTED, problem)}"


def wait_for_server_stop(view: ClusterView, node: str) -> str:
    """Return a command that waits up to a minute until the nb server in the terminating pod on ``node`` has stopped."""
    pods = f"kubectl get pod -n {word(view.namespace)} -l app={CENTRAL} -o wide | grep ' Terminating '"
    query = command_lines.query_status(view, _EACH_POD, Database.NB)
    statuses = f"{pods} | {_select_nodes([node])} | while read -r p rest; do {query}; done"
    return f"for try in $(seq 60); do {statuses} | grep ^Role: || break; sleep 1; done"
