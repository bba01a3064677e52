"""Helpers that check the data in a message without depending on its wording."""

import re
from dataclasses import replace

from harness.cluster import ClusterView, Database, health
from harness.cluster.problems import HealthProblem
from harness.invariants.base import Reason, RunNote, Violation

_START, _END = r"(?<![\w-])(?<!\w\.)", r"(?![\w-]|\.\w)"


def mentions(text: object, *values: object) -> bool:
    """Return whether ``text`` contains every value as a whole, so that ``node`` does not match ``node2``."""
    flat = " ".join(str(text or "").split())
    return all(re.search(_START + re.escape(str(value)) + _END, flat) for value in values)


def addresses_in(text: object) -> list[str]:
    """Return the IPv4 addresses in ``text``, in order."""
    return re.findall(r"\b\d+(?:\.\d+){3}\b", str(text or ""))


def numbers_in(text: object) -> list[int]:
    """Return the integers in ``text``, in order. Digits in names, addresses and versions are ignored."""
    return [int(number.replace(",", "")) for number in re.findall(rf"{_START}\d+(?:,\d{{3}})*{_END}", str(text or ""))]


def labeled(output: str, label: str) -> list[str]:
    """Return the text of each ``label: text`` entry in a command's output, with wrapped lines joined."""
    entries = re.findall(rf"(?m)^{re.escape(label)}: +(.*(?:\n {{2,}}\S.*)*)", output)
    return [" ".join(entry.split()) for entry in entries]


def unresponsive(view: ClusterView, host: str, database: Database = Database.NB) -> HealthProblem:
    """Return the problem that the health check reports if the member at ``host`` does not respond."""
    leader = view.leader(database)
    assert leader is not None
    (entry,) = leader[1].entry_at(host)
    (problem,) = health.server_problems(replace(view, reports=()), database, entry, leader[1])
    return problem


def build_reasons(*messages: str | Reason) -> tuple[Reason, ...]:
    """Return the reasons that print as ``messages``. A message such as ``P2: 9 s: text`` becomes a violation."""
    reasons: list[Reason] = []
    for message in messages:
        if not isinstance(message, str):
            reasons.append(message)
        elif match := re.fullmatch(r"([SPLM]\d+): (?:(\d+) s: )?(.*)", message):
            reasons.append(Violation(match[1], match[3], at=float(match[2]) if match[2] else None))
        else:
            reasons.append(RunNote(message))
    return tuple(reasons)
