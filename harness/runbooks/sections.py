"""Split a file into procedures, and identify each from its label changes, kicks and address lists."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

from harness.cluster import CENTRAL
from harness.cluster.procedure_names import PlanVerb
from harness.runbooks.command_table import REBUILD_REASONS, ParsedLine, RunbookCommand, UnrecognizedLine
from harness.runbooks.formats.source_file import Heading


@dataclass(frozen=True, slots=True)
class ProcedureSection:
    """One procedure of a file.

    Attributes:
        verb: The operation: remove, add, replace, repair (a member rejoins with a new file) or recover (rebuild from a
            copy).
        line: The line of the heading, or of the first command.
        newcomer: The node that a replacement labels, as written in the file.
    """

    verb: str
    line: int
    calls: tuple[RunbookCommand, ...]
    unclear: tuple[UnrecognizedLine, ...] = ()
    newcomer: str = ""


_OPERATIONS_BY_VERB = {"kick": "remove", "leave": "remove", "unlabel": "remove", "label": "add"}
_PERMANENT_VERBS = {"unlabel", "label", "scale", "env", "drain", "forget"}
_RESTART_COMMANDS = (("restart", CENTRAL), ("delete", CENTRAL))
_REPLACEMENT_WORD_PATTERN = re.compile(r"replac|swap|更换|替换|迁移", re.IGNORECASE)


def split_procedures(parts: Sequence[ParsedLine], label: str, requested_verb: str = "") -> list[ProcedureSection]:
    """Return the file's procedures in order, or [] if no command identifies one.

    ``label`` is the key of ovn-central's node label. By default, the removal of one node and the addition of another
    are merged into one replacement. They stay separate if each sets NODE_IPS, and the file has headings but no heading
    mentions a replacement. ``requested_verb`` (the ``--verb`` option) overrides this choice.
    """
    marks = [
        (at, "recover" if part["why"] in REBUILD_REASONS else _OPERATIONS_BY_VERB[part.verb])
        for at, part in enumerate(parts)
        if isinstance(part, RunbookCommand)
        and (part["why"] in REBUILD_REASONS or (part.verb in _OPERATIONS_BY_VERB and part["key"] in ("", label)))
    ]
    # If nothing is kicked, labeled or restored, a restart counts as a repair.
    for at, part in enumerate(() if marks else parts):
        if isinstance(part, RunbookCommand) and (
            part.verb == "pod" or (part.verb, part["name"] or part["app"]) in _RESTART_COMMANDS
        ):
            marks.append((at, "repair"))
    if not marks:
        return []
    starts = [0]
    for (before, verb), (at, other) in pairwise(marks):
        if verb != other:
            # The next procedure starts at a heading between the two commands, or else at its own command. Prefer the
            # last heading that is directly followed by a subheading, and then the last heading.
            heads = [index for index in range(before + 1, at) if isinstance(parts[index], Heading)]
            starts.append([at, *heads, *(index for index in heads if isinstance(parts[index + 1], Heading))][-1])
    procedures = []
    for start, end in zip(starts, [*starts[1:], len(parts)], strict=True):
        calls = tuple(part for part in parts[start:end] if isinstance(part, RunbookCommand))
        verb = next(verb for at, verb in marks if start <= at < end)
        verbs = {call.verb for call in calls if call["variable"] != "OVN_DB_IPS"}
        if verb == PlanVerb.REMOVE and verbs & {"pod", "restart"} and not verbs & _PERMANENT_VERBS:
            verb = "repair"  # The server is kicked only so that it can rejoin.
        unclear = tuple(part for part in parts[start:end] if isinstance(part, UnrecognizedLine))
        procedures.append(ProcedureSection(verb, parts[start].line, calls, unclear))
    if {procedure.verb for procedure in procedures} != {"remove", "add"} or requested_verb in ("remove", "add"):
        return procedures
    calls = tuple(call for procedure in procedures for call in procedure.calls)
    labels = [(call.verb, call["node"]) for call in calls if call["key"] == label]
    old, new = ({node for verb, node in labels if verb == label_verb} for label_verb in ("unlabel", "label"))
    headings = [part.text for part in parts if isinstance(part, Heading)]
    each_sets_node_ips = all(
        any(call.address_list and call["variable"] != "OVN_DB_IPS" for call in procedure.calls)
        for procedure in procedures
    )
    are_separate = each_sets_node_ips and headings and not any(map(_REPLACEMENT_WORD_PATTERN.search, headings))
    unclear = tuple(line for procedure in procedures for line in procedure.unclear)
    keeps_size = not any(call.address_list or call.verb == "scale" for call in calls)
    if len(old) == 1 and old == new and keeps_size and any(call.verb == "kick" for call in procedures[0].calls):
        # The kicked node only loses its label to keep its pod stopped until it may rejoin.
        return [ProcedureSection("repair", procedures[0].line, calls, unclear)]
    if len(new) > 1 or len(old) > 1 or old == new or (are_separate and requested_verb != "replace"):
        return procedures
    return [ProcedureSection("replace", procedures[0].line, calls, unclear, *new)]
