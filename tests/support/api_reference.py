"""Generate the reference of the steps and of ``ClusterView`` from their fields and docstrings.

Every name in the manual is a promise. The generators therefore show only the names that are selected here, and a new
step, argument or field stays internal until it is added.
"""

import inspect
import re
from annotationlib import Format, get_annotations
from collections.abc import Sequence
from dataclasses import MISSING, fields
from typing import Any

from harness.cluster import ClusterView, Node, Pod, Versions, Workload, health
from harness.procedures import steps

STEP_GROUPS = {
    "Change and check the Raft members": "AwaitInOrder AwaitVoter Backup Remove ConfirmAddresses ConfirmEnd",
    "Prepare a node": "Label Unlabel Cordon ClearFiles AwaitPodOn",
    "Restart and remove ovn-central pods": "SetMinReadySeconds PauseRollout SetEnv KeepPodForLast RollNextPod "
    "ResumeRollout AwaitNotReady ScaleIn MakeRoom",
    "Update the clients": "AwaitClients RestartOutdated MoveMonitor",
    "Remove a node from Kubernetes": "DrainNode StopMachine ForgetNode RemoveChassis",
    "Run your own program, or wait": "RunCommand Sleep",
    "Reproduce a runbook": "CheckStatus Kick Leave ConfirmKicked ConfirmJoined Scale RestartRollout RolloutStatus "
    "UpgradeChart DeletePod DeletePods CheckDirectory RemoveDirectory RemoveFile Drain DeleteNode",
}
"""The steps for users' procedures, by heading. The others are parts of ovnswap's own plans, such as a recovery."""

OPTIONAL_ARGUMENTS = {
    "AwaitInOrder": ("down",),
    "Cordon": ("unschedulable",),
    "RestartOutdated": ("at_once",),
    "RollNextPod": ("leaver",),  # examples/procedures/from_steps.py needs it to remove a node that is down.
    "RunCommand": ("timeout", "until_success", "cleanup", "use_run_cluster"),
    "UpgradeChart": ("addresses",),
}
"""The optional arguments that the manual shows. Only the planner sets the others."""

ATTRIBUTES: dict[type, str] = {
    ClusterView: "label directory namespace nodes pods workloads versions unknown node_ips node node_at name_at "
    "labelled workload pods_of central_pod leader",
    Node: "name address labels ready unschedulable taints",
    Pod: "name app node address phase ready terminating active restarts labels annotations env",
    Workload: "kind name app replicas env updated ready available paused",
    Versions: "kubernetes kube_ovn ovs",
}
"""The fields, properties and methods that the manual shows."""


def format_table(headings: tuple[str, ...], rows: Sequence[tuple[str, ...]]) -> str:
    lines = [" | ".join(cell.replace("|", "\\|") for cell in row) for row in (headings, *rows)]
    return "\n".join([f"| {lines[0]} |", "|---" * len(headings) + "|", *(f"| {line} |" for line in lines[1:])])


def parse_docstring(owner: object) -> tuple[str, dict[str, str]]:
    """Return the docstring of ``owner`` as Markdown, and separately the entries of its ``Attributes:`` section."""
    text = re.sub(
        r":\w+:`([^`]+)`|``(.+?)``",
        lambda match: f"`{match[1] or match[2]}`",
        inspect.getdoc(owner) or "",
        flags=re.DOTALL,
    )
    body, _, section = text.partition("\n\nAttributes:\n")
    entries = re.findall(r"(?m)^    (\w+): (.*(?:\n {5,}.*)*)", section)
    return body, {name: " ".join(description.split()) for name, description in entries}


def format_signature(cls: type[steps.Step]) -> str:
    """Return the required and the selected optional arguments. A ``*`` marks those that must be passed by keyword."""
    parameters = []
    has_gap = False
    for field in fields(cls):
        if field.default is MISSING:
            parameters.append(field.name)
        elif field.name in OPTIONAL_ARGUMENTS.get(cls.__name__, ()):
            # By position, the value would go to a hidden argument.
            if has_gap and "*" not in parameters:
                parameters.append("*")
            parameters.append(f"{field.name}={field.default!r}".replace("'", '"'))
        else:
            has_gap = True
    return f"`{cls.__name__}({', '.join(parameters)})`"


def format_summary(owner: object) -> str:
    """Return the first paragraph of the docstring of ``owner``, on one line."""
    return " ".join(parse_docstring(owner)[0].partition("\n\n")[0].split())


def format_step(cls: type[steps.Step]) -> str:
    item = f"- {format_signature(cls)}: {format_summary(cls)}"
    return f"{item} **Manual:** {cls.manual.describe()}" if cls.manual else item


def format_steps() -> str:
    parts = []
    for heading, names in STEP_GROUPS.items():
        classes = [getattr(steps, name) for name in names.split()]
        parts += [f"## {heading}", "\n".join(map(format_step, classes))]
    return "\n\n".join(parts) + "\n"


def format_method(name: str, member: Any) -> tuple[str, ...]:
    function: Any = member.fget if isinstance(member, property) else member
    signature = inspect.signature(function, annotation_format=Format.STRING)
    untyped = [item.replace(annotation=item.empty) for item in signature.parameters.values() if item.name != "self"]
    parameters = "" if isinstance(member, property) else str(inspect.Signature(untyped))
    summary = format_summary(function)
    assert summary, f"{name} needs a docstring"
    return f"`{name}{parameters}`", f"`{signature.return_annotation}`", summary


def format_view_member(name: str) -> tuple[str, ...]:
    types = get_annotations(ClusterView, format=Format.STRING)
    if name in types:
        return f"`{name}`", f"`{types[name]}`", parse_docstring(ClusterView)[1][name]
    return format_method(name, getattr(ClusterView, name))


def format_cluster_view() -> str:
    members = [format_view_member(name) for name in ATTRIBUTES[ClusterView].split()]
    parts = [
        (f"`{cls.__name__}`", ", ".join(f"`{name}`" for name in names.split()), format_summary(cls))
        for cls, names in ATTRIBUTES.items()
        if cls is not ClusterView
    ]
    view_table = format_table(("Name", "Type", "Description"), members)
    return f"{view_table}\n\n{format_table(('Class', 'Attributes', 'Description'), parts)}\n"


def format_health_functions() -> str:
    functions = (health.member_hosts, health.all_member_hosts, health.live_hosts, health.running_hosts, health.is_voter)
    rows = [format_method(function.__name__, function) for function in functions]
    return format_table(("Function", "Type", "Description"), rows) + "\n"
