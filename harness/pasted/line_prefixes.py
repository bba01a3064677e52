"""Strip line prefixes that users and tools add: quote markers, bullets, numbers, timestamps and table borders."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import UTC, datetime

_TIMESTAMP_PATTERN = (
    r"\[?(?P<date>[0-9]{4}-[0-9]{2}-[0-9]{2})[T ](?P<clock>[0-9]{2}:[0-9]{2}:[0-9]{2})(?:[.,][0-9]+)?"
    r"(?P<zone>Z|[+-][0-9]{2}:?[0-9]{2})?\]?"
)
_TIME_OF_DAY_PATTERN = r"(?:[A-Z][a-z]{2} +[0-9]{1,2} )?\[?[0-9]{2}:[0-9]{2}:[0-9]{2}(?:[.,][0-9]+)?\]?"
_BULLET_PATTERN = r"[-*+\u2022\u2023\u2013]"
_LINE_PREFIX_PATTERN = re.compile(
    rf"\s*(?:>\s?|{_BULLET_PATTERN}\s+|[0-9]{{1,6}}(?:[.):|]\s*|\s+)|{_TIMESTAMP_PATTERN}\s+|{_TIME_OF_DAY_PATTERN}\s+|\[pod/\S+\]\s+|`+)"
)
_QUOTE_MARKER_PATTERN = re.compile(r"^(?<!<none\n)(?<!<unknown\n)(?<!<invalid\n)(?:> ?)+", re.M)
"""Quote markers, excluding the ``>`` of a value such as ``<none>`` that a terminal wrapped onto a new line."""
_CODE_FENCE_PATTERN = re.compile(r"(?:^[ \t]*|(?<=[^`\s]))`{3,}[ \t]*$", re.M)
_TABLE_ROW_PATTERN = re.compile(r"^[ \t]*\|.*\|[ \t]*$", re.M)
_TABLE_SEPARATOR_PATTERN = re.compile(r"[\s|:-]+")
_COMMON_PREFIXES = tuple(
    re.compile(rf"^{pattern}", re.M)
    for pattern in (
        rf"{_TIMESTAMP_PATTERN}[ \t]",
        rf"{_TIME_OF_DAY_PATTERN}[ \t]",
        r" *[0-9]{1,6}(?:\t|[.):|] ?|  )",
        rf"{_BULLET_PATTERN} ",
        r"\[pod/\S+\] ",
    )
)
"""Prefixes that are stripped only if most lines of an input have them."""
SAMPLE_LINES = 60
"""The number of lines sampled to detect a common prefix."""
MAX_PREFIXES = 4
"""The maximum number of consecutive prefixes on a line. For example, ``> - `` has two."""


def strip_common_prefixes(text: str) -> str:
    """Return ``text`` without quote markers, table borders, Markdown fences and common line prefixes."""
    if text.startswith(">") or "\n>" in text:
        text = _QUOTE_MARKER_PATTERN.sub("", text)
    if "```" in text:
        text = _CODE_FENCE_PATTERN.sub("", text)
    if text.lstrip().startswith("|") or "\n|" in text:
        text = _TABLE_ROW_PATTERN.sub(
            lambda match: "" if _TABLE_SEPARATOR_PATTERN.fullmatch(match[0]) else match[0].replace("|", "  ").strip(),
            text,
        )
    for _ in range(MAX_PREFIXES):
        sample = [line for line in text[: SAMPLE_LINES * 500].split("\n") if line.strip()][:SAMPLE_LINES]
        if indent := min((len(line) - len(line.lstrip(" ")) for line in sample), default=0):
            text = re.sub(rf"^ {{1,{indent}}}", "", text, flags=re.M)
            sample = [line[indent:] for line in sample]
        common = next(
            (
                prefix
                for prefix in _COMMON_PREFIXES
                if sum(prefix.match(line) is not None for line in sample) > 0.8 * len(sample)
            ),
            None,
        )
        # Under three lines are too few to prove a common prefix, unless it is a timestamp, which users do not type.
        if common is None or (len(sample) < 3 and common not in _COMMON_PREFIXES[:2]):
            break
        text = common.sub("", text)
    return text


def strip_line_prefixes(line: str, is_known: Callable[[str], bool]) -> str:
    """Strip prefixes from ``line``, one at a time, until the predicate ``is_known`` accepts the rest.

    If it never does, return the line with only its surrounding whitespace removed.
    """
    stripped = rest = line.strip()
    for _ in range(MAX_PREFIXES + 1):
        if is_known(rest):
            return rest
        match = _LINE_PREFIX_PATTERN.match(rest)
        if match is None:
            break
        rest = rest[match.end() :].rstrip(" |`")
    return stripped


def leading_timestamp(line: str) -> float | None:
    """Return the leading timestamp of ``line`` (``kubectl logs --timestamps``, ``ts``) as Unix time, or None."""
    match = re.match(rf"\s*(?:>\s?)?{_TIMESTAMP_PATTERN}\s", line)
    return parse_timestamp(f"{match['date']}T{match['clock']}{match['zone'] or 'Z'}") if match is not None else None


def parse_timestamp(text: str) -> float | None:
    """Convert an RFC 3339 time or common ``date`` output to Unix time. Return None for other text."""
    text = text.strip()
    if re.fullmatch(r"[0-9]{9,11}", text):
        return float(text)
    try:
        parsed = datetime.fromisoformat(text.replace("Z", "+00:00"))
        return (parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC)).timestamp()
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
