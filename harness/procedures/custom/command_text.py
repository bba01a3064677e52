"""Find the calls of kubectl and Helm in the arguments of a command step, without running anything.

A word whose value is only known at run time keeps its ``$``, so that the caller can treat it as unknown.
"""

import re
import shlex
from collections.abc import Iterator, Sequence
from itertools import groupby
from pathlib import PurePosixPath

_TOOLS = {"kubectl": ("kubectl",), "oc": ("kubectl",), "kubectl-ko": ("kubectl", "ko"), "helm": ("helm",)}
_TOOL_VARIABLE = re.compile(r"\$\{?\w*?(kubectl|helm)(?:_?(?:bin|cmd))?\b", re.IGNORECASE)
_SHELLS = ("sh", "bash", "dash", "ash", "ksh", "zsh", "su")
_SCRIPT_OPTION = re.compile(r"-[a-z]*c[a-z]*")
_JOINING_PROGRAMS = ("ssh", "eval", "watch")
"""The programs that join their arguments, and pass them to a shell."""
_SUBSTITUTION = re.compile(r"\$\(([^()]*)\)|`([^`]*)`")
_VARIABLE = re.compile(r"\$(?:(\w+)|\{(\w+)\})")
_ASSIGNMENT = re.compile(r"(\w+)=(.*)", re.DOTALL)
_SEPARATOR = re.compile(r"[;&|()]+")
_REDIRECTION = re.compile(r"&?[<>]+&?")
_UNKNOWN = "$?"


def is_unknown(word: str) -> bool:
    """Return whether a shell, xargs or find may replace ``word`` when the command runs."""
    return "$" in word or "{}" in word


def find_tool_calls(words: Sequence[str]) -> Iterator[tuple[str, ...]]:
    """Yield each call of ``kubectl`` or ``helm`` in a command, also after a wrapper such as env, or in ``sh -c``.

    Raise ValueError if a script that names one of them cannot be parsed.
    """
    for position, word in enumerate(words):
        program, rest = PurePosixPath(word).name, words[position + 1 :]
        if position == 0 and program in ("echo", "printf"):
            return
        if variable := _TOOL_VARIABLE.match(word):
            program = variable[1].lower()
        if program in _TOOLS:
            has_more_arguments = any(PurePosixPath(earlier).name == "xargs" for earlier in words[:position])
            yield (*_TOOLS[program], *rest, *((_UNKNOWN,) if has_more_arguments else ()))
            return
        script = [" ".join(rest)] if program in _JOINING_PROGRAMS else find_script(words[position:])
        if script:
            if re.search(r"kubectl|helm|\boc\b", " ".join(script), re.IGNORECASE):
                for command in split_script(*script):
                    yield from find_tool_calls(command)
            return


def find_script(words: Sequence[str]) -> Sequence[str]:
    """Return the script and its parameters if ``words`` run a shell with ``-c``, or else an empty sequence."""
    if PurePosixPath(words[0]).name not in _SHELLS:
        return ()
    start = next((position for position, word in enumerate(words) if _SCRIPT_OPTION.fullmatch(word)), len(words))
    return next((words[at:] for at in range(start, len(words)) if not words[at].startswith("-")), ())


def split_script(script: str, *parameters: str) -> Iterator[list[str]]:
    """Yield the simple commands of ``script``, including those in substitutions. Raise ValueError for an open quote.

    ``parameters`` start with ``$0``. They and the script's own assignments are expanded. Redirections are omitted.
    """
    while match := _SUBSTITUTION.search(script):
        yield from split_script(match[1] or match[2] or "", *parameters)
        script = f"{script[: match.start()]}{_UNKNOWN}{script[match.end() :]}"
    lexer = shlex.shlex(script, posix=True, punctuation_chars=True)
    lexer.whitespace_split, lexer.commenters = True, ""
    variables = {str(number): value for number, value in enumerate(parameters)}
    for is_separator, tokens in groupby(lexer, key=lambda token: _SEPARATOR.fullmatch(token) is not None):
        if is_separator:
            continue
        command = list(_expand(_drop_redirections(list(tokens)), variables, parameters[1:]))
        for assignment in filter(None, map(_ASSIGNMENT.fullmatch, command)):
            # A branch or a loop can assign another value, so only a variable with a single value is known.
            name, value = assignment.groups()
            variables[name] = value if variables.get(name, value) == value else _UNKNOWN
        if command:
            yield command


def _drop_redirections(tokens: list[str]) -> list[str]:
    words: list[str] = []
    remaining = iter(tokens)
    for token in remaining:
        if not _REDIRECTION.fullmatch(token):
            words.append(token)
            continue
        next(remaining, None)
        if words[-1:] in (["1"], ["2"]):  # The lexer separates the file descriptor from its operator.
            words.pop()
    return words


def _expand(words: Sequence[str], variables: dict[str, str], arguments: Sequence[str]) -> Iterator[str]:
    for word in words:
        expanded = _VARIABLE.sub(lambda match: variables.get(match[1] or match[2], match[0]), word)
        if word in ("$@", "$*"):
            yield from arguments
        elif _VARIABLE.fullmatch(word):
            yield from expanded.split()
        else:
            yield expanded
