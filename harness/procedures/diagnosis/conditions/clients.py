"""Conditions for clients that cannot use the databases, although Raft may be healthy.

A client's OVN_DB_IPS can lack the servers that it needs, or a member's client port can be blocked.
"""

from collections.abc import Iterator

from harness.cluster import (
    DATABASES,
    ClusterView,
    Database,
    Fact,
    Workload,
    client_lists,
    client_ports,
    health,
)
from harness.cluster.addresses import host_of, split_list
from harness.cluster.client_port_probes import PortState
from harness.cluster.preflight import Advice, Check
from harness.procedures.diagnosis.advice_commands import format_commands
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.steps import SetEnv
from harness.util.phrases import join_names
from harness.util.quoting import word

CLIENT_CANNOT_CONNECT = "client-cannot-connect"


@condition(CLIENT_CANNOT_CONNECT, suppressed_ids=("DRIFT",), has_plan_check=True)
def detect_unserved_client(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each write client that does not list a leader, and each DaemonSet that lists no member of sb.

    This finding does not block plans, because a membership change corrects the lists.
    """
    if not view.knows(Fact.CLIENTS):
        return
    leaders = {db: host_of(pair[1].address) for db in DATABASES if (pair := view.leader(db)) is not None}
    for workload in view.workloads:
        is_scaled_down = client_lists.is_write_client(workload) and workload.replicas == 0
        if not is_scaled_down and (listed := client_lists.find_unserved_list(view, workload)):
            yield _build_finding(view, workload, listed, leaders)


def _build_finding(
    view: ClusterView, workload: Workload, listed: frozenset[str], leaders: dict[Database, str]
) -> Check:
    if client_lists.is_write_client(workload):
        unlisted = {database: host for database, host in leaders.items() if host not in listed}
        names = join_names(f"{database} ({view.name_at(host)})" for database, host in unlisted.items())
        seen = f"{workload.ref} cannot write, because its OVN_DB_IPS lacks the leader of {names}"
        why = "a write client connects only to the leader, so new pods may get no network"
    else:
        seen = f"{workload.ref} cannot connect, because its OVN_DB_IPS lists no member of sb"
        why = "ovn-controller receives no changes, so new pods get no network"
    is_in_template = listed == frozenset(split_list(workload.env.get("OVN_DB_IPS", "")))
    todo, commands = _advise_on_template(view, workload) if is_in_template else _advise_on_pods(view, workload)
    source = "the template" if is_in_template else "a pod"
    evidence = (f"{source} of {workload.ref}: OVN_DB_IPS={','.join(sorted(listed))}",)
    differing = listed.symmetric_difference(health.all_member_hosts(view))
    return Observation(seen, why, todo, commands, evidence, hosts=tuple(sorted(differing)))


def _advise_on_template(view: ClusterView, workload: Workload) -> tuple[str, tuple[str, ...]]:
    if health.all_member_hosts(view) != set(view.node_ips):
        return "fix the other findings first, because NODE_IPS does not match the Raft members either", ()
    update = SetEnv(workload.kind, workload.name, "OVN_DB_IPS", view.node_ips)
    return f"set OVN_DB_IPS of {workload.name} to the members' addresses", tuple(format_commands(view, update))


def _advise_on_pods(view: ClusterView, workload: Workload) -> tuple[str, tuple[str, ...]]:
    """Return the advice for pods that still have an older list than their template."""
    at = f"{word(workload.ref)} -n {word(view.namespace)}"
    if workload.strategy == "OnDelete":
        return f"delete the outdated pods of {workload.name} one at a time, because no rollout replaces them", ()
    if workload.paused:
        return f"resume the rollout of {workload.name}", (f"kubectl rollout resume {at}",)
    return f"wait for the rollout to replace the outdated pods: kubectl rollout status {at}", ()


@condition("client-port-blocked")
def detect_blocked_port(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each member whose client ports are blocked. The finding does not block the removal of that member."""
    for problem in client_ports.find_port_problems(view, view.port_probes):
        evidence = tuple(
            f"from {view.name_at(probe.source)} to {probe.target} port {probe.port}: {probe.error}"
            for probe in problem.probes
        )
        todo = f"{problem.todo}, then {'run collect.sh' if view.from_input else 'check the status'} again"
        yield Observation(
            problem.seen, problem.why, todo, evidence=evidence, hosts=(problem.host,), advice=Advice.OPEN_PORTS
        )


@condition("client-ports-not-checked", blocks_plans=False)
def detect_unchecked_ports(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn if a connection attempt could not be made."""
    if seen := client_ports.describe_unchecked_ports(view, view.port_probes):
        why = "if a firewall blocks these ports, writes stop whenever that member is elected"
        unknown = (probe for probe in view.port_probes if probe.state is PortState.UNKNOWN)
        evidence = dict.fromkeys(f"port check from {view.name_at(probe.source)}: {probe.error}" for probe in unknown)
        yield Observation(seen, why, client_ports.MANUAL_CHECK, evidence=tuple(evidence))
