"""Procedures with a safe order of steps and no code for resuming, as authors write them at first."""

from harness import ClusterView, Plan
from harness.cluster import DATABASES
from harness.procedures import steps
from harness.procedures.plan import Target
from harness.procedures.planning import lookup
from harness.procedures.steps import CENTRAL, CONTROLLER, Step


def remove(view: ClusterView, name: str) -> Plan:
    old = lookup.to_target(lookup.find_old_node(view, name))
    final = tuple(address for address in view.node_ips if address != old.address)
    return Plan("", "remove", old, None, (*_start(), *_shrink(view, old, final), *_finish(final)))


def add(view: ClusterView, name: str) -> Plan:
    new = lookup.to_target(lookup.find_node(view, name))
    final = (*(address for address in view.node_ips if address != new.address), new.address)
    return Plan("", "add", None, new, (*_start(), *_grow(view, new, final), *_finish(final)))


def replace_shrinking(view: ClusterView, old_name: str, new_name: str) -> Plan:
    old, new, staying = _find_targets(view, old_name, new_name)
    final = (*staying, new.address)
    change = (*_shrink(view, old, staying), *_grow(view, new, final))
    return Plan("", "replace", old, new, (*_start(), *change, *_finish(final)))


def _find_targets(view: ClusterView, old_name: str, new_name: str) -> tuple[Target, Target, tuple[str, ...]]:
    old = lookup.to_target(lookup.find_old_node(view, old_name))
    new = lookup.to_target(lookup.find_node(view, new_name))
    return old, new, tuple(address for address in view.node_ips if address not in (old.address, new.address))


def _start() -> list[Step]:
    backups = [steps.Backup(database) for database in DATABASES]
    return [steps.AwaitInOrder(), *backups, steps.SetMinReadySeconds(CENTRAL, 30), steps.PauseRollout(CENTRAL)]


def _shrink(view: ClusterView, old: Target, final: tuple[str, ...]) -> list[Step]:
    total = len(final) + 1
    return [
        steps.KeepPodForLast(old.node),
        steps.Unlabel(old.node, view.label[0]),
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", final),
        *(steps.RollNextPod(number, total) for number in range(1, total + 1)),
        *(steps.Remove(database, old.address) for database in DATABASES),
        steps.ScaleIn(CENTRAL, len(final)),
        steps.ClearFiles(old.node, old.address, view.directory),
    ]


def _grow(view: ClusterView, new: Target, final: tuple[str, ...]) -> list[Step]:
    return [
        steps.ClearFiles(new.node, new.address, view.directory),
        steps.Label(new.node, *view.label),
        steps.Scale(CENTRAL, len(final)),
        steps.AwaitPodOn(new.node),
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", final),
        steps.SetEnv("Deployment", CONTROLLER, "OVN_DB_IPS", final),
        steps.AwaitClients(CONTROLLER),
        *(steps.RollNextPod(number, len(final)) for number in range(1, len(final) + 1)),
    ]


def _finish(final: tuple[str, ...]) -> list[Step]:
    return [
        steps.ResumeRollout(CENTRAL),
        steps.SetMinReadySeconds(CENTRAL, 0),
        steps.RolloutStatus("Deployment", CENTRAL),
        steps.SetEnv("Deployment", CONTROLLER, "OVN_DB_IPS", final),
        steps.AwaitClients(CONTROLLER),
        steps.SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", final),
        steps.RestartOutdated("ovs-ovn"),
        steps.ConfirmEnd(final),
    ]
