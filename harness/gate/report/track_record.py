"""Generate scenarios/corpus/README.md, which shows how each procedure behaves in each known failure."""

import re
from collections.abc import Sequence
from importlib import resources

from harness.cluster.procedure_names import ProcedureName
from harness.rehearsal.corpus import PROCEDURES, CorpusEntry
from harness.runbooks.lint import RULES

COMMAND = "make track-record"
HAZARD_NUMBERS = range(1, 39)
"""The numbers of the known hazards, which are mistakes that a procedure can make."""
FAILING_OUTCOMES = {"stuck", "unsafe"}

TEMPLATE = resources.files(__package__).joinpath("track_record.md").read_text("utf-8")

_ISSUE_PATTERN = re.compile(r"(?P<repository>[\w.-]+/[\w.-]+)#(?P<number>\d+)")
_COMMIT_PATTERN = re.compile(r"ovs (?P<commit>[0-9a-f]{9})")
_HAZARD_PATTERN = re.compile(r"hazard (?P<number>\d+)")


def page(entries: Sequence[CorpusEntry]) -> str:
    """Return the document as Markdown."""
    replayable = [entry for entry in entries if entry.replays]
    replayable.sort(key=lambda entry: (min(hazard_numbers(entry), default=len(HAZARD_NUMBERS) + 1), entry.name))
    rows, not_survived = [], []
    for entry in replayable:
        numbers = hazard_numbers(entry)
        rule_ids = dict.fromkeys(rule for number in numbers for rule in rules_for_hazard(number))
        cells = [
            ", ".join(map(str, numbers)),
            f"[{entry.title}]({entry.name}.json)",
            _format_sources(entry) or entry.found_by,
        ]
        cells += [", ".join(rule_ids) or "-", *(format_outcomes(entry, name) for name in PROCEDURES)]
        rows.append(f"| {' | '.join(cells)} |")
        for attempt in (attempt for replay in entry.replays for attempt in replay.procedure_replays):
            if attempt.procedure == ProcedureName.GUARDED and FAILING_OUTCOMES & set(attempt.expected_outcomes):
                not_survived.append(
                    f"- {entry.title} ({', '.join(map(str, attempt.case.planned_faults))}: "
                    f"{' or '.join(attempt.expected_outcomes)})."
                )
    on_servers = sum("ovsdb" in entry.backends() for entry in replayable)
    not_shown = (
        f"| {entry.title} | {_format_sources(entry)} | {entry.not_replayed_reason} |"
        for entry in entries
        if not entry.replays
    )
    # The page is two directories below the repository's root, and its template is four.
    return TEMPLATE.replace("](../../../", "](../../").format(
        all=len(entries),
        shown=len(replayable),
        ovsdb=on_servers,
        command=COMMAND,
        hazards=len(HAZARD_NUMBERS),
        rows="\n".join(rows),
        not_survived="\n".join(not_survived),
        not_shown="\n".join(not_shown),
    )


def hazard_numbers(entry: CorpusEntry) -> list[int]:
    """Return the numbers of the hazards (known mistakes in a procedure) that the corpus entry demonstrates."""
    return [int(match["number"]) for match in map(_HAZARD_PATTERN.fullmatch, entry.sources) if match is not None]


def rules_for_hazard(number: int) -> list[str]:
    """Return the IDs of the lint rules that detect hazard ``number``, formatted as Markdown code."""
    return [f"`{rule.id}`" for rule in RULES if number in rule.hazards]


def format_outcomes(entry: CorpusEntry, procedure: str) -> str:
    """Format the possible outcomes of ``procedure`` in the entry's rehearsals, or return "-" if there are none."""
    attempts = [
        attempt for replay in entry.replays for attempt in replay.procedure_replays if attempt.procedure == procedure
    ]
    return "; ".join(dict.fromkeys(" or ".join(attempt.expected_outcomes) for attempt in attempts)) or "-"


def _format_sources(entry: CorpusEntry) -> str:
    """Format the entry's sources, with links to issues and commits. Hazards are listed in a separate column."""
    links = []
    for source in entry.sources:
        if issue := _ISSUE_PATTERN.fullmatch(source):
            links.append(f"[{source}](https://github.com/{issue['repository']}/issues/{issue['number']})")
        elif commit := _COMMIT_PATTERN.fullmatch(source):
            links.append(f"[{source}](https://github.com/openvswitch/ovs/commit/{commit['commit']})")
        elif not _HAZARD_PATTERN.fullmatch(source):
            links.append(source)
    return ", ".join(links)
