"""The types for lint rules, their findings and their input."""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.procedure_names import PlanVerb
from harness.manual import Kind, load_entries
from harness.procedures.steps import SetEnv, Step
from harness.runbooks.runbook import Runbook

ERROR, WARNING, NOTE = "error", "warning", "note"
MEMBERSHIP_VERBS = ("remove", "add", "replace")
REPAIR, RECOVERY = "repair", "recover"
_WRITE_COMMAND_PATTERN = re.compile(
    r"kubectl .*\b(?:apply|patch|edit|replace|create)\b|\bhelm\b|\bansible|^\S+\.(?:sh|bash|py)\b"
)
"""Commands that may modify any object."""


class SourceLine(NamedTuple):
    """A line of one of the user's files."""

    file: str
    line: int


@dataclass(frozen=True, slots=True)
class LintFinding:
    """A violation of a lint rule.

    Attributes:
        line: The 1-based line number.
        seen: The problem that was found.
        why: The consequence of the problem.
        fact: The URL of a public reference, or the command that explains the rule.
        fix: The suggested correction.
        is_omission: Whether the problem is an :class:`Omission`.
        source: The line of code in a Python procedure, whose ``line`` is the number of a step.
        baseline_source: The baseline's line, if the finding reports a difference from that line.
    """

    rule: str
    level: str
    file: str
    line: int
    seen: str
    why: str
    fact: str
    fix: str
    is_omission: bool = False
    source: SourceLine | None = field(default=None, compare=False)
    baseline_source: SourceLine | None = field(default=None, compare=False)

    def as_dict(self) -> dict[str, Any]:
        """Return the form for JSON output."""
        return {
            "rule": self.rule,
            "level": self.level,
            "file": self.file,
            "line": self.line,
            "seen": self.seen,
            "why": self.why,
            "fact": self.fact,
            "fix": self.fix,
        }


@dataclass(frozen=True, slots=True)
class LintContext:
    """The input of a lint rule: one procedure of a runbook (``book``), and the cluster that it would run on."""

    book: Runbook
    view: ClusterView

    @property
    def steps(self) -> tuple[Step, ...]:
        return tuple(written.step for written in self.book.steps)

    @property
    def removes_node(self) -> bool:
        return self.book.verb in (PlanVerb.REMOVE, PlanVerb.REPLACE)

    @property
    def old_address(self) -> str:
        """The address of the departing member, or "" if there is none."""
        plan = self.book.exported
        if plan is not None:
            return plan.old.address if plan.old is not None else ""
        return self.book.node.address if self.removes_node or self.book.verb == REPAIR else ""

    @property
    def new_address(self) -> str:
        """The address of the joining member, or "" if there is none."""
        plan = self.book.exported
        if plan is not None:
            return plan.new.address if plan.new is not None else ""
        if self.book.newcomer is not None:
            return self.book.newcomer.address
        return "" if self.removes_node else self.book.node.address

    @property
    def last_line(self) -> int:
        """The line of the last step, at which missing steps are reported."""
        return self.book.steps[-1].line if self.book.steps else self.book.line

    @property
    def has_unknown_writes(self) -> bool:
        """Whether a command may modify objects in a way that cannot be determined from the file."""
        return any(
            map(
                _WRITE_COMMAND_PATTERN.search,
                [command.text for command in self.book.untried] + [command.text for command in self.book.unclear],
            )
        )

    def find_steps[S: Step](self, *kinds: type[S]) -> Iterator[tuple[int, int, S]]:
        """Yield (index, line, step) for each step of the given ``kinds``."""
        return (
            (at, written.line, written.step)
            for at, written in enumerate(self.book.steps)
            if isinstance(written.step, kinds)
        )

    def before(self, at: int, *kinds: type[Step]) -> bool:
        """Return whether the runbook has a step of one of the types ``kinds`` before the step at index ``at``."""
        return any(isinstance(step, kinds) for step in self.steps[:at])

    def node_ips_changes(self) -> Iterator[tuple[int, int, SetEnv]]:
        """Yield (index, line, step) for each change of ovn-central's NODE_IPS."""
        return (
            entry
            for entry in self.find_steps(SetEnv)
            if (entry[2].workload, entry[2].variable) == (CENTRAL, "NODE_IPS")
        )


@dataclass(frozen=True, slots=True)
class Omission:
    """A missing step. If a program failed early, it may just not have reached that step."""

    description: str


type LintProblems = Iterator[tuple[int, str | Omission]]
"""The (line, problem) pairs that a check yields."""


@dataclass(frozen=True, slots=True)
class Rule:
    """A lint rule. ``check`` yields the violations, and the other fields are the same for every finding."""

    id: str
    level: str
    consequence: str
    reference: str
    fix: str
    check: Callable[[LintContext], LintProblems]
    verbs: tuple[str, ...] = MEMBERSHIP_VERBS
    """The kinds of procedure to which the rule applies."""
    hazards: tuple[int, ...] = ()
    """The numbers of the known hazards that the rule detects (see ``scenarios/corpus``)."""

    def finding(self, file: str, line: int, problem: str | Omission) -> LintFinding:
        seen = problem.description if isinstance(problem, Omission) else problem
        finding = LintFinding(self.id, self.level, file, line, seen, self.consequence, self.reference, self.fix)
        return replace(finding, is_omission=isinstance(problem, Omission))


DEFAULT_FIX = "restore the exported steps, or generate a new plan with `ovnswap plan`"
"""The default fix, which the rules for exported plans use."""


RULE_TEXTS = load_entries(Kind.LINT_RULE)


def build_rule(
    name: str,
    check: Callable[[LintContext], LintProblems],
    *,
    level: str = ERROR,
    verbs: tuple[str, ...] = MEMBERSHIP_VERBS,
    hazards: tuple[int, ...] = (),
) -> Rule:
    """Build a rule with the explanation, source and fix from its entry in the catalogue."""
    entry = RULE_TEXTS[name]
    return Rule(name, level, entry.why, entry.references[0], entry.remediation or DEFAULT_FIX, check, verbs, hazards)
