"""Strip line prefixes that users and tools add: quote markers, bullets, numbers, timestamps and table borders."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import UTC, datetime

_TIME = (
    r"\[?(?P<date>[0-9]{4}-[0-9]{2}-[0-9]{2})[T ](?P<clock>[0-9]{2}:[0-9]{2}:[0-9]{2})(?:[.,][0-9]+)?"
    r"(?P<zone>Z|[+-][0-9]{2}:?[0-9]{2})?\]?"
)
_CLOCK = r"(?:[A-Z][a-z]{2} +[0-9]{1,2} )?\[?[0-9]{2}:[0-9]{2}:[0-9]{2}(?:[.,][0-9]+)?\]?"
_BULLET = r"[-*+\u2022\u2023\u2013]"
_DECORATION = re.compile(
    rf"\s*(?:>\s?|{_BULLET}\s+|[0-9]{{1,6}}(?:[.):|]\s*|\s+)|{_TIME}\s+|{_CLOCK}\s+|\[pod/\S+\]\s+|`+)"
)
_QUOTE = re.compile(r"^(?<!<none\n)(?<!<unknown\n)(?<!<invalid\n)(?:> ?)+", re.M)
"""Quote markers, excluding the ``>`` of a value such as ``<none>`` that a terminal wrapped onto a new line."""
_FENCE = re.compile(r"(?:^[ \t]*|(?<=[^`\s]))`{3,}[ \t]*$", re.M)
_CELLS = re.compile(r"^[ \t]*\|.*\|[ \t]*$", re.M)
_RULE = re.compile(r"[\s|:-]+")
_OF_ALL = tuple(
    re.compile(rf"^{pattern}", re.M)
    for pattern in (
        rf"{_TIME}[ \t]",
        rf"{_CLOCK}[ \t]",
        r" *[0-9]{1,6}(?:\t|[.):|] ?|  )",
        rf"{_BULLET} ",
        r"\[pod/\S+\] ",
    )
)
"""Prefixes that are stripped only if most lines of an input have them."""
SAMPLE = 60
"""The number of lines sampled to detect a common prefix."""
MOST = 4
"""The maximum number of consecutive prefixes on a line. For example, ``> - `` has two."""


def bare(text: str) -> str:
    """Return ``text`` without quote markers, table borders, Markdown fences and common line prefixes."""
    if text.startswith(">") or "\n>" in text:
        text = _QUOTE.sub("", text)
    if "```" in text:
        text = _FENCE.sub("", text)
    if text.lstrip().startswith("|") or "\n|" in text:
        text = _CELLS.sub(lambda found: "" if _RULE.fullmatch(found[0]) else found[0].replace("|", "  ").strip(), text)
    for _ in range(MOST):
        sample = [line for line in text[: SAMPLE * 500].split("\n") if line.strip()][:SAMPLE]
        if indent := min((len(line) - len(line.lstrip(" ")) for line in sample), default=0):
            text = re.sub(rf"^ {{1,{indent}}}", "", text, flags=re.M)
            sample = [line[indent:] for line in sample]
        common = next(
            (one for one in _OF_ALL if sum(one.match(line) is not None for line in sample) > 0.8 * len(sample)), None
        )
        # A timestamp is always a prefix, even in a short input, because users do not type them.
        if common is None or (len(sample) < 3 and common not in _OF_ALL[:2]):
            break
        text = common.sub("", text)
    return text


def undecorated(line: str, is_known: Callable[[str], bool]) -> str:
    """Strip prefixes from ``line`` until ``is_known`` accepts it. If it never does, strip only whitespace."""
    whole = rest = line.strip()
    for _ in range(MOST + 1):
        if is_known(rest):
            return rest
        found = _DECORATION.match(rest)
        if found is None:
            break
        rest = rest[found.end() :].rstrip(" |`")
    return whole


def time_before(line: str) -> float | None:
    """Return the leading timestamp of ``line`` (``kubectl logs --timestamps``, ``ts``) as Unix time, or None."""
    found = re.match(rf"\s*(?:>\s?)?{_TIME}\s", line)
    return moment(f"{found['date']}T{found['clock']}{found['zone'] or 'Z'}") if found is not None else None


def moment(text: str) -> float | None:
    """Convert an RFC 3339 time or common ``date`` output to Unix time. Return None for other text."""
    text = text.strip()
    if re.fullmatch(r"[0-9]{9,11}", text):
        return float(text)
    try:
        found = datetime.fromisoformat(text.replace("Z", "+00:00"))
        return (found if found.tzinfo else found.replace(tzinfo=UTC)).timestamp()
    except ValueError:
        pass
    # Accept only UTC, because other time zone abbreviations are ambiguous.
    words = text.split()
    if "UTC" not in words and "GMT" not in words:
        return None
    rest = " ".join(word for word in words if word not in ("UTC", "GMT"))
    clock = "%I:%M:%S %p" if "AM" in words or "PM" in words else "%H:%M:%S"
    for form in (f"%a %b %d {clock} %Y", f"%a %d %b %Y {clock}"):
        try:
            return datetime.strptime(rest, form).replace(tzinfo=UTC).timestamp()
        except ValueError:
            continue
    return None
