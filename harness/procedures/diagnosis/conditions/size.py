"""Conditions for databases that have outgrown the election timer, a probe's time limit or the memory limit."""

import json
import math
from collections.abc import Iterator, Mapping

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health, installers, northd, saved_fields
from harness.cluster.costs import (
    expected_download_seconds,
    expected_pause,
    expected_start_seconds,
    next_timer_ms,
    peak_memory_mib,
    saved_timer_ms,
    suggested_probe_ms,
    suggested_timer_ms,
)
from harness.cluster.liveness_probe import get_default_probe
from harness.cluster.preflight import Check
from harness.cluster.sizes import MIB, database_sizes
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.steps import command_lines

MEMORY_MARGIN = 1.5
"""The suggested memory limit, as a multiple of the expected peak."""
START_MARGIN = 2
"""The time that the liveness probe must allow, as a multiple of the expected start. Other hardware can be that slow."""
SUGGESTED_PROBE_MS = 180_000
"""The probe interval that Kube-OVN uses for the servers, and that v1.12.0 used for ovn-northd."""


@condition("election-timer-too-short", blocks_plans=False)
def detect_short_election_timer(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn if a leader is expected to send no heartbeats for longer than its database's election timer."""
    if (sizes := database_sizes(view)) is None:
        return
    for database in DATABASES:
        leader, target_ms = view.leader(database), suggested_timer_ms(view, database)
        if leader is None or target_ms is None:
            continue
        node, timer_ms, pause = leader[0], leader[1].election_timer, expected_pause(view, database)
        yield Observation(
            f"with a file of {sizes.of(database)} MiB, the leader of {database} is expected to pause for "
            f"{pause:.1f} s, but the election timer is {timer_ms / 1000:g} s",
            "each restarted pod downloads the database from the leader, which then misses its heartbeats; the "
            "resulting elections stall writes; ovnswap apply raises the timer temporarily, but plan.sh does not",
            f"raise the timer to {target_ms / 1000:g} s; a failed leader is then replaced only after that time",
            commands=tuple(_set_timer(view, database, node, timer_ms, target_ms)),
            evidence=(f"the size of {database.file}, and the status of {database} on {node}",),
            databases=(database.value,),
        )


@condition("election-timer-overridden", blocks_plans=False)
def detect_overridden_election_timer(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn if a run has raised an election timer and has not restored it yet."""
    for database in DATABASES:
        leader, saved_ms = view.leader(database), saved_timer_ms(view, database)
        if leader is None or saved_ms is None:
            continue
        node, timer_ms = leader[0], leader[1].election_timer
        annotation = saved_fields.ANNOTATIONS_BY_FIELD[saved_fields.ELECTION_TIMERS[database]]
        kubectl = f"kubectl annotate deployment/{CENTRAL} {advice_commands.kubectl_with_namespace(view)}"
        yield Observation(
            f"a run has changed the election timer of {database} from {saved_ms / 1000:g} s to {timer_ms / 1000:g} s",
            "a failed leader is replaced later until the timer is restored",
            "ovnswap restores the timer when the run ends, or after resume or abort; otherwise restore it manually",
            commands=(*_set_timer(view, database, node, timer_ms, saved_ms), f"{kubectl} {annotation}-"),
            evidence=(f"the annotation {annotation} of {CENTRAL}",),
            databases=(database.value,),
        )


def _set_timer(view: ClusterView, database: Database, leader: str, timer_ms: int, target_ms: int) -> Iterator[str]:
    """Yield the commands that change the election timer from ``timer_ms`` to ``target_ms``."""
    while timer_ms not in (0, target_ms):
        timer_ms = next_timer_ms(timer_ms, target_ms)
        command = f"ovn-appctl -t {database.control} cluster/change-election-timer {database.schema} {timer_ms}"
        yield advice_commands.in_pod(view, leader, command)


@condition("memory-limit-too-low", blocks_plans=False)
def detect_low_memory_limit(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn if an ovn-central container is expected to need more memory than its limit."""
    sizes, limit = database_sizes(view), view.memory_limit
    if sizes is None or limit is None or (peak_mib := peak_memory_mib(sizes, view.versions.kube_ovn)) * MIB <= limit:
        return
    target = f"{math.ceil(peak_mib * MEMORY_MARGIN / 1024)}Gi"
    todo = f"raise the limit to {target}; {_describe_restart(view)}"
    helm_advice = installers.describe_helm_value(installers.MEMORY_LIMIT_VALUE, target)
    yield Observation(
        f"with {sizes}, {CENTRAL} is expected to need {peak_mib} MiB of memory, but its limit is {limit // MIB} MiB",
        "the kernel may kill the leader while a restarted pod downloads the databases",
        f"{todo}. Also raise it in your manifests. With Helm, {helm_advice}",
        commands=_patch_container(view, {"resources": {"limits": {"memory": target}}}),
        evidence=(f"the sizes of the database files, and resources.limits.memory of the {CENTRAL} pods",),
    )


@condition("liveness-probe-too-short", blocks_plans=False)
def detect_short_liveness_probe(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn if the kubelet may restart a container before it has loaded the databases or has joined."""
    sizes, central = database_sizes(view), view.workload(CENTRAL)
    if sizes is None or central is None:
        return
    if central.settings is not None and central.settings.shows_probes:
        probe, basis = central.settings.liveness_probe, ""
    else:
        probe, basis = get_default_probe(view.versions.kube_ovn), " if the probe has the chart's settings"
    seconds = expected_start_seconds(view, sizes)
    if probe is None or seconds * START_MARGIN <= probe.deadline:
        return
    # Twice the required time leaves room for the databases to grow.
    threshold = math.ceil(2 * seconds * START_MARGIN / probe.period) + 1
    yield Observation(
        f"with {sizes}, a pod is expected to need {seconds:.0f} s to start or join, or twice as long on slower "
        f"hardware, but the kubelet restarts it after {probe.deadline} s{basis}",
        "a container that is restarted begins again, so it may never become Ready",
        f"raise the failureThreshold of the {probe.field} to {threshold}; {_describe_restart(view)}. The charts have "
        "no value for it, so repeat this after each upgrade",
        commands=_patch_container(view, {probe.field: {"failureThreshold": threshold}}),
        evidence=(f"the sizes of the database files, and the {probe.field} of {CENTRAL}",),
    )


def _describe_restart(view: ClusterView) -> str:
    text = f"this restarts every {CENTRAL} pod"
    if not _can_restart_pods(view):
        text += ", so wait until the cluster has at least three members and all are healthy"
    return text


def _can_restart_pods(view: ClusterView) -> bool:
    """Return whether a rolling restart of ovn-central would start now and keep quorum."""
    central = view.workload(CENTRAL)
    if central is None or central.paused or health.all_problems(view):
        return False
    return central.updated == central.ready == central.replicas == len(health.all_member_hosts(view)) >= 3


def _patch_container(view: ClusterView, fields: Mapping[str, object]) -> tuple[str, ...]:
    """Return the commands that set ``fields`` in ovn-central's container, or none if the restarts are not safe."""
    if not _can_restart_pods(view):
        return ()
    container = {"name": CENTRAL, **fields}
    patch = json.dumps({"spec": {"template": {"spec": {"containers": [container]}}}}, separators=(",", ":"))
    return (
        f"kubectl patch deployment/{CENTRAL} {advice_commands.kubectl_with_namespace(view)} -p '{patch}'",
        command_lines.rollout_command(view, "status", CENTRAL),
    )


@condition("northd-probe-too-short", blocks_plans=False)
def detect_short_northd_probe(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn if ovn-northd is expected to disconnect before the leader has replied to its initial download."""
    sizes, leader = database_sizes(view), view.leader(Database.NB)
    if sizes is None or leader is None or (suggested_ms := suggested_probe_ms(view)) is None:
        return
    interval_ms, seconds = northd.get_probe_interval(view), expected_download_seconds(view)
    database = max(DATABASES, key=sizes.of)
    target_ms = max(SUGGESTED_PROBE_MS, suggested_ms)
    basis = " if its probe interval has the default value" if view.northd_probe_ms is None else ""
    command = f"ovn-nbctl --no-leader-only set {northd.PROBE_INTERVAL_OPTION}={target_ms}"
    helm_advice = installers.describe_helm_value(installers.NORTHD_PROBE_INTERVAL_VALUE, target_ms)
    yield Observation(
        f"with a file of {sizes.of(database)} MiB, the leader of {database} is expected to need {seconds:.1f} s to "
        f"reply to a new ovn-northd, which disconnects after {2 * interval_ms / 1000:g} s{basis}",
        "after a pod restart, ovn-northd can retry forever and keep the leader busy, so that changes do not reach sb; "
        "ovnswap apply raises the interval temporarily, but plan.sh does not",
        f"raise the probe interval in nb, which restarts nothing; also set OVN_NORTHD_PROBE_INTERVAL to {target_ms} "
        f"in your manifests, or a restart of the whole cluster reverts it. With Helm, {helm_advice}",
        commands=(advice_commands.in_pod(view, leader[0], command),),
        evidence=(f"the size of {database.file}, and options:northd_probe_interval in NB_Global",),
    )


def detect_warnings(view: ClusterView) -> list[Check]:
    """Return this module's warnings, which are also shown among a plan's preflight checks."""
    conditions = (
        detect_short_northd_probe,
        detect_low_memory_limit,
        detect_short_election_timer,
        detect_short_liveness_probe,
    )
    return [check for warning in conditions for check in warning.detect(view)]
