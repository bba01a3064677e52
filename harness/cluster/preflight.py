"""The result of a preflight check, and the operator's decision that a specific finding must not block a change."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, StrEnum, auto
from typing import Any, NamedTuple

from harness.errors import BadInput
from harness.util.quoting import word

OK, WARN, REFUSED = "ok", "warn", "refused"

INTEGRITY_CHECK_RELEASES = ("v1.15.9", "v1.15.10", "v1.16.0", "v1.16.1")
"""Kube-OVN releases whose leader deletes its database if it has fewer servers than NODE_IPS lists.

See pkg/ovn_leader_checker in Kube-OVN.
"""

UNKNOWN_CAUSE = "cause unknown"

ACCEPT_OPTION = "--accept-finding"
RECENT_ERROR, FILE_NOT_VERIFIED = "recent-error", "file-not-verified"
LOW_DISK_SPACE = "low-disk-space"
UNKNOWN_SCRIPTS = "unknown-scripts"
SIMULATION = "SIMULATION"
MIN_LETTERS = 8
"""The number of letters that the text of an accepted message needs, so that it cannot match every message."""


class Advice(Enum):
    """Kinds of suggested fixes that need no further data."""

    WAIT = auto()
    """Wait, then check the status again."""
    START_NODES_OR_ELSE = auto()
    """Start the nodes that are down. The advice also offers a plan for the case that they are permanently lost."""
    ONLY_START_NODES = auto()
    """Start the nodes that are down. There is no alternative."""
    READ_FILES = auto()
    """Read the database files, as ``ovnswap apply`` does in a helper pod. The advice also offers an alternative."""
    ONLY_WITH_ACCESS = auto()
    """The advice ends with a command that needs access to the cluster, and has no alternative."""
    OPEN_PORTS = auto()
    """Open ports in a firewall. No plan can do that, so an unfinished change would stop again."""
    NONE = auto()
    """A user's procedure has refused the change without a fix. Only its author knows one, so suggest nothing."""


@dataclass(frozen=True, slots=True)
class OutputRequest:
    """Advice that asks the operator for the output of diagnostic commands. ``suffix`` follows that request."""

    suffix: str = ""

    def format(self, *, several: bool = False) -> str:
        return f"add the output of {'these commands' if several else 'this command'} to the input{self.suffix}"


@dataclass(frozen=True, slots=True)
class UnresponsivePod:
    """Advice about a server that does not respond although its pod is running. ``preamble`` precedes the fix."""

    preamble: str


@dataclass(frozen=True, slots=True)
class FileComparison:
    """Advice that suggests ``ovnswap apply`` with ``arguments``, only because it compares the files on ``node``."""

    node: str
    arguments: str
    before: str = ""
    after: str = ""

    def format(self) -> str:
        return f"{self.before}ovnswap apply {self.arguments} compares the database files first{self.after}"


@dataclass(frozen=True, slots=True)
class CopyRecovery:
    """Advice that suggests ``command`` to rebuild the databases from the copy on a node."""

    before: str
    command: str
    after: str = ""

    def format(self) -> str:
        return self.before + self.command + self.after


@dataclass(frozen=True, slots=True)
class UnreadCopies:
    """Advice about ``nodes`` that are down and may have the only copy. ``start`` says to start them."""

    nodes: tuple[str, ...]
    start: str


type AdviceKind = Advice | OutputRequest | UnresponsivePod | FileComparison | CopyRecovery | UnreadCopies
"""The kind of a suggested fix, with the parts that are needed to adapt it or to combine it with another fix."""


@dataclass(frozen=True, slots=True)
class Cause:
    """A ``problem`` and its ``cause``, which reports can print on separate lines. An unknown cause is ""."""

    problem: str
    cause: str

    def format(self) -> str:
        return f"{self.problem}, because {self.cause}" if self.cause else f"{self.problem}; {UNKNOWN_CAUSE}"


@dataclass(frozen=True, slots=True)
class Quote:
    """Evidence that quotes a log or Kubernetes. ``key`` is the same for all quotes of one message."""

    text: str
    key: str


class Omission(Enum):
    """The reason why a check could not run completely."""

    NOT_CHECKED = auto()
    """The check was not possible or not permitted."""
    UNANSWERED = auto()
    """The check was permitted, but got no response."""


@dataclass(frozen=True, slots=True)
class Check:
    """The result of one check.

    ``verdict`` is ``ok``, ``warn`` or ``refused``. ``seen`` is the observed problem, ``why`` is its cause or
    consequence, and ``todo`` is the suggested fix. ``commands`` lists the commands of the fix in order. ``evidence``
    names the sources of the observation.

    ``hosts`` and ``databases`` give the scope, and are empty for the whole cluster. The problem does not block a plan
    that removes or adds all of these hosts, because that plan fixes it. If ``forbids_all`` is set, the problem blocks
    such a plan too.

    The remaining attributes let code make decisions without reading the text. They are neither compared nor stored.

    Attributes:
        advice: The kind of fix in ``todo``. :meth:`with_todo` and :meth:`with_fix` replace both together.
        kubectl_loops: The number of leading ``commands`` that are shell loops which run only kubectl, and whose output
            the operator does not have to read.
        cause: The parts of ``seen``, if it names a cause.
        quotes: The part of ``evidence`` that reports always show.
        omission: The reason why the check is incomplete, or None if it ran.
    """

    id: str
    verdict: str
    seen: str
    why: str = ""
    todo: str = ""
    commands: tuple[str, ...] = ()
    evidence: tuple[str, ...] = ()
    hosts: tuple[str, ...] = ()
    databases: tuple[str, ...] = ()
    forbids_all: bool = False
    advice: AdviceKind | None = field(default=None, kw_only=True, compare=False, repr=False)
    kubectl_loops: int = field(default=0, kw_only=True, compare=False, repr=False)
    cause: Cause | None = field(default=None, kw_only=True, compare=False, repr=False)
    quotes: tuple[Quote, ...] = field(default=(), kw_only=True, compare=False, repr=False)
    omission: Omission | None = field(default=None, kw_only=True, compare=False, repr=False)

    def with_todo(self, todo: str, advice: AdviceKind | None = None) -> Check:
        """Return this check with another suggested fix that has the same commands."""
        return replace(self, todo=todo, advice=advice)

    def with_fix(self, todo: str, commands: tuple[str, ...] = (), advice: AdviceKind | None = None) -> Check:
        """Return this check with another suggested fix and other commands."""
        return replace(self, todo=todo, commands=commands, advice=advice, kubectl_loops=0)

    def with_cause(self, cause: Cause) -> Check:
        """Return this check with ``cause`` as the observed problem."""
        return replace(self, seen=cause.format(), cause=cause)

    def with_quotes(self, quotes: Iterable[Quote]) -> Check:
        """Return this check with ``quotes`` appended to its evidence."""
        added = tuple(quotes)
        evidence = (*self.evidence, *(quote.text for quote in added))
        return replace(self, evidence=evidence, quotes=(*self.quotes, *added))

    def as_dict(self) -> dict[str, Any]:
        return {
            "id": self.id,
            "verdict": self.verdict,
            "seen": self.seen,
            "why": self.why,
            "todo": self.todo,
            "commands": self.commands,
            "evidence": self.evidence,
            "hosts": self.hosts,
            "databases": self.databases,
            "forbids_all": self.forbids_all,
        }

    @classmethod
    def from_dict(cls, data: Mapping[str, Any]) -> Check:
        """Load the output of :meth:`as_dict`. Raise KeyError if a field without a default is missing."""
        return cls(
            id=data["id"],
            verdict=data["verdict"],
            seen=data["seen"],
            why=data.get("why", ""),
            todo=data.get("todo", ""),
            commands=tuple(data.get("commands", ())),
            evidence=tuple(data.get("evidence", ())),
            hosts=tuple(data.get("hosts", ())),
            databases=tuple(data.get("databases", ())),
            forbids_all=data.get("forbids_all", False),
        )

    @property
    def one_line_fix(self) -> str:
        """The suggested fix on one line.

        The commands are included if all of them are kubectl commands other than ``kubectl get``. Otherwise, the text
        refers to ``ovnswap status -v``, because the operator has to read output or log in to a node.
        """
        plain = self.commands[self.kubectl_loops :]
        if any(not line.startswith("kubectl ") or line.startswith("kubectl get") for line in plain):
            return f"{self.todo} (ovnswap status -v shows the commands)"
        inline = "; ".join(command.partition("  # ")[0] for command in self.commands)
        return f"{self.todo} (run: {inline})" if inline else self.todo


class SimulationLimit(StrEnum):
    """A reason why a plan cannot be simulated. The operator accepts each one separately."""

    DATABASE_SIZE = "database-size"
    MEMBER_COUNT = "member-count"
    INSTALLATION = "installation"
    CLUSTER_STATE = "cluster-state"


class Acceptance(NamedTuple):
    """A value of ``--accept-finding``.

    ``text`` is a part of a message, a node's name, the scripts' fingerprint or a :class:`SimulationLimit`.
    """

    finding_id: str
    text: str

    def __str__(self) -> str:
        return f"{self.finding_id}:{self.text}"

    @property
    def option(self) -> str:
        """The option with this value, quoted for a shell."""
        return f"{ACCEPT_OPTION} {word(str(self))}"


def is_specific(text: str) -> bool:
    """Return whether ``text`` is long enough to select an accepted message."""
    return sum(map(str.isalpha, text)) >= MIN_LETTERS


def parse_acceptance(value: str) -> Acceptance:
    """Parse ``ID:TEXT``. Raise :class:`BadInput` if the finding cannot be accepted, or the text is too general."""
    finding_id, _, text = (part.strip() for part in value.partition(":"))
    problem = f"invalid value for {ACCEPT_OPTION}: {value!r}"
    if finding_id not in (RECENT_ERROR, FILE_NOT_VERIFIED, LOW_DISK_SPACE, UNKNOWN_SCRIPTS, SIMULATION) or not text:
        raise BadInput(
            problem,
            why=f"expected {RECENT_ERROR}:TEXT, {FILE_NOT_VERIFIED}:NODE, {LOW_DISK_SPACE}:NODE, "
            f"{UNKNOWN_SCRIPTS}:FINGERPRINT or {SIMULATION}:LIMIT",
            todo="for any other finding, follow the advice of ovnswap status",
        )
    if finding_id == RECENT_ERROR and not is_specific(text):
        raise BadInput(problem, why="such a short text would match other errors", todo="copy more of the message")
    if finding_id == SIMULATION and text not in SimulationLimit:
        why = f"expected one of {', '.join(SimulationLimit)}"
        raise BadInput(problem, why=why, todo="copy the value from the refusal. A failed simulation cannot be accepted")
    return Acceptance(finding_id, text)
