"""Find out which functions of a shell script and its libraries may be called, and from where."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

_WORD = re.compile(r"[\w.-]+")


@dataclass(frozen=True, slots=True)
class Statement:
    """A command, or a word outside a command, such as the value of an assignment.

    Attributes:
        file: The path of the called file that contains the statement, or "" for the program itself.
        function: The key of the enclosing function, or "" at the top level.
        callable_text: The parts of ``source`` that may name a function.
    """

    file: str
    function: str
    lines: range
    source: str
    callable_text: str


def make_function_key(name: str) -> str:
    """Return the word by which calls of a function are found. For ``lib::stop``, that is ``stop``."""
    return "".join(_WORD.findall(name)[-1:])


class CallGraph:
    """The calls between shell functions. Any mention counts as a call, because ``trap`` and wrappers take names."""

    def __init__(self, statements: Iterable[Statement]) -> None:
        by_function: dict[str, list[Statement]] = {}
        for statement in statements:
            by_function.setdefault(statement.function, []).append(statement)
        # The program may select its own functions by a computed name, so all of its statements may run.
        callers = [key for key, body in by_function.items() if not key or any(not item.file for item in body)]
        visited = set(callers)
        self._calls: dict[str, list[Statement]] = {}
        while callers:
            caller = callers.pop()
            for statement in by_function[caller]:
                for word in dict.fromkeys(_WORD.findall(statement.callable_text)):
                    if word not in by_function or word == caller:
                        continue
                    self._calls.setdefault(word, []).append(statement)
                    if word not in visited:
                        visited.add(word)
                        callers.append(word)

    def is_called(self, function: str) -> bool:
        return not function or function in self._calls

    def list_calls(self, function: str) -> list[Statement]:
        """Return the statements that call ``function``, also through other functions."""
        calls, pending, visited = list[Statement](), [function], {function}
        while pending:
            for call in self._calls.get(pending.pop(), ()):
                calls.append(call)
                if call.function not in visited:
                    visited.add(call.function)
                    pending.append(call.function)
        return calls
