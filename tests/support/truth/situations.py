"""Generate situations: random clusters that are healthy, have a problem, or are in the middle of a change."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from ci.pinned import FAULTS_OF_0_6
from ci.searches.state import SearchCase
from harness.cluster import DATABASES, ClusterView, Database, Versions, health
from harness.cluster.addresses import host_of, split_list
from harness.cluster.faults import FAULT_PROPERTIES, Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import OvnswapError, WaitTimeout
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.faults.catalogue import FAULTS, get_fault
from harness.runner import Runner
from harness.tape import Tape
from tests.support.truth.address_lists import is_acceptable_list
from tests.support.truth.conditions import (
    BAD_RELEASES,
    CONDITIONS,
    ClusterProblem,
    evidence_sets,
    is_partitioned,
    members,
    node_identifiers,
    spares,
)
from tests.support.truth.lab import Lab
from tests.support.truth.random_choices import RandomChoices

KUBERNETES = tuple((1, minor) for minor in range(20, 37))
KUBE_OVN = ("v1.11.17", "v1.12.28", "v1.13.15", "v1.14.20", "v1.14.25", "v1.15.24", "v1.16.4")
OVS = ("2.17", "3.1", "3.3.1", "3.5", "newest")
INSTALLATIONS: tuple[dict[str, Any], ...] = (
    {},
    {},
    {},
    {},
    {
        "namespace": "cozy-kubeovn",
        "label": ("cluster.example/ovn", ""),
        "directory": "/var/lib/ovn",
    },
    {"namespace": "network", "label": ("example.com/ovn", "yes"), "directory": "/data/ovn"},
)
AGES = (9 * 3600.0, 3 * 86400.0, 40 * 86400.0, 400 * 86400.0)
NAMES: tuple[Callable[[int], str], ...] = (
    lambda i: f"master{i}",
    lambda i: f"kube-ovn-control-plane{i if i > 1 else ''}",
    lambda i: f"ip-10-20-0-{i}.eu-central-1.compute.internal",
    lambda i: f"{'abcdefgh'[i - 1]}-rack{(i * 7) % 5}.dc2.example.net",
)
KINDS = (
    *("healthy", "healthy", "in the middle of a procedure", "after a fault", "after a fault"),
    "release with a known fault",
    *CONDITIONS,
)


@dataclass(frozen=True)
class Output:
    """The output of one command. ``shows`` lists the kinds of output that it contains, as in ``shown_by``."""

    command: str
    text: str
    shows: frozenset[str]


@dataclass(frozen=True)
class Capture:
    """The outputs captured at simulated time ``at``."""

    at: float
    outputs: tuple[Output, ...]


@dataclass(frozen=True)
class Situation:
    """A cluster in a known state.

    Attributes:
        kind: One of :data:`KINDS`, or ``healthy again`` after a temporary outage.
        wrong: All problems that the cluster has.
        own: The nodes of an interrupted change, which a new plan may complete.
    """

    number: int
    kind: str
    lab: Lab
    wrong: tuple[ClusterProblem, ...]
    draw: RandomChoices
    own: tuple[str, ...] = ()
    earlier: tuple[Capture, ...] = ()
    """At most one capture from an earlier time."""


def cluster(number: int, draw: RandomChoices, releases: tuple[str, ...] = KUBE_OVN) -> Lab:
    """Return a healthy cluster with a random configuration."""
    count = draw.choice("members", (3, 3, 3, 3, 3, 5, 5, 4, 2, 1))
    extra = draw.choice("spares", (0, 1, 1, 2))
    node_name, net = draw.choice("names", NAMES), draw.choice("net", ("172.18.0", "10.20.1", "192.168.122"))
    first = draw.number("first address", 3, 40)
    order = draw.sample("order", range(count), count) if draw.percent("other order", 40) else range(count)
    nodes = [(node_name(i + 1), f"{net}.{first + i * 3}") for i in (*order, *range(count, count + extra))]
    spec = ClusterSpec(
        members=count,
        spares=extra,
        versions=Versions(
            draw.choice("kubernetes", KUBERNETES), draw.choice("kube-ovn", releases), draw.choice("ovs", OVS)
        ),
        placement=draw.choice("placement", ("selector", "affinity")),
        nodes=tuple(nodes),
        **draw.choice("installation", INSTALLATIONS),
    )
    return Lab(spec, Tape(seed=number), draw.choice("age", AGES))


EARLIER_CAPTURE_SEED = 10**9
"""The seed offset for the earlier capture, which keeps its random choices independent of the others."""


def situation(
    number: int,
    kind: str = "",
    capture: Callable[[Lab, RandomChoices], Capture] | None = None,
    *,
    search: SearchCase | None = None,
) -> Situation:
    """Return the situation for the seed ``number``. ``kind`` overrides the randomly selected kind.

    If ``capture`` is given, some situations use it for an earlier capture, before the fault or during a temporary
    outage. With ``search``, the choices are part of its state.
    """
    draw = RandomChoices(number, search)
    first = RandomChoices(EARLIER_CAPTURE_SEED + number, search, prefix="earlier ")
    if capture is None or not first.percent("looked before", 35):
        return _create_situation(number, kind, draw, before=lambda lab: None)
    captures: list[Capture] = []

    def before(lab: Lab) -> None:
        captures.append(capture(lab, first))
        lab.sleep(first.number("until the next look", 5, 600))

    result = _create_situation(number, kind, draw, before=before)
    if result.kind == "healthy" and not result.wrong and first.percent("something is over", 60):
        captures = [_capture_during_outage(result.lab, first, capture)]
        result = replace(result, kind="healthy again", wrong=current_problems(result.lab))
    return replace(result, earlier=tuple(captures))


def _capture_during_outage(lab: Lab, draw: RandomChoices, capture: Callable[[Lab, RandomChoices], Capture]) -> Capture:
    """Capture output during a temporary outage of one member. The outage has ended when this returns."""
    away = draw.choice("away by", (FaultKind.NODE_DOWN, FaultKind.PARTITION, FaultKind.PAUSE, FaultKind.NB_CUT))
    nodes = (draw.choice("away", members(lab)),)
    lab.inject(Fault(away, nodes))
    lab.sleep(draw.choice("away for", (8.0, 20.0, 90.0, 400.0)))
    outputs = capture(lab, draw)
    ended_by = FAULT_PROPERTIES[away].ended_by
    assert ended_by is not None
    lab.inject(Fault(ended_by, nodes))
    lab.sleep(200.0)
    return outputs


def _create_situation(number: int, kind: str, draw: RandomChoices, before: Callable[[Lab], None]) -> Situation:
    """Create the cluster, call ``before`` while it is healthy, then inject the problem."""
    # A given kind also consumes a choice, so that a seed selects the same cluster for every kind.
    kind = draw.choice("kind", [kind] * len(KINDS) if kind else KINDS)
    lab = cluster(number, draw, BAD_RELEASES if kind == "release with a known fault" else KUBE_OVN)
    lab.sleep(draw.number("runs", 20, 60))
    before(lab)
    if kind == "in the middle of a procedure":
        return _after_interrupted_change(number, lab, draw)
    if kind == "after a fault":
        return _after_random_fault(number, lab, draw)
    if kind not in CONDITIONS:
        return Situation(number, kind, lab, current_problems(lab), draw)
    problem = CONDITIONS[kind](lab, draw)
    if problem is None:  # The cluster is too small for this problem, or has recovered from it.
        return Situation(number, "after a fault" if lab.fired() else "healthy", lab, current_problems(lab), draw)
    return Situation(number, kind, lab, (problem, *current_problems(lab)), draw)


def _after_random_fault(number: int, lab: Lab, draw: RandomChoices) -> Situation:
    """Inject a random fault from the rehearsal catalog. It may still be active when this returns."""
    # A search stores the fault by name. A regression test has only a seed, whose meaning depends on the list.
    names = FAULTS_OF_0_6 if draw.search is None else tuple(FAULTS)
    fault = draw.choice(
        "trouble",
        [
            candidate
            for candidate in map(get_fault, names)
            if candidate.operator_fault is None and candidate.setup_fault is None
        ],
    )
    member_names = members(lab)
    nodes = draw.sample("victims", member_names, 2 if fault.name == "bridge" else 1)
    at, until = 0.0, draw.choice("time", (5.0, 20.0, 40.0, 130.0, 400.0))
    if fault.name != "bridge" or len(nodes) == 2:
        for after, kind in fault.faults:
            if after > until:
                break
            lab.sleep(after - at)
            at = after
            lab.inject(Fault(kind, tuple(nodes)))
    lab.sleep(until - at)
    # The effects may appear later. For example, the first node in NODE_IPS bootstraps a new cluster after a wipe.
    bootstraps = nodes[0] == member_names[0] and any(kind is FaultKind.WIPE for _, kind in fault.faults)
    full = any(kind is FaultKind.DISK_FULL for _, kind in fault.faults)
    lasting = ClusterProblem(
        "full disk" if full else "fault", node_identifiers(lab, *nodes), (), loses_writes=bootstraps
    )
    return Situation(number, "after a fault", lab, (lasting, *current_problems(lab)), draw)


def _after_interrupted_change(number: int, lab: Lab, draw: RandomChoices) -> Situation:
    """Start a random membership change and interrupt it after a random step."""
    member_names, free = members(lab), spares(lab)
    verb = draw.choice("unfinished", ("remove", "add", "replace") if free else ("remove",))
    node = free[0] if verb == "add" else draw.choice("node", member_names)
    request = PlanRequest("guarded", verb, node, free[0] if verb == "replace" else "", accept_stall=True)
    steps = draw.number("steps", 4, 22)

    class Enough(Exception):
        pass

    def watch(progress: object) -> None:
        if getattr(progress, "kind", "") in ("done", "skipped") and getattr(progress, "number", 0) >= steps:
            raise Enough

    with suppress(Enough, OvnswapError, WaitTimeout):
        Runner(lab, build_plan(request, lab.view(), lab.files), watch=watch).run()  # type: ignore[arg-type]
    lab.sleep(draw.choice("time", (5.0, 100.0)))
    own = tuple(name for name in (node, request.spare) if name)
    return Situation(
        number,
        "in the middle of a procedure",
        lab,
        (*interrupted_change_problems(lab, own), *current_problems(lab)),
        draw,
        own,
    )


def interrupted_change_problems(lab: Lab, own: tuple[str, ...]) -> tuple[ClusterProblem, ...]:
    """Return the problems that an interrupted change has left behind."""
    view = lab.view()
    listed = set(view.node_ips)
    configured = [set(health.member_hosts(view, database)) for database in DATABASES]
    labelled = {node.address for node in view.labelled()}
    clients = [(item.kind, split_list(item.env["OVN_DB_IPS"])) for item in view.workloads if "OVN_DB_IPS" in item.env]
    client_addresses = [set(value) for kind, value in clients if not is_acceptable_list(kind, value, listed)]
    central = view.workload("ovn-central")
    templates = {pod.template for pod in view.pods_of("ovn-central") if pod.active}
    if central is not None and (central.paused or len(templates) > 1):
        shown_by = evidence_sets("workloads", "pods") if len(templates) > 1 else evidence_sets("workloads")
        return (ClusterProblem("interrupted change", (), shown_by, nodes=own),)
    if len({frozenset(candidate) for candidate in (listed, labelled, *configured, *client_addresses)}) == 1:
        return ()
    only_labels = len({frozenset(candidate) for candidate in (listed, *configured, *client_addresses)}) == 1
    shown_by = evidence_sets("workloads labels leader" if only_labels else "workloads nodes nb-leader sb-leader")
    return (ClusterProblem("interrupted change", node_identifiers(lab, *own), shown_by, nodes=own),)


def status_of(view: ClusterView, database: Database, host: str) -> tuple[int, str] | None:
    """Return the term and the leader that the server at ``host`` reports."""
    return next(((s.term, s.leader) for _, s in view.statuses(database) if host_of(s.address) == host), None)


def current_problems(lab: Lab) -> tuple[ClusterProblem, ...]:
    """Return all current problems of servers and pods, according to the simulator."""
    problems: list[ClusterProblem] = []
    view = lab.view()
    if lab.versions.kube_ovn in BAD_RELEASES:
        problems.append(
            ClusterProblem("release with a known fault", (lab.versions.kube_ovn,), evidence_sets("workloads", "images"))
        )
    for database in DATABASES:
        running = {machine.address: (machine, server) for machine, server in lab.machines.servers(database)}
        pair = view.leader(database)
        leader_machine = lab.machines.find_by_name(pair[0]) if pair is not None else None
        if pair is None or leader_machine is None:
            problems.append(ClusterProblem("no leader", (), evidence_sets("follower")))
            continue
        for entry in pair[1].servers:
            host = host_of(entry.address)
            machine, server = running.get(host, (None, None))
            node = view.node_at(host)
            identifiers = (host, entry.sid4, *((node.name,) if node is not None else ()))
            if (
                machine is None
                or server is None
                or server.paused
                or is_partitioned(lab, leader_machine, machine, database)
            ):
                is_noticed = (entry.last_msg_ms or 0) > pair[1].election_timer / 2
                shown_by = evidence_sets(f"{database}-leader") if is_noticed else ()
                problems.append(ClusterProblem("unresponsive server", identifiers, shown_by, nodes=identifiers[2:]))
            elif (entry.last_msg_ms or 0) > pair[1].election_timer / 2:  # It has recovered, so a finding is optional.
                problems.append(ClusterProblem("recently unresponsive server", identifiers, (), nodes=identifiers[2:]))
            elif entry.match_index is not None and pair[1].log_end - 1 - entry.match_index > health.MAX_LAG:
                problems.append(
                    ClusterProblem(
                        "server behind", identifiers, evidence_sets(f"{database}-leader"), nodes=identifiers[2:]
                    )
                )
            elif status_of(view, database, host) != (pair[1].term, pair[1].nickname) and not entry.is_self:
                problems.append(
                    ClusterProblem("server with outdated leader", identifiers, (), nodes=identifiers[2:])
                )  # This is transient.
        listed = {host_of(entry.address) for entry in pair[1].servers}
        for host in running.keys() - listed:
            identifiers = (host, *((node.name,) if (node := view.node_at(host)) is not None else ()))
            problems.append(ClusterProblem("server outside the cluster", identifiers, (), nodes=identifiers[1:]))
    for pod in view.pods_of("ovn-central"):
        if (pod.active and not pod.ready) or pod.terminating:
            identifiers = (pod.name, *node_identifiers(lab, *filter(None, [pod.node])))
            # No finding is required for a pod that is unscheduled or terminating, or while a database has no leader.
            # In those cases, the pod's state is only a symptom of another problem.
            led = all(view.leader(database) is not None for database in DATABASES)
            shown_by = evidence_sets("pods") if led and pod.node is not None and not pod.terminating else ()
            problems.append(ClusterProblem("pod not Ready", identifiers, shown_by))
    if len({pod.template for pod in view.pods_of("ovn-central") if pod.active}) > 1:
        problems.append(ClusterProblem("rollout in progress", ("rollout",), ()))
    return tuple(problems)
