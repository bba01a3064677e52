"""Select and format lines as GNU grep does. ``options`` has the value of each option, by its letter."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from harness.shell._regex import find_matches, translate_posix_regex
from harness.shell.errors import Unknown


def compile_grep_patterns(patterns: Sequence[str], options: Mapping[str, str]) -> re.Pattern[str]:
    r"""Combine ``patterns`` into one regular expression. With ``-P``, the group ``kept`` is the part after ``\K``."""
    has_back_reference = "F" not in options and any(re.search(r"\\\d", pattern) for pattern in patterns)
    is_perl_only = "P" in options and (patterns[1:] or "[:" in patterns[0] or {"K", "|"} <= {*patterns[0]})
    if len(options.keys() & {*"EFPG"}) > 1 or (patterns[1:] and has_back_reference) or is_perl_only:
        raise Unknown(f"grep {' '.join(patterns)[:80]}: not supported with these options by the lab")
    if "F" in options:
        text = "|".join(map(re.escape, patterns))
    elif "P" in options:
        before, _, kept = patterns[0].rpartition(r"\K")
        text = f"{before}(?P<kept>{kept})"
    else:
        text = "|".join(translate_posix_regex(pattern, extended="E" in options) for pattern in patterns)
    re.compile(text)  # The template must not complete unbalanced parentheses.
    template = "^(?:{})$" if "x" in options else r"(?<!\w)(?:{})(?!\w)" if "w" in options else "{}"
    return re.compile(template.format(text), re.IGNORECASE if "i" in options else 0)


def run_grep(regex: re.Pattern[str], lines: Sequence[str], options: Mapping[str, str]) -> tuple[list[int], list[str]]:
    """Return the indexes of the selected lines, and the lines to print."""
    limit = int(options.get("m", len(lines) + 1))
    if limit < 1:
        raise Unknown(f"grep -m {limit}: not supported by the lab")
    matches = [index for index, line in enumerate(lines) if (regex.search(line) is None) == ("v" in options)]
    matches = matches[: 1 if "q" in options else limit]
    if options.keys() & {"q", "c"}:
        return matches, [] if "q" in options else [str(len(matches))]
    is_binary = "a" not in options and any("\0" in line for line in lines)
    if is_binary or ("o" in options and options.keys() & {*"ABv"}):
        raise Unknown("grep on binary data, or grep -o with -A, -B or -v: not supported by the lab")
    return matches, list(_format_lines(regex, lines, matches, options))


def _format_lines(
    regex: re.Pattern[str], lines: Sequence[str], matches: Sequence[int], options: Mapping[str, str]
) -> Iterator[str]:
    before, after = int(options.get("B", 0)), int(options.get("A", 0))
    selected, end = set(matches), 0
    for match in matches:
        start = max(match - before, end)
        if 0 < end < start and options.keys() & {"A", "B"}:
            yield "--"
        end = min(match + after + 1, len(lines))
        for index in range(start, end):
            prefix = f"{index + 1}{':' if index in selected else '-'}" if "n" in options else ""
            if "o" not in options:
                yield prefix + lines[index]
            elif "P" in options:
                yield from (prefix + part["kept"] for part in regex.finditer(lines[index]) if part["kept"])
            else:
                yield from (prefix + part[0] for part in find_matches(regex, lines[index]) if part[0])
