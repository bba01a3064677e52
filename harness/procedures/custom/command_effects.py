"""Refuse a command step that may change ovn-central with kubectl or Helm, because no simulation would see that change.

Only the step's arguments are inspected. A call that changes something passes only if its arguments show that it has
another target. The contents of a team's own programs are unknown.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.preflight import REFUSED, Check
from harness.procedures.custom.command_text import find_script, find_tool_calls, is_unknown, split_script
from harness.procedures.plan import Plan
from harness.procedures.safe_points import project_states
from harness.procedures.steps import RunCommand
from harness.util.kubectl_arguments import parse_kubectl_arguments

COMMAND_CHECK_ID = "COMMAND"

_OBJECT_VERBS = ("annotate", "apply", "autoscale", "delete", "edit", "label", "patch", "replace", "scale", "taint")
_POD_VERBS = ("attach", "debug", "exec")
_READING_SUBCOMMANDS = ("history", "status", "view-last-applied")
_WORKLOAD_KIND = re.compile(r"(?:all|po|pods?|deploy|deployments?|rs|replicasets?)(?:\..*)?")
_CENTRAL_OBJECT = re.compile(rf"{CENTRAL}.*|ovn-(?:nb|sb|northd)|kube-ovn-tls")
"""The names of the Deployment, its pods, its Services and its certificates."""

_CHART_LABELS: Mapping[str, str | None] = {
    "app": CENTRAL,
    "component": "network",
    "type": "infra",
    "app.kubernetes.io/name": CENTRAL,
    "app.kubernetes.io/part-of": "kube-ovn",
    **dict.fromkeys(("app.kubernetes.io/instance", "app.kubernetes.io/managed-by", "pod-template-hash")),
    **dict.fromkeys(("ovn-nb-leader", "ovn-sb-leader", "ovn-northd-leader")),
}
"""The labels that ovn-central's objects can have, even if the input does not show them. None stands for any value."""
_REQUIREMENT = re.compile(r"\s*([\w./-]+)\s*(?:(==?|!=|in\b|notin\b)\s*\(?([\w., -]*)\)?)?\s*")

_READING_PROGRAM = re.compile(
    r"(?:cat|date|df|du|echo|grep|head|hostname|ls|md5sum|nc|pgrep|ping|ps|sha256sum|ss|stat|tail|test|wc)(?: .*)?|"
    r"ovn-(?:[ns]bctl|trace)(?!.* (?:set|del)-(?:connection|ssl)\b).*|"
    r"ov[ns]-appctl .* (?:cluster/(?:status|[cs]id)|ovsdb-server/(?:get|list)-\S+|\w+/(?:show|list)|\S*status)(?: .*)?|"
    r"ovsdb-client (?:-\S+ )*(?:backup|dump|query|wait|(?:get|list)-\S+)(?: .*)?|"
    r"ovsdb-tool (?:check-cluster|show-log|db-\S+)(?: .*)?",
    re.DOTALL,
)
"""The commands that leave the servers and their files alone. The rows of a database are not part of ovn-central."""
_CHANGING_PLUGIN_COMMAND = re.compile(r"(?:nb|sb|db) (?:\S+ )?(?:kick|restore)\b|(?:reload|restart|perf)\b")

_HELM_VERBS = ("install", "upgrade", "rollback", "uninstall", "un", "delete", "del")
_CHART_NAME = re.compile(r"\b(?:kube)?ovn\b")
_OTHER_CLUSTER_OPTION = re.compile(r"--(?:context|kube-context|kubeconfig)(?:=.*)?")


def check_commands(plan: Plan, view: ClusterView) -> Iterator[Check]:
    """Yield a refusal for each command step of ``plan`` that may change ovn-central."""
    if not any(isinstance(step, RunCommand) for step in plan.steps):
        return
    for step, (projected, forecast) in zip(plan.steps, project_states(plan.steps, view), strict=True):
        if not isinstance(step, RunCommand):
            continue
        members = {view.name_at(host) for host in (*forecast.nb.members, *forecast.sb.members)}
        central = _Central(view, frozenset(members.union(node.name for node in projected.labelled())))
        if reason := _explain_step(step, central):
            yield Check(
                COMMAND_CHECK_ID,
                REFUSED,
                f"the command {step.name!r} may change {CENTRAL}: {reason}",
                "no forecast or simulation can see the effect of a command",
                f"change {CENTRAL} only with blocks or steps. If the command has another target, name that target or "
                "its namespace in the arguments",
            )


@dataclass(frozen=True, slots=True)
class _Central:
    """The cluster, and the nodes that are members or have ovn-central's label when a command runs."""

    view: ClusterView
    nodes: frozenset[str]


def _explain_step(step: RunCommand, central: _Central) -> str:
    """Return how ``step`` may change ovn-central, or "" if it does not."""
    try:
        for tool, *arguments in find_tool_calls(step.arguments):
            if not step.use_run_cluster and any(map(_OTHER_CLUSTER_OPTION.fullmatch, arguments)):
                continue
            explain = _explain_helm if tool == "helm" else _explain_kubectl
            if reason := explain(arguments, central):
                return reason
    except ValueError:
        return "its shell script cannot be parsed"
    return ""


def _explain_helm(arguments: Sequence[str], central: _Central) -> str:
    verb = next((word for word in arguments if word in _HELM_VERBS), "")
    if not verb or any(re.fullmatch(r"diff|--dry-run(?:=(?:client|server|true))?", word) for word in arguments):
        return ""
    # Helm shares only some options with kubectl, so any other word may be the release or its chart.
    names = [word for word in parse_kubectl_arguments(arguments) if isinstance(word, str) and "=" not in word]
    workload = central.view.workload(CENTRAL)
    release = workload.helm.release_name if workload is not None else ""
    if any(name == release or _CHART_NAME.search(name) for name in names):
        return f"helm {verb} names Kube-OVN's release or chart"
    if any(map(is_unknown, names)):
        return f"the release of helm {verb} is only known at run time"
    return ""


def _is_other_namespace(options: Mapping[str, str], central: _Central) -> bool:
    namespace = options.get("namespace", "")
    return (
        namespace not in ("", central.view.namespace) and not is_unknown(namespace) and "all-namespaces" not in options
    )


def _explain_kubectl(arguments: Sequence[str], central: _Central) -> str:
    parts = list(parse_kubectl_arguments(arguments))
    options = {part.name: part.value for part in parts if not isinstance(part, str)}
    verb, *operands = [part for part in parts if isinstance(part, str)] or [""]
    if is_unknown(verb):
        return "the verb of kubectl is only known at run time"
    if options.get("dry-run", "none") not in ("none", "false"):
        return ""
    if verb == "ko":
        is_change = _CHANGING_PLUGIN_COMMAND.match(" ".join(operands)) or any(map(is_unknown, operands[:2]))
        return f"kubectl ko {' '.join(operands[:2])} is not known to only read" if is_change else ""
    targets = _find_targets(verb, operands)
    if targets is None:
        return ""
    if options.keys() & {"filename", "kustomize"}:
        # kubectl rejects the objects of a file that belong to another namespace than the requested one.
        return "" if _is_other_namespace(options, central) else f"the targets of kubectl {verb} are in a file"
    for kind, name in targets:
        if kind in ("no", "node", "nodes"):
            is_affected = _affects_node(verb, name, arguments, central)
        else:
            is_affected = _affects_object(verb, (kind, name), options, central)
        if is_affected:
            return f"kubectl {verb} can reach {kind}/{name}" if name else f"kubectl {verb} can select its {kind}"
    return ""


def _find_targets(verb: str, operands: Sequence[str]) -> list[tuple[str, str]] | None:
    """Return the kind and name of each target, or None if the call changes no existing object.

    The name is "" if options select the objects.
    """
    if verb in ("rollout", "set", "apply") and operands:
        return None if operands[0] in _READING_SUBCOMMANDS else _parse_objects(operands[1:])
    if verb in _OBJECT_VERBS:
        return _parse_objects(operands)
    if verb == "drain":
        return [("node", name.rpartition("/")[2]) for name in operands or [""]]
    if verb == "cp" and operands and ":" in operands[-1]:
        return [("pod", operands[-1].partition(":")[0].rpartition("/")[2])]
    if verb in _POD_VERBS and operands:
        pod, *command = operands
        if _only_reads(command[1:] if command[:1] == ["--"] else command):
            return None
        return _parse_objects([pod] if "/" in pod else ["pod", pod])
    return None


def _parse_objects(operands: Sequence[str]) -> list[tuple[str, str]]:
    """Parse ``KIND[,KIND] [NAME...]`` or ``KIND/NAME...``, and skip labels, taints and variables."""
    words = [word for word in operands if not re.search(r"[=:]|-\Z", word)]
    if not words:
        return []
    if "/" in words[0]:
        return [(kind.lower(), name) for kind, _, name in (word.partition("/") for word in words)]
    return [(kind, name) for kind in words[0].lower().split(",") for name in words[1:] or [""]]


def _only_reads(command: Sequence[str]) -> bool:
    """Return whether a command in a pod is known to leave the servers alone."""
    if not command:
        return False
    if script := find_script(command):
        writes_file = re.search(r">(?!&| ?/dev/null)", script[0]) is not None
        return not writes_file and all(map(_only_reads, split_script(*script)))
    return _READING_PROGRAM.fullmatch(" ".join((PurePosixPath(command[0]).name, *command[1:]))) is not None


def _affects_node(verb: str, name: str, arguments: Sequence[str], central: _Central) -> bool:
    if verb == "annotate":
        return False
    key = central.view.label[0]
    if verb == "label":
        keys = [re.sub(r"=.*|-\Z", "", word) for word in arguments if word[:1] != "-" and re.search(r"=|-\Z", word)]
        return not keys or any(other == key or is_unknown(other) for other in keys)
    if verb == "patch" and any(key in word for word in arguments):
        return True
    return not name or is_unknown(name) or name in central.nodes


def _affects_object(verb: str, target: tuple[str, str], options: Mapping[str, str], central: _Central) -> bool:
    kind, name = target
    if kind in ("ns", "namespace", "namespaces"):
        return verb == "delete" and (name in ("", central.view.namespace) or is_unknown(name))
    if _CENTRAL_OBJECT.fullmatch(name):
        return True
    if _is_other_namespace(options, central):
        return False
    if is_unknown(kind):
        return True
    if not _WORKLOAD_KIND.fullmatch(kind):
        return False
    if name:
        return is_unknown(name)
    requirements = re.split(r",(?![^()]*\))", options.get("selector", ""))
    return not any(_excludes_central(requirement, central.view) for requirement in requirements)


def _excludes_central(requirement: str, view: ClusterView) -> bool:
    """Return whether no pod or Deployment of ovn-central can meet one requirement of a label selector."""
    if (match := _REQUIREMENT.fullmatch(requirement)) is None:
        return False
    key, operator, values = match[1], match[2], {value.strip() for value in (match[3] or "").split(",")}
    if operator in ("!=", "notin"):
        return key == "app" and CENTRAL in values
    possible = {pod.labels[key] for pod in view.pods_of(CENTRAL) if key in pod.labels}
    if key in _CHART_LABELS:
        if (value := _CHART_LABELS[key]) is None:
            return False
        possible.add(value)
    return not possible if operator is None else possible.isdisjoint(values)
