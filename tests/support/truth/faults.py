"""Faults and operator mistakes that the advice tests inject before they run ``ovnswap status``."""

import random
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Any

from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.addresses import join_list
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.health import majority
from harness.errors import OvnswapError, WaitTimeout
from harness.procedures.request import PlanRequest, build_plan
from harness.runner import Runner
from tests.support.truth.environment import CliEnvironment

FaultInjector = Callable[[CliEnvironment, str, random.Random], str | None]
"""Injects a fault on a node. Returns a description, or None if the fault does not apply."""
FAULT_INJECTORS: dict[str, FaultInjector] = {}


def register_fault(name: str) -> Callable[[FaultInjector], FaultInjector]:
    def add(injector: FaultInjector) -> FaultInjector:
        FAULT_INJECTORS[name] = injector
        return injector

    return add


def inject(environment: CliEnvironment, kind: FaultKind, *nodes: str) -> None:
    database = {FaultKind.NB_DAMAGED: Database.NB, FaultKind.SB_DAMAGED: Database.SB}.get(kind)
    if database is not None and environment.deletes_damaged_files:
        for node in nodes:
            environment.lab.remove_directory(node, (database.file,))
    else:
        environment.lab.inject(Fault(kind, nodes))


@register_fault("lost")
def lost(environment: CliEnvironment, node: str, _rng: random.Random) -> str:
    inject(environment, FaultKind.NODE_DOWN, node)
    environment.lost_machines.add(node)
    environment.removable_members.add(node)
    return f"{node} is permanently lost"


@register_fault("off")
def off(environment: CliEnvironment, node: str, _rng: random.Random) -> str:
    inject(environment, FaultKind.NODE_DOWN, node)
    environment.powered_off.add(node)
    return f"{node} is temporarily powered off"


@register_fault("wiped")
def wiped(environment: CliEnvironment, node: str, _rng: random.Random) -> str:
    inject(environment, FaultKind.WIPE, node)
    inject(environment, FaultKind.CRASH, node)
    environment.removable_members.add(node)
    return f"the disk of {node} was wiped"


@register_fault("damaged")
def damaged(environment: CliEnvironment, node: str, rng: random.Random) -> str:
    kind = rng.choice((FaultKind.NB_DAMAGED, FaultKind.SB_DAMAGED))
    inject(environment, kind, node)
    inject(environment, FaultKind.CRASH, node)
    environment.removable_members.add(node)
    return f"{kind.value} on {node}"


@register_fault("left-files")
def left_files(environment: CliEnvironment, node: str, _rng: random.Random) -> str | None:
    """Remove the member manually, without clearing its database directory."""
    lab, view = environment.lab, environment.lab.view()
    old_node = view.node(node)
    if len(view.node_ips) < 3 or old_node is None or health.all_problems(view):
        return None
    remaining = [address for address in view.node_ips if address != old_node.address]
    lab.set_env("Deployment", CENTRAL, "NODE_IPS", join_list(remaining))
    lab.label_node(node, lab.label[0], None)
    lab.scale(CENTRAL, len(remaining))
    lab.sleep(150.0)
    _kick(environment, old_node.address, DATABASES)
    for workload in lab.view().workloads:
        if "OVN_DB_IPS" in workload.env:
            lab.set_env(workload.kind, workload.name, "OVN_DB_IPS", join_list(remaining))
    lab.sleep(60.0)
    environment.removable_members.add(node)
    return f"{node} was removed manually and still has its files"


def _kick(environment: CliEnvironment, address: str, databases: Any) -> None:
    for database in databases:
        for _ in range(20):
            pair = environment.lab.view().leader(database)
            if pair is None or pair[1].change_pending:
                environment.lab.sleep(5.0)
                continue
            entries = pair[1].entry_at(address)
            if not entries:
                break
            environment.lab.kick(database, pair[0], entries[0].sid4)
            environment.lab.sleep(5.0)


@register_fault("readdressed")
def readdressed(environment: CliEnvironment, node: str, _rng: random.Random) -> str | None:
    machine = environment.lab.machines.require_machine(node)
    if not machine.powered:
        return None
    address = machine.address.rpartition(".")
    environment.lab.readdress(node, f"{address[0]}.{int(address[2]) + 100}")
    return f"{node} has a new address"


@register_fault("half-kicked")
def half_kicked(environment: CliEnvironment, node: str, rng: random.Random) -> str | None:
    view, database = environment.lab.view(), rng.choice(DATABASES)
    victim = view.node(node)
    if victim is None or len(health.members(view, database)) < 2:
        return None
    _kick(environment, victim.address, (database,))
    return f"{node} was kicked from {database} only"


@register_fault("unlabelled")
def unlabelled(environment: CliEnvironment, node: str, _rng: random.Random) -> str:
    environment.lab.label_node(node, environment.lab.label[0], None)
    return f"the label was removed from {node}"


@register_fault("replicas")
def replicas(environment: CliEnvironment, _node: str, rng: random.Random) -> str:
    count = len(environment.lab.view().node_ips)
    new_count = max(1, count + rng.choice((-1, 1)))
    new_count = count + 1 if new_count == count else new_count
    environment.lab.scale(CENTRAL, new_count)
    return f"the replica count is {new_count} instead of {count}"


@register_fault("node-ips")
def node_ips(environment: CliEnvironment, node: str, rng: random.Random) -> str:
    listed = environment.lab.view().node_ips
    fewer = len(listed) > 1 and rng.random() < 0.5
    value = (
        [address for address in listed if address != environment.lab.machines.require_machine(node).address]
        if fewer
        else [*listed, "172.18.0.99"]
    )
    environment.lab.set_env("Deployment", CENTRAL, "NODE_IPS", join_list(value))
    return f"NODE_IPS lacks {node}" if fewer else "NODE_IPS lists the unused address 172.18.0.99"


@register_fault("db-ips")
def db_ips(environment: CliEnvironment, node: str, rng: random.Random) -> str:
    listed = environment.lab.view().node_ips
    kind, name = rng.choice((("Deployment", "kube-ovn-controller"), ("DaemonSet", "ovs-ovn")))
    fewer = len(listed) > 1 and rng.random() < 0.5
    value = (
        [address for address in listed if address != environment.lab.machines.require_machine(node).address]
        if fewer
        else [*listed, "172.18.0.99"]
    )
    environment.lab.set_env(kind, name, "OVN_DB_IPS", join_list(value))
    return f"OVN_DB_IPS of {name} {f'lacks {node}' if fewer else 'has 172.18.0.99'}"


def _random_request(environment: CliEnvironment, node: str, rng: random.Random) -> PlanRequest | None:
    free, member_names = environment.spares(), environment.members()
    verbs = ["remove"] * (len(member_names) > 1) + ["replace", "add"] * bool(free)
    if not verbs:
        return None
    verb = rng.choice(verbs)
    target = free[0] if verb == "add" else node
    environment.removable_members.add(target)
    return PlanRequest(
        "guarded", verb, target, free[0] if verb == "replace" else "", accept_stall=len(member_names) < 4
    )


@register_fault("half-run")
def interrupted_run(environment: CliEnvironment, node: str, rng: random.Random) -> str | None:
    """Start an ovnswap run and kill it at a random step."""
    request = _random_request(environment, node, rng)
    if request is None:
        return None
    step = rng.randint(4, 26)
    arguments = request.quoted_arguments.split()
    was_killed = environment.run_until_killed(step, "apply", *arguments)
    return f"`apply {' '.join(arguments)}` was killed at step {step}" if was_killed else None


@register_fault("half-page")
def interrupted_documented_procedure(environment: CliEnvironment, node: str, rng: random.Random) -> str | None:
    """Run only the first steps of the procedure from the Kube-OVN documentation."""
    request = _random_request(environment, node, rng)
    if request is None:
        return None
    lab, request, steps = (
        environment.lab,
        replace(request, procedure="documented", accept_stall=False),
        rng.randint(1, 9),
    )

    class Enough(Exception):
        pass

    done: list[str] = []

    def watch(progress: Any) -> None:
        if progress.kind in ("done", "skipped") and not progress.step.read_only:
            done.append(progress.step.title)
            if len(done) >= steps:
                raise Enough

    with suppress(Enough, OvnswapError, WaitTimeout):
        Runner(lab, build_plan(request, lab.view(), lab.files), watch=watch).run()
    return f"the documented procedure to {request.description} stopped after `{done[-1]}`" if done else None


@register_fault("cordoned")
def cordoned(environment: CliEnvironment, node: str, _rng: random.Random) -> str:
    environment.lab.cordon(node, True)
    return f"{node} is cordoned"


@register_fault("no-majority")
def quorum_lost(environment: CliEnvironment, node: str, rng: random.Random) -> str | None:
    member_names = environment.members()
    if len(member_names) < 2:
        return None
    count = len(member_names) - majority(len(member_names)) + 1
    others = [name for name in member_names if name != node]
    chosen = [node, *others][:count]
    if rng.random() < 0.5:
        for name in chosen:
            lost(environment, name, rng)
        return f"{', '.join(chosen)} are permanently lost"
    for name in chosen:
        inject(environment, FaultKind.WIPE, name)
    for name in chosen:
        inject(environment, FaultKind.CRASH, name)
        environment.removable_members.add(name)
    return f"the disks of {', '.join(chosen)} were wiped at the same time"


@register_fault("scaled")
def scaled(environment: CliEnvironment, _node: str, _rng: random.Random) -> str:
    environment.lab.scale(CENTRAL, 0)
    return "ovn-central is scaled to 0"
