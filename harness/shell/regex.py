"""POSIX regular expressions on top of Python's. Whatever would match differently raises :class:`Unknown`."""

import re
from collections.abc import Callable, Iterator
from functools import lru_cache

from harness.shell.errors import Unknown

_TOKEN_PATTERN = re.compile(r"\[\^?\]?(?:\[:\w+:\]|[^]])*\]|\\?\{\d+(?:,\d*)?\\?\}|\\.|.", re.DOTALL)
_CHARACTER_CLASSES = {"alnum": "A-Za-z0-9", "alpha": "A-Za-z", "digit": "0-9", "space": r"\s", "blank": r" \t"}
_CHARACTER_CLASSES |= {"xdigit": "0-9A-Fa-f", "lower": "a-z", "upper": "A-Z"}
_CONTROL_ESCAPES = {rf"\{letter}": rf"\{letter}" for letter in "nrt"}
_GNU_ESCAPES = {rf"\{letter}": rf"\{letter}" for letter in "wWsSb123456789"} | {r"\<": r"\b(?=\w)", r"\>": r"\b(?<=\w)"}
_ESCAPES_BY_TOOL = {"grep": _GNU_ESCAPES, "sed": _GNU_ESCAPES | _CONTROL_ESCAPES, "awk": _CONTROL_ESCAPES}
"""The special escape sequences of each tool. For awk, these are the ones that mawk and gawk agree on."""
_BRANCH_STARTS = ("", "(", "|")


def translate_posix_regex(text: str, *, extended: bool = True, tool: str = "grep") -> str:
    """Translate a POSIX regular expression, as ``tool`` reads it, to Python syntax."""
    tokens = _TOKEN_PATTERN.findall(text)
    if not extended:
        tokens = [_to_extended(token) for token in tokens]
    parts = [""]
    for token, following in zip(tokens, [*tokens[1:], ""], strict=False):
        previous = parts[-1]
        if not extended and _is_literal_in_basic_regex(token, previous, following):
            parts.append(re.escape(token))
        elif _is_quantifier(token):
            # Python would read a second quantifier as "lazy" or "possessive", and "(?" as an extension.
            if previous in (*_BRANCH_STARTS, "^") or _is_quantifier(previous) or "\\" in token:
                raise Unknown(f"the regular expression {text[:80]}: not supported by the lab")
            parts.append(token)
        else:
            parts.append(_translate_atom(token, tool))
    return "".join(parts)


def _to_extended(token: str) -> str:
    """Convert a token of a basic regular expression, in which the backslash of some operators is inverted."""
    if token.startswith("{"):
        return re.escape(token) if "\\" not in token else token
    if token.startswith(r"\{"):
        return token.replace("\\", "") if token.endswith(r"\}") and token[2:] else "{"
    if token.lstrip("\\") in ("|", "(", ")", "}", "+", "?"):
        return token[1:] or f"\\{token}"
    return token


def _is_literal_in_basic_regex(token: str, previous: str, following: str) -> bool:
    if token == "*":
        return previous in (*_BRANCH_STARTS, "^")
    if token == "^":
        return previous not in _BRANCH_STARTS
    return token == "$" and following not in ("", ")", "|")


def _is_quantifier(token: str) -> bool:
    return token in ("*", "+", "?") or (token.startswith("{") and token != "{")


def _translate_atom(token: str, tool: str) -> str:
    if token.startswith("[") and token != "[":
        return _translate_bracket(token, tool)
    if token in _ESCAPES_BY_TOOL[tool]:
        return _ESCAPES_BY_TOOL[tool][token]
    if token == "{" or re.fullmatch(r"\\[\w<>`']", token):
        raise Unknown(f"{token} in a regular expression of {tool}: not supported by the lab")
    return r"\Z" if token == "$" else token


def _translate_bracket(token: str, tool: str) -> str:
    def translate_item(item: re.Match[str]) -> str:
        if item[1]:
            return _CHARACTER_CLASSES[item[1]]
        if not item[0].startswith("\\"):
            return re.escape(item[0])
        if tool != "grep" and item[0] in _CONTROL_ESCAPES:
            return item[0]
        if tool == "grep" or (tool == "sed" and not item[0][1:].isalnum()):  # The backslash is an ordinary character.
            return "\\\\" + ("-" if item[0] == "\\-" else re.escape(item[0][1:]))
        if len(item[0]) == 2 and not item[0][1].isalnum():
            return item[0]
        raise Unknown(f"{token} in a regular expression of {tool}: not supported by the lab")

    if re.search(r".\[[=.]|^\[:.*:\]$|--|\\\[:", token):
        raise Unknown(f"{token} in a regular expression of {tool}: not supported by the lab")
    inside = re.sub(r"\[:(\w+):\]|\\.?|[\[&|~]", translate_item, token[1:-1])
    return f"[{inside}]"


@lru_cache(maxsize=256)
def compile_regex(text: str, tool: str, *, extended: bool = True) -> re.Pattern[str]:
    return re.compile(translate_posix_regex(text, extended=extended, tool=tool), re.DOTALL)


@lru_cache(maxsize=1024)
def _compile_longer(regex: re.Pattern[str], remaining: int) -> re.Pattern[str]:
    """Return a version of ``regex`` that must leave fewer than ``remaining`` characters of the text."""
    return re.compile(f"(?:{regex.pattern})(?!(?s:.){{{remaining}}})", regex.flags)


def find_matches(regex: re.Pattern[str], text: str) -> Iterator[re.Match[str]]:
    """Yield the successive matches in ``text``. As in POSIX, an empty match does not directly follow another match.

    POSIX selects the longest match at a position, and Python the first that it finds. Raise :class:`Unknown` if these
    differ.
    """
    position, previous_end = 0, -1
    while position <= len(text) and (match := regex.search(text, position)):
        remaining = len(text) - match.end()
        if remaining and _has_choices(regex) and _compile_longer(regex, remaining).match(text, match.start()):
            raise Unknown(f"the ambiguous regular expression {regex.pattern[:80]}: not supported by the lab")
        if match[0] or match.start() != previous_end:
            yield match
            previous_end = match.end()
        position = match.end() + (not match[0])


@lru_cache(maxsize=256)
def _has_choices(regex: re.Pattern[str]) -> bool:
    """Return whether the first match may not be the longest. A single greedy quantifier always finds the longest."""
    return "|" in regex.pattern or len(re.findall("[*+?{]", regex.pattern)) > 1


def replace_matches(
    regex: re.Pattern[str], replace: Callable[[re.Match[str]], str], text: str, *, is_global: bool
) -> tuple[str, int]:
    """Replace the first match, or all if ``is_global`` is set. Return the new text and the number of replacements."""
    parts, position = list[str](), 0
    for match in find_matches(regex, text):
        parts.append(text[position : match.start()] + replace(match))
        position = match.end()
        if not is_global:
            break
    return "".join(parts) + text[position:], len(parts)
