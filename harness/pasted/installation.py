"""Derive Kube-OVN's objects from the input, using the installer's defaults for anything that is missing."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, Fact, Node, Pod, Workload, installation, kube_objects, placement
from harness.cluster.addresses import host_of, is_ip, join_list, split_list
from harness.cluster.names import CONTROLLER, MONITOR, is_namespace
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES
from harness.errors import BadInput, Refused
from harness.pasted.facts import PastedFacts
from harness.pasted.kube_objects import ParsedObject, as_workload
from harness.pasted.transcript import CommandSection, InputLocation, parse_command

DEFAULT_NODE_LABEL = ("kube-ovn/role", "master")
DEFAULT_DATABASE_DIRECTORY = "/etc/origin/ovn"


@dataclass(frozen=True, slots=True)
class InferredInstallation:
    """The settings of the ovn-central Deployment, as far as the input shows them.

    ``known`` shows whether the input confirms the label and the directory, even if they have their default values. If
    the installation is unsupported or the input lists no Deployments, ``unsupported`` holds the problem, the cause, the
    fix and optionally a finding ID. ``complaint`` is the reason why the Deployment object could not be parsed, or "".
    """

    label: tuple[str, str] = DEFAULT_NODE_LABEL
    directory: str = DEFAULT_DATABASE_DIRECTORY
    release: str = ""
    known: frozenset[Fact] = frozenset()
    unsupported: tuple[str, ...] = ()
    complaint: str = ""


def infer_installation(
    facts: PastedFacts, nodes: Sequence[Node], hosts: Sequence[Node], namespace: str
) -> InferredInstallation:
    """Determine how ovn-central is installed.

    ``hosts`` lists the nodes that run ovn-central. ``nodes`` lists all known nodes, with any labels in the input.
    """
    item = find_central_object(facts, namespace)
    releases = sorted(set(facts.releases.kube_ovn))
    release = releases[0] if len(releases) == 1 else ""
    if item is not None:
        try:
            described = installation.parse_installation(
                item.item, [{"metadata": {"labels": dict(node.labels)}} for node in nodes], ""
            )
        except Refused as refusal:
            return InferredInstallation(release=release, unsupported=(refusal.seen, refusal.why, refusal.todo))
        except LookupError, TypeError, AttributeError, ValueError:
            return InferredInstallation(release=release, complaint=f"the {CENTRAL} object is incomplete")
        known = frozenset({Fact.LABEL, Fact.DIRECTORY})
        return InferredInstallation(described.label, described.directory, described.release or release, known)
    known = frozenset()
    if (
        empty_list := next((parsed.source for parsed in facts.objects if parsed.item["kind"] == "List"), None)
    ) is not None:
        seen = f"{empty_list}: the list of Deployments is empty, although {CENTRAL} is running"
        why = "a plan needs the Deployments that it changes"
        unsupported = seen, why, f"run collect.sh again, or add the output of: {empty_list.command}", "partly-told"
        return InferredInstallation(release=release, unsupported=unsupported)
    # The input has no Deployment, so guess its node selector. Every node that runs ovn-central must have that label. If
    # these nodes share only labels that Kubernetes reserves, it must be one of those, so pick the node role.
    common = set.intersection(*(set(node.labels.items()) for node in hosts)) if hosts else set()
    roles = sorted(common) if all(placement.is_reserved(key) for key, _ in common) else []
    label = next((pair for pair in roles if pair[0].startswith("node-role.")), DEFAULT_NODE_LABEL)
    if any(node.labels.get(DEFAULT_NODE_LABEL[0]) == DEFAULT_NODE_LABEL[1] for node in hosts):
        known |= {Fact.LABEL}
    # Do not take the directory from a listing. It may show a backup, which a plan would then move or delete.
    return InferredInstallation(label, release=release, known=known)


def infer_pod_releases(facts: PastedFacts, pods: Sequence[Pod]) -> tuple[Pod, ...]:
    """Return ``pods``. If the input names a release that deletes its database, assume it for pods without an image.

    Tables and descriptions can show several images during an upgrade, without showing which pod runs which.
    """
    affected = next((release for release in facts.releases.kube_ovn if release in INTEGRITY_CHECK_RELEASES), "")
    return tuple(replace(pod, release=pod.release or affected) if pod.app == CENTRAL else pod for pod in pods)


def find_central_object(facts: PastedFacts, namespace: str) -> ParsedObject | None:
    """Return the last ovn-central object in ``namespace``, or None if the input has none."""
    matches = [parsed for parsed in facts.objects if (parsed.item.get("metadata") or {}).get("name") == CENTRAL]
    matches = [parsed for parsed in matches if (parsed.item["metadata"].get("namespace") or namespace) == namespace]
    return matches[-1] if matches else None


def check_overrides(namespace: str | None, addresses: Sequence[str] | None) -> None:
    """Raise :class:`BadInput` if the user specified an invalid namespace or invalid addresses for NODE_IPS."""
    if namespace is not None and not is_namespace(namespace):
        todo = "pass the namespace of deployment/ovn-central, for example -n kube-system"
        raise BadInput(f"invalid namespace {namespace!r}", todo=todo)
    if addresses is not None and not (
        addresses and len(set(addresses)) == len(addresses) and all(map(is_ip, addresses))
    ):
        raise BadInput(
            f"invalid NODE_IPS {join_list(tuple(addresses))!r}",
            why="expected a comma-separated list of distinct IP addresses",
            todo="look up the current value: "
            "kubectl -n kube-system get deployment ovn-central -o yaml | grep -A1 NODE_IPS",
        )


def node_ips(facts: PastedFacts, namespace: str, node_ips_override: Sequence[str] | None = None) -> tuple[str, ...]:
    """Return the addresses in NODE_IPS, or () if the input does not show them.

    ``node_ips_override`` takes precedence, followed by the Deployment's value, and then a pod's value. Raise
    :class:`BadInput` if two inputs disagree. Raise :class:`Refused` for a hosted control plane,
    whose members do not use node addresses.
    """
    if node_ips_override is not None:
        return tuple(node_ips_override)
    item = find_central_object(facts, namespace)
    servers = [host_of(answer.status.address) for answer in facts.answers if answer.status is not None]
    is_stateful = item is not None and item.item["kind"] == "StatefulSet"
    if is_stateful or any(host.startswith(f"{CENTRAL}-") for host in servers):
        raise installation.hosted_control_plane_error(namespace)
    if item is not None and (workload := as_workload(item)) is not None and workload.env.get("NODE_IPS"):
        return split_list(workload.env["NODE_IPS"])
    for before, after in zip(facts.node_ips, facts.node_ips[1:], strict=False):
        if before[1] != after[1] and before[0].name != after[0].name:
            seen = f"{after[0]}: NODE_IPS is {join_list(after[1])} here, but {join_list(before[1])} at {before[0]}"
            raise BadInput(
                seen,
                why="the input does not show which value is newer",
                todo="remove the older value, or pass the current one with --node-ips",
            )
    return next((addresses for _, addresses in (*facts.node_ips[-1:], *facts.pods_node_ips[-1:]) if addresses), ())


# -- workloads -------------------------------------------------------------------------------------------------------


def infer_workloads(
    facts: PastedFacts,
    installation: InferredInstallation,
    pods: Sequence[Pod],
    counts: tuple[int, int],
    value: str,
    namespace: str,
) -> tuple[tuple[Workload, ...], bool]:
    """Return ovn-central and its client workloads, and whether the input shows which clients exist.

    If it does not, the clients that Kube-OVN's installer creates are assumed. Every assumed workload gets ``value`` as
    its NODE_IPS or OVN_DB_IPS. ``counts`` holds the number of nodes that run ovn-central and the total number of nodes.
    """
    seen: dict[str, Workload] = {}
    for parsed in facts.objects:
        if (parsed.item.get("metadata") or {}).get("namespace", namespace) == namespace and parsed.item[
            "kind"
        ] != "List":
            workload = as_workload(parsed)
            if workload is not None:
                seen[workload.name] = workload
    clients = [workload for name, workload in seen.items() if name not in (CENTRAL, MONITOR)]
    monitor = [workload for name, workload in seen.items() if name == MONITOR]
    central_workload = replace(seen.get(CENTRAL) or _assumed_central(pods, value), unsupported=installation.unsupported)
    if clients or _clients_are_elsewhere(facts, namespace):
        return (central_workload, *clients, *monitor), True
    release = max(facts.releases.kube_ovn, default="", key=_version_numbers)
    default_clients = [_assumed_client("Deployment", CONTROLLER, CONTROLLER, value, counts[0], release)]
    default_clients += [_assumed_client("DaemonSet", "ovs-ovn", "ovs", value, counts[1], release)]
    assumed = {entry.name: entry for entry in (central_workload, *default_clients, *monitor)}
    # If the input has a `kubectl get` table, use its pod counts instead of the assumed ones.
    for row in facts.workloads:
        if row.name not in seen:
            assumed[row.name] = replace(
                assumed[row.name], replicas=row.replicas, updated=row.updated, ready=row.ready, available=row.available
            )
    return tuple(assumed.values()), False


def check_databases_are_local(facts: PastedFacts) -> None:
    """Raise :class:`Refused` if the objects belong to a cluster whose databases run elsewhere.

    This applies to ``installMode=dataPlaneOnly`` and ``hcp`` in Kube-OVN's chart.
    """
    for parsed in facts.objects:
        if (parsed.item.get("metadata") or {}).get("name") == CONTROLLER:
            spec = parsed.item["spec"]["template"]["spec"]
            address = kube_objects.container_environment(spec, CONTROLLER).get("OVN_NB_ADDR")
            if address:
                seen = f"{CENTRAL} runs elsewhere: {CONTROLLER} connects to {address}"
                raise Refused(seen, todo="use the cluster or namespace that serves that address")


def check_not_scaled_to_zero(facts: PastedFacts, namespace: str) -> None:
    """Raise :class:`Refused` if ovn-central is scaled to 0 and no later pod listing or status exists."""
    item = find_central_object(facts, namespace)
    counts = [(row.source, row.replicas) for row in facts.workloads if row.name == CENTRAL]
    counts += [(item.source, item.item.get("spec", {}).get("replicas", 1))] if item is not None else []
    seen = [
        *(entry.source for entry in facts.pods),
        *(entry.source for entry in facts.answers if entry.status is not None),
    ]
    for entry in facts.scaled:
        counts += [entry] if not counts or counts[-1][0].moment.order(entry[0].moment) > 0 else []
    source, count = counts[-1] if counts else (None, 1)
    if source is not None and count == 0 and not any(source.moment.order(entry.moment) > 0 for entry in seen):
        replicas = str(len(node_ips(facts, namespace)) or "NUMBER")
        count_hint = "" if replicas.isdigit() else " to one replica for each address in NODE_IPS"
        raise Refused(
            f"{source}: deployment/{CENTRAL} is scaled to 0, so both databases are down",
            why="existing traffic continues, but new pods get no network",
            todo=f"check which nodes still have their database files (ls -l {DEFAULT_DATABASE_DIRECTORY}), "
            f"then scale it up{count_hint}: "
            f"kubectl scale deployment/{CENTRAL} -n {namespace} --replicas={replicas}",
        )


def _clients_are_elsewhere(facts: PastedFacts, namespace: str) -> bool:
    """Return whether a complete list of Deployments contains ovn-central but not kube-ovn-controller.

    This indicates a control plane for other clusters (``installMode=controlPlaneOnly`` in Kube-OVN's chart). Tables are
    not sufficient evidence, because users often paste only one row.
    """
    listed = [(row.name, False) for row in facts.workloads]
    for parsed in facts.objects:
        meta = parsed.item.get("metadata") or {}
        if meta.get("namespace", namespace) == namespace:
            listed.append((str(meta.get("name")), parsed.is_list_item and _lists_all_workloads(parsed.source)))
    return (CENTRAL, True) in listed and all(name != CONTROLLER for name, _ in listed)


def shows_all_deployments(facts: PastedFacts, namespace: str) -> bool:
    """Return whether the input has a command that lists every Deployment of ``namespace``, with its objects."""
    central = find_central_object(facts, namespace)
    if central is None or not central.is_list_item:
        return False
    return bool(central.source.command) and _lists_all_workloads(central.source)


def _lists_all_workloads(source: InputLocation) -> bool:
    """Return whether the command that printed ``source`` lists all objects, without a name or a selector.

    If the input does not include the command, assume that it does.
    """
    command = parse_command(CommandSection(source.name, source.command, 0, ""))
    if not command.program:
        return True
    has_selector = any(word.startswith(("-l", "--selector", "--field-selector")) for word in source.command.split())
    return "get" in command.words and not command.lists_some and not has_selector


def _assumed_central(pods: Sequence[Pod], node_ips: str) -> Workload:
    active = [pod for pod in pods if pod.active and pod.app == CENTRAL]
    ready = sum(pod.ready for pod in active)
    template = active[-1].template if active else ""
    return Workload(
        "Deployment",
        CENTRAL,
        CENTRAL,
        replicas=len(active),
        env={"NODE_IPS": node_ips},
        updated=sum(pod.template == template for pod in active),
        ready=ready,
        available=ready,
        current=len(active),
        template=template,
    )


def _assumed_client(kind: str, name: str, app: str, value: str, count: int, release: str) -> Workload:
    """Build a client workload of ovn-central, with all ``count`` pods up to date.

    Before Kube-OVN v1.12.0, ``ovs-ovn`` uses the OnDelete strategy (dist/images/install.sh). The same is assumed for an
    unknown release.
    """
    strategy = "OnDelete" if kind == "DaemonSet" and _version_numbers(release) < (1, 12, 0) else "RollingUpdate"
    return Workload(kind, name, app, count, {"OVN_DB_IPS": value}, count, count, count, count, strategy=strategy)


def _version_numbers(release: str) -> tuple[int, ...]:
    return tuple(int(part) for part in release.removeprefix("v").split(".") if part.isdigit())
