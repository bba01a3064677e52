"""Makes steps of runbooks, by playing them: Markdown pages, pages copied from a browser, and shell scripts.

``README.md`` says what is understood. Nothing is skipped silently: a line that is not understood is kept with
what was expected, and a procedure with such a line can't be run.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import pairwise, zip_longest
from pathlib import Path

from harness.addons.cmdline import detect as tools
from harness.addons.runbooks import infer_cluster as clusters
from harness.addons.runbooks.command_table import LOOKS, Call, Found, Unclear, Untried
from harness.addons.runbooks.error_tags import ReadFailure
from harness.addons.runbooks.formats import exported_plans as plan_export
from harness.addons.runbooks.formats import markdown as markdown_page
from harness.addons.runbooks.formats import markup, source_file
from harness.addons.runbooks.formats.embedded_scripts import script_in
from harness.addons.runbooks.formats.source_file import Heading, Typed
from harness.addons.runbooks.infer_cluster import WrittenFor
from harness.addons.runbooks.name_mapping import Binding, Example, is_placeholder
from harness.addons.runbooks.sections import Section, sections
from harness.addons.runbooks.to_steps import bind, target
from harness.cluster import DATABASES, ClusterView, Node
from harness.cluster.addresses import host_of, is_ip, mentioned, split_list
from harness.cluster.spec import ClusterSpec, ServerId, installed
from harness.errors import BadInput
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps import Kick, ShowStatus, Step
from harness.util.tagged_text import tag

__all__ = [
    "AIMLESS",
    "Runbook",
    "Unclear",
    "Untried",
    "Written",
    "WrittenFor",
    "as_it_is",
    "only",
    "outline",
    "read",
    "saved",
    "written_for",
]

AIMLESS = "nothing tells what it is for"
"""Why a file without a kick, a label or a restart is refused: only a run can tell what it does."""
MOST_OTHERS = 20
"""Nodes beside the members that the lab of a play has."""
_USUAL = ClusterSpec(spares=1)
_OPEN = re.compile(r"<(?!POD@)[^<>]*>")
"""A placeholder that the file itself has."""


@dataclass(frozen=True, slots=True)
class Written:
    """A step as somebody wrote it: ``line`` and ``text`` in the file."""

    step: Step
    line: int
    text: str


@dataclass(frozen=True, slots=True)
class Runbook:
    """One procedure of the file ``name``: ``verb`` and ``node`` say what it is for."""

    name: str
    verb: str
    line: int
    node: Node
    steps: tuple[Written, ...]
    unclear: tuple[Unclear, ...]
    """Lines that are not understood, or that fail when they are typed."""
    exported: Plan | None = None
    """The plan that ``ovnswap plan -o md`` wrote here, if it was that."""
    wrong_for_bash: tuple[int, str] | None = None
    """(line, in words) of what makes bash misread a script as it is saved."""
    untried: tuple[Untried, ...] = ()
    """What is understood and can't be tried."""
    newcomer: Node | None = None
    """The node that a replacement brings in; ``node`` leaves."""
    changes: int = 0
    """How many changes a program made, if only a run has judged it."""
    fits: bool = False
    """Whether it can be run on this cluster as it stands."""
    way: str = "played"

    @property
    def ends(self) -> int:
        """The first line that can't be tried; 0 if all can. Later lines depend on it."""
        return min((one.line for one in self.stops), default=0)

    @property
    def stops(self) -> tuple[Untried, ...]:
        """What can't be tried, and what goes wrong when it is typed."""
        return (*self.untried, *(Untried(one.line, one.text, one.fails) for one in self.unclear if one.fails))

    def plan(self) -> Plan:
        """The plan. Raises :class:`BadInput` if a line is not understood, or fails when it is typed."""
        if self.unclear:
            raise _not_understood(self.name, self.unclear)
        return self.beginning()

    def beginning(self) -> Plan:
        """The part before the line where the runbook :attr:`ends`. A kick just before that is left out, because it is
        not known what follows it.

        Raises :class:`BadInput` if any line is not understood.
        """
        unknown = [one for one in self.unclear if not one.fails]
        if unknown:
            raise _not_understood(self.name, unknown)
        written = [one for one in self.steps if not self.ends or one.line < self.ends]
        while self.ends and written and isinstance(written[-1].step, Kick | ShowStatus):
            written.pop()
        steps = tuple(one.step for one in written)
        if self.exported is not None:
            return replace(self.exported, steps=steps)
        about = lookup.target(self.node)
        comes = lookup.target(self.newcomer) if self.newcomer is not None else None
        old, new = (None, about) if self.verb == "add" else (about, comes)
        return Plan("runbook", self.verb, old, new, steps, order=f"as {self.name} has it")


def read(
    data: bytes, name: str, view: ClusterView, node: str = "", *, lab: bool = False, verb: str = ""
) -> tuple[Runbook, ...]:
    """The procedures of a file, bound to the cluster in ``view``; ``node`` is the one that they are about here.
    ``verb``: the user's ``--verb``, which says whether a removal and an addition are one replacement.

    In a ``lab`` nobody has the ids and names of the file's own cluster: there they are those of the nodes that have the
    same parts.

    Raises :class:`BadInput` for what is no runbook at all, and if nothing says which node it is about.
    """
    text = source_file.decode(data, name)
    saved = plan_export.read(text, view)
    if saved is not None:
        plan, lines, unclear = saved
        written = tuple(Written(step, *at) for step, at in zip(plan.steps, lines, strict=True))
        return (Runbook(name, plan.verb, 1, lookup.node(view, plan.target.node), written, tuple(unclear), plan),)
    found, homes, looks = _survey(text, name, verb)
    commands = [part for part in found if isinstance(part, Call)]
    unclear = [part for part in found if isinstance(part, Unclear)]
    typed = [*(one.text for one in commands), *(one.text for one in unclear)]
    if not any(map(tools.reaches_cluster, typed)):
        if as_it_is(name, text) and tools.reaches_cluster(re.sub(r"(?m)^\s*#.*$", "", text)):
            seen = tag(f"{name} is a program, and can't be read", ReadFailure.OPAQUE_PROGRAM)
            raise BadInput(seen, todo=as_it_is(name, text).removeprefix("; or "))
        if unclear and tools.reaches_cluster(text):  # the play has ended before it came to them
            raise _not_understood(name, unclear)
        what = "has no commands of kubectl or OVN" if typed else "has no commands"
        todo = "name a page or a script with commands; docs/runbooks.md has what is understood"
        raise source_file.NotARunbook(
            tag(f"{name} is no runbook: it {what}", ReadFailure.NO_CHANGING_COMMANDS), todo=todo
        )
    if not commands:
        first = unclear[0]
        seen = f"{name}:{first.line}: none of its {len(unclear)} commands is understood, the first is {first.text[:80]}"
        raise BadInput(tag(seen, ReadFailure.NO_RECOGNIZED_COMMAND), todo=f"expected {first.expected}{as_it_is(name)}")
    procedures = sections(found, view.label[0], verb)
    if not procedures:
        raise _aimless(name, commands, unclear)
    books = []
    for section, home in zip_longest(procedures, homes[: len(procedures)]):
        example = Example.of(commands, _plain(text, name), name)
        own = target(section, example.ids)[0]
        about = lookup.node(view, node) if node else _about(name, section, own, view, lab=lab)
        named = {*mentioned(re.sub(r"[^\w.:]", " ", text))} & {*(home.spec.addresses() if home else ())}
        there = {(one.name, one.address) for one in view.nodes}
        fits = named <= {at for _, at in there} and there >= example.nodes.items() and own in ("", about.name)
        fits &= not (lab and named) or len(view.labelled()) == home.spec.members  # else the file is an example
        played = section
        if looks:  # what it types depends on the cluster's answers
            spec, at = (
                (like(view, f"{text} {about.name}"), about.name) if fits or home is None else (home.spec, home.node)
            )
            heard = _heard(text, name, spec, at, dry=bool(procedures[1:]))[0]
            played = next((one for one in sections(heard, view.label[0], verb) if one.verb == section.verb), section)
            example = Example.of(played.calls, _plain(text, name), name)
            example = example if fits else example.filled(spec)
        kicked = target(played, example.ids)[1]
        kicked = about.address if looks and fits and kicked and kicked not in text else kicked  # looked up here
        book = _book(name, replace(played, line=section.line), example, view, about, kicked, home if lab else None)
        is_whole = not source_file.is_shell(text, name) or not any(_OPEN.search(str(one.parts)) for one in played.calls)
        books.append(replace(book, fits=fits and is_whole and not procedures[1:]))
    wrong = source_file.wrong_for_bash(data, text, name)
    return tuple(replace(book, wrong_for_bash=wrong) for book in books)


def outline(data: bytes, name: str, label: str, verb: str = "") -> list[tuple[str, int]]:
    """(remove or add, line) of each procedure of a file, whatever cluster it is for; [] if nothing tells.

    ``label``: ovn-central's, its key. Raises :class:`BadInput` for what is no text.
    """
    text = source_file.decode(data, name)
    if plan_export.read(text, None) is not None:
        return []
    return [(section.verb, section.line) for section in sections(_survey(text, name, verb)[0], label, verb)]


def written_for(data: bytes, name: str, verb: str = "") -> list[WrittenFor]:
    """For each procedure of a file the cluster that it is written for; [] for what names no procedure, and for what
    ``ovnswap plan`` wrote, which is about nodes of its own.

    Raises :class:`BadInput` for what is no text.
    """
    text = source_file.decode(data, name)
    return [] if plan_export.read(text, None) is not None else [*_survey(text, name, verb)[1]]


def only(data: bytes, name: str, verb: str) -> bytes:
    """A page with nothing but its procedure ``verb``, each line where it was."""
    lines, starts = data.splitlines(keepends=True), [(one.line, one.verb) for one in written_for(data, name, verb)]
    for (begins, found), (ends, _) in pairwise([*starts, (len(lines) + 1, "")]):
        if found == verb:
            return b"\n" * (begins - 1) + b"".join(lines[begins - 1 : ends - 1])
    raise BadInput(f"{name} has no procedure to {verb} a node", todo="leave --verb out")


def calls(parts: Sequence[Typed | Heading], shell: bool) -> list[Found]:
    """What these parts of a file type on the usual cluster, with their headings, and what is not understood."""
    from harness.addons.runbooks.tracer import Text, listen

    whole = "\n".join(part.text for part in parts)
    return listen(Text("runbook", whole, parts, {}, not shell), _USUAL, _USUAL.node_names()[2], dry=True)[0]


def like(view: ClusterView, text: str) -> ClusterSpec:
    """A healthy cluster with the names, addresses and ids of ``view``: its members, and other nodes, first those that
    ``text`` names."""
    listed = split_list(lookup.central(view).env.get("NODE_IPS", ""))
    members = [node for address in listed if (node := view.node_at(address))] or [*view.labelled()]
    words = {*re.findall(r"[\w.-]+", text)}
    others = sorted(
        (one for one in view.nodes if one not in members), key=lambda one: not words & {one.name, one.address}
    )
    nodes = [*members, *others[:MOST_OTHERS]]
    servers = [(db, one) for db in DATABASES for _, status in view.statuses(db) for one in status.servers]
    ids = dict.fromkeys(ServerId(database, host_of(one.address), one.sid4) for database, one in servers)
    spec = ClusterSpec(len(members), len(nodes) - len(members), nodes=tuple((one.name, one.address) for one in nodes))
    return installed(replace(spec, ids=tuple(ids)), view)


@lru_cache(maxsize=64)
def _heard(
    text: str, name: str, spec: ClusterSpec, node: str, *, dry: bool, down: bool = True
) -> tuple[list[Found], bool]:
    from harness.addons.runbooks.tracer import Text, listen  # loads the simulator

    if plan_export.is_script(text):
        seen = f"{name} is a script that `ovnswap plan` wrote, to be pasted step by step"
        raise BadInput(seen, todo="the same plan is read as Markdown or JSON: ovnswap plan ... -f plan.md")
    script = script_in(text, name)
    text, shell = script or text, bool(script) or source_file.is_shell(text, name)
    if name.endswith((".yml", ".yaml")):
        text = re.sub(r"(?m)^\s*#.*$", "", text)  # on a page it may be a prompt
    if not script and source_file.command_of(Path(name), text)[:1] in (["python3"], ["make"]):
        return [], False
    beside = source_file.called(Path(name), text)[1] if shell and Path(name).is_file() else {}
    parts = [Typed(1, source_file.moved(text, beside))] if shell else markdown_page.parts(text)
    beside = {one: source_file.moved(content, beside) for one, content in beside.items()}
    return listen(Text(name, text, parts, beside, not shell), spec, node, dry=dry, down=down)


@lru_cache(maxsize=16)
def _survey(text: str, name: str, verb: str) -> tuple[list[Found], list[WrittenFor], bool]:
    """What a file types, the cluster of each of its procedures, and whether it uses the cluster's answers. Then it is
    played again, on the cluster that it has named so far."""
    spec, node = _USUAL, _USUAL.node_names()[2]
    for _ in range(3):
        heard, looks = _heard(text, name, spec, node, dry=True, down=False)
        ours = [re.escape(one) for one in (*spec.node_names(), *spec.addresses()) if one not in text]
        ours += [f"^{count}$" for count in range(1, 10) if not re.search(rf"(?:=|replicas\W+)[\"']?{count}\b", text)]
        lab = re.compile(rf"(?<![\w.-])(?:{'|'.join(ours) or '$^'})(?![\w.-])")  # the lab has told these, not the file
        found = [
            replace(one, parts={key: "<node>" if lab.search(part) else part for key, part in one.parts.items()})
            if looks and isinstance(one, Call)
            else one
            for one in heard
        ]
        commands = [part for part in found if isinstance(part, Call)]
        usual, example = clusters.installation(commands), Example.of(commands, _plain(text, name), name)
        procedures = enumerate(sections(found, usual.label[0], verb))
        homes = [clusters.cluster(section, example, usual, text, first=not number) for number, section in procedures]
        if not (looks and homes) or (_named(homes[0].spec), homes[0].node) == (_named(spec), node):
            break
        spec, node = homes[0].spec, homes[0].node
    return found, homes, looks


def _named(spec: ClusterSpec) -> ClusterSpec:
    """The same cluster with its nodes written out."""
    return replace(spec, nodes=tuple(zip(spec.node_names(), spec.addresses(), strict=True)))


def _plain(text: str, name: str) -> str:
    """A file's text without HTML, whose tags stand between the words of listings."""
    return text if source_file.is_shell(text, name) else "\n".join(line for _, line in markup.plain(text))


def saved(data: bytes, name: str) -> tuple[Plan, tuple[int, ...]] | None:
    """The plan that ``ovnswap plan -o md`` wrote into a file, of whatever cluster it was, and the line of each step;
    None for any other runbook.

    Raises :class:`BadInput` for what is no text, and for a section that is not as it was written.
    """
    found = plan_export.read(source_file.decode(data, name), None)
    if found is None:
        return None
    plan, lines, unclear = found
    if unclear:
        raise _not_understood(name, unclear)
    return plan, tuple(line for line, _ in lines)


def _not_understood(name: str, unclear: Sequence[Unclear]) -> BadInput:
    first = unclear[0]
    more = f" (and {len(unclear) - 1} more)" if len(unclear) > 1 else ""
    seen = f"{name}:{first.line}: not understood: {first.text[:120]}{more}"
    return BadInput(tag(seen, ReadFailure.UNRECOGNIZED_LINE), todo=f"expected {first.expected}{as_it_is(name)}")


def as_it_is(name: str, text: str = "") -> str:
    """How the program ``name`` is tried without being read, to be added to advice; "" for what is none."""
    data = text and name.endswith((".yml", ".yaml")) and not re.search(r"(?m)^\s*(?:- +)?hosts:", text)
    runs = source_file.command_of(Path(name), text) and not data
    return f"; or run it in a sandbox: ovnswap gate {name}" if runs else ""


def _aimless(name: str, commands: Sequence[Call], unclear: Sequence[Unclear]) -> BadInput:
    """The error for a file without a kick or a label, which does not say what it is for."""
    if not unclear and all(call.verb in (*LOOKS, "backup", "sleep") for call in commands):
        seen = tag(f"{name} is no runbook: it only looks, or makes copies", ReadFailure.NO_CHANGING_COMMANDS)
        return source_file.NotARunbook(
            seen, why="that changes no cluster", todo=f"there is nothing to check{as_it_is(name)}"
        )
    if deleted := next((call for call in commands if call.verb == "forget"), None):
        seen = tag(
            f"{name}:{deleted.line}: a node is deleted, and no command kicks it", ReadFailure.DELETE_WITHOUT_KICK
        )
        why = "a member of nb and sb stays one for ever; any other node does not matter to them"
        return BadInput(seen, why=why, todo="for a member: ovnswap plan remove NODE")
    none = "the one command does not kick or label a node"
    if len(commands) > 1:
        none = f"none of {len(commands)} commands kicks or labels a node"
    seen = f"{name}:{commands[0].line}: {none}"
    if unclear:
        lines = f"{len(unclear)} more are" if len(unclear) > 1 else "one more is"
        seen += f", and {lines} not understood, first line {unclear[0].line}: {unclear[0].text[:80]}"
        seen = tag(seen, ReadFailure.UNRECOGNIZED_LINE)
    todo = f"docs/runbooks.md has what is understood{as_it_is(name)}"
    return BadInput(tag(seen, ReadFailure.UNKNOWN_PURPOSE), why=AIMLESS, todo=todo)


def _book(
    name: str, section: Section, told: Example, view: ClusterView, about: Node, kicked: str, home: WrittenFor | None
) -> Runbook:
    """``told``: what the file says of its cluster; ``kicked``: the address that leaves there; ``home``: that
    cluster, where ``view`` is of a lab."""
    example = told.filled(home.spec) if home is not None and home.spec.nodes else told
    own = target(section, example.ids)[0]
    address = example.nodes.get(own) or kicked
    if not address and own == about.name:
        address = about.address
    if not address and home is not None and home.spec.nodes:
        address = home.spec.address(home.node)
    named = view.node(own)
    lists = [split_list(call.listed) for call in section.calls if call.listed and call["variable"] != "OVN_DB_IPS"]
    if not address and section.verb == "add" and lists:
        # That of the cluster at hand, the one that is waited for, or the last of NODE_IPS, where a newcomer belongs.
        awaited = [call["id"] for call in section.calls if call.verb == "joined"]
        last = [] if all(map(view.node_at, lists[-1])) else lists[-1][-1:]
        address = next(
            (at for at in (named.address if named else "", *awaited, *last) if is_ip(at) and at in lists[-1]), ""
        )
    listed = split_list(lookup.central(view).env.get("NODE_IPS", ""))
    known = {(one.name, one.address) for one in view.nodes}
    fits = home is None or (len(view.labelled()) == home.spec.members and known.issuperset(home.spec.nodes))
    newcomer = None
    if section.verb == "replace":
        spare = next((one for one in view.nodes if one not in view.labelled()), None)
        newcomer = view.node(section.newcomer) or (spare if home or is_placeholder(section.newcomer) else None)
        if newcomer is None:
            seen = f"{name}:{section.line}: it brings in {section.newcomer}, which is no node of the cluster"
            raise BadInput(seen, todo="add what this prints to the cluster's text: kubectl get node -o wide")
    binding = Binding(view, about, own, address, example, listed, home is not None, fits, newcomer, section.newcomer)
    steps, unbound, untried = bind(section, binding)
    written = tuple(Written(step, call.line, call.text) for step, call in steps)
    wrong = sorted(dict.fromkeys((*section.unclear, *unbound)), key=lambda one: one.line)  # a loop has each twice
    stops = tuple(dict.fromkeys(untried))
    return Runbook(name, section.verb, section.line, about, written, tuple(wrong), untried=stops, newcomer=newcomer)


def _about(name: str, section: Section, own: str, view: ClusterView, *, lab: bool) -> Node:
    """The node that the file calls ``own``; in a ``lab`` where that has another part, a node that has its part."""
    about, fitting = view.node(own), [n for n in view.nodes if (n in view.labelled()) is not (section.verb == "add")]
    if lab and fitting and about not in fitting:
        return fitting[0 if section.verb in ("add", "recover") else -1]
    if about is None:
        seen = f"nothing says which node it {_WORDS[section.verb]}"
        seen = f"it is about {own}, which is no node of the cluster" if re.fullmatch(r"[a-z0-9.-]+", own) else seen
        raise BadInput(f"{name}:{section.line}: {seen}", todo=f"--node NAME: {', '.join(n.name for n in view.nodes)}")
    return about


_WORDS = {
    "remove": "takes out",
    "add": "brings in",
    "replace": "replaces",
    "repair": "repairs",
    "recover": "begins with",
}
