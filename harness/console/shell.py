"""A POSIX shell for simulated containers and nodes: what people put behind ``sh -c``, without a process of its own.

It has the words of tree-sitter's grammar for bash; what it does not know it says, with exit code 2.
"""

from __future__ import annotations

import ast
import asyncio
import fnmatch
import operator
import posixpath
import re
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TypeVar

from tree_sitter import Node

from harness.console.files import Files, NoFile, as_bytes
from harness.shell import grammar
from harness.shell.words import Piece, Words

T = TypeVar("T")
Write = Callable[[bytes], None]
LONGEST_LOOP = 10_000
"""Turns after which a loop is ended."""


class Unknown(Exception):
    """Something that this shell, or a program in it, does not have."""


class LoopControl(Unknown):
    """``break`` or ``continue`` was called; ``goes_on`` is whether the loop does."""

    def __init__(self, name: str) -> None:
        super().__init__(f"{name}: only in a loop")
        self.goes_on = name == "continue"


class Ended(Exception):
    """``exit`` was called."""

    def __init__(self, code: int) -> None:
        super().__init__(code)
        self.code = code


@dataclass(frozen=True, slots=True)
class Streams:
    """``read`` gives all of the standard input, once; with a number, not before so many bytes are there, or its end."""

    out: Write
    err: Write
    read: Callable[..., Awaitable[bytes]]


async def nothing(_enough: int = 0) -> bytes:
    """An empty standard input."""
    return b""


@dataclass(slots=True)
class Call:
    """A program that is run: its words without its name, and where it reads and writes."""

    name: str
    words: list[str]
    streams: Streams
    shell: Shell

    def say(self, text: str) -> None:
        self.streams.out(text.encode())

    def fail(self, text: str, code: int = 1) -> int:
        """Complain as programs do."""
        if "in this lab" in text:
            self.shell.note(f"{self.name}: {text}")
        self.streams.err(f"{self.name}: {text}\n".encode())
        return code


Program = Callable[[Call], Awaitable[int]]


def _field(node: Node, name: str) -> Node:
    found = node.child_by_field_name(name)
    if found is None:
        raise Unknown(f"{grammar.source(node)[:80]}: syntax error")
    return found


@dataclass(slots=True)
class Shell:
    """``programs`` are what is on the PATH; ``note`` is told of what this shell does not have."""

    programs: Mapping[str, Program]
    files: Files
    variables: dict[str, str]
    note: Callable[[str], None]
    parameters: list[str] = field(default_factory=list)
    functions: dict[str, Node] = field(default_factory=dict)
    name: str = "sh"
    errexit: bool = False
    last: int = 0
    at_end: str = ""

    async def run(self, text: str, streams: Streams) -> int:
        """Run a line, or a whole script."""
        root = grammar.parse(text).root_node
        if root.has_error:
            streams.err(f"{self.name}: 1: Syntax error\n".encode())
            return 2
        try:
            code = await self._all(root.children, streams)
        except Ended as ended:
            code = ended.code
        except Unknown as unknown:
            self.note(str(unknown))
            streams.err(f"{self.name}: {unknown}\n".encode())
            code = 2
        if self.at_end:
            text, self.at_end = self.at_end, ""
            await self.run(text, streams)
        return code

    # -- statements ---------------------------------------------------------------------------------------------

    async def _all(self, nodes: Iterable[Node], streams: Streams) -> int:
        code = 0
        for node in nodes:
            if not node.is_named or node.type in ("comment", "heredoc_body"):
                continue
            code = self.last = await self._statement(node, streams)
            if code and self.errexit and node.type in _SIMPLE and not _is_negated(node):
                raise Ended(code)
        return code

    async def _statement(self, node: Node, streams: Streams) -> int:
        if node.type in ("compound_statement", "do_group", "program"):
            return await self._all(node.children, streams)
        method: Callable[[Node, Streams], Awaitable[int]] | None = getattr(self, f"_{node.type}", None)
        if method is None:
            raise Unknown(f"{grammar.source(node)[:80]}: this shell does not have that")
        return await method(node, streams)

    async def _subshell(self, node: Node, streams: Streams) -> int:
        inner = replace(self, variables=dict(self.variables), at_end="")
        try:
            return await inner._all(node.children, streams)
        except Ended as ended:
            return ended.code

    async def _negated_command(self, node: Node, streams: Streams) -> int:
        return int(await self._condition(node.named_children, streams))

    async def _function_definition(self, node: Node, _streams: Streams) -> int:
        self.functions[grammar.source(_field(node, "name"))] = _field(node, "body")
        return 0

    async def _list(self, node: Node, streams: Streams) -> int:
        left, right = (one for one in node.named_children if one.type != "comment")
        joined = next(one.type for one in node.children if not one.is_named)
        if await self._condition([left], streams) is not (joined == "&&"):
            return self.last
        return await self._statement(right, streams)

    async def _pipeline(self, node: Node, streams: Streams) -> int:
        parts = [one for one in node.named_children if one.type != "comment"]
        read = streams.read
        for part in parts[:-1]:
            said = bytearray()
            inner = replace(self, variables=dict(self.variables))
            with suppress(Ended):
                await inner._statement(part, Streams(said.extend, streams.err, read))
            read = _once(bytes(said))
        last = Streams(streams.out, streams.err, read)
        if _is_negated(node):
            return int(await self._condition(parts[-1:], last))
        return await self._statement(parts[-1], last)

    async def _redirected_statement(self, node: Node, streams: Streams) -> int:
        body = node.child_by_field_name("body")
        written: dict[str, bytearray] = {}
        for one in node.children_by_field_name("redirect"):
            try:
                streams = await self._redirected(one, streams, written)
            except NoFile as problem:
                streams.err(f"{self.name}: 1: cannot open {grammar.source(one).lstrip('<> ')}: {problem}\n".encode())
                return 2
        code = await self._statement(body, streams) if body is not None else 0
        for path, content in written.items():
            try:
                self.files.write(path, bytes(content))
            except NoFile as problem:
                if "in this lab" in str(problem) or path.startswith(("/proc/", "/sys/", "/dev/", "/etc/")):
                    self.note(f"writing {path}: not in this lab")
                streams.err(f"{self.name}: 1: cannot create {path}: {problem}\n".encode())
                return 2
        return code

    async def _redirected(self, node: Node, streams: Streams, written: dict[str, bytearray]) -> Streams:
        if node.type == "heredoc_redirect":
            text = await self._read(lambda words: words.document(node), streams)
            return replace(streams, read=_once(text.encode()))
        if node.type == "herestring_redirect":
            words = await self._words(node.named_children, streams)
            return replace(streams, read=_once((" ".join(words) + "\n").encode()))
        number = node.child_by_field_name("descriptor")
        how = next(one.type for one in node.children if not one.is_named)
        target = " ".join(await self._words(node.children_by_field_name("destination"), streams))
        is_errors = number is not None and grammar.source(number) == "2"
        if how == "<":
            return replace(streams, read=_once(as_bytes(self.files.read(target))))
        if how == ">&" and target in ("1", "2"):
            return replace(streams, err=streams.out) if is_errors else replace(streams, out=streams.err)
        if target == "/dev/null":
            place: Write = _drop
        elif target in ("/dev/stderr", "/dev/stdout"):
            place = streams.err if target.endswith("err") else streams.out
        else:
            path = self.files.whole(target)
            before = self.files.read(path) if how == ">>" and self.files.is_file(path) else b""
            place = written.setdefault(path, bytearray(as_bytes(before))).extend
        if how.startswith("&>"):
            return replace(streams, out=place, err=place)
        return replace(streams, err=place) if is_errors else replace(streams, out=place)

    async def _if_statement(self, node: Node, streams: Streams) -> int:
        conditions = [one for one in node.children_by_field_name("condition") if one.is_named]
        rest = [one for one in node.named_children if one not in conditions and one.type != "comment"]
        clauses = [one for one in rest if one.type in ("elif_clause", "else_clause")]
        if await self._condition(conditions, streams):
            return await self._all([one for one in rest if one not in clauses], streams)
        for clause in clauses:
            if clause.type == "else_clause":
                return await self._all(clause.children, streams)
            first, *then = (one for one in clause.named_children if one.type != "comment")
            if await self._condition([first], streams):
                return await self._all(then, streams)
        return 0

    async def _condition(self, nodes: Sequence[Node], streams: Streams) -> bool:
        before, self.errexit = self.errexit, False
        try:
            self.last = await self._all(nodes, streams)
        finally:
            self.errexit = before
        return self.last == 0

    async def _while_statement(self, node: Node, streams: Streams) -> int:
        conditions = [one for one in node.children_by_field_name("condition") if one.is_named]
        until, code = node.children[0].type == "until", 0
        for _ in range(LONGEST_LOOP):
            if await self._condition(conditions, streams) is until:
                return code
            if not await self._turn(node, streams):
                return 0
            code = self.last
            await asyncio.sleep(0)  # others go on meanwhile
        raise Unknown("a loop that does not end")

    async def _for_statement(self, node: Node, streams: Streams) -> int:
        name, self.last = grammar.source(_field(node, "variable")), 0
        for word in await self._words(node.children_by_field_name("value"), streams):
            self.variables[name] = word
            if not await self._turn(node, streams):
                break
        return self.last

    async def _turn(self, loop: Node, streams: Streams) -> bool:
        """Run the body of a loop once; whether the loop goes on."""
        try:
            self.last = await self._all(_field(loop, "body").children, streams)
        except LoopControl as control:
            self.last = 0
            return control.goes_on
        return True

    async def _case_statement(self, node: Node, streams: Streams) -> int:
        about = await self._text(_field(node, "value"), streams)
        for item in (one for one in node.named_children if one.type == "case_item"):
            patterns = item.children_by_field_name("value")
            texts = [await self._text(one, streams) for one in patterns]
            if any(fnmatch.fnmatchcase(about, text) for text in texts):
                return await self._all([one for one in item.children if one not in patterns], streams)
        return 0

    async def _variable_assignment(self, node: Node, streams: Streams) -> int:
        value = node.child_by_field_name("value")
        self.last = 0
        name = grammar.source(_field(node, "name"))
        self.variables[name] = await self._text(value, streams) if value is not None else ""
        return self.last

    async def _variable_assignments(self, node: Node, streams: Streams) -> int:
        return await self._all(node.named_children, streams)

    async def _declaration_command(self, node: Node, streams: Streams) -> int:
        await self._all([one for one in node.named_children if one.type == "variable_assignment"], streams)
        return 0

    async def _test_command(self, node: Node, streams: Streams) -> int:
        inner = re.sub(r"^\[\[?|\]\]?$", "", grammar.source(node)).strip()
        parsed = grammar.parse(f"test {inner}").root_node
        return await self._command(parsed.named_children[0], streams)

    # -- commands -----------------------------------------------------------------------------------------------

    async def _command(self, node: Node, streams: Streams) -> int:
        before = dict(self.variables)
        for one in node.named_children:
            if one.type == "variable_assignment":
                await self._variable_assignment(one, streams)
        parts = [_field(node, "name"), *node.children_by_field_name("argument")]
        words = await self._words(parts, streams)
        if not words:
            return 0
        code = await self.call(words, streams)
        if any(one.type == "variable_assignment" for one in node.named_children):
            self.variables = before
        return code

    async def call(self, words: list[str], streams: Streams) -> int:
        """Run one command, given as its words."""
        name, rest = words[0], words[1:]
        if name in self.functions:
            before, self.parameters = self.parameters, rest
            try:
                return await self._statement(self.functions[name], streams)
            finally:
                self.parameters = before
        program = self.programs.get(posixpath.basename(name))
        if program is None:
            self.note(f"{' '.join(words)} in a container")
            streams.err(f"{self.name}: 1: {name}: not found\n".encode())
            return 127
        call = Call(posixpath.basename(name), rest, streams, self)
        try:
            return await program(call)
        except NoFile as problem:
            return call.fail(str(problem))
        except (IndexError, ValueError):
            return call.fail("these arguments can't be used", 2)

    # -- words --------------------------------------------------------------------------------------------------

    async def _words(self, nodes: Iterable[Node], streams: Streams) -> list[str]:
        return await self._read(lambda words: words.all(nodes), streams)

    async def _text(self, node: Node, streams: Streams) -> str:
        return await self._read(lambda words: words.text(node), streams)

    async def _read(self, of: Callable[[_Words], T], streams: Streams) -> T:
        """What ``of`` makes of words. It is asked again after each command in them, whose output it then has."""
        said: list[str] = []
        while True:
            words = _Words(self, said)
            try:
                found = of(words)
            except _Awaited as command:
                output = bytearray()
                self.last = await self._subshell(command.node, replace(streams, out=output.extend))
                said.append(output.decode(errors="replace").rstrip("\n"))
            else:
                self.variables |= words.assigned
                return found


class _Awaited(Exception):
    """``$(...)`` has to run first."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.node = node


class _Words(Words):
    """``said``: what the commands in the words printed, in order. ``assigned``: what ``${x:=...}`` sets."""

    def __init__(self, shell: Shell, said: Sequence[str]) -> None:
        self._shell, self._said = shell, iter(said)
        self.assigned: dict[str, str] = {}

    def values(self, name: str) -> Sequence[str] | None:
        shell = self._shell
        if name in ("@", "*"):
            return shell.parameters
        if name.isdigit():
            return [shell.name, *shell.parameters][int(name) : int(name) + 1] or None
        special = {"#": str(len(shell.parameters)), "?": str(shell.last), "$": "1", "-": "", "PWD": shell.files.here}
        found = {**shell.variables, **special, **self.assigned}.get(name)
        return None if found is None else (found,)

    def said(self, node: Node) -> str:
        found = next(self._said, None)
        if found is None:
            raise _Awaited(node)
        return found

    def unreadable(self, text: str) -> Exception:
        return Unknown(f"{text[:80]}: this shell does not have that")

    def assign(self, name: str, value: str) -> None:
        self.assigned[name] = value

    def sum(self, text: str) -> str:
        names = re.sub(r"\$?\b([A-Za-z_]\w*)\b", lambda one: self.value(one[1]) or "0", text.strip("$() "))
        try:
            return str(_worked_out(ast.parse(names.replace("/", "//").strip(), mode="eval").body))
        except (SyntaxError, ZeroDivisionError, KeyError, ValueError):
            raise Unknown(f"{text}: arithmetic error") from None

    def expanded(self, pieces: list[Piece]) -> list[str]:
        text, files = "".join(piece.text for piece in pieces), self._shell.files
        if not any(re.search(r"[*?\[]", piece.text) for piece in pieces if piece.plain or piece.splits):
            return [text]
        folder, name = posixpath.split(text)
        if not files.is_folder(folder or "."):
            return [text]
        hidden = name.startswith(".")
        names = [one for one in files.names(folder or ".") if hidden or not one.startswith(".")]
        return [posixpath.join(folder, one) for one in names if fnmatch.fnmatchcase(one, name)] or [text]


_SUMS: Mapping[type[ast.operator], Callable[[int, int], int]] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.FloorDiv: operator.floordiv,
    ast.Mod: operator.mod,
}


def _worked_out(node: ast.expr) -> int:
    """Whole numbers and what joins them. Raises KeyError or ValueError for anything else."""
    if isinstance(node, ast.Constant) and isinstance(node.value, int):
        return node.value
    if isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.USub):
        return -_worked_out(node.operand)
    if isinstance(node, ast.BinOp):
        return _SUMS[type(node.op)](_worked_out(node.left), _worked_out(node.right))
    raise ValueError("not a sum")


_SIMPLE = ("command", "pipeline", "redirected_statement", "subshell", "test_command", "variable_assignment")


def _is_negated(pipe: Node) -> bool:
    """The grammar gives ``!`` to the first command of a pipe; a shell negates the exit code of the whole pipe, and
    ``set -e`` then ignores it (POSIX, Shell Command Language, 2.9.2 and ``set``)."""
    return grammar.source(pipe).startswith("!")


def _drop(_said: bytes) -> None:
    """``/dev/null``."""


def _once(content: bytes) -> Callable[[], Awaitable[bytes]]:
    """A standard input that has ``content``, and then ends."""
    left = [content]

    async def read(_enough: int = 0) -> bytes:
        return left.pop() if left else b""

    return read
