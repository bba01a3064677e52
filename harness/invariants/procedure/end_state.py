"""The properties of the members and workloads that a procedure leaves behind."""

from collections.abc import Collection, Iterable
from typing import override

from harness.cluster import CENTRAL, DATABASES
from harness.cluster.addresses import host_of, split_list
from harness.cluster.client_lists import can_defer, find_deferred
from harness.cluster.failed_queries import find_unqueried_voters
from harness.cluster.problems import Symptom
from harness.cluster.saved_fields import has_temporary_min_ready, original_min_ready_seconds
from harness.invariants.base import EndState, Grade, Invariant, SetBy, Violation


def _describe_mismatch(
    invariant: str,
    text: str,
    *,
    subject: str,
    observed: Collection[str],
    expected: Collection[str],
    set_by: SetBy | None = None,
) -> Violation:
    """Return the violation for a list of addresses that differs from the expected one.

    The symptom names ``subject``, and says whether addresses are missing or unexpected. An empty address, from a pod
    that has none yet, is not a mismatched host.
    """
    missing, unexpected = {*expected} - {*observed}, {*observed} - {*expected}
    symptom = Symptom(f"{subject}: {len(missing)} missing, {len(unexpected)} unexpected")
    hosts = frozenset(host for host in missing | unexpected if host)
    return Violation(invariant, text, symptom=symptom, set_by=set_by, mismatched_hosts=hosts)


class SameMembers(Invariant):
    id = "P8"
    statement = "Every member of nb and sb has exactly the expected addresses in its configuration, each listed once."
    source = "ovn-kubernetes #1717; kube-ovn #7112"
    grade = Grade.ORDER

    @override
    def at_end(self, end: EndState) -> Iterable[Violation]:
        expected = sorted(end.expected)
        for database in DATABASES:
            statuses = {host_of(status.address): status for _, status in end.view.statuses(database)}
            for host in expected:
                if (status := statuses.get(host)) is None:
                    text = f"{database} server at {host} is not responding"
                    if host in find_unqueried_voters(end.view, database):
                        text = f"{database} server at {host} still votes, but cannot be queried; check its kubelet"
                    yield Violation(self.id, text, symptom=Symptom.on("unresponsive", host))
                    continue
                if (configured := sorted(host_of(server.address) for server in status.servers)) != expected:
                    text = (
                        f"{database} server at {host} has members {','.join(configured)}, expected {','.join(expected)}"
                    )
                    kick = SetBy("kick", database) if set(expected) <= set(configured) else None
                    yield _describe_mismatch(
                        self.id, text, subject="members", observed=[host, *configured], expected=expected, set_by=kick
                    )
                if not status.is_member:
                    text = f"{database} server at {host} is not a member (status: {status.status})"
                    yield Violation(self.id, text, symptom=Symptom.on(f"status {status.status}", host))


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

    @override
    def at_end(self, end: EndState) -> Iterable[Violation]:
        expected = sorted(end.expected)
        return [*self._check_address_lists(end, expected), *self._check_placement(end, expected)]

    def _check_address_lists(self, end: EndState, expected: list[str]) -> list[Violation]:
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
                set_by = SetBy("set_env", workload.name)
                problems.append(
                    _describe_mismatch(
                        self.id, text, subject=workload.ref, observed=listed, expected=expected, set_by=set_by
                    )
                )
            elif outdated:
                text = f"{workload.ref} has pods with outdated {variable} ({len(outdated)}, including {outdated[0]})"
                symptom = Symptom(f"{workload.ref}: outdated pods")
                problems.append(Violation(self.id, text, symptom=symptom, set_by=SetBy("delete_pods", workload.app)))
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

    def _check_placement(self, end: EndState, expected: list[str]) -> list[Violation]:
        """Check the labeled nodes, the Ready ovn-central pods and the replica count."""
        problems = []
        expected_text = ",".join(expected)
        labelled = sorted(node.address for node in end.view.labelled())
        if labelled != expected:
            text = f"the labeled nodes are {','.join(labelled)}, expected {expected_text}"
            wrong_node = end.view.name_at(min({*labelled} ^ {*expected}, default=""))
            set_by = SetBy("label_node", wrong_node)
            problems.append(
                _describe_mismatch(self.id, text, subject="labels", observed=labelled, expected=expected, set_by=set_by)
            )
        pods = [p for p in end.view.pods_of(CENTRAL) if not p.terminating and p.phase in ("Running", "Pending")]
        ready = sorted(pod.address or "" for pod in pods if pod.ready)
        if ready != expected:
            text = f"Ready ovn-central pods are at {','.join(ready)}, expected {expected_text}"
            problems.append(_describe_mismatch(self.id, text, subject="Ready pods", observed=ready, expected=expected))
        central = end.view.workload(CENTRAL)
        if central is not None and central.replicas != len(expected):
            text = f"{central.ref} has {central.replicas} replicas, expected {len(expected)}"
            symptom = Symptom(f"replicas: {central.replicas - len(expected):+}")
            problems.append(Violation(self.id, text, symptom=symptom, set_by=SetBy("scale", CENTRAL)))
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

    @override
    def at_end(self, end: EndState) -> Iterable[Violation]:
        problems = []
        for workload in end.view.workloads:
            before = end.before.workload(workload.name) if end.before is not None else None
            if workload.paused and (before is None or not before.paused or has_temporary_min_ready(before)):
                text, symptom = f"{workload.ref} was left paused", Symptom(f"{workload.ref}: paused")
                problems.append(Violation(self.id, text, symptom=symptom, set_by=SetBy("pause", workload.name)))
            if before is None or workload.min_ready_seconds == original_min_ready_seconds(before):
                continue
            if workload.min_ready_seconds != before.min_ready_seconds:
                previous = f"originally {before.min_ready_seconds}"
                text = f"{workload.ref} was left with minReadySeconds {workload.min_ready_seconds} ({previous})"
                symptom = Symptom(f"{workload.ref}: minReadySeconds")
                problems.append(Violation(self.id, text, symptom=symptom, set_by=SetBy("patch_rollout", workload.name)))
        return problems
