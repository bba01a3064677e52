"""Convert runbooks to steps by interpreting them. The input is Markdown, text from a browser or a shell script.

``docs/reference/runbook-formats.md`` lists the supported input. No line is skipped silently. An unrecognized line is
recorded with what was expected, and a procedure that contains one cannot be run.
"""

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import pairwise, zip_longest
from pathlib import Path

from harness.cluster import DATABASES, ClusterView, Node
from harness.cluster.addresses import find_addresses, host_of, is_ip, split_list
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import ClusterSpec, ServerId, with_installation
from harness.emulator.stubs import Stub, get_stubs
from harness.errors import BadInput
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.runbooks import infer_cluster
from harness.runbooks.command_table import PLUGIN_RESTORE, READ_ONLY_VERBS, ParsedLine, RunbookCommand, UnrecognizedLine
from harness.runbooks.formats import exported_plans, markdown, source_file
from harness.runbooks.formats.embedded_scripts import extract_embedded_script
from harness.runbooks.formats.source_file import Heading, SourceCommand
from harness.runbooks.infer_cluster import InferredCluster
from harness.runbooks.name_mapping import ExampleCluster, NameMapping, is_placeholder
from harness.runbooks.runbook import (
    ReadFailure,
    Runbook,
    RunbookStep,
    build_not_understood_error,
    format_sandbox_advice,
    suggest_sandbox,
)
from harness.runbooks.sections import ProcedureSection, split_procedures
from harness.runbooks.to_steps import convert_to_steps, find_target
from harness.runbooks.unreached import (
    UnreachedChanges,
    advise_reaching,
    describe_lines,
    find_changing_commands,
    find_changing_tasks,
)
from harness.shell.cmdline import detect
from harness.shell.cmdline.arguments import APPLIES_CHANGE
from harness.util.decoding import decode_text
lazy from harness.runbooks.tracer import TraceInput, trace_commands

UNKNOWN_PURPOSE_REASON = "ovnswap cannot determine which kind of procedure this is"
"""The reason for rejecting a file without a kick, label or restart. Only a run can show what it does."""
MAX_NON_MEMBER_NODES = 20
"""The maximum number of non-member nodes that are copied to the simulated cluster on which a file is interpreted."""
_DEFAULT_SPEC = ClusterSpec(spares=1)

_UNFILLED_PLACEHOLDER = re.compile(r"<(?!POD@)[^<>]*>")
"""A placeholder that the file's author wrote. It excludes ``<POD@node>``, which the tracer inserts for pod names."""


def read_runbook(
    data: bytes, name: str, view: ClusterView, node: str = "", *, lab: bool = False, verb: str = ""
) -> tuple[Runbook, ...]:
    """Parse the procedures of a file, and map their nodes, addresses and server IDs to the cluster in ``view``.

    Raise :class:`BadInput` if the file is not a runbook or its target node cannot be determined.

    Args:
        node: The node of this cluster that the procedures act on, or "" to take it from the file.
        lab: Whether the cluster is a lab. The file's names and IDs then map to the nodes with the same roles.
        verb: The ``--verb`` option, which decides whether a removal and an addition form one replacement.
    """
    text = source_file.decode(data, name)
    saved = exported_plans.read_export(text, view)
    if saved is not None:
        plan, lines, unclear = saved
        written = tuple(RunbookStep(step, *at) for step, at in zip(plan.steps, lines, strict=True))
        book = Runbook(name, plan.verb, 1, lookup.find_node(view, plan.target.node), written, tuple(unclear), plan)
        return (replace(book, exported_commands=exported_plans.list_commands(text)),)
    parsed, inferences, uses_responses = _survey(text, name, verb)
    commands = [part for part in parsed if isinstance(part, RunbookCommand)]
    unclear = [part for part in parsed if isinstance(part, UnrecognizedLine)]
    texts = [*(entry.text for entry in commands), *(entry.text for entry in unclear)]
    procedures = split_procedures(parsed, view.label[0], verb)
    _check_playbook(name, text, procedures)
    if not any(map(detect.reaches_cluster, texts)):
        if suggest_sandbox(name, text) and detect.reaches_cluster(re.sub(r"(?m)^\s*#.*$", "", text)):
            problem = f"{name} is a program whose commands cannot be determined without running it"
            raise BadInput(problem, todo=format_sandbox_advice(name), kind=ReadFailure.OPAQUE_PROGRAM)
        if unclear and detect.reaches_cluster(text):  # The interpreter stopped before it reached the cluster commands.
            raise build_not_understood_error(name, unclear)
        what = "has no kubectl or OVN commands" if texts else "has no commands"
        todo = "pass a document or script that contains commands (see ovnswap explain documents)"
        problem = f"{name} is not a runbook: it {what}"
        error = source_file.NotARunbook(problem, todo=todo, kind=ReadFailure.NO_CHANGING_COMMANDS)
        raise _check_read_only(error, name, text)
    if not commands:
        raise _no_recognized_command_error(name, unclear)
    if not procedures:
        raise _check_read_only(_unknown_purpose_error(name, commands, unclear), name, text)
    runbooks = []
    for section, inferred in zip_longest(procedures, inferences[: len(procedures)]):
        example = ExampleCluster.from_runbook(commands, _plain_text(text, name), name)
        target_name = find_target(section, example.ids)[0]
        target_node = (
            lookup.find_node(view, node) if node else _resolve_target_node(name, section, target_name, view, lab=lab)
        )
        file_addresses = {*find_addresses(re.sub(r"[^\w.:]", " ", text))} & {
            *(inferred.spec.addresses() if inferred else ())
        }
        cluster_nodes = {(entry.name, entry.address) for entry in view.nodes}
        matches_cluster = (
            file_addresses <= {at for _, at in cluster_nodes}
            and cluster_nodes >= example.nodes.items()
            and target_name in ("", target_node.name)
        )
        # If the lab's member count differs from the file's, treat the file's addresses as an example.
        matches_cluster &= not (lab and file_addresses) or len(view.labelled()) == inferred.spec.members
        traced_section = section
        # The commands depend on the cluster's responses, so interpret the file again on the chosen cluster.
        if uses_responses:
            spec, at = (
                (spec_from_view(view, f"{text} {target_node.name}"), target_node.name)
                if matches_cluster or inferred is None or not inferred.is_consistent
                else (inferred.spec, inferred.node)
            )
            traced = _trace_file(text, name, spec, at, get_stubs(), dry=bool(procedures[1:]))[0]
            traced_section = next(
                (entry for entry in split_procedures(traced, view.label[0], verb) if entry.verb == section.verb),
                section,
            )
            example = ExampleCluster.from_runbook(traced_section.calls, _plain_text(text, name), name)
            example = example if matches_cluster else example.with_defaults(spec)
        kicked = find_target(traced_section, example.ids)[1]
        # If the kicked address is not in the file, the script looked it up at run time, so it is the target's.
        kicked = target_node.address if uses_responses and matches_cluster and kicked and kicked not in text else kicked
        runbook = _bind_procedure(
            name,
            replace(traced_section, line=section.line),
            example,
            view,
            target_node,
            kicked,
            inferred if lab else None,
        )
        is_whole = not source_file.is_shell(text, name) or not any(
            _UNFILLED_PLACEHOLDER.search(str(entry.parts)) for entry in traced_section.calls
        )
        runbooks.append(replace(runbook, fits=matches_cluster and is_whole and not procedures[1:]))
    encoding_problem = source_file.find_encoding_problem(data, text, name)
    return tuple(replace(runbook, wrong_for_bash=encoding_problem) for runbook in runbooks)


def _check_playbook(name: str, text: str, procedures: Sequence[ProcedureSection]) -> None:
    """Raise :class:`UnreachedChanges` for a playbook that changes the cluster, but that only a run can evaluate."""
    if not procedures and (tasks := find_changing_tasks(Path(name), text)):
        raise UnreachedChanges(
            f"{name} has tasks that change the cluster but were not tested",
            why=describe_lines(tasks),
            todo="make sure that Ansible can run them in the sandbox (see ovnswap explain sandbox)",
            kind=ReadFailure.UNREACHED_CHANGES,
        )


def _check_read_only(error: BadInput, name: str, text: str) -> BadInput:
    """Return ``error``, or a more accurate error if ``error`` wrongly says that the file changes nothing.

    This is the case if the file's text has commands that change a cluster, but the interpreter did not reach them.
    """
    if isinstance(error, source_file.NotARunbook) and (commands := find_changing_commands(Path(name), text)):
        return UnreachedChanges(
            f"{name} has commands that change the cluster but did not run",
            why=describe_lines(commands),
            todo=advise_reaching(Path(name), commands[0]),
            kind=ReadFailure.UNREACHED_CHANGES,
        )
    return error


def find_traced_lines(data: bytes, name: str) -> set[int]:
    """Return the lines whose commands the lint rules examine. Return no lines if the file cannot be traced."""
    try:
        parsed = _survey(source_file.decode(data, name), name, "")[0]
    except BadInput:
        return set()
    return {part.line for part in parsed if not isinstance(part, Heading)}


def list_procedures(data: bytes, name: str, label: str, verb: str = "") -> list[tuple[str, int]]:
    """Return the operation, such as ``remove``, and the first line of each procedure that is found in a file.

    ``label`` is the key of ovn-central's node label. Raise :class:`BadInput` if the file is not text.
    """
    text = source_file.decode(data, name)
    if exported_plans.read_export(text, None) is not None:
        return []
    return [(section.verb, section.line) for section in split_procedures(_survey(text, name, verb)[0], label, verb)]


def is_maintenance(data: bytes, name: str) -> bool:
    """Return whether a file drains or reboots nodes, and does not change the members."""
    try:
        text = source_file.decode(data, name)
        parsed, procedures, _ = _survey(text, name, "")
    except BadInput:
        return False
    if procedures:
        return False
    commands = [part.text for part in markdown.parse_runbook_parts(text) if isinstance(part, SourceCommand)]
    has_drain = any(isinstance(part, RunbookCommand) and part.verb == "drain" for part in parsed)
    return has_drain or any(re.search(r"\breboot\b|\bshutdown (?:-\S+ )*-r\b", command) for command in commands)


def infer_clusters(data: bytes, name: str, verb: str = "") -> list[InferredCluster]:
    """Return the cluster that each procedure in a file is written for.

    Return [] if the file has no procedure, or is an exported plan, which defines its own nodes. Raise :class:`BadInput`
    if the file is not text.
    """
    text = source_file.decode(data, name)
    return [] if exported_plans.read_export(text, None) is not None else [*_survey(text, name, verb)[1]]


def extract_procedure(data: bytes, name: str, verb: str) -> bytes:
    """Return only the part of a runbook that performs the operation ``verb``, preserving its line numbers."""
    lines, starts = (
        decode_text(data, name).encode().splitlines(keepends=True),
        [(inferred.line, inferred.verb) for inferred in infer_clusters(data, name, verb)],
    )
    for (start, procedure_verb), (end, _) in pairwise([*starts, (len(lines) + 1, "")]):
        if procedure_verb == verb:
            return b"\n" * (start - 1) + b"".join(lines[start - 1 : end - 1])
    raise BadInput(f"{name} has no procedure to {verb} a node", todo="omit --verb")


def spec_from_view(view: ClusterView, text: str) -> ClusterSpec:
    """Return a healthy cluster with the names, addresses and server IDs of ``view``.

    It has all members and up to :data:`MAX_NON_MEMBER_NODES` other nodes, preferring those that ``text`` mentions.
    """
    listed = split_list(lookup.require_central(view).env.get("NODE_IPS", ""))
    members = [node for address in listed if (node := view.node_at(address))] or [*view.labelled()]
    words = {*re.findall(r"[\w.-]+", text)}
    others = sorted(
        (entry for entry in view.nodes if entry not in members),
        key=lambda entry: not words & {entry.name, entry.address},
    )
    nodes = [*members, *others[:MAX_NON_MEMBER_NODES]]
    servers = [(db, entry) for db in DATABASES for _, status in view.statuses(db) for entry in status.servers]
    ids = dict.fromkeys(ServerId(database, host_of(entry.address), entry.sid4) for database, entry in servers)
    spec = ClusterSpec(
        len(members), len(nodes) - len(members), nodes=tuple((entry.name, entry.address) for entry in nodes)
    )
    return with_installation(replace(spec, ids=tuple(ids)), view)


@lru_cache(maxsize=64)
def _trace_file(
    text: str, name: str, spec: ClusterSpec, node: str, stubs: tuple[Stub, ...], *, dry: bool, down: bool = True
) -> tuple[list[ParsedLine], bool]:
    if exported_plans.is_script(text):
        problem = f"{name} is a script from `ovnswap plan` whose step data is missing or invalid"
        raise BadInput(
            problem, todo="export the plan again as Markdown or JSON, for example: ovnswap plan ... -f plan.md"
        )
    script = extract_embedded_script(text, name)
    text, shell = script or text, bool(script) or source_file.is_shell(text, name)
    if name.endswith((".yml", ".yaml")):
        text = re.sub(r"(?m)^\s*#.*$", "", text)  # Remove comments, because the runbook parser may treat # as a prompt.
    if not script and source_file.interpreter_command(Path(name), text)[:1] in (["python3"], ["make"]):
        return [], False
    called_texts = source_file.find_called_files(Path(name), text)[1] if shell and Path(name).is_file() else {}
    parts = (
        [SourceCommand(1, source_file.rewrite_script_paths(text, called_texts))]
        if shell
        else markdown.parse_runbook_parts(text)
    )
    called_texts = {
        file_name: source_file.rewrite_script_paths(content, called_texts)
        for file_name, content in called_texts.items()
    }
    return trace_commands(TraceInput(name, text, parts, called_texts, not shell, stubs), spec, node, dry=dry, down=down)


def _survey(text: str, name: str, verb: str) -> tuple[list[ParsedLine], list[InferredCluster], bool]:
    """Return a file's commands, the cluster of each procedure, and whether the commands depend on cluster responses.

    If they do, the file is interpreted up to three times, each time on the cluster inferred so far.
    """
    return _survey_with_stubs(text, name, verb, get_stubs())


@lru_cache(maxsize=16)
def _survey_with_stubs(
    text: str, name: str, verb: str, stubs: tuple[Stub, ...]
) -> tuple[list[ParsedLine], list[InferredCluster], bool]:
    spec, node = _DEFAULT_SPEC, _DEFAULT_SPEC.node_names()[2]
    for _ in range(3):
        traced, uses_responses = _trace_file(text, name, spec, node, stubs, dry=True, down=False)
        parsed = _mask_lab_values(traced, spec, text) if uses_responses else list(traced)
        commands = [part for part in parsed if isinstance(part, RunbookCommand)]
        default_spec, example = (
            infer_cluster.infer_installation(commands),
            ExampleCluster.from_runbook(commands, _plain_text(text, name), name),
        )
        procedures = enumerate(split_procedures(parsed, default_spec.label[0], verb))
        inferences = [
            infer_cluster.infer_procedure_cluster(section, example, default_spec, text, first=not number)
            for number, section in procedures
        ]
        if not (uses_responses and inferences and inferences[0].is_consistent):
            break
        if (_with_explicit_nodes(inferences[0].spec), inferences[0].node) == (_with_explicit_nodes(spec), node):
            break
        spec, node = inferences[0].spec, inferences[0].node
    return parsed, inferences, uses_responses


def _mask_lab_values(traced: Sequence[ParsedLine], spec: ClusterSpec, text: str) -> list[ParsedLine]:
    """Replace the node names, addresses and replica counts that do not occur in the file with a placeholder.

    The script can only have read them from the lab, so they must not affect the inferred cluster.
    """
    unknown = [re.escape(entry) for entry in (*spec.node_names(), *spec.addresses()) if entry not in text]
    lab_node = re.compile(rf"(?<![\w.-])(?:{'|'.join(unknown) or '$^'})(?![\w.-])")
    lab_counts = [str(count) for count in range(1, 10) if not re.search(rf"(?:=|replicas\W+)[\"']?{count}\b", text)]

    def mask(key: str, part: str) -> str:
        is_from_lab = part in lab_counts if key == "count" else bool(lab_node.search(part))
        return "<node>" if is_from_lab else part

    return [
        replace(entry, parts={key: mask(key, part) for key, part in entry.parts.items()})
        if isinstance(entry, RunbookCommand)
        else entry
        for entry in traced
    ]


def _with_explicit_nodes(spec: ClusterSpec) -> ClusterSpec:
    """Return ``spec`` with its node names and addresses listed explicitly."""
    return replace(spec, nodes=tuple(zip(spec.node_names(), spec.addresses(), strict=True)))


def _plain_text(text: str, name: str) -> str:
    """Return a file's text without markup, so that pasted kubectl listings can be parsed.

    An HTML tag between two columns would keep a row from matching. A shell script is returned unchanged.
    """
    return text if source_file.is_shell(text, name) else "\n".join(line for _, line in markdown.strip_markup(text))


def read_saved_plan(data: bytes, name: str) -> tuple[Plan, tuple[int, ...]] | None:
    """Return the exported plan in a file and the line of each step, or None for any other runbook.

    The plan is not checked against a cluster. Raise :class:`BadInput` if the file is not text or has an edit that is
    not understood.
    """
    export = exported_plans.read_export(source_file.decode(data, name), None)
    if export is None:
        return None
    plan, lines, unclear = export
    if unclear:
        raise build_not_understood_error(name, unclear)
    return plan, tuple(line for line, _ in lines)


def _no_recognized_command_error(name: str, unclear: Sequence[UnrecognizedLine]) -> BadInput:
    first = unclear[0]
    if unclear[-1].exceeded_limit:
        return build_not_understood_error(name, unclear)
    return BadInput(
        f"{name}:{first.line}: no command in this file is understood ({len(unclear)} found), starting with: "
        f"{first.text[:80]}",
        todo=first.format_fix(suggest_sandbox(name)),
        kind=ReadFailure.NO_RECOGNIZED_COMMAND,
    )


def _unknown_purpose_error(
    name: str, commands: Sequence[RunbookCommand], unclear: Sequence[UnrecognizedLine]
) -> BadInput:
    """Return the error for a file whose purpose is unknown because it neither kicks nor labels a node."""
    if unclear and unclear[-1].exceeded_limit:  # The purpose may be in the part that was not analyzed.
        return build_not_understood_error(name, unclear)
    if not unclear and all(call.verb in (*READ_ONLY_VERBS, "backup", "sleep") for call in commands):
        return source_file.NotARunbook(
            f"{name} is not a runbook: it only reads the cluster's state or creates backups",
            why="no command that ran changes the cluster",
            todo=f"there is nothing to check{suggest_sandbox(name)}",
            kind=ReadFailure.NO_CHANGING_COMMANDS,
        )
    deleted = next((call for call in commands if call.verb == "forget"), None)
    if deleted and not any(APPLIES_CHANGE.search(call.text) for call in commands):
        seen = f"{name}:{deleted.line}: a node is deleted but never kicked"
        why = (
            "if the node runs ovn-central, it remains a dead member of nb and sb. Deleting any other node does "
            "not affect them"
        )
        todo = "to remove an ovn-central node, run ovnswap plan remove NODE"
        return BadInput(seen, why=why, todo=todo, kind=ReadFailure.DELETE_WITHOUT_KICK)
    none = "the only recognized command does not kick or label a node"
    if len(commands) > 1:
        none = f"none of the {len(commands)} recognized commands kicks or labels a node"
    seen = f"{name}:{commands[0].line}: {none}"
    if unclear:
        lines = f"{len(unclear)} other commands are" if len(unclear) > 1 else "one other command is"
        seen += f", and {lines} not understood, starting at line {unclear[0].line}: {unclear[0].text[:80]}"
        todo = unclear[0].format_fix(suggest_sandbox(name))
        return BadInput(seen, why=UNKNOWN_PURPOSE_REASON, todo=todo, kind=ReadFailure.UNRECOGNIZED_LINE)
    todo = f"see ovnswap explain supported-commands{suggest_sandbox(name)}"
    return BadInput(seen, why=UNKNOWN_PURPOSE_REASON, todo=todo, kind=ReadFailure.UNKNOWN_PURPOSE)


def _bind_procedure(
    name: str,
    section: ProcedureSection,
    file_example: ExampleCluster,
    view: ClusterView,
    target_node: Node,
    kicked: str,
    inferred: InferredCluster | None,
) -> Runbook:
    """Convert one procedure to steps that use the node names, addresses and server IDs of the cluster in ``view``.

    ``file_example`` is the cluster that the file's listings show, and ``kicked`` is the departing member's address in
    that cluster. ``inferred`` is the cluster that the procedure is written for. It is None unless ``view`` is a lab.
    """
    example = (
        file_example.with_defaults(inferred.spec) if inferred is not None and inferred.spec.nodes else file_example
    )
    target_name = find_target(section, example.ids)[0]
    address = example.nodes.get(target_name) or kicked
    if not address and target_name == target_node.name:
        address = target_node.address
    if not address and inferred is not None and inferred.spec.nodes:
        address = inferred.spec.address(inferred.node)
    named_node = view.node(target_name)
    lists = [
        split_list(call.address_list)
        for call in section.calls
        if call.address_list and call["variable"] != "OVN_DB_IPS"
    ]
    if not address and section.verb == PlanVerb.ADD and lists:
        # Find the new node's address in the final NODE_IPS. Prefer the address that the named node has in this cluster,
        # then an address that the script waits for. Otherwise, use the last one, because new nodes are appended.
        awaited = [call["id"] for call in section.calls if call.verb == "joined"]
        last = [] if all(map(view.node_at, lists[-1])) else lists[-1][-1:]
        address = next(
            (at for at in (named_node.address if named_node else "", *awaited, *last) if is_ip(at) and at in lists[-1]),
            "",
        )
    listed = split_list(lookup.require_central(view).env.get("NODE_IPS", ""))
    cluster_nodes = {(entry.name, entry.address) for entry in view.nodes}
    matches_cluster = inferred is None or (
        len(view.labelled()) == inferred.spec.members and cluster_nodes.issuperset(inferred.spec.nodes)
    )
    new_node = None
    if section.verb == PlanVerb.REPLACE:
        spare = next((entry for entry in view.nodes if entry not in view.labelled()), None)
        new_node = view.node(section.newcomer) or (spare if inferred or is_placeholder(section.newcomer) else None)
        if new_node is None:
            problem = f"{name}:{section.line}: the new node {section.newcomer} was not found in the cluster"
            raise BadInput(problem, todo="add the output of kubectl get node -o wide to the input")
    binding = NameMapping(
        view,
        target_node,
        target_name,
        address,
        example,
        listed,
        inferred is not None,
        matches_cluster,
        new_node,
        section.newcomer,
    )
    steps, unbound, untried = convert_to_steps(section, binding)
    written = tuple(RunbookStep(step, call.line, call.text) for step, call in steps)
    # Deduplicate, because a loop repeats its lines.
    invalid = sorted(dict.fromkeys((*section.unclear, *unbound)), key=lambda entry: entry.line)
    unsimulated = tuple(dict.fromkeys(untried))
    return Runbook(
        name, section.verb, section.line, target_node, written, tuple(invalid), untried=unsimulated, newcomer=new_node
    )


def _resolve_target_node(
    name: str, section: ProcedureSection, target_name: str, view: ClusterView, *, lab: bool
) -> Node:
    """Return the node that the procedure acts on, which the file calls ``target_name``.

    If ``lab`` is true and that node is missing or unsuitable, choose another: a non-member for an addition, or else a
    member. Raise :class:`BadInput` if no node is found.
    """
    target_node, candidates = (
        view.node(target_name),
        [n for n in view.nodes if (n in view.labelled()) is not (section.verb == PlanVerb.ADD)],
    )
    if not target_name and view.node_ips and any(call["why"] == PLUGIN_RESTORE for call in section.calls):
        target_node = view.node_at(view.node_ips[0])  # kubectl ko nb restore always uses the first node of NODE_IPS.
    if lab and candidates and target_node not in candidates:
        return candidates[0 if section.verb in (PlanVerb.ADD, PlanVerb.RECOVER) else -1]
    if target_node is None:
        problem = f"the runbook does not say which node it {_VERB_PHRASES[section.verb]}"
        problem = (
            f"the target node {target_name} was not found in the cluster"
            if re.fullmatch(r"[a-z0-9.-]+", target_name)
            else problem
        )
        raise BadInput(
            f"{name}:{section.line}: {problem}",
            todo=f"pass --node with one of: {', '.join(n.name for n in view.nodes)}",
        )
    return target_node


_VERB_PHRASES = {
    "remove": "removes",
    "add": "adds",
    "replace": "replaces",
    "repair": "repairs",
    "recover": "recovers from",
}
