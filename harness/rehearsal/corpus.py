"""Load the corpus of known failures. Each file records a failure's sources and the expected result of replaying it.

The files are JSON and have descriptive names. ``replays`` lists the ways to reproduce the failure. A file without
replays gives the reason in ``why``. The kinds of replay are:

* ``rehearsal``: a simulated run (:class:`harness.rehearsal.case.Case`) of Kube-OVN's documented procedure, of ovnswap's
  own (guarded) procedure, or of both, with the allowed outcomes of each.
* ``conformance``: cases in ``tests/conformance`` that reproduce it on standalone servers, both real and
  simulated.
* ``test``: tests in this repository that reproduce it.
* ``proof``: bounds within which the model checker must, or must not, find a violation.
* ``runbook``: a document or script, and the expected result of ``ovnswap lint``.
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.migrations import upgrade_corpus_entry
from harness.procedures.plan import Plan, Target, parse_versions
from harness.procedures.request import PlanRequest
from harness.procedures.steps import from_dict
from harness.rehearsal.case import Case, PlannedFault
from harness.util import limits
from harness.util.decoding import decode_text
from harness.util.files import read_bounded

FORMAT_VERSION = 2
"""The file format version. Increment it when the meaning of a field changes."""
PROCEDURES = ("documented", "guarded")
OUTCOMES = ("done", "refused", "void", "stuck", "unsafe")
BACKENDS = ("sim", "ovsdb")

_ENTRY_FIELDS = {"format", "title", "sources", "foundBy", "replays", "why"}
_CLUSTER_FIELDS = {"members", "spares", "kubernetes", "kubeOvn", "ovs", "placement", "extraWorkloads", "timeScale"}
_SHARED_FIELDS = {"kind", "on", "verb", "node", "with", "cluster", *PROCEDURES}
_PER_PROCEDURE_FIELDS = {"seed", "faults", "mutation", "acceptStall", "pace", "moved", "steps"}
_EXPECTATION_FIELDS = {"ends", "says"}
_FIELDS_BY_KIND = {
    "rehearsal": _SHARED_FIELDS | _PER_PROCEDURE_FIELDS,
    "conformance": {"kind", "on", "cases", "releases"},
    "proof": {"kind", "on", "gated", "bounds", "judged", "breaks", "actions"},
    "test": {"kind", "on", "tests"},
    "runbook": {"kind", "on", "text", "node", "cluster", "lint", "ends", "says"},
}
REPLAY_KINDS = tuple(_FIELDS_BY_KIND)


@dataclass(frozen=True, slots=True)
class ProcedureReplay:
    """The replay of a known failure with one procedure, and its expected result.

    ``expected_outcomes`` lists the allowed outcomes. One of the run's reasons must match the regular expression
    ``reason_pattern``.
    """

    procedure: str
    case: Case
    expected_outcomes: tuple[str, ...]
    reason_pattern: str


@dataclass(frozen=True, slots=True)
class Replay:
    """One way to reproduce a known failure.

    ``fields`` holds the raw JSON fields. ``procedure_replays`` lists the procedure runs, and is only set if the replay
    is a rehearsal.
    """

    kind: str
    backends: tuple[str, ...]
    fields: Mapping[str, Any]
    procedure_replays: tuple[ProcedureReplay, ...] = ()


@dataclass(frozen=True, slots=True)
class CorpusEntry:
    """A known failure from the corpus. ``name`` is its file name without the extension.

    ``not_replayed_reason`` explains why the failure cannot be replayed, or is "" if it can.
    """

    name: str
    title: str
    sources: tuple[str, ...]
    found_by: str
    replays: tuple[Replay, ...]
    not_replayed_reason: str

    def backends(self) -> tuple[str, ...]:
        """Return the backends on which this entry is replayed."""
        return tuple(name for name in BACKENDS if any(name in replay.backends for replay in self.replays))


def load(directory: Path) -> tuple[CorpusEntry, ...]:
    """Load all entries in ``directory``, sorted by name. Raises :class:`BadInput`, naming the invalid file."""
    return tuple(read(path) for path in sorted(directory.glob("*.json")))


def read(path: Path) -> CorpusEntry:
    """Load one entry. Raises :class:`BadInput` if the file is invalid."""
    try:
        data = upgrade_corpus_entry(json.loads(decode_text(read_bounded(path, limits.CORPUS_ENTRY), str(path))))
        _check_fields(data, _ENTRY_FIELDS, "an entry")
        if data["format"] != FORMAT_VERSION:
            raise ValueError(f"unsupported format version {data['format']!r}, expected {FORMAT_VERSION}")
        sources, replays = tuple(data["sources"]), tuple(_parse_replay(item) for item in data.get("replays", ()))
        why = data.get("why", "")
        if not sources or bool(replays) == bool(why):
            raise ValueError("an entry requires 'sources' and exactly one of 'replays' and 'why'")
        return CorpusEntry(path.stem, data["title"], sources, data["foundBy"], replays, why)
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        problem = f"the field {error} is missing" if isinstance(error, KeyError) else error
        raise BadInput(f"{path}: {problem}", todo="see ovnswap explain corpus for the format") from None
    except BadInput as error:
        raise BadInput(f"{path}: {error.seen}", why=error.why, todo=error.todo) from None


def _check_fields(data: Mapping[str, Any], allowed: set[str], description: str) -> None:
    unknown = sorted(set(data) - allowed)
    if unknown:
        raise ValueError(f"unknown field {unknown[0]!r} in {description}")


def _parse_replay(data: dict[str, Any]) -> Replay:
    kind, backends = data["kind"], tuple(data["on"])
    if kind not in REPLAY_KINDS or not backends or not set(backends) <= set(BACKENDS):
        raise ValueError(f"invalid kind or backend in replay {kind!r} on {', '.join(backends)}")
    _check_fields(data, _FIELDS_BY_KIND[kind], f"a {kind}")
    tries = (
        tuple(_parse_procedure_replay(data, name) for name in PROCEDURES if name in data) if kind == "rehearsal" else ()
    )
    if kind == "rehearsal" and not tries:
        raise ValueError("a rehearsal requires a 'documented' or 'guarded' procedure")
    return Replay(kind, backends, data, tries)


def _parse_procedure_replay(data: Mapping[str, Any], procedure: str) -> ProcedureReplay:
    overrides = data[procedure]
    _check_fields(overrides, _PER_PROCEDURE_FIELDS | _EXPECTATION_FIELDS, f"the {procedure} procedure")
    values = {**data, **overrides}
    outcomes = tuple(overrides["ends"])
    if not outcomes or not set(outcomes) <= set(OUTCOMES):
        raise ValueError(f"invalid 'ends' {outcomes}, expected one or more of {', '.join(OUTCOMES)}")
    request = PlanRequest(procedure, data["verb"], data["node"], data.get("with", ""), values.get("acceptStall", False))
    cluster = parse_cluster_spec(data["cluster"])
    # The entry lists the exact steps that an operator ran, so use them instead of building a plan.
    if "steps" in values:
        targets = {node: Target(node, cluster.address(node)) for node in (request.node, request.spare) if node}
        old = targets[request.node] if request.verb != PlanVerb.ADD else None
        new = targets.get(request.spare) or (targets[request.node] if request.verb == PlanVerb.ADD else None)
        steps = tuple(from_dict(step) for step in values["steps"])
        request = replace(request, given=Plan("typed by hand", request.verb, old, new, steps))
    case = Case(
        request=request,
        spec=cluster,
        planned_faults=tuple(PlannedFault.parse(text) for text in values.get("faults", ())),
        seed=values.get("seed"),
        mutation=values.get("mutation", ""),
        pace=values.get("pace", 0.0),
        moved=values.get("moved", False),
    )
    return ProcedureReplay(procedure, case, outcomes, overrides.get("says", ""))


def parse_cluster_spec(data: Mapping[str, Any]) -> ClusterSpec:
    """Build the cluster specification of an entry. Raises ValueError for an unknown field.

    The releases have no defaults, because a seed and an injection point reproduce a failure only on the same releases.
    """
    _check_fields(data, _CLUSTER_FIELDS, "a cluster")
    defaults = ClusterSpec()
    return ClusterSpec(
        members=data.get("members", defaults.members),
        spares=data.get("spares", defaults.spares),
        versions=parse_versions({name: data[name] for name in ("kubernetes", "kubeOvn", "ovs")}),
        placement=data.get("placement", defaults.placement),
        extra_workloads=data.get("extraWorkloads", defaults.extra_workloads),
        time_scale=data.get("timeScale", defaults.time_scale),
    )


def procedure_replays(entries: tuple[CorpusEntry, ...], backend: str) -> Iterator[tuple[str, ProcedureReplay]]:
    """Yield a readable name and the run for every rehearsal that can be replayed on ``backend``."""
    for entry in entries:
        for number, replay in enumerate(entry.replays, start=1):
            for procedure_replay in replay.procedure_replays if backend in replay.backends else ():
                yield f"{entry.name}-{number}-{procedure_replay.procedure}", procedure_replay
