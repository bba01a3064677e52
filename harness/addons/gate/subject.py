"""What is gated: a procedure from a runbook's file, or one of ovnswap's own by name, and its plan on a given
cluster."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace

from harness.addons.gate.cluster_matrix import (
    FIRST_LEADS,
    NEW,
    PROFILES,
    USUAL,
    ClusterVariant,
    as_installed,
    cluster_variants,
    part,
    target,
)
from harness.addons.runbooks import lint
from harness.addons.runbooks import reader as runbook
from harness.addons.runbooks.command_table import UNPLACED
from harness.addons.runbooks.formats.exported_plans import is_export
from harness.addons.runbooks.lint import Finding
from harness.addons.runbooks.reader import Runbook, Written, WrittenFor
from harness.cluster import ClusterView, Versions
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.procedures.plan import Plan, is_guarded, is_python_procedure
from harness.procedures.python_procedure import PythonProcedure
from harness.procedures.request import Wanted, make, make_reference_plan
from harness.rehearsal import rebind
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import opened

BY_NAME = re.compile(r"(guarded|documented)(?::(remove|add|replace))?")
VERBS = {"guarded": ("remove", "add", "replace"), "documented": ("remove", "add", "replace")}
_ANY = Wanted("guarded", "remove", "")
KUBECTL = 0.5
"""Cluster seconds that each command of a runbook takes at least, as kubectl connects, asks and waits for the answer."""


def by_name(text: str) -> list[tuple[str, str]]:
    """(procedure, verb) of each of our procedures that ``guarded`` or ``documented:add`` names; [] if it names none."""
    match = BY_NAME.fullmatch(text)
    if match is None:
        return []
    return [(match[1], verb) for verb in VERBS[match[1]] if match[2] in (None, verb)]


@dataclass(slots=True)
class Subject:
    """One procedure. ``label`` is its name for people; ``file`` and ``line`` are where it begins ("" and 0 for one of
    ours).

    ``data`` is the file's content; ``node`` the node that the user named for it. ``sizes`` are the numbers of members
    before. ``base``: the cluster that it is tried on if that has nodes, otherwise only how all clusters are installed;
    ``froms`` are the files that describe it. ``own``: the runbook is written for ``node`` of that cluster, and no
    other.
    """

    label: str
    verb: str
    procedure: str = ""
    file: str = ""
    line: int = 0
    data: bytes = b""
    node: str = ""
    sizes: tuple[int, ...] = ()
    own: bool = False
    base: ClusterSpec = USUAL
    froms: tuple[str, ...] = ()
    ends: int = 0
    """The line from which on the file can't be tried; 0 if all of it can."""
    typed: bool = False
    """Whether a lab may carry out the lines that can't be simulated, so that the page is better typed there."""
    arguments: tuple[str, ...] = ()
    """The arguments of a program that is run."""
    example: WrittenFor | None = None
    """The cluster that the file describes, where it is meant for others too."""
    function: PythonProcedure | None = None
    """The code of a Python procedure."""
    stored: tuple[Plan, tuple[int, ...]] | None = None
    """The plan in a JSON or YAML file, and the line of each step."""
    _made: dict[tuple[ClusterVariant, int | None], Case] = field(default_factory=dict)

    @classmethod
    def program(cls, name: str, data: bytes, base: ClusterSpec, arguments: tuple[str, ...]) -> Subject:
        """A file that is run as it is."""
        return cls(name, "run", "script", name, 1, data, base=base, arguments=arguments)

    @property
    def is_plan(self) -> bool:
        """Whether ovnswap has made it: then its steps are run, and nothing is played."""
        return not self.file or self.stored is not None or is_export(self.data)

    @property
    def among_others(self) -> bool:
        """Whether the file has other procedures too."""
        return bool(self.file) and self.label != self.file

    def shapes(self, profiles: Sequence[Versions] = PROFILES) -> list[ClusterVariant]:
        """The clusters that it is tried on. A runbook that is written for one node of one cluster has only that one,
        led by the first of NODE_IPS and by another member."""
        found: list[ClusterVariant] = []
        if not self.own:
            for shape in cluster_variants(self.verb, self.sizes, profiles, self.base):
                found.append(shape)
                if self.example is not None and self.example.spec.members == shape.members:
                    named = replace(shape, base=self.example.spec)  # the file's own nodes, if its node has that part
                    if shape.part == NEW or part(self.example.node, self.view(named)) == shape.part:
                        found[-1] = named
            return found
        for other_member_leads in (False, True)[: self.base.members]:
            shape = ClusterVariant(self.base.members, NEW, other_member_leads, profiles[0], base=self.base)
            found.append(shape if self.verb == "add" else replace(shape, part=part(self.node, self.view(shape))))
        more = [replace(found[row % len(found)], versions=versions) for row, versions in enumerate(profiles[1:], 1)]
        return [*found, *more]

    def case(self, shape: ClusterVariant, seed: int | None = None, pace: float = 0.0) -> Case:
        """The procedure on that cluster. Raises :class:`BadInput` if it does not fit there."""
        if (shape, seed) not in self._made:
            blank = Case(_ANY, shape.spec, seed=seed, moved=shape.moved)
            with closing(opened(blank)) as lab:
                view = lab.view()
                node = self.node if self.own and shape.base.nodes else target(shape, view)
                if self.example is not None and shape.base == self.example.spec:
                    node = self.example.node
                wanted = self.bound(view, node)
                make(wanted, view, lab.files)
            self._made[shape, seed] = replace(blank, wanted=wanted)
        case = self._made[shape, seed]
        return replace(case, pace=max(pace, KUBECTL) if case.wanted.procedure == "runbook" else pace)

    def plan(self, shape: ClusterVariant) -> tuple[Plan, ClusterView]:
        """The steps on that cluster, and the cluster."""
        case = self.case(shape)
        with closing(opened(case)) as lab:
            view = lab.view()
            return make(case.wanted, view, lab.files), view

    def causes_refusal(self, shape: ClusterVariant) -> bool:
        """Return whether a Python procedure is refused on a cluster where the guarded procedure is allowed."""
        case = self.case(shape)
        if not is_python_procedure(case.wanted.procedure):
            return False
        with closing(opened(case)) as lab:
            view = lab.view()
            is_refused = bool(make(case.wanted, view, lab.files).refusals)
            return is_refused and not make_reference_plan(case.wanted, view, lab.files).refusals

    def book(self, shape: ClusterVariant) -> tuple[Runbook, ClusterView]:
        """The procedure as a runbook with line numbers, for lint. The lines of one of ours are its steps' numbers."""
        plan, view = self.plan(shape)
        if not self.file:
            return as_book(plan, view, self.label), view
        saved = self.stored or runbook.saved(self.data, self.file)
        return (as_book(plan, view, self.file, saved[1]) if saved else self.read(view, plan.target.node)), view

    def findings(self, shape: ClusterVariant) -> list[Finding]:
        """The findings of lint on that cluster."""
        return list(lint.lint(*self.book(shape)))

    @property
    def usual(self) -> ClusterVariant:
        """A cluster on which the file can be read."""
        return ClusterVariant(self.sizes[0] if self.sizes else 3, FIRST_LEADS, False, PROFILES[0], base=self.base)

    @staticmethod
    def view(shape: ClusterVariant) -> ClusterView:
        """The cluster as it begins."""
        with closing(opened(Case(_ANY, shape.spec, moved=shape.moved))) as lab:
            return lab.view()

    def read(self, view: ClusterView, node: str) -> Runbook:
        """The file's procedure for ``node`` of the lab in ``view``. Raises :class:`BadInput` if it can't be read so."""
        theirs = bool(self.froms) and {one.name for one in view.nodes} == set(self.base.node_names())
        books = runbook.read(self.data, self.file, view, node, lab=not theirs, verb=self.verb)
        return next(book for book in books if (book.verb, book.line) == (self.verb, self.line))

    def bound(self, view: ClusterView, node: str) -> Wanted:
        """The procedure for ``node`` in that cluster. Raises :class:`BadInput` if it does not fit there."""
        if self.procedure:
            spare = _spare(view) if self.verb == "replace" else ""
            return Wanted(self.procedure, self.verb, node, spare, function=self.function)
        saved = self.stored or runbook.saved(self.data, self.file)
        if saved is None:
            return Wanted.exactly(self.read(view, node).beginning())
        return as_used(other_member_leads(saved[0], view, node), view)


def _spare(view: ClusterView) -> str:
    return next((node.name for node in view.nodes if node not in view.labelled()), "")


def other_member_leads(plan: Plan, view: ClusterView, node: str) -> Plan:
    """``plan``, which was made for another cluster, for ``node`` of the one in ``view``. Raises :class:`BadInput` if it
    does not fit there."""
    old, new = "" if plan.verb == "add" else node, _spare(view) if plan.verb == "replace" else node
    return rebind.translate(plan, view, old, new)


def as_used(plan: Plan, view: ClusterView) -> Wanted:
    """How people use ``plan`` on the cluster in ``view``: if ``ovnswap plan`` gives the same plan, it is made anew
    after an interruption; any other plan can only be typed again."""
    again = Wanted.like(plan)
    try:
        ours = make(again, view, lambda name: None).digest == plan.digest
    except BadInput:
        ours = False
    return again if ours else Wanted.exactly(plan)


def as_book(plan: Plan, view: ClusterView, name: str, lines: Sequence[int] = ()) -> Runbook:
    """A plan as lint reads it. Each step's line is its number, unless ``lines`` says otherwise."""
    lines = lines if len(lines) == len(plan.steps) else range(1, len(plan.steps) + 1)
    steps = tuple(Written(step, line, step.title) for step, line in zip(plan.steps, lines, strict=True))
    node = view.node(plan.target.node)
    assert node is not None, "the plan was made for this cluster"
    exported = plan if is_guarded(plan.procedure) else None
    return Runbook(name, plan.verb, lines[0] if lines else 0, node, steps, (), exported)


def ours(
    text: str, sizes: tuple[int, ...] = (), base: ClusterSpec = USUAL, froms: tuple[str, ...] = ()
) -> list[Subject]:
    """The subjects that a name such as ``guarded`` or ``documented:remove`` stands for; ``base`` and ``froms`` as in
    :func:`of_file`."""
    named = by_name(text)
    return [Subject(f"{name}:{verb}", verb, name, sizes=sizes, base=base, froms=froms) for name, verb in named]


def of_function(
    function: PythonProcedure, verb: str, sizes: tuple[int, ...], base: ClusterSpec, froms: tuple[str, ...]
) -> Subject:
    """Return the subject for a Python procedure. Import it now, so that an error is reported before the first run."""
    verb = function.resolve_verb(verb)
    function.accepts_options(verb)
    return Subject(str(function), verb, str(function), sizes=sizes, base=base, froms=froms, function=function)


def of_saved_plan(plan: Plan, data: bytes, name: str, base: ClusterSpec, froms: tuple[str, ...]) -> Subject:
    """Return the subject for ``plan``, which was read from the JSON or YAML in ``data``."""
    if plan.refusals:
        check = plan.refusals[0]
        why = f"{check.id}: {check.seen}"
        raise BadInput(f"{name} was refused when it was saved", why=why, todo="fix the problem, then plan again")
    if plan.verb not in (*VERBS["guarded"], "repair"):
        raise BadInput(f"the gate cannot evaluate a saved {plan.verb} plan", todo=f"ovnswap rehearse {name}")
    numbered = enumerate(data.splitlines(), 1)
    lines = tuple(number for number, line in numbered if re.match(rb'[\s-]*"?step"?: *"?[A-Z]\w*"?,?\s*$', line))
    lines = lines if len(lines) == len(plan.steps) else (1,) * len(plan.steps)
    stored, sizes = (replace(plan, bound=None), lines), (rebind.sizes(plan),)
    return Subject(
        name, plan.verb, "", name, min(lines, default=1), data, "", sizes, base=base, froms=froms, stored=stored
    )


def of_file(
    data: bytes,
    name: str,
    node: str = "",
    verb: str = "",
    sizes: tuple[int, ...] = (),
    base: ClusterSpec = USUAL,
    froms: tuple[str, ...] = (),
) -> list[Subject]:
    """The procedures of a file. ``base``: the cluster that they are tried on, if it has nodes, of which ``froms`` tell.

    Raises :class:`BadInput` for what is no runbook, has no such procedure, or has a line that is not understood.
    """
    saved = runbook.saved(data, name)
    if saved is not None:
        plan, lines = saved
        members = (rebind.sizes(plan),)
        found = [
            Subject(name, plan.verb, "", name, lines[0] if lines else 1, data, "", members, base=base, froms=froms)
        ]
    else:
        found = list(_of_page(Subject(name, verb, file=name, data=data, sizes=sizes, base=base, froms=froms), node))
    chosen = [subject for subject in found if verb in ("", "all", subject.verb)]
    if not chosen:
        raise BadInput(f"{name} has no procedure to {verb} a node", todo="leave --verb out")
    return chosen


def certain(data: bytes, name: str) -> Iterator[Finding]:
    """What lint finds in a program as far as it can be read; the rest is for a run to tell."""
    for one in runbook.written_for(data, name):
        view = Subject.view(ClusterVariant(one.spec.members, NEW, False, one.spec.versions, base=one.spec))
        books = runbook.read(data, name, view, one.node, lab=True)
        found = lint.lint(next(book for book in books if book.line == one.line), view)
        yield from (finding for finding in found if finding.rule not in lint.LINES)


def _of_page(file: Subject, node: str) -> Iterator[Subject]:
    """Each procedure of ``file``, read once, so that a line that is not understood is reported before anything is
    tried."""
    written = runbook.written_for(file.data, file.file, file.verb)
    for one in written:
        label = f"{file.file}: {one.verb}" if len(written) > 1 else file.file
        subject = replace(file, label=label, verb=one.verb, line=one.line, _made={})
        if file.base.nodes:
            subject.node = node or (one.node if one.named else "")
        elif one.literal and (not file.sizes or one.verb == "replace"):
            subject.base, subject.node, subject.sizes = one.spec, node or one.node, (one.spec.members,)
        else:
            subject.base = as_installed(one.spec, USUAL)
            subject.example = one if one.spec.nodes and not file.sizes else None
        subject.own = bool(subject.node)
        if subject.own and subject.node not in subject.base.node_names():
            seen = f"{file.file}:{one.line}: it is about {subject.node}, which is no node of the cluster"
            raise BadInput(seen, todo=f"--node NAME: {', '.join(subject.base.node_names())}")
        view = subject.view(subject.usual)
        book = subject.read(view, subject.node or node or usual(one.verb, view))
        book.beginning()  # the error names the line that is not understood
        subject.ends = book.ends
        by_hand = any(one.why == UNPLACED or re.search(r"\b(?:edit|vim?|nano)\b", one.text) for one in book.untried)
        subject.typed = bool(book.untried) and not (by_hand or book.unclear or one.verb == "recover" or written[1:])
        yield subject
    if not written:
        runbook.read(file.data, file.file, file.view(file.usual))


def usual(verb: str, view: ClusterView) -> str:
    """A node that the procedure could be about, in that cluster."""
    labelled = view.labelled()
    if verb != "add":
        return labelled[-1].name
    return next(node.name for node in view.nodes if node not in labelled)
