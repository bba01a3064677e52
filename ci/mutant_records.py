"""The recorded results of all mutants, so that a change which weakens the gate is found by repeating recorded kills.

``scenarios/mutants.json`` (written by ``make mutants``) has for each subject its mutants, each with ``lint`` (rules),
``run`` or ``monitor`` (what killed it, after how many ``runs``, and the run that did: ``on`` which cluster, ``faults``,
``seed``), ``equivalent`` (why, and in how many ``runs`` nothing showed) or ``lives`` (in how many runs).
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from harness.addons.gate.mutation.clusters import MutantCluster
from harness.addons.gate.mutation.runs import EQUIVALENT, LINT, LIVES, MONITOR, RUN
from harness.addons.gate.mutation.scoring import Score
from harness.errors import BadInput
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.step_contracts import ACTS, DONE

FORMAT = 1
FILE = Path("scenarios") / "mutants.json"
"""In the repository."""
OLD_NAMES = {"M1": ACTS, "M2": DONE}
_HOWS = (LINT, RUN, MONITOR, EQUIVALENT, LIVES)


@dataclass(frozen=True, slots=True)
class Known:
    """One mutant's result: ``by`` what it was killed or why it is equivalent; ``on``, ``faults`` and ``seed`` of the
    run that killed it."""

    how: str
    by: str
    runs: int = 0
    on: str = ""
    faults: tuple[str, ...] = ()
    seed: int | None = None

    def base(self, grounds: Sequence[MutantCluster]) -> Case:
        """The run that killed it, without the mistake. Raises :class:`BadInput` if there is no such cluster."""
        found = next((ground for ground in grounds if ground.name == self.on), None)
        if found is None:
            raise BadInput(f"no mutant is tried on a cluster {self.on!r}", todo="make mutants")
        return replace(found.case, hits=tuple(PlannedFault.parse(text) for text in self.faults), seed=self.seed)


@dataclass(frozen=True, slots=True)
class Record:
    """All mutants of one subject; ``cpu`` are the seconds that measuring them took."""

    label: str
    cpu: float
    mutants: Mapping[str, Known]

    def count(self, *hows: str) -> int:
        return sum(known.how in hows for known in self.mutants.values())

    @property
    def killed(self) -> int:
        return self.count(LINT, RUN, MONITOR)

    @property
    def real(self) -> int:
        """The number of mutants that are not equivalent."""
        return len(self.mutants) - self.count(EQUIVALENT)

    @property
    def living(self) -> list[str]:
        return [name for name, known in self.mutants.items() if known.how == LIVES]


def read(path: Path) -> dict[str, Record]:
    """Every subject's record. Raises :class:`BadInput` for a file of another kind."""
    try:
        data = json.loads(path.read_text(encoding="utf-8"))
        if data["format"] != FORMAT:
            raise ValueError(f"format {data['format']!r}; this ovnswap reads {FORMAT}")
        subjects = data["subjects"].items()
        return {label: Record(label, one["cpu"], _mutants(one["mutants"])) for label, one in subjects}
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise BadInput(f"{path}: {error!r}", todo="make mutants writes it anew") from None


def _mutants(data: Mapping[str, Mapping[str, Any]]) -> dict[str, Known]:
    found = {}
    for name, one in data.items():
        how = next(how for how in _HOWS if how in one)
        by = one[how] if how != LIVES else ""
        if how == MONITOR:  # old records call the contract of steps M1 and M2
            by = OLD_NAMES.get(by[:2], by[:2]) + by[2:]
        found[name] = Known(how, by, one.get("runs", 0), one.get("on", ""), (*one.get("faults", ()),), one.get("seed"))
    return found


def of(score: Score, cpu: float) -> Record:
    """What was just measured, in the order of mutants that ``score`` has."""
    mutants = {}
    for fate in score.fates:
        run = (fate.ground, (*map(str, fate.case.hits),), fate.case.seed) if fate.how in (RUN, MONITOR) else ()
        mutants[fate.mutation] = Known(fate.how, fate.by, fate.runs, *run)
    return Record(score.label, round(cpu, 1), mutants)


def written(records: Mapping[str, Record]) -> str:
    """The file's content."""
    subjects = {
        label: {"cpu": one.cpu, "mutants": {name: _data(known) for name, known in sorted(one.mutants.items())}}
        for label, one in records.items()
    }
    return json.dumps({"format": FORMAT, "subjects": subjects}, indent=1) + "\n"


def _data(known: Known) -> dict[str, Any]:
    if known.how in (LIVES, EQUIVALENT):
        return {known.how: known.by, "runs": known.runs}
    if known.how == LINT:
        return {LINT: known.by}
    run = {"on": known.on, "faults": list(known.faults), "seed": known.seed}
    return {known.how: known.by, "runs": known.runs, **run}


# -- what scenarios/README.md says ----------------------------------------------------------------------------------

GUARDED = ("guarded:remove", "guarded:add", "guarded:replace")
DOCUMENTED = ("documented:remove", "documented:add", "documented:replace")
NAMES = {"remove": "removal", "add": "addition", "replace": "replacement"}


def percent(record: Record) -> float:
    return 100.0 * record.killed / record.real if record.real else 100.0


def words(records: Mapping[str, Record]) -> str:
    """Of the guarded procedures."""
    killed, real = (sum(getattr(records[label], name) for label in GUARDED) for name in ("killed", "real"))
    cpu = sum(records[label].cpu for label in GUARDED)
    return f"{_each(records, GUARDED)}: {100.0 * killed / real:.1f} % together, in {cpu:.0f} s of CPU"


def page_words(records: Mapping[str, Record]) -> str:
    """Of the documented ones that were measured; "" if none was."""
    labels = [label for label in DOCUMENTED if label in records]
    scores = ", ".join(f"{percent(records[label]):.1f} %" for label in labels)
    return f"{_each(records, labels)} ({scores})" if labels else ""


def _each(records: Mapping[str, Record], labels: Sequence[str]) -> str:
    found = ((records[label], NAMES[label.split(":")[1]]) for label in labels)
    return ", ".join(f"{one.killed} of {one.real} for the {name}" for one, name in found)
