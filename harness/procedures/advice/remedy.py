"""A suggested fix as data. :mod:`harness.procedures.remedies` combines these values, and fills ``Check.todo`` last."""

from __future__ import annotations

from dataclasses import dataclass, replace

from harness.cluster import ClusterView, Fact
from harness.cluster.database_copy import candidate_nodes
from harness.cluster.preflight import Check
from harness.procedures.advice_tags import COMPARES_FILES, Advice
from harness.util.phrases import join_names
from harness.util.tagged_text import has_tag, tag

_KINDS = (Advice.ONLY_START_NODES, Advice.START_NODES_OR_ELSE)
NO_SAFE_ACTION = "no safe action is known"


def describe_impasse(view: ClusterView) -> str:
    """Return the advice for a state without a known fix. It names every node that may have a copy of the data."""
    holders = join_names(node.name for node in candidate_nodes(view)) or "any node"
    hint = "" if view.knows(Fact.READY_SINCE) else " from this input (ovnswap collect gathers more)"
    return f"{NO_SAFE_ACTION}{hint}: do not change or delete the database files on {holders}"


@dataclass(frozen=True)
class FileComparison:
    """Advice that suggests ``ovnswap apply`` with ``arguments``, only because it compares the files on ``node``."""

    node: str
    arguments: str
    before: str = ""
    after: str = ""

    def format(self) -> str:
        """Return the advice, with this object as its tag."""
        return tag(f"{self.before}ovnswap apply {self.arguments} {COMPARES_FILES}{self.after}", self)


@dataclass(frozen=True)
class CopyRecovery:
    """Advice that suggests ``command`` to rebuild the databases from the copy on a node."""

    before: str
    command: str
    after: str = ""

    def format(self) -> str:
        """Return the advice, with this object as its tag."""
        return tag(self.before + self.command + self.after, self)


@dataclass(frozen=True)
class UnreadCopies:
    """A tag for advice about ``nodes`` that are down and may have the only copy. ``start`` says to start them."""

    nodes: tuple[str, ...]
    start: str


@dataclass(frozen=True)
class Remedy:
    """A suggested fix and its commands. ``text`` is empty if no fix was found.

    ``kind`` is ``ONLY_START_NODES`` or ``START_NODES_OR_ELSE`` if the fix is to start the nodes that are down, and
    ``WAIT`` if it is to check again later.
    ``needs_access`` means that the fix ends with a command that needs access to the cluster, and has no alternative.
    ``starts_pod`` means that the commands bring back the pod of a member that is not running.
    ``asks_for_files`` means that the commands only read database files, on which the fix depends.
    """

    text: str
    commands: tuple[str, ...] = ()
    kind: Advice | None = None
    needs_access: bool = False
    starts_pod: bool = False
    asks_for_files: bool = False

    @classmethod
    def from_check(cls, check: Check) -> Remedy:
        """Return the fix that ``check`` itself suggests."""
        kind = next((kind for kind in _KINDS if has_tag(check.todo, kind)), None)
        return cls(check.todo, check.commands, kind, has_tag(check.todo, Advice.ONLY_WITH_ACCESS))

    def with_prefix(self, prefix: str, kind: Advice | None = None) -> Remedy:
        """Return a fix of the given ``kind`` that consists of ``prefix`` followed by this fix."""
        return replace(self, text=prefix + self.text, kind=kind)

    def as_alternative_to(self, advice: str, connector: str) -> Remedy:
        """Return ``advice`` as a fix. If this fix exists, it follows after ``connector``."""
        if not self.text:
            return Remedy(advice, self.commands)
        return self.with_prefix(f"{advice}; {connector}, ")

    def apply_to(self, check: Check) -> Check:
        """Return ``check`` with this fix as its advice."""
        todo = self.text
        if self.kind is not None:
            todo = tag(todo, self.kind)
        if self.needs_access:
            todo = tag(todo, Advice.ONLY_WITH_ACCESS)
        return replace(check, todo=todo, commands=self.commands)
