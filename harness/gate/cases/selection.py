"""Limit the gate to some fault types (``--faults``), or to a fixed share of its cases (``--shard``)."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice
from typing import TypeVar

from harness.errors import BadInput
from harness.rehearsal.case import PlannedFault
from harness.rehearsal.faults.catalogue import SELECTABLE_FAULTS

T = TypeVar("T")
MAX_SHARDS = 256
"""The largest number of shards. It is also the limit for a job matrix in GitHub Actions."""
_FAULT_NUMBERS = {name: number for number, name in enumerate(SELECTABLE_FAULTS)}


@dataclass(frozen=True, slots=True)
class Shard:
    """The share ``number`` of ``count`` shares, which are numbered from 1."""

    number: int = 1
    count: int = 1

    def __str__(self) -> str:
        return f"{self.number}/{self.count}"

    @classmethod
    def parse(cls, text: str) -> Shard:
        """Parse ``I/N``. Raise :class:`BadInput` if it is invalid."""
        match = re.fullmatch(r"([0-9]{1,3})/([0-9]{1,3})", text)
        if match is None or not 1 <= int(match[1]) <= int(match[2]) <= MAX_SHARDS:
            why = f"expected I/N, where I is between 1 and N, and N is at most {MAX_SHARDS}"
            raise BadInput(f"invalid value for --shard: {text!r}", why=why, todo="for example: --shard 1/4")
        return cls(int(match[1]), int(match[2]))

    def select(self, cases: Iterable[T]) -> Iterator[T]:
        return islice(cases, self.number - 1, None, self.count)

    def includes(self, fault: PlannedFault) -> bool:
        """Return whether this shard runs ``fault``.

        One shard has all cases of a fault type at a step, so that it can tell by itself whether that is covered.
        """
        return (fault.step + _FAULT_NUMBERS[fault.fault_name]) % self.count == self.number - 1


@dataclass(frozen=True, slots=True)
class CaseSelection:
    """The cases that the gate may run. If ``faults`` is empty, it uses its default fault types."""

    faults: tuple[str, ...] = ()
    shard: Shard = Shard()

    def has_fault_types(self, faults: Iterable[PlannedFault]) -> bool:
        """Return whether the types of all ``faults`` are selected."""
        return not self.faults or all(fault.fault_name in self.faults for fault in faults)

    def includes(self, fault: PlannedFault) -> bool:
        """Return whether a run with the single fault ``fault`` is selected."""
        return self.has_fault_types((fault,)) and self.shard.includes(fault)


ALL_CASES = CaseSelection()
