"""Generate the reference of the steps and of ``ClusterView`` from their fields and docstrings."""

from __future__ import annotations

import inspect
import re
from dataclasses import MISSING, Field, fields

from harness.cluster import ClusterView, Node, Pod, Versions, Workload, health
from harness.procedures import steps
from harness.procedures.steps._arguments import ARGUMENT_FORMS

STEP_GROUPS = {
    "raft": "Change and check the Raft members",
    "rollout": "Control a rollout",
    "nodes": "Clear files and verify the result",
    "clients": "Update the clients",
    "leadership": "Control leadership",
    "documented": "Commands from the Kube-OVN documentation",
    "manual": "Other runbook commands",
    "_command": "Run your own program",
    "repair": "Repair a member",
    "recover": "Recover a database",
    "_restore": "Restore a backup",
    "_compaction": "Replace the bootstrap snapshot",
    "_reconnect": "Reconnect nodes to sb",
    "_ports": "Delete outdated ports",
    "retire": "Remove a node from Kubernetes",
}
"""The heading for each module of ``harness.procedures.steps`` that defines steps."""

SUMMARY_ONLY_MODULES = ("repair", "recover", "_restore", "_compaction", "_reconnect", "_ports")
"""The modules whose steps get only a summary, except for :data:`MEMBERSHIP_STEPS`."""

MEMBERSHIP_STEPS = (steps.AwaitVoter, steps.RemoveStale, steps.RestartWriter)
"""The steps of those modules that a removal, addition or replacement also uses."""

NAME_ONLY_FIELDS: dict[type, set[str]] = {
    ClusterView: {
        *("northd_probe_ms", "remarks", "backups", "logs", "from_input"),
        *("symptoms", "evidence", "certificates", "chains", "accepted"),
    },
    Pod: {"reason", "behind", "messages", "memory_limit", "unready_since", "init_container"},
    Workload: {"placing", "unsupported", "saved", "settings", "sets_version_compatibility"},
}
"""The fields that are listed without their description, because they serve mainly for diagnosis."""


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


def format_step(cls: type[steps.Step]) -> str:
    body, attributes = parse_docstring(cls)
    arguments = "\n".join(f"- `{name}`: {description}" for name, description in attributes.items())
    return "\n\n".join(filter(None, (f"### {cls.__name__}", format_signature(cls), body, arguments)))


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
        brief = [cls for cls in group if module in SUMMARY_ONLY_MODULES and cls not in MEMBERSHIP_STEPS]
        summaries = "\n".join(f"- {format_signature(cls)}: {format_summary(cls)}" for cls in brief)
        parts += [f"## {STEP_GROUPS[module]}", summaries, *(format_step(cls) for cls in group if cls not in brief)]
    return "\n\n".join(filter(None, parts)) + "\n"


def format_argument_forms() -> str:
    names: dict[str, list[str]] = {}
    for name, form in ARGUMENT_FORMS.items():
        names.setdefault(form.description, []).append(f"`{name}`")
    rows = [(", ".join(group), description[0].upper() + description[1:]) for description, group in names.items()]
    return format_table(("Argument", "Value"), rows) + "\n"


def format_method(name: str, member: object) -> tuple[str, ...]:
    function = member.fget if isinstance(member, property) else member
    signature = inspect.signature(function)
    untyped = [item.replace(annotation=item.empty) for item in signature.parameters.values() if item.name != "self"]
    parameters = "" if isinstance(member, property) else str(inspect.Signature(untyped))
    summary = format_summary(function)
    assert summary, f"{name} needs a docstring"
    return f"`{name}{parameters}`", f"`{signature.return_annotation}`", summary


def format_class(cls: type) -> str:
    """Return the fields that the docstring of ``cls`` describes, and all of its public methods and properties."""
    body, attributes = parse_docstring(cls)
    types = {field.name: field.type for field in fields(cls)}
    public = [name for name in types if not name.startswith("_")]
    missing = [name for name in public if name not in attributes]
    assert cls is not ClusterView or not missing, f"describe {missing} in the docstring of ClusterView"
    attributes = {name: text for name, text in attributes.items() if name not in NAME_ONLY_FIELDS.get(cls, ())}
    rows = [(f"`{name}`", f"`{types[name]}`", description) for name, description in attributes.items()]
    undescribed = [f"`{name}`" for name in public if name not in attributes]
    for name, member in vars(cls).items():
        if not name.startswith("_") and (inspect.isfunction(member) or isinstance(member, property)):
            rows.append(format_method(name, member))
    table = format_table(("Name", "Type", "Description"), rows) if rows else ""
    others = f"{'Other fields' if attributes else 'Fields'}: {', '.join(undescribed)}." if undescribed else ""
    return "\n\n".join(filter(None, (f"## {cls.__name__}", body, others, table)))


def format_cluster_view() -> str:
    return "\n\n".join(map(format_class, (ClusterView, Node, Pod, Workload, Versions))) + "\n"


def format_health_functions() -> str:
    functions = (health.member_hosts, health.all_member_hosts, health.live_hosts, health.is_voter)
    rows = [format_method(function.__name__, function) for function in functions]
    return format_table(("Function", "Type", "Description"), rows) + "\n"
