"""The stored checksums and outcomes of Kube-OVN's scripts, with which ``make test`` checks the model."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from ci.upstream.scripts.outcomes import StartOutcome
from ci.upstream.scripts.states import ProbeState, StartState

RECORD_PATH = Path(__file__).with_name("record.json")
OLDEST_RECORDED = "v1.14.0"

type Checksums = frozendict[str, str]


@dataclass(frozen=True, slots=True)
class Observation:
    """The outcomes of one version of the start script, and whether its probe passed, by state."""

    starts: Mapping[StartState, StartOutcome]
    probes: Mapping[ProbeState, bool]


@dataclass(slots=True)
class Record:
    """The content of the record. A revision is the tag of a release, or ``master``.

    Attributes:
        scripts: The checksums of each revision's scripts.
        reviewed_files: The checksums of each revision's files that are read instead of run, such as the leader checker.
        observations: The outcomes of each version of the scripts, in the same states.
    """

    scripts: dict[str, Checksums] = field(default_factory=dict)
    reviewed_files: dict[str, Checksums] = field(default_factory=dict)
    observations: dict[Checksums, Observation] = field(default_factory=dict)

    @classmethod
    def read(cls, path: Path = RECORD_PATH) -> Self:
        stored = json.loads(path.read_text(encoding="utf-8"))
        starts = [StartState.parse(text) for text in stored["start_states"]]
        probes = [ProbeState.parse(text) for text in stored["probe_states"]]
        outcomes = [StartOutcome.parse(text) for text in stored["start_outcomes"]]
        record = cls()
        for row in stored["scripts"]:
            checksums = frozendict(row["checksums"])
            record.scripts |= dict.fromkeys(row["revisions"].split(), checksums)
            record.observations[checksums] = Observation(
                {state: outcomes[int(index)] for state, index in zip(starts, row["starts"].split(), strict=True)},
                {state: digit == "1" for state, digit in zip(probes, row["probes"], strict=True)},
            )
        for row in stored["reviewed_files"]:
            record.reviewed_files |= dict.fromkeys(row["revisions"].split(), frozendict(row["checksums"]))
        return record

    def write(self, path: Path = RECORD_PATH) -> None:
        """Write the record. For each state, a version stores an index into ``start_outcomes``, or 1 if a probe passed.

        Versions without an observation are left out.
        """
        groups = group_revisions(self.scripts)
        observations = {key: self.observations[key] for key in groups if key in self.observations}
        first = next(iter(observations.values()))
        outcomes = sorted({str(outcome) for item in observations.values() for outcome in item.starts.values()})
        stored = {
            "start_states": [str(state) for state in first.starts],
            "probe_states": [str(state) for state in first.probes],
            "start_outcomes": outcomes,
            "scripts": [
                {
                    "revisions": " ".join(groups[checksums]),
                    "checksums": dict(checksums),
                    "starts": " ".join(str(outcomes.index(str(item.starts[state]))) for state in first.starts),
                    "probes": "".join(str(int(item.probes[state])) for state in first.probes),
                }
                for checksums, item in observations.items()
            ],
            "reviewed_files": [
                {"revisions": " ".join(revisions), "checksums": dict(checksums)}
                for checksums, revisions in group_revisions(self.reviewed_files).items()
            ],
        }
        path.write_text(json.dumps(stored, indent=1) + "\n", encoding="utf-8")


def group_revisions(checksums_by_revision: Mapping[str, Checksums]) -> dict[Checksums, list[str]]:
    """Group the revisions that have the same checksums, and keep their order."""
    groups: dict[Checksums, list[str]] = {}
    for revision, checksums in checksums_by_revision.items():
        groups.setdefault(checksums, []).append(revision)
    return groups
