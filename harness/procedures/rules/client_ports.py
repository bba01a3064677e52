"""CLIENT-PORTS: clients must be able to connect to every remaining member.

Raft uses other ports, so a member behind a firewall looks healthy. Clients write only to a leader, so all writes stop
when that member is elected.

The check is not in ``Step.guards``, because it also depends on the plan and on the progress of the run.
The runner's ``ClientPortGuard`` decides when it runs.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from harness.cluster import ClusterView, client_ports
from harness.cluster.backups.scripts import as_one_line
from harness.cluster.client_port_probes import CONFIRMED_BLOCKS_SED, PROBE_SCRIPT, PortProbe, PortState
from harness.cluster.client_ports import list_serving_members
from harness.errors import WaitTimeout
from harness.executor import Executor
from harness.procedures.rules.base import Precondition, Problem
from harness.procedures.rules.printed import EACH_POD, RuleCheck, find_serving_pods, format_test, in_pods_on
from harness.procedures.steps import command_lines
from harness.procedures.steps.waits import waiting_for
from harness.procedures.steps.warnings import report_warning
from harness.util.quoting import word

RULE = Precondition(
    "CLIENT-PORTS",
    "Clients can connect to every remaining member at the start, after a join, before a member stops, and at the end.",
    apply="Connects to ports 6641 and 6642 from the other members' pods, but never between the two kicks.",
    guide="Prints the check with the commands. If guide runs the step itself, it also runs the check.",
    script="Connects to ports 6641 and 6642 from the other members' pods, but never between the two kicks.",
    commands="Connect to ports 6641 and 6642 from the other members' pods, but never between the two kicks.",
    script_functions=("blocked_port", "check_client_ports"),
)

_RETRY_SECONDS = 60.0


def find_blocked_members(executor: Executor, view: ClusterView, old_address: str) -> dict[str, Problem]:
    """Map the address of each remaining member with a blocked port to its problem. Warn about unchecked ports."""
    probes = _probe(executor, view, old_address)
    if unchecked := client_ports.describe_unchecked_ports(view, probes):
        report_warning(f"{unchecked} -> {client_ports.MANUAL_CHECK}")
    blocked: dict[str, Problem] = {}
    for found in client_ports.find_port_problems(view, probes):
        blocked.setdefault(found.host, Problem(found.seen, found.why, found.todo, rule=RULE.id))
    return blocked


def _probe(executor: Executor, view: ClusterView, old_address: str) -> Sequence[PortProbe]:
    """Probe the remaining members. Include the old one only if necessary, because its ports may be blocked."""
    probes = probe_members(executor, view, skipped_address=old_address)
    # One member cannot test itself, and two cannot show whose firewall blocks the connections between them.
    member_count = len({probe.target for probe in probes})
    has_failed = any(probe.state is PortState.BLOCKED for probe in probes)
    if old_address and (member_count < 2 or (member_count == 2 and has_failed)):
        return client_ports.ignore_departing_member(probe_members(executor, view), old_address)
    return probes


def are_client_ports_open(view: ClusterView, sources: Sequence[str], addresses: Sequence[str]) -> str:
    """Return a test that no pod on the nodes ``sources`` finds a client port at one of ``addresses`` blocked.

    The test prints every result. A probe that could not run is printed too, but does not fail the test.
    """
    script = f"sh -c '{as_one_line(PROBE_SCRIPT)}' sh {' '.join(map(word, addresses))}"
    probe = f'{command_lines.in_pod(view, EACH_POD, script)} || echo "from $p: not checked"'
    results = in_pods_on(view, sources, probe)
    show = f'results=$({results}); echo "${{results:-no pod found: not checked}}"'
    patterns = f"""blocked=$(echo "$results" | sed -n '{CONFIRMED_BLOCKS_SED}')"""
    return f'{show}; {patterns}; ! echo "$results" | grep -qF "${{blocked:-no port is open}}"'


def print_check(view: ClusterView, old_addresses: Collection[str]) -> Iterator[RuleCheck]:
    """Yield a check that clients can connect to the running members, except those at ``old_addresses``."""
    serving = find_serving_pods(view)
    remaining = [pod for pod in serving if pod.address not in old_addresses]
    if not remaining or len(serving) < 2:
        return
    sources = remaining if len(remaining) > 1 else serving  # Only another member's pod can test a firewall.
    test = are_client_ports_open(view, [pod.node or "" for pod in sources], [p.address or "" for p in remaining])
    members = ", ".join(f"{pod.node} is {pod.address}" for pod in remaining)
    problem = (
        f"clients cannot connect to a member, so writes stop whenever it is elected ({members}) -> in the firewall of "
        f"the node that is reported as blocked, allow {client_ports.describe_rules('that node')}, "
        "then run this command again"
    )
    yield format_test(RULE, test, "check that clients can connect to the members", problem)


def probe_members(executor: Executor, view: ClusterView, *, skipped_address: str = "") -> tuple[PortProbe, ...]:
    """Connect from the pod of each live member in ``view`` to the client ports of the others."""
    members = [node for node in list_serving_members(view) if node.address != skipped_address]
    if len(members) < 2:
        return ()
    with waiting_for("the check of the members' client ports"):
        probes = executor.probe_client_ports(members)
    if all(probe.state is not PortState.BLOCKED for probe in probes):
        return probes
    # A server that has stopped since the view was taken refuses connections too, which is not the firewall's fault.
    before, after = _identify_containers(view), _identify_containers(executor.view())
    unchanged = {address for address, container in before.items() if after.get(address) == container}
    return tuple(probe for probe in probes if {probe.source, probe.target} <= unchanged)


def probe_until_open(executor: Executor) -> tuple[PortProbe, ...]:
    """Repeat :func:`probe_members` for a while if a port is blocked, and return the last results.

    After a run, a server can be too busy to respond, because every restarted client downloads its database.
    """
    probes: tuple[PortProbe, ...] = ()

    def are_open() -> bool:
        nonlocal probes
        probes = probe_members(executor, executor.view())
        return all(probe.state is not PortState.BLOCKED for probe in probes)

    with suppress(WaitTimeout):
        executor.wait(are_open, _RETRY_SECONDS, "the members' client ports to accept connections")
    return probes


def add_port_probes(executor: Executor, view: ClusterView) -> ClusterView:
    """Return ``view`` with the results of :func:`probe_members`, which the diagnosis reports."""
    return replace(view, port_probes=probe_members(executor, view))


def _identify_containers(view: ClusterView) -> dict[str, tuple[str, int]]:
    """Map the address of each member that responds to the name and the restart count of its pod."""
    failed = {report.node for report in view.reports if report.status is None}
    pods = (view.central_pod(report.node) for report in view.reports if report.node not in failed)
    return {pod.address: (pod.name, pod.restarts) for pod in pods if pod is not None and pod.address is not None}
