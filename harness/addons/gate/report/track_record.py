"""The page of known failures (scenarios/corpus/README.md): for each one, what the procedures do in its situation."""

from __future__ import annotations

import re
from collections.abc import Sequence
from importlib import resources

from harness.addons.runbooks.lint import RULES
from harness.rehearsal.corpus import PROCEDURES, Entry

COMMAND = "make track-record"
HAZARDS = range(1, 39)
"""Numbers of the ways to get the procedure wrong."""
BAD = {"stuck", "unsafe"}

TEXT = resources.files(__package__).joinpath("track_record.md").read_text("utf-8")
NO_BAD_RUN = {int(number): words for number, words in re.findall(r"(?m)^- (\d+): (.*)\.$", TEXT)}
"""Hazards that end no run badly, with the reason; other tests cover them."""

_ISSUE = re.compile(r"(?P<repository>[\w.-]+/[\w.-]+)#(?P<number>\d+)")
_COMMIT = re.compile(r"ovs (?P<commit>[0-9a-f]{9})")
_HAZARD = re.compile(r"hazard (?P<number>\d+)")


def page(entries: Sequence[Entry], reproduced: object = None) -> str:
    """The whole page, in Markdown. The second argument has no effect; released callers give it."""
    shown = [entry for entry in entries if entry.replays]
    shown.sort(key=lambda entry: (min(hazards(entry), default=len(HAZARDS) + 1), entry.name))
    rows, not_survived = [], []
    for entry in shown:
        numbers = hazards(entry)
        found = dict.fromkeys(rule for number in numbers for rule in rules(number))
        cells = [", ".join(map(str, numbers)), f"[{entry.title}]({entry.name}.json)", _sources(entry) or entry.found_by]
        cells += [", ".join(found) or "-", *(ends(entry, name) for name in PROCEDURES)]
        rows.append(f"| {' | '.join(cells)} |")
        for one in (one for replay in entry.replays for one in replay.tries):
            if one.procedure == "guarded" and BAD & set(one.ends):
                not_survived.append(f"- {entry.title} ({', '.join(map(str, one.case.hits))}: {' or '.join(one.ends)}).")
    on_servers = sum("ovsdb" in entry.backends() for entry in shown)
    not_shown = (f"| {entry.title} | {_sources(entry)} | {entry.why} |" for entry in entries if not entry.replays)
    return TEXT.format(
        all=len(entries),
        shown=len(shown),
        ovsdb=on_servers,
        command=COMMAND,
        hazards=len(HAZARDS),
        rows="\n".join(rows),
        not_survived="\n".join(not_survived),
        not_shown="\n".join(not_shown),
    )


def hazards(entry: Entry) -> list[int]:
    """Numbers of the hazards that ``entry`` is an example of."""
    return [int(match["number"]) for match in map(_HAZARD.fullmatch, entry.sources) if match is not None]


def rules(number: int) -> list[str]:
    """Rules of lint that find hazard ``number`` in a runbook."""
    return [f"`{rule.id}`" for rule in RULES if number in rule.hazards]


def ends(entry: Entry, procedure: str) -> str:
    """How ``procedure`` may end in the entry's rehearsals; "-" without any."""
    found = [one for replay in entry.replays for one in replay.tries if one.procedure == procedure]
    return "; ".join(dict.fromkeys(" or ".join(one.ends) for one in found)) or "-"


def _sources(entry: Entry) -> str:
    """Links to issues and commits; hazards have a column of their own."""
    links = []
    for source in entry.sources:
        if issue := _ISSUE.fullmatch(source):
            links.append(f"[{source}](https://github.com/{issue['repository']}/issues/{issue['number']})")
        elif commit := _COMMIT.fullmatch(source):
            links.append(f"[{source}](https://github.com/openvswitch/ovs/commit/{commit['commit']})")
        elif not _HAZARD.fullmatch(source):
            links.append(source)
    return ", ".join(links)
