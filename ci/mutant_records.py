"""Read and write the recorded mutation test results. Replaying the kills detects changes that weaken the gate.

``make mutants`` writes ``scenarios/mutants.json``, which has three records for each procedure:

- ``guarded:add``: the gate's verdicts on the mutants, each written as a Python procedure.
- ``guarded:add with baseline``: the same with ``--against guarded:add``.
- ``guarded:add step code``: bugs in the code of the steps. They are detected by comparing runs, and not by the gate.

Each record has the digest of the ``plans`` that were mutated, so that a test notices an outdated record. It also
has the ``versions`` and the ``defaultFaults`` of the gate, with which the tests replay it. A record without these two
keys was measured with the defaults of 0.6.0.

Each mutant has one of these keys:

- ``lint``: the lint rules that killed it.
- ``run`` or ``monitor``: the check that killed it. ``runs`` is the number of runs needed. For the step code, ``on``
  (the cluster), ``faults`` and ``seed`` identify the killing run.
- ``equivalent``: why it is equivalent. ``runs`` is the number of runs that found no failure.
- ``lives``: it survived all ``runs``.
"""

import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from ci.pinned import FAULTS_OF_0_6, V1_16_2, parse_versions
from harness.cluster import Versions
from harness.errors import BadInput
from harness.gate.mutation.mutants import MutantCluster
from harness.gate.mutation.runs import EQUIVALENT, LINT, MONITOR, RUN, SURVIVED
from harness.gate.mutation.scoring import MutationScore
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.step_contracts import COMPLETION_ID, PRECONDITION_ID

FORMAT = 1
FILE = Path("scenarios") / "mutants.json"
"""The path of the results file, relative to the repository root."""
OLD_NAMES = {"M1": PRECONDITION_ID, "M2": COMPLETION_ID}
ALONE, WITH_BASELINE, STEP_CODE = "", " with baseline", " step code"
"""The suffixes that distinguish the labels of a procedure's records."""
_RESULT_KINDS = (LINT, RUN, MONITOR, EQUIVALENT, SURVIVED)


@dataclass(frozen=True, slots=True)
class MutantResult:
    """The recorded result of one mutant.

    ``by`` names the check that killed it, or gives the reason why it is equivalent. ``on``, ``faults`` and ``seed``
    identify the killing run.
    """

    how: str
    by: str
    runs: int = 0
    on: str = ""
    faults: tuple[str, ...] = ()
    seed: int | None = None

    def base_case(self, clusters: Sequence[MutantCluster]) -> Case:
        """Return the killing run's case without the mutation. Raise :class:`BadInput` if its cluster is not found."""
        match = next((cluster for cluster in clusters if cluster.name == self.on), None)
        if match is None:
            raise BadInput(f"mutation test cluster {self.on!r} not found", todo="run make mutants to update the record")
        return replace(
            match.case, planned_faults=tuple(PlannedFault.parse(text) for text in self.faults), seed=self.seed
        )


@dataclass(frozen=True, slots=True)
class SubjectRecord:
    """The results of all mutants of one subject.

    ``cpu`` is the CPU time of the measurement in seconds, or 0 if it is unknown. ``run_limit`` is the gate's ``--runs``
    for each mutant, or 0 if the gate was not used. ``plans`` is the result of :func:`digest_plans`. ``versions``
    and ``default_faults`` were the defaults at the time of the measurement.
    """

    label: str
    cpu: float
    mutants: Mapping[str, MutantResult]
    run_limit: int = 0
    plans: str = ""
    versions: Versions = V1_16_2
    default_faults: tuple[str, ...] = FAULTS_OF_0_6

    def count(self, *kinds: str) -> int:
        return sum(result.how in kinds for result in self.mutants.values())

    @property
    def killed(self) -> int:
        return self.count(LINT, RUN, MONITOR)

    @property
    def non_equivalent(self) -> int:
        """The number of mutants that are not equivalent."""
        return len(self.mutants) - self.count(EQUIVALENT)

    @property
    def survivors(self) -> list[str]:
        return [name for name, result in self.mutants.items() if result.how == SURVIVED]


def read(path: Path) -> dict[str, SubjectRecord]:
    """Load the records by subject. Raise :class:`BadInput` if the file is unreadable or has an invalid format."""
    try:
        data = json.loads(path.read_text(encoding="utf-8"))
        if data["format"] != FORMAT:
            raise ValueError(f"unsupported format {data['format']!r}, expected {FORMAT}")
        return {label: _parse_record(label, stored) for label, stored in data["subjects"].items()}
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise BadInput(f"cannot read {path}: {error!r}", todo="delete it, then run make mutants") from None


def _parse_record(label: str, stored: Mapping[str, Any]) -> SubjectRecord:
    return SubjectRecord(
        label,
        stored["cpu"],
        _mutants(stored["mutants"]),
        run_limit=stored.get("runLimit", 0),
        plans=stored.get("plans", ""),
        versions=parse_versions(stored["versions"]) if "versions" in stored else V1_16_2,
        default_faults=tuple(stored.get("defaultFaults", FAULTS_OF_0_6)),
    )


def _mutants(data: Mapping[str, Mapping[str, Any]]) -> dict[str, MutantResult]:
    results = {}
    for name, stored in data.items():
        how = next(how for how in _RESULT_KINDS if how in stored)
        by = stored[how] if how != SURVIVED else ""
        if how == MONITOR:  # Old records call the step contracts M1 and M2.
            by = OLD_NAMES.get(by[:2], by[:2]) + by[2:]
        results[name] = MutantResult(
            how, by, stored.get("runs", 0), stored.get("on", ""), (*stored.get("faults", ()),), stored.get("seed")
        )
    return results


def digest_plans(clusters: Sequence[MutantCluster]) -> str:
    """Return a digest of a procedure's plans for the clusters on which its mutants are created."""
    digests = " ".join(cluster.plan.digest for cluster in clusters)
    return hashlib.sha256(digests.encode()).hexdigest()[:16]


def record_from_score(score: MutationScore, cpu: float) -> SubjectRecord:
    """Convert a measured ``score`` to a record, keeping the order of its mutants."""
    mutants = {}
    for outcome in score.results:
        run = (
            (outcome.cluster_name, (*map(str, outcome.case.planned_faults),), outcome.case.seed)
            if outcome.outcome in (RUN, MONITOR) and not score.run_limit
            else ()
        )
        mutants[outcome.mutation] = MutantResult(outcome.outcome, outcome.reason, outcome.runs, *run)
    return SubjectRecord(score.label, round(cpu, 1), mutants, score.run_limit)


def serialize_records(records: Mapping[str, SubjectRecord]) -> str:
    """Serialize the records as the JSON content of the results file."""
    subjects = {}
    for label, record in sorted(records.items()):
        mutants = {name: _data(result) for name, result in sorted(record.mutants.items())}
        subjects[label] = {
            "cpu": record.cpu,
            "runLimit": record.run_limit,
            "plans": record.plans,
            "versions": record.versions.options(),
            "defaultFaults": record.default_faults,
            "mutants": mutants,
        }
    return json.dumps({"format": FORMAT, "subjects": subjects}, indent=1) + "\n"


def _data(result: MutantResult) -> dict[str, Any]:
    if result.how in (SURVIVED, EQUIVALENT):
        return {result.how: result.by, "runs": result.runs}
    if result.how == LINT:
        return {LINT: result.by}
    run = {"on": result.on, "faults": list(result.faults), "seed": result.seed} if result.on else {}
    return {result.how: result.by, "runs": result.runs, **run}


# -- summaries for docs/explanation/evidence.md -----------------------------------------------------------------------

GUARDED = ("guarded:remove", "guarded:add", "guarded:replace")
DOCUMENTED = ("documented:remove", "documented:add", "documented:replace")
NAMES = {"remove": "removal", "add": "addition", "replace": "replacement"}


def percent(record: SubjectRecord) -> float:
    return 100.0 * record.killed / record.non_equivalent if record.non_equivalent else 100.0


def format_score_row(records: Mapping[str, SubjectRecord], suffix: str) -> str:
    """Return the table cells with the killed mutants of each guarded procedure, and with the overall score."""
    selected = [records[label + suffix] for label in GUARDED]
    killed, total = sum(record.killed for record in selected), sum(record.non_equivalent for record in selected)
    cells = [f"{record.killed} of {record.non_equivalent}" for record in selected]
    return f"| {' | '.join(cells)} | {100.0 * killed / total:.1f} % |"


def summarize_guarded(records: Mapping[str, SubjectRecord]) -> str:
    """Summarize the mutation scores of the guarded procedures without a baseline."""
    killed, total = (sum(getattr(records[label], name) for label in GUARDED) for name in ("killed", "non_equivalent"))
    cpu = sum(records[label].cpu for label in GUARDED)
    return (
        f"{_format_counts(records, GUARDED)} ({100.0 * killed / total:.1f} % overall, "
        f"measured in {cpu:.0f} CPU seconds)"
    )


def summarize_documented(records: Mapping[str, SubjectRecord]) -> str:
    """Summarize the mutation scores of the documented procedures. Return "" if none has been measured."""
    labels = [label for label in DOCUMENTED if label in records]
    scores = ", ".join(f"{percent(records[label]):.1f} %" for label in labels)
    return f"{_format_counts(records, labels)} ({scores})" if labels else ""


def _format_counts(records: Mapping[str, SubjectRecord], labels: Sequence[str]) -> str:
    named_records = ((records[label], NAMES[label.split(":")[1]]) for label in labels)
    return ", ".join(f"{record.killed} of {record.non_equivalent} for the {name}" for record, name in named_records)
