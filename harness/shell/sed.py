"""Run the commands ``s``, ``p``, ``d`` and ``q`` as GNU sed does, with addresses and blocks that are not nested."""

import re
from collections.abc import Callable

from harness.shell.errors import Unknown
from harness.shell.regex import compile_regex, replace_matches

_ADDRESS = r"[1-9]\d*|\$|/(?:\\.|[^/\\\n])+/|\\\|[^|\n]+\|"
_CHARACTER = r"(?:\\.|(?!(?P=sign))[^\\\n])"
_COMMAND_PATTERN = re.compile(
    rf"[\s;]*(?:(?P<first>{_ADDRESS})(?:,(?P<last>{_ADDRESS}))?)? *(?P<not>!?)(?:(?P<verb>[pdq{{}}])|"
    rf"s(?P<sign>[^\\\n])(?P<old>{_CHARACTER}+)(?P=sign)(?P<new>{_CHARACTER}*)(?P=sign)(?P<flags>gp|pg|[gp]?))"
    r"(?:\s*$|\s*[;\n]|(?<=\{))"
)
_REPEATED_OPTIONAL_GROUP = re.compile(r"[*?](?:\|[^()]*)?\)[*+{]")
"""A repeated group that may match an empty string. Python then captures that string, but sed keeps the previous one."""
_CONTROL_CHARACTERS = {"n": "\n", "t": "\t"}

type Command = re.Match[str]


def parse_sed_script(script: str) -> list[Command]:
    """Split ``script`` into commands. Raise :class:`Unknown` if it has any that the lab does not implement."""
    commands = [*_COMMAND_PATTERN.finditer(script)]
    braces = "".join(command["verb"] for command in commands if command["verb"] in ("{", "}"))
    is_parsed = "".join(command[0] for command in commands) == script and not braces.replace("{}", "")
    if not is_parsed or not all(map(_is_supported, commands)):
        raise Unknown(f"sed {script}: not supported by the lab")
    return commands


def _is_supported(command: Command) -> bool:
    if command["verb"]:
        return not (command["verb"] == "q" and command["last"]) and not (command["verb"] == "}" and command["first"])
    # sed removes the backslash from an escaped delimiter, which can turn it into an operator.
    has_special_delimiter = command["sign"] not in "/#,@!:;%=" and f"\\{command['sign']}" in command["old"]
    escaped = re.findall(r"\\(.)", command["new"])
    return not has_special_delimiter and not any(sign.isalpha() and sign not in _CONTROL_CHARACTERS for sign in escaped)


class StreamEditor:
    """Edits one text. ``spend`` is called with the size of new values, and raises an error at the limit."""

    def __init__(self, commands: list[Command], extended: bool, spend: Callable[[int], None]) -> None:
        self._commands, self._extended, self._spend = commands, extended, spend
        self._line, self._number, self._last_number = "", 0, 0
        self._open_ranges: set[Command] = set()
        self._started_ranges: set[Command] = set()
        self._printed: list[tuple[int, str]] = []
        for command in commands:  # sed rejects an invalid expression even if no line reaches it.
            for address in (command["first"], command["last"]):
                if address and address[0] in "/\\":
                    self._compile_address(address)
            if command["old"]:
                self._check_references(command)

    def _check_references(self, command: Command) -> None:
        regex = self._compile(command["old"])
        highest = max((int(sign) for sign in re.findall(r"\\(.)", command["new"]) if sign.isdigit()), default=0)
        if highest > regex.groups or (highest and _REPEATED_OPTIONAL_GROUP.search(regex.pattern)):
            raise Unknown(f"sed {command[0]}: not supported by the lab")

    def edit(self, text: str, *, is_quiet: bool) -> str:
        lines = text.removesuffix("\n").split("\n") if text else []
        self._last_number, verb = len(lines), ""
        for self._number, self._line in enumerate(lines, 1):
            verb = self._run_commands()
            if not is_quiet and verb != "d":
                self._printed.append((self._number, self._line))
            if verb == "q":
                break
        output = "".join(f"{line}\n" for _, line in self._printed)
        ends_with_last_line = bool(self._printed) and self._printed[-1][0] == len(lines)
        return output[:-1] if ends_with_last_line and verb != "q" and not text.endswith("\n") else output

    def _run_commands(self) -> str:
        """Apply the commands to the current line. Return ``d`` or ``q`` if that command ended the cycle."""
        is_skipping_block = False
        for command in self._commands:
            verb = command["verb"]
            if is_skipping_block:
                is_skipping_block = verb != "}"
            elif self._is_selected(command) is bool(command["not"]):
                is_skipping_block = verb == "{"
            elif verb in ("d", "q"):
                return verb
            elif verb == "p" or (not verb and self._substitute(command) and "p" in command["flags"]):
                self._printed.append((self._number, self._line))
        return ""

    def _is_selected(self, command: Command) -> bool:
        first, last = command["first"], command["last"]
        if not last:
            return not first or self._matches(first)
        if command in self._open_ranges:
            if self._matches(last) or self._has_passed(last):
                self._open_ranges.remove(command)
            return not self._has_passed(last)
        # A range also starts after its first line if an earlier command deleted that line.
        starts_late = self._has_passed(first) and command not in self._started_ranges and not self._has_passed(last)
        if not (starts_late or self._matches(first)):
            return False
        self._started_ranges.add(command)
        if not (last.isdigit() and int(last) <= self._number):
            self._open_ranges.add(command)
        return True

    def _has_passed(self, address: str) -> bool:
        return address.isdigit() and int(address) < self._number

    def _matches(self, address: str) -> bool:
        if address[0] in "/\\":
            return self._compile_address(address).search(self._line) is not None
        return self._number == (self._last_number if address == "$" else int(address))

    def _compile_address(self, address: str) -> re.Pattern[str]:
        return self._compile(address.removeprefix("\\")[1:-1])

    def _compile(self, pattern: str) -> re.Pattern[str]:
        return compile_regex(pattern, "sed", extended=self._extended)

    def _substitute(self, command: Command) -> bool:
        """Apply an ``s`` command to the current line, and return whether it matched."""

        def expand(match: re.Match[str]) -> str:
            def expand_part(part: re.Match[str]) -> str:
                sign = part[1] or "0"
                return (match[int(sign)] or "") if sign.isdigit() else _CONTROL_CHARACTERS.get(sign, sign)

            return re.sub(r"\\(.)|&", expand_part, command["new"])

        self._spend(len(self._line) * len(command["new"]) // 8)
        regex = self._compile(command["old"])
        self._line, count = replace_matches(regex, expand, self._line, is_global="g" in command["flags"])
        return count > 0
