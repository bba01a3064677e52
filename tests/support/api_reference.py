"""Generate the reference of the steps and of ``ClusterView`` from their fields and docstrings."""

from __future__ import annotations

import inspect
import re
import textwrap
from dataclasses import MISSING, Field, fields

from harness.cluster import ClusterView, Node, Pod, Versions, Workload, health
from harness.procedures import steps

STEP_GROUPS = {
    "raft": "Change and check the Raft members",
    "rollout_control": "Control a rollout",
    "rollout": "Restart and remove pods",
    "nodes": "Clear files and verify the result",
    "clients": "Update the clients",
    "leadership": "Control leadership",
    "documented": "Commands from the Kube-OVN documentation",
    "manual": "Other runbook commands",
    "command": "Run your own program",
    "repair": "Repair a member",
    "recover": "Recover a database",
    "restore": "Restore a backup",
    "compaction": "Replace the bootstrap snapshot",
    "ports": "Delete outdated ports",
    "retire": "Remove a node from Kubernetes",
}
"""The heading for each module of ``harness.procedures.steps`` that defines steps."""

DESCRIBED_MEMBERS = {
    *("label", "directory", "nodes", "pods", "workloads", "versions", "unknown", "has_final_steps", "node_ips"),
    *("node", "node_at", "name_at", "labelled", "workload", "pods_of", "central_pod", "leader"),
}
"""The members of ``ClusterView`` that a procedure usually needs. All other fields and methods are only named."""


def format_table(headings: tuple[str, ...], rows: list[tuple[str, ...]]) -> str:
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


def format_parameter(field: Field) -> str:
    return field.name if field.default is MISSING else f"{field.name}={field.default!r}".replace("'", '"')


def format_signature(cls: type[steps.Step]) -> str:
    return f"`{cls.__name__}({', '.join(map(format_parameter, fields(cls)))})`"


def format_summary(owner: object) -> str:
    """Return the first paragraph of the docstring of ``owner``, on one line."""
    return " ".join(parse_docstring(owner)[0].partition("\n\n")[0].split())


def format_steps() -> str:
    exported = [getattr(steps, name) for name in steps.__all__]
    classes = [
        cls for cls in exported if inspect.isclass(cls) and issubclass(cls, steps.Step) and cls is not steps.Step
    ]
    groups: dict[str, list[type[steps.Step]]] = {module: [] for module in STEP_GROUPS}
    for cls in classes:
        groups[cls.__module__.rpartition(".")[2]].append(cls)
    parts = []
    for module, group in groups.items():
        summaries = "\n".join(f"- {format_signature(cls)}: {format_summary(cls)}" for cls in group)
        parts += [f"## {STEP_GROUPS[module]}", summaries]
    return "\n\n".join(parts) + "\n"


def format_method(name: str, member: object) -> tuple[str, ...]:
    function = member.fget if isinstance(member, property) else member
    signature = inspect.signature(function)
    untyped = [item.replace(annotation=item.empty) for item in signature.parameters.values() if item.name != "self"]
    parameters = "" if isinstance(member, property) else str(inspect.Signature(untyped))
    summary = format_summary(function)
    assert summary, f"{name} needs a docstring"
    return f"`{name}{parameters}`", f"`{signature.return_annotation}`", summary


def format_class(cls: type) -> str:
    """Return the summary of ``cls``, and its public fields, methods and properties."""
    body, attributes = parse_docstring(cls)
    types = {field.name: field.type for field in fields(cls) if not field.name.startswith("_")}
    missing = [name for name in types if name not in attributes]
    assert cls is not ClusterView or not missing, f"describe {missing} in the docstring of ClusterView"
    methods = {
        name: member
        for name, member in vars(cls).items()
        if not name.startswith("_") and (inspect.isfunction(member) or isinstance(member, property))
    }
    described = DESCRIBED_MEMBERS if cls is ClusterView else set()
    rows = [(f"`{name}`", f"`{types[name]}`", attributes[name]) for name in types if name in described]
    rows += [format_method(name, member) for name, member in methods.items() if name in described]
    table = format_table(("Name", "Type", "Description"), rows) if rows else ""
    names = ", ".join(f"`{name}`" for name in (*types, *methods) if name not in described)
    others = textwrap.fill(f"{'Other attributes' if rows else 'Attributes'}: {names}.", 140)
    return "\n\n".join(filter(None, (f"## {cls.__name__}", body, table, others)))


def format_cluster_view() -> str:
    return "\n\n".join(map(format_class, (ClusterView, Node, Pod, Workload, Versions))) + "\n"


def format_health_functions() -> str:
    functions = (health.member_hosts, health.all_member_hosts, health.live_hosts, health.is_voter)
    rows = [format_method(function.__name__, function) for function in functions]
    return format_table(("Function", "Type", "Description"), rows) + "\n"
