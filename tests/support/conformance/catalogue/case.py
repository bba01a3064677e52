"""The definition of a conformance case: a script, its source and the expected replies."""

from collections.abc import Mapping
from dataclasses import dataclass

from tests.support.conformance.language import Bridge, CutAt, OneWay, Operation, Partition, Script

FAMILIES = ("3.1", "3.5", "newest")

ALL = "all"
LASTING = "what lasts"
"""How much of the final state is compared.

``ALL`` compares everything. ``LASTING`` compares only the parts that do not depend on timing: the state of each
process, its configuration and the rows that it serves.
"""

type Allowed = Mapping[str, tuple[str, ...]]
"""The allowed replies for each release family. A nondeterministic operation has more than one."""


@dataclass(frozen=True, slots=True)
class ExpectedReply:
    """An operation and its allowed replies. If ``allowed`` is None, the reply is not compared."""

    operation: Operation
    allowed: Allowed | None


type Step = Operation | ExpectedReply
type Replies = str | tuple[str, ...]


def expect(
    operation: Operation, *allowed: str, p31: Replies = (), p35: Replies = (), newest: Replies = ()
) -> ExpectedReply:
    """Require one of the ``allowed`` replies. The keyword arguments override them for one release family."""

    def resolve(override: Replies) -> tuple[str, ...]:
        return (override,) if isinstance(override, str) else override or allowed

    return ExpectedReply(operation, dict(zip(FAMILIES, (resolve(p31), resolve(p35), resolve(newest)), strict=True)))


def ignore_reply(operation: Operation) -> ExpectedReply:
    """Ignore the operation's reply, because it is nondeterministic and nothing depends on it."""
    return ExpectedReply(operation, None)


@dataclass(frozen=True, slots=True, eq=False)
class Case:
    """A script with expected replies.

    ``source`` names what the case covers: labels from ``labels.py``, lines of OVS's test suite (``upstream``) or a
    commit. ``max_runs`` is the number of simulator runs to search for one that matches a real run. ``end`` selects how
    much of the final state must match.
    """

    name: str
    source: str
    steps: tuple[Step, ...]
    max_runs: int = 40
    end: str = ALL

    @property
    def script(self) -> Script:
        return tuple(step.operation if isinstance(step, ExpectedReply) else step for step in self.steps)

    def allowed(self, family: str) -> dict[int, tuple[str, ...]]:
        """Return the allowed replies for a release family, by index in the script."""
        return {
            index: step.allowed[family]
            for index, step in enumerate(self.steps)
            if isinstance(step, ExpectedReply) and step.allowed is not None
        }

    @property
    def ignored_indexes(self) -> tuple[int, ...]:
        return tuple(
            index for index, step in enumerate(self.steps) if isinstance(step, ExpectedReply) and step.allowed is None
        )

    @property
    def needs_filters(self) -> bool:
        return any(isinstance(step, Partition | OneWay | Bridge | CutAt) for step in self.script)
