"""The properties of the members and workloads that a procedure leaves behind."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from harness.cluster import CENTRAL, DATABASES
from harness.cluster.addresses import host_of, split_list
from harness.cluster.ovs_restart.deferred_lists import can_defer, find_deferred
from harness.cluster.problem_tags import ProblemKind, SetBy, ValueMismatch
from harness.cluster.runs.symptom import with_symptom
from harness.cluster.saved_fields import has_temporary_min_ready, original_min_ready_seconds
from harness.cluster.unqueried import find_unqueried_voters
from harness.invariants.base import EndState, Grade, Invariant
from harness.util.tagged_text import tag


def _tag_mismatch(text: str, subject: str, observed: Collection[str], expected: Collection[str]) -> str:
    """Return the violation message ``text`` with a :class:`ValueMismatch` attached as machine-readable metadata.

    The metadata holds the addresses that are in only one of ``observed`` and ``expected``. An empty address, from a pod
    that has none yet, is ignored. The symptom names ``subject``, and says whether addresses are missing or unexpected.
    """
    missing, unexpected = {*expected} - {*observed}, {*observed} - {*expected}
    text = with_symptom(text, f"{subject}: {len(missing)} missing, {len(unexpected)} unexpected")
    return tag(text, ValueMismatch(frozenset(host for host in missing | unexpected if host)))


class SameMembers(Invariant):
    id = "P8"
    statement = "Every member of nb and sb has exactly the expected addresses in its configuration, each listed once."
    source = "ovn-kubernetes #1717; kube-ovn #7112"
    grade = Grade.ORDER

    def at_end(self, end: EndState) -> Iterable[str]:
        expected = sorted(end.expected)
        for database in DATABASES:
            statuses = {host_of(status.address): status for _, status in end.view.statuses(database)}
            for host in expected:
                if (status := statuses.get(host)) is None:
                    text = f"{database} server at {host} is not responding"
                    if host in find_unqueried_voters(end.view, database):
                        text = f"{database} server at {host} still votes, but cannot be queried; check its kubelet"
                    yield with_symptom(text, "unresponsive", host)
                    continue
                if (configured := sorted(host_of(server.address) for server in status.servers)) != expected:
                    text = (
                        f"{database} server at {host} has members {','.join(configured)}, expected {','.join(expected)}"
                    )
                    if set(expected) <= set(configured):
                        text = tag(text, SetBy("kick", database))
                    yield _tag_mismatch(text, "members", [host, *configured], expected)
                if not status.is_member:
                    text = f"{database} server at {host} is not a member (status: {status.status})"
                    yield with_symptom(text, f"status {status.status}", host)


class AddressAgreement(Invariant):
    """Checks each workload's address list, and the list with which each of its running pods was created.

    Pods on unreachable nodes are skipped, because they cannot be restarted.
    """

    id = "P9"
    statement = (
        "NODE_IPS and OVN_DB_IPS (in workloads and running pods), the labeled nodes and the Ready ovn-central pods "
        "all match the expected members. ovn-central has one replica per member. A DaemonSet whose update is deferred "
        "on purpose lists a member of every quorum."
    )
    source = "kube-ovn #6721, #6815"
    grade = Grade.ORDER

    def at_end(self, end: EndState) -> Iterable[str]:
        expected = sorted(end.expected)
        return [*self._check_address_lists(end, expected), *self._check_placement(end, expected)]

    def _check_address_lists(self, end: EndState, expected: list[str]) -> list[str]:
        """Check NODE_IPS and OVN_DB_IPS in each workload and in its running pods."""
        problems = []
        expected_text = ",".join(expected)
        reachable = {node.name for node in end.view.nodes if node.ready}
        for workload in end.view.workloads:
            if self._may_stay_outdated(end, workload.name) and can_defer(end.view, workload, expected):
                continue
            variable = "NODE_IPS" if workload.name == CENTRAL else "OVN_DB_IPS"
            running = [pod for pod in end.view.pods_of(workload.app) if pod.active and pod.node in reachable]
            outdated = [
                pod.name for pod in running if variable in pod.env and sorted(split_list(pod.env[variable])) != expected
            ]
            listed = sorted(split_list(workload.env.get(variable, "")))
            if variable in workload.env and listed != expected:
                text = f"{workload.ref} has {variable} {','.join(listed)}, expected {expected_text}"
                text = _tag_mismatch(text, workload.ref, listed, expected)
                problems.append(tag(text, SetBy("set_env", workload.name)))
            elif outdated:
                text = f"{workload.ref} has pods with outdated {variable} ({len(outdated)}, including {outdated[0]})"
                problems.append(
                    tag(with_symptom(text, f"{workload.ref}: outdated pods"), SetBy("delete_pods", workload.app))
                )
        return problems

    def _may_stay_outdated(self, end: EndState, name: str) -> bool:
        """Return whether this procedure defers the update, or an earlier one did and the members are unchanged.

        A procedure that merely forgets the update must fail, because repeating it would disconnect every node.
        """
        if end.defers_ovs_restart:
            return True
        if end.before is None or set(end.before.node_ips) != end.expected:
            return False
        return any(workload.name == name for workload in find_deferred(end.before))

    def _check_placement(self, end: EndState, expected: list[str]) -> list[str]:
        """Check the labeled nodes, the Ready ovn-central pods and the replica count."""
        problems = []
        expected_text = ",".join(expected)
        labelled = sorted(node.address for node in end.view.labelled())
        if labelled != expected:
            text = f"the labeled nodes are {','.join(labelled)}, expected {expected_text}"
            wrong_node = end.view.name_at(min({*labelled} ^ {*expected}, default=""))
            problems.append(tag(_tag_mismatch(text, "labels", labelled, expected), SetBy("label_node", wrong_node)))
        pods = [p for p in end.view.pods_of(CENTRAL) if not p.terminating and p.phase in ("Running", "Pending")]
        ready = sorted(pod.address or "" for pod in pods if pod.ready)
        if ready != expected:
            text = f"Ready ovn-central pods are at {','.join(ready)}, expected {expected_text}"
            problems.append(_tag_mismatch(text, "Ready pods", ready, expected))
        central = end.view.workload(CENTRAL)
        if central is not None and central.replicas != len(expected):
            text = f"{central.ref} has {central.replicas} replicas, expected {len(expected)}"
            text = with_symptom(text, f"replicas: {central.replicas - len(expected):+}")
            problems.append(tag(text, ValueMismatch(), SetBy("scale", CENTRAL)))
        return problems


class RolloutRestored(Invariant):
    """Detects a rollout that was left paused, which no other property would notice.

    A rollout that was already paused before the run is exempt. The exception is a rollout that also had ovnswap's
    minReadySeconds, because an interrupted run paused it, and this run must resume it.
    """

    id = "P13"
    statement = "At the end, no workload is left paused, and each has its original minReadySeconds."
    source = "Kubernetes: a paused Deployment does not roll out template changes"
    grade = Grade.ORDER

    def at_end(self, end: EndState) -> Iterable[str]:
        problems = []
        for workload in end.view.workloads:
            before = end.before.workload(workload.name) if end.before is not None else None
            if workload.paused and (before is None or not before.paused or has_temporary_min_ready(before)):
                text = with_symptom(f"{workload.ref} was left paused", f"{workload.ref}: paused")
                problems.append(tag(text, ProblemKind.LEFT_PAUSED, SetBy("pause", workload.name)))
            if before is None or workload.min_ready_seconds == original_min_ready_seconds(before):
                continue
            if workload.min_ready_seconds != before.min_ready_seconds:
                previous = f"originally {before.min_ready_seconds}"
                text = f"{workload.ref} was left with minReadySeconds {workload.min_ready_seconds} ({previous})"
                text = with_symptom(text, f"{workload.ref}: minReadySeconds")
                problems.append(tag(text, SetBy("patch_rollout", workload.name)))
        return problems
