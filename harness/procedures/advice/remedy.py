"""A suggested fix as data. ``search.py`` combines these values, and fills ``Check.todo`` last."""

from dataclasses import dataclass, replace

from harness.cluster import ClusterView, Fact
from harness.cluster.database_copy import candidate_nodes
from harness.cluster.preflight import Advice, AdviceKind, Check, OutputRequest
from harness.util.phrases import join_names

NO_SAFE_ACTION = "no safe action is known"


def describe_impasse(view: ClusterView) -> str:
    """Return the advice for a state without a known fix. It names every node that may have a copy of the data."""
    holders = join_names(node.name for node in candidate_nodes(view)) or "any node"
    hint = "" if view.knows(Fact.READY_SINCE) else " from this input (ovnswap collect gathers more)"
    return f"{NO_SAFE_ACTION}{hint}: do not change or delete the database files on {holders}"


@dataclass(frozen=True)
class Remedy:
    """A suggested fix and its commands. ``text`` is empty if no fix was found.

    ``kind`` and ``kubectl_loops`` become the ``advice`` and ``kubectl_loops`` of a :class:`Check`.
    ``needs_access`` means that the fix ends with a command that needs access to the cluster, and has no alternative.
    ``starts_pod`` means that the commands bring back the pod of a member that is not running.
    ``asks_for_files`` means that the commands only read database files, on which the fix depends.
    """

    text: str
    commands: tuple[str, ...] = ()
    kind: AdviceKind | None = None
    needs_access: bool = False
    starts_pod: bool = False
    asks_for_files: bool = False
    kubectl_loops: int = 0

    @classmethod
    def from_check(cls, check: Check) -> Remedy:
        """Return the fix that ``check`` itself suggests."""
        needs_access = check.advice is Advice.ONLY_WITH_ACCESS
        return cls(
            check.todo, check.commands, check.advice, needs_access=needs_access, kubectl_loops=check.kubectl_loops
        )

    def with_prefix(self, prefix: str, kind: AdviceKind | None = None) -> Remedy:
        """Return a fix of the given ``kind`` that consists of ``prefix`` followed by this fix."""
        return replace(self, text=prefix + self.text, kind=kind)

    def as_alternative_to(self, advice: str, connector: str) -> Remedy:
        """Return ``advice`` as a fix. If this fix exists, it follows after ``connector``."""
        if not self.text:
            return Remedy(advice, self.commands)
        return self.with_prefix(f"{advice}; {connector}, ")

    def apply_to(self, check: Check) -> Check:
        """Return ``check`` with this fix as its advice."""
        advice = self.kind
        if advice is None and self.needs_access:
            advice = Advice.ONLY_WITH_ACCESS
        return replace(check, todo=self.text, commands=self.commands, advice=advice, kubectl_loops=self.kubectl_loops)


def request_output(commands: tuple[str, ...], suffix: str = "", *, several: bool = False) -> Remedy:
    """Return the fix that asks the operator to add the output of ``commands`` to ovnswap's input.

    ``several`` selects the plural wording, and ``suffix`` is appended to the request.
    """
    request = OutputRequest(suffix)
    return Remedy(request.format(several=several), commands, request)
