"""Conditions for values that are well-formed, but wrong or in conflict with each other."""

from collections.abc import Iterator

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Node, Pod, health
from harness.cluster.addresses import is_ip, join_list, split_list
from harness.cluster.kube_objects import canonical_address
from harness.cluster.preflight import Check
from harness.cluster.view import Fact
from harness.procedures.advice.remedy import Remedy, request_output
from harness.procedures.diagnosis.advice_forecast import describe_stall, must_pause_before
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.diagnosis.standalone_mode import keeps_standalone_files
from harness.procedures.steps import PauseRollout, SetEnv
from harness.procedures.steps.command_lines import query_all_statuses, set_env_command
from harness.util.phrases import join_names
from harness.util.quoting import word

UNEXPLAINED_STATE = "unexplained-state"


def find_overriding_finding(view: ClusterView) -> Check | None:
    """Return a finding that makes every other diagnosis and every plan invalid, or None if there is none.

    The finding has at least one command.
    """
    return next(iter(detect_unexplained_state.detect(view) or detect_invalid_node_ips.detect(view)), None)


@condition(UNEXPLAINED_STATE)
def detect_unexplained_state(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report input that was parsed, but whose objects and statuses could not be combined into one cluster."""
    central = view.workload(CENTRAL)
    if central is not None and central.unsupported[3:] == (UNEXPLAINED_STATE,):
        seen, why, todo, _ = central.unsupported
        where = f"-n {word(view.namespace)}"
        commands = (
            f"kubectl get pod {where} -l app={CENTRAL} -o wide",
            "kubectl get node -o wide",
            f"kubectl get event {where} --field-selector type=Warning",
        )
        yield Observation(seen, why, todo, commands, (seen,), forbids_all=True)


@condition("invalid-node-ips")
def detect_invalid_node_ips(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report entries in NODE_IPS that are not IP addresses, such as node names and empty entries."""
    invalid = [entry for entry in view.node_ips if not is_ip(entry)]
    central = view.workload(CENTRAL)
    listed = central.env.get("NODE_IPS", "") if central is not None else ""
    # Since v1.17.0, the start script counts the entries to select its mode, and rejects an empty one.
    if "," in listed and keeps_standalone_files(view):
        invalid += ["" for entry in listed.split(",") if not entry.strip()]
    if not invalid or not view.knows(Fact.NODE_IPS):
        return
    addresses = _infer_addresses(view)
    value = word(f"NODE_IPS={join_list(addresses)}") if addresses else "NODE_IPS=<ADDRESSES>"
    set_node_ips = SetEnv("Deployment", CENTRAL, "NODE_IPS", addresses)
    command = set_env_command(view, "Deployment", CENTRAL, value)
    if must_pause_before(view, set_node_ips):
        # With a valid NODE_IPS, the other findings apply again. Their fixes are safe even if the files are lost.
        [pause] = PauseRollout(CENTRAL).commands(view)
        command = f"{pause} && {command}"
        todo = (
            "pause the rollout (it would cost quorum if a stopped member has lost its files), set NODE_IPS to the "
            "members' addresses, and check the status again"
        )
    else:
        todo = f"set NODE_IPS to the members' addresses{describe_stall(view, [set_node_ips])}"
    todo += ". With a chart, also correct MASTER_NODES (masterNodes in chart v2)"
    remedy = Remedy(todo, (command,))
    if not addresses and view.from_input and not view.reports:
        query = query_all_statuses(Database.NB, view.namespace)
        remedy = request_output((query,), ". It shows the addresses that NODE_IPS must list")
    if invalid[0]:
        problem = f"contains {invalid[0]!r}, which is not an IP address"
        why = "a pod cannot start unless NODE_IPS lists its address, and it finds the other members through this list"
    else:
        problem, why = "has an empty entry", "since Kube-OVN v1.17.0, no pod can start with such a list"
    yield Observation(
        f"NODE_IPS of deployment/{CENTRAL} {problem}",
        why,
        remedy.text,
        remedy.commands,
        (f"NODE_IPS: {listed or join_list(view.node_ips)!r}",),
        forbids_all=True,
        advice=remedy.kind,
    )


def _infer_addresses(view: ClusterView) -> tuple[str, ...]:
    """Return the addresses that NODE_IPS should list, or nothing if there is no evidence for them.

    The value of a Ready pod comes first, because Kubernetes does not restart a pod that already has the new value.
    """
    running = (split_list(pod.env.get("NODE_IPS", "")) for pod in view.pods_of(CENTRAL) if pod.ready and pod.active)
    resolved = [node.address if (node := view.node(entry)) else entry for entry in view.node_ips]
    members = (sorted(set(health.member_hosts(view, database))) for database in DATABASES)
    return next((tuple(listed) for listed in (*running, resolved, *members) if listed and all(map(is_ip, listed))), ())


_ADDRESS_FINDINGS = ("node-object-gone", "address-changed", "not-in-node-ips", "no-pod", "label", "HALFWAY", "DRIFT")
"""The findings that match members to nodes by address, and are therefore wrong if a node reports another address."""


@condition("node-address-differs", suppressed_ids=(*_ADDRESS_FINDINGS, "FILES"))
def detect_differing_node_address(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report, in one finding, the nodes whose kubelet reports another address than their running member uses."""
    pairs = [(node, pod) for pod in view.pods_of(CENTRAL) if (node := _find_node_with_other_address(view, pod))]
    # Without a leader, the servers may have lost their addresses too, which other conditions report.
    if not pairs or all(view.leader(database) is None for database in DATABASES):
        return
    node, pod = pairs[0]
    others = f" (also affected: {join_names(other.name for other, _ in pairs[1:])})" if pairs[1:] else ""
    old = ", ".join(f"{member.address} on {other.name}" for other, member in pairs)
    yield Observation(
        f"{node.name} reports the address {node.address}, but its {CENTRAL} pod runs at {pod.address}{others}",
        "a new pod gets the node's address, and cannot start because NODE_IPS does not list it",
        f"do not restart these pods. Set the kubelet's --node-ip to the previous address ({old}), restart the kubelet, "
        "then check the result",
        ("kubectl get node -o wide",),
        tuple(f"node {other.name}: {other.address}, pod {member.name}: {member.address}" for other, member in pairs),
        forbids_all=True,
    )


def _find_node_with_other_address(view: ClusterView, pod: Pod) -> Node | None:
    """Return the node of a working pod if NODE_IPS lists the pod's address, but not the node's."""
    node = view.node(pod.node or "")
    if node is None or not (node.ready and node.address and pod.address and pod.ready and pod.active):
        return None
    if pod.address not in view.node_ips or canonical_address(node.address) == canonical_address(pod.address):
        return None
    reports = (view.report(database, node.name) for database in DATABASES)
    is_down = any(report is not None and report.status is None for report in reports)
    return None if is_down or node.address in view.node_ips else node
