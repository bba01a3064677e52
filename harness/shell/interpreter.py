"""An in-process Bash interpreter for simulated containers, nodes and operator scripts.

Scripts are parsed with tree-sitter's Bash grammar. An unsupported feature produces an error message and exit code 2.
"""

import asyncio
import posixpath
import re
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from copy import copy
from dataclasses import dataclass, field, replace
from functools import lru_cache, partial
from itertools import pairwise
from typing import NamedTuple

from tree_sitter import Node

from harness.shell.cmdline import bash_grammar
from harness.shell.errors import MissingProgram, Unknown, UnsupportedRequest
from harness.shell.expansion import Unset, WordExpander, glob_to_regex, remove_quote_marks
from harness.shell.expressions import MAX_VALUE_LENGTH
from harness.shell.filesystem import FileTreeFull, NoFile, NotSimulated, ProcessFiles, as_bytes

type OutputWriter = Callable[[bytes], None]
MAX_LOOP_ITERATIONS = 10_000
"""The maximum number of iterations of a loop."""
MAX_STREAM_BYTES = 16 * MAX_VALUE_LENGTH
"""The maximum size of the data in a pipe or redirection, which may be a whole database file."""
WORK_BUDGET, STEP_COST, MAX_CALL_DEPTH = 64_000_000, 200, 40
"""Limits that stop a runaway script.

Each step uses up ``STEP_COST`` of the ``WORK_BUDGET``, plus the number of characters that it produces.
``MAX_CALL_DEPTH`` is the approximate limit on nested function calls.
"""

type Sleep = Callable[[float], Awaitable[None]]
"""An async function that waits for the given number of simulated seconds."""


class Endless(Unknown):
    """A script has exceeded :data:`MAX_LOOP_ITERATIONS` or :data:`WORK_BUDGET`, so it probably never ends.

    The message names the limit.
    """

    advice = "make sure that the loop ends, or shorten it"


class TooLong(Endless):
    """A value is longer than :data:`MAX_VALUE_LENGTH`, or a stream than :data:`MAX_STREAM_BYTES`.

    The script may be correct, but the interpreter cannot continue.
    """

    advice = "produce less data, or run the script with ovnswap gate --sandbox"


class LoopControl(Unknown):
    """``break`` or ``continue`` was called. ``loops`` is the number of enclosing loops that it applies to."""

    def __init__(self, name: str, loops: int = 1) -> None:
        super().__init__(f"{name}: only meaningful in a loop")
        self.is_continue, self.loops = name == "continue", loops


class Ended(Exception):
    """``exit`` was called."""

    def __init__(self, code: int) -> None:
        super().__init__(code)
        self.code = code


class Returned(Ended):
    """``return`` was called."""


@dataclass(frozen=True, slots=True)
class Streams:
    """The standard streams of a command.

    ``read()`` consumes and returns all standard input. ``read(n)`` may return as soon as ``n`` bytes are available.
    """

    out: OutputWriter
    err: OutputWriter
    read: Callable[..., Awaitable[bytes]]


async def read_nothing(_enough: int = 0) -> bytes:
    """Read an empty standard input."""
    return b""


@dataclass(slots=True)
class Input:
    """A standard input that returns the buffer ``left`` first, and then reads from ``read_more``.

    The ``read`` builtin puts unconsumed input back into ``left``. ``is_file`` is false for a pipe, which cannot seek.
    """

    left: bytes = b""
    read_more: Callable[..., Awaitable[bytes]] = read_nothing
    is_file: bool = False

    async def __call__(self, enough: int = 0) -> bytes:
        buffered, self.left = self.left, b""
        return buffered or await self.read_more(enough)


@dataclass(slots=True)
class ProgramCall:
    """A program invocation: its name, its arguments (``words``), its streams and its shell."""

    name: str
    words: list[str]
    streams: Streams
    shell: Shell

    @property
    def is_input_seekable(self) -> bool:
        return isinstance(self.streams.read, Input) and self.streams.read.is_file

    def write(self, text: str) -> None:
        self.streams.out(text.encode())

    def write_lines(self, lines: Iterable[object]) -> int:
        """Print the lines and return exit code 0."""
        self.write("".join(f"{line}\n" for line in lines))
        return 0

    def fail(self, text: str, code: int = 1, *, cause: NoFile | None = None) -> int:
        """Print an error and return ``code``. If the ``cause`` is a limitation of the lab, record that too."""
        if isinstance(cause, NotSimulated):
            self.shell.record_unsupported(f"{self.name}: {text}")
        self.streams.err(f"{self.name}: {text}\n".encode())
        return code


type ShellProgram = Callable[[ProgramCall], Awaitable[int]]


class Frame(NamedTuple):
    """A call stack entry: a statement and its location. ``line`` is 0 for code that is not from a file."""

    file: str
    line: int
    node: Node


class ShellHooks:
    """The state and hooks that a shell shares with all its subshells. Script runners override the methods.

    ``paused`` and ``taken`` simulate SIGPIPE in a pipeline. ``paused`` is the number of bytes that the writer produced
    before it paused. ``taken`` is the number of bytes that the reader consumed before it exited. If ``taken`` does not
    exceed ``paused``, the reader exited during the pause, so the writer gets SIGPIPE.
    """

    def __init__(self) -> None:
        self.work, self.paused, self.taken = WORK_BUDGET, 0, MAX_VALUE_LENGTH

    def spend(self, size: int, length: int = 0) -> None:
        """Deduct a step that produces ``size`` characters from the work budget.

        Raise :class:`TooLong` if ``size``, or the ``length`` of a value being built, exceeds :data:`MAX_VALUE_LENGTH`.
        Raise :class:`Endless` if the budget is used up.
        """
        self.work -= size + STEP_COST
        if max(size, length) > MAX_VALUE_LENGTH:
            raise TooLong(f"a value is larger than {MAX_VALUE_LENGTH >> 20} MiB")
        if self.work < 0:
            raise Endless(f"the script has used up its budget of {WORK_BUDGET // STEP_COST:,} operations")

    async def call(self, call: ProgramCall, program: ShellProgram | None) -> int:
        if program is not None:
            return await program(call)
        call.shell.record_unsupported(MissingProgram(call.name, tuple(call.words)))
        call.streams.err(f"{call.shell.name}: 1: {call.name}: not found\n".encode())
        return 127

    def missing(self, shell: Shell, name: str) -> str:
        """Return the value to use for an unset variable. Raise :class:`Unset` under ``set -u``."""
        if "u" in shell.options:
            raise Unset(f"{name}: unbound variable")
        return ""

    def fail(self, shell: Shell, error: Exception) -> int:
        """Handle an ``error`` from a statement. Raise it to exit the shell, or return an exit code to continue."""
        raise error


@lru_cache(maxsize=bash_grammar.NODE_CACHE_SIZE)
def _child_by_field(node: Node, name: str) -> Node:
    child = node.child_by_field_name(name)
    if child is None:
        raise Unknown(f"{bash_grammar.node_source(node)[:80]}: syntax error")
    return child


@lru_cache(maxsize=bash_grammar.NODE_CACHE_SIZE)
def _child_nodes(node: Node) -> tuple[Node, ...]:
    return tuple(child for child in node.named_children if child.type != "comment")


@lru_cache(maxsize=bash_grammar.NODE_CACHE_SIZE)
def _redirect_nodes(node: Node) -> tuple[Node, ...]:
    return tuple(child for child in node.children if child.type.endswith("_redirect"))


@lru_cache(maxsize=bash_grammar.NODE_CACHE_SIZE)
def _split_command(node: Node) -> tuple[tuple[Node, ...], tuple[Node, ...]]:
    """Return the words and the variable assignments of a command."""
    source = node.text or b""
    for left, right in pairwise(node.children):
        # The grammar silently drops some words, such as the dash in `- {1..3}`.
        if source[left.end_byte - node.start_byte : right.start_byte - node.start_byte].replace(b"\\\n", b"").strip():
            raise Unknown(f"{bash_grammar.node_source(node)[:80]}: not supported by the built-in shell")
    words = (_child_by_field(node, "name"), *node.children_by_field_name("argument"))
    return words, tuple(child for child in node.named_children if child.type == "variable_assignment")


@lru_cache(maxsize=bash_grammar.NODE_CACHE_SIZE)
def _find_handler(node: Node) -> str:
    """Return the name of the method that runs the statement ``node``. Raise :class:`Unknown` if there is none."""
    text, name = bash_grammar.node_source(node), f"_{_HANDLER_ALIASES.get(node.type, node.type)}"
    if bash_grammar.has_syntax_error(node):
        raise Unknown(f"{text[:80]}: syntax error")
    if not hasattr(Shell, name) or (node.next_sibling and node.next_sibling.type == "&"):
        raise Unknown(f"{text[:80]}: not supported by the built-in shell")
    return name


@lru_cache(maxsize=bash_grammar.NODE_CACHE_SIZE)
def _find_operator(node: Node) -> str:
    """Return the operator of a list or a redirect."""
    return next(child.type for child in node.children if not child.is_named)


@lru_cache(maxsize=bash_grammar.NODE_CACHE_SIZE)
def _split_case_item(item: Node) -> tuple[tuple[str, ...], tuple[Node, ...]]:
    """Return the patterns and the statements of an item of ``case``."""
    if item.child_by_field_name("fallthrough"):
        raise Unknown("case with ;&: not supported by the built-in shell")
    patterns = item.children_by_field_name("value")
    return tuple(_join_adjacent(patterns)), tuple(child for child in item.children if child not in patterns)


@lru_cache(maxsize=bash_grammar.NODE_CACHE_SIZE)
def _parse_test_command(text: str) -> Node:
    """Return the ``test`` command that is equivalent to ``[ ... ]``."""
    return bash_grammar.parse(f"test {text[1:-1]}").root_node.children[0]


def _has_brace_expansion(assignment: Node) -> bool:
    """Return whether the value has unquoted braces, which bash expands in an argument of ``export`` or ``local``."""
    value = assignment.child_by_field_name("value")
    parts = [] if value is None or value.type == "array" else [value, *value.children]
    return any(part.type == "brace_expression" or (part.type == "word" and part.text == b"{") for part in parts)


def _join_adjacent(nodes: Iterable[Node]) -> list[str]:
    """Return the source text of each word.

    The grammar splits a glob pattern, and reads ``--force`` as a decrement. In bash, only a blank or a metacharacter
    ends a word, so all other adjacent nodes are joined.
    """
    texts, end = list[str](), -1
    for node in nodes:
        is_word = node.is_named or node.type not in _METACHARACTER_TOKENS
        texts.append((texts.pop() if is_word and node.start_byte == end else "") + bash_grammar.node_source(node))
        end = node.end_byte if is_word else -1
    return texts


@dataclass(slots=True)
class Shell:
    """A shell's state.

    ``programs`` holds the commands on the PATH. ``record_unsupported`` is called for each unsupported feature that a
    script uses. ``watcher`` holds the hooks that the shell shares with its subshells.
    """

    programs: Mapping[str, ShellProgram]
    files: ProcessFiles
    variables: dict[str, str]
    record_unsupported: Callable[[UnsupportedRequest], None]
    parameters: list[str] = field(default_factory=list)
    functions: dict[str, Frame] = field(default_factory=dict)
    name: str = "sh"
    last_exit_code: int = 0
    watcher: ShellHooks = field(default_factory=ShellHooks)
    place: tuple[str, ...] = ()
    """The command prefix that reaches this shell from the operator's shell, such as ``ssh NODE``."""
    arrays: dict[str, dict[str, str]] = field(default_factory=dict)
    associative_arrays: frozenset[str] = frozenset()
    """The names of associative arrays (``declare -A``)."""
    unexported_variables: frozenset[str] = frozenset()
    options: frozenset[str] = frozenset()
    traps: Mapping[str, str] = field(default_factory=dict)
    frames: tuple[Frame, ...] = ()
    """The call stack, starting with the current statement."""
    tested: bool = False
    """Whether the shell is evaluating a condition, where ``set -e`` does not apply."""
    loops: int = 0
    is_sub: bool = False
    captured: bool = False
    """Whether the shell is running a command substitution."""
    _origin: tuple[str, int] = ("", 0)
    _has_expansion_error: bool = field(default=False, init=False)
    _shadowed_variables: list[tuple[str, str | None, dict[str, str] | None]] = field(default_factory=list)
    """The name, value and array of each variable that ``local`` or ``NAME=value COMMAND`` shadows."""

    async def run(self, text: str, streams: Streams, origin: tuple[str, int] = ("", 0)) -> int:
        """Run a command line or a script and return its exit code. ``origin`` is its file and first line number."""
        if not self.frames:
            self.watcher.work = WORK_BUDGET
        try:
            return await self.run_to_exit(self.include(text, streams, origin), streams)
        except Unknown as unknown:
            if self.frames:
                raise
            self.record_unsupported(str(unknown))
            streams.err(f"{self.name}: {unknown}\n".encode())
            return 2

    async def run_to_exit(self, work: Awaitable[int], streams: Streams) -> int:
        """Await ``work``, run the EXIT trap, and return the shell's exit code."""
        try:
            code = await work
        except Ended as ended:
            code = ended.code
        return await self._run_exit_trap(code, streams)

    async def _run_exit_trap(self, code: int, streams: Streams) -> int:
        self.last_exit_code, trap, self.traps = code, self.traps.get("EXIT"), {}
        try:
            if trap:
                await self.include(trap, streams)
        except Ended as ended:
            return ended.code
        return code

    async def include(self, text: str, streams: Streams, origin: tuple[str, int] = ("", 0)) -> int:
        """Run ``text`` in this shell, as ``source`` and ``eval`` do."""
        if not isinstance(streams.read, Input):
            streams = replace(streams, read=Input(read_more=streams.read))
        root = bash_grammar.parse(text).root_node
        with self._override_attributes(_origin=origin):
            return await self._run_statements([root] if root.type == "ERROR" else root.children, streams)

    def create_subshell(self) -> Shell:
        """Return a copy of this shell whose variables, functions and working directory can change independently."""
        # Every pipeline and command substitution gets here, and dataclasses.replace takes several times as long.
        return Shell(
            self.programs,
            copy(self.files),
            dict(self.variables),
            record_unsupported=self.record_unsupported,
            parameters=[*self.parameters],
            functions=dict(self.functions),
            name=self.name,
            last_exit_code=self.last_exit_code,
            watcher=self.watcher,
            place=self.place,
            arrays={name: dict(values) for name, values in self.arrays.items()},
            associative_arrays=self.associative_arrays,
            unexported_variables=self.unexported_variables,
            options=self.options,
            frames=self.frames,
            tested=self.tested,
            loops=self.loops,
            is_sub=True,
            captured=self.captured,
            _origin=self._origin,
        )

    def values(self, name: str) -> Mapping[str, str]:
        """Return the values of a variable by key. A scalar has the single key "0"."""
        if name in ("@", "*"):
            return {str(index): value for index, value in enumerate(self.parameters)}
        if name.isdigit():
            words, index = [self.name, *self.parameters], int(name)
            return {"0": words[index]} if index < len(words) else {}
        if name in self.variables and name not in ("PWD", "BASH_SOURCE", "LINENO"):
            return self.arrays.get(name) or {"0": self.variables[name]}
        frame = self.frames[0] if self.frames else None
        special = {"#": len(self.parameters), "?": self.last_exit_code, "$": 1, "-": "", "PWD": self.files.cwd}
        special |= {"BASH_SOURCE": frame.file or self.name, "LINENO": frame.line} if frame else {}
        value = special.get(name, self.variables.get(name))
        return self.arrays.get(name) or ({} if value is None else {"0": str(value)})

    def missing(self, name: str) -> str:
        return self.watcher.missing(self, name)

    def check_size_limits(self, size: int, length: int = 0) -> None:
        self.watcher.spend(size, length)

    def check_stream_size(self, size: int) -> None:
        if size > MAX_STREAM_BYTES:
            raise TooLong(f"the data in a pipe or redirection is larger than {MAX_STREAM_BYTES >> 20} MiB")

    @contextmanager
    def _override_attributes(self, **changes: object) -> Iterator[None]:
        before = {name: getattr(self, name) for name in changes}
        try:
            for name, value in changes.items():
                setattr(self, name, value)
            yield
        finally:
            for name, value in before.items():
                setattr(self, name, value)

    @contextmanager
    def _variable_scope(self) -> Iterator[None]:
        """Restore the variables that were shadowed inside the ``with`` block when it ends."""
        mark = len(self._shadowed_variables)
        try:
            yield
        finally:
            while self._shadowed_variables[mark:]:
                name, value, array = self._shadowed_variables.pop()
                self.unset(name)
                self.variables |= {} if value is None else {name: value}
                self.arrays |= {} if array is None else {name: array}

    def _list_inherited_traps(self) -> Mapping[str, str]:
        """Return the traps that apply in a subshell. Only ERR does, and only after ``set -E``."""
        return {"ERR": self.traps["ERR"]} if "E" in self.options and "ERR" in self.traps else {}

    @contextmanager
    def _function_traps(self) -> Iterator[None]:
        """Suspend the ERR trap during a function call, unless ``set -E`` makes functions inherit it."""
        suspended = {} if "E" in self.options or "ERR" not in self.traps else {"ERR": self.traps["ERR"]}
        if suspended:
            self.traps = {signal: text for signal, text in self.traps.items() if signal != "ERR"}
        try:
            yield
        finally:
            if suspended and not self.traps.get("ERR"):
                self.traps = {**self.traps, **suspended}

    def _shadow_variable(self, name: str) -> None:
        self._shadowed_variables.append((name, self.variables.get(name), self.arrays.get(name)))

    def unset(self, name: str) -> None:
        self.variables.pop(name, None)
        self.arrays.pop(name, None)

    def _create_expander(self, streams: Streams) -> WordExpander:
        return WordExpander(self, partial(self._substitute_command, streams))

    async def _substitute_command(self, streams: Streams, node: Node) -> str:
        """Return the output of ``$(...)``. For ``<(...)``, return the path of a file that contains the output."""
        if re.match(
            r"`[^`]*`\s*`", text := bash_grammar.node_source(node)
        ):  # The grammar merges `a` `b` into one command.
            raise Unknown(f"{text[:80]}: not supported by the built-in shell")
        inner, output = self.create_subshell(), bytearray()
        inner.options, inner.captured, inner.traps = self.options - {"e"}, True, self._list_inherited_traps()
        streams = Streams(self._buffer_writer(output), streams.err, streams.read)
        if node.children[0].type == ">(":
            return "/dev/stdout"
        if source := node.child_by_field_name("redirect"):  # $(<file)
            work = inner.include(f"cat {bash_grammar.node_source(source)}", streams)
        else:
            work = inner._run_statements(node.children, streams)
        code = await inner.run_to_exit(work, streams)
        if node.type == "process_substitution":
            self.files.write(path := f"/tmp/.fd{node.start_byte}", bytes(output))
            return path
        self.last_exit_code = code
        return output.decode(errors="replace").rstrip("\n")

    def _buffer_writer(self, buffer: bytearray) -> OutputWriter:
        def write(data: bytes) -> None:
            self.check_stream_size(len(buffer) + len(data))
            # Count only a sixteenth of the size against the budget, because the output may be a whole database file.
            self.watcher.spend(len(data) // 16)
            buffer.extend(data)

        return write

    # -- statements ---------------------------------------------------------------------------------------------

    async def _run_statements(self, nodes: Iterable[Node], streams: Streams) -> int:
        code = 0
        for node in nodes:
            if node.is_named and node.type not in ("comment", "heredoc_body"):
                code = await self._statement(node, streams)
        return code

    async def _statement(self, node: Node, streams: Streams, redirects: Sequence[Node] = ()) -> int:
        """Run a statement and return its exit code.

        The grammar attaches the redirects of the last command in a list or pipeline to the whole statement, so they are
        passed down in ``redirects``.
        """
        (file, first), kind, text = self._origin, node.type, bash_grammar.node_source(node)
        if kind != "function_definition":
            redirects = (*_redirect_nodes(node), *redirects)
        if kind == "redirected_statement" and (body := node.child_by_field_name("body")) is not None:
            return await self._statement(body, streams, redirects)
        frame, outer_frames = Frame(file, first and first + node.start_point.row, node), self.frames
        self.frames = (frame, *outer_frames)
        try:
            self.watcher.spend(STEP_COST)
            method = getattr(self, _find_handler(node))
            if kind in ("list", "pipeline", "negated_command"):
                self.last_exit_code = await method(node, streams, redirects)
            elif text == "exec":  # Ignore ``exec >>log``, because the redirected output is never read.
                if any(re.match(r"\d*<(?!>)", bash_grammar.node_source(redirect)) for redirect in redirects):
                    raise Unknown("exec with input redirection: not supported by the built-in shell")
                self.last_exit_code = 0
            elif redirects and kind == "command":
                # Bash expands the words before it truncates a file, so `echo $(cat f) >f` reads the old content.
                argv = await self._create_expander(streams).expand_fields(_split_command(node)[0])
                run = partial(self._run_command, node, argv)
                self.last_exit_code = await self._run_with_redirects(run, streams, redirects)
            elif redirects:
                self.last_exit_code = await self._run_with_redirects(partial(method, node), streams, redirects)
            else:
                self.last_exit_code = await method(node, streams)
            if (
                self.last_exit_code
                and not self.tested
                and (kind in _SIMPLE_STATEMENT_TYPES or (kind == "compound_statement" and text[:2] == "(("))
                and text[0] != "!"
            ):
                if "ERR" in self.traps:
                    with self._override_attributes(tested=True, last_exit_code=self.last_exit_code):
                        await self.include(self.traps["ERR"], streams, (frame.file, frame.line))
                if "e" in self.options:
                    raise Ended(self.last_exit_code)
        except Unset as unset:
            self._has_expansion_error = True
            streams.err(f"{self.name}: line {frame.line}: {unset}\n".encode())
            self.last_exit_code = self.watcher.fail(self, Ended(1))
        except ArithmeticError, re.error, KeyError, RecursionError:
            self.last_exit_code = self.watcher.fail(self, Unknown(f"{text[:80]}: not supported by the built-in shell"))
        except (Ended, Unknown) as error:
            if isinstance(error, Returned | LoopControl):
                raise
            self.last_exit_code = self.watcher.fail(self, error)
        finally:
            self.frames = outer_frames
        return self.last_exit_code

    async def _nothing(self, _node: Node, _streams: Streams) -> int:
        """Run a statement that has only redirects, such as ``>file``."""
        return 0

    async def _compound_statement(self, node: Node, streams: Streams) -> int:
        if (text := bash_grammar.node_source(node)).startswith("(("):
            return int(not await self._create_expander(streams).evaluate_arithmetic(text[2:-2]))
        return await self._run_statements(node.children, streams)

    async def _subshell(self, node: Node, streams: Streams) -> int:
        text = bash_grammar.node_source(node)
        if text.startswith("((") and text.endswith("))"):  # The grammar reads some arithmetic as nested subshells.
            return await self._compound_statement(node, streams)
        inner = self.create_subshell()
        inner.traps = self._list_inherited_traps()
        return await inner.run_to_exit(inner._run_statements(node.children, streams), streams)

    async def _negated_command(self, node: Node, streams: Streams, redirects: Sequence[Node]) -> int:
        with self._override_attributes(tested=True):
            return int(not await self._statement(node.named_children[0], streams, redirects))

    async def _function_definition(self, node: Node, _streams: Streams) -> int:
        self.functions[bash_grammar.node_source(_child_by_field(node, "name"))] = Frame(*self._origin, node)
        return 0

    async def _list(self, node: Node, streams: Streams, redirects: Sequence[Node]) -> int:
        left, right = _child_nodes(node)
        if await self._condition_succeeds([left], streams) is not (_find_operator(node) == "&&"):
            return self.last_exit_code
        return await self._statement(right, streams, redirects)

    async def _pipeline(self, node: Node, streams: Streams, redirects: Sequence[Node]) -> int:
        """Run a pipeline. The grammar attaches ``!`` to the first command, but it must negate the whole pipeline."""
        parts, read, codes, watcher = _child_nodes(node), streams.read, list[int](), self.watcher
        negated = bash_grammar.node_source(node).startswith("!")
        watcher.paused = 0
        for part in parts:
            output, inner, is_last = bytearray(), self.create_subshell(), part == parts[-1]
            inner.tested |= negated
            out = streams.out if is_last else self._buffer_writer(output)
            part_streams = Streams(
                out, out if part.next_sibling and part.next_sibling.type == "|&" else streams.err, read
            )
            paused, watcher.paused, watcher.taken = watcher.paused, 0, MAX_VALUE_LENGTH
            code = await inner.run_to_exit(
                inner._statement(part, part_streams, redirects if is_last else ()), part_streams
            )
            if inner._has_expansion_error and "EXIT" in self.traps:  # Bash may run the trap inside the pipeline.
                raise Unknown("an unset variable in a pipeline, with an EXIT trap: not supported by the built-in shell")
            if paused and watcher.taken <= paused:
                codes[-1] = 141  # SIGPIPE
            codes.append(int(not code) if negated and not codes else code)
            read = Input(bytes(output))
        self.arrays["PIPESTATUS"] = {str(index): str(code) for index, code in enumerate(codes)}
        code = next(filter(None, reversed(codes)), 0) if "pipefail" in self.options else codes[-1]
        return int(not code) if negated else code

    async def _run_with_redirects(
        self, work: Callable[[Streams], Awaitable[int]], streams: Streams, redirects: Sequence[Node]
    ) -> int:
        buffers: dict[str, bytearray] = {}
        try:
            for redirect in redirects:
                for inner in (redirect, *_redirect_nodes(redirect)):
                    try:
                        streams = await self._redirect(inner, streams, buffers)
                    except Unset as unset:  # Whether bash exits depends on whether the command is a builtin.
                        raise Unknown(f"{unset}, in a redirection: not supported by the built-in shell") from None
            try:
                return await work(streams)
            except Ended as ended:
                if not isinstance(ended, Returned) and "EXIT" in self.traps:  # The redirects also apply to the trap.
                    ended.code = await self._run_exit_trap(ended.code, streams)
                raise
            finally:
                for path, content in buffers.items():
                    self.files.write(path, bytes(content))
        except NoFile as problem:
            if isinstance(problem, NotSimulated) or re.search(
                r"> *['\"]?/(proc|sys|dev|etc)/", bash_grammar.node_source(redirect)
            ):
                why = problem if isinstance(problem, FileTreeFull) else "not supported by the lab"
                self.record_unsupported(f"writing {bash_grammar.node_source(redirect).lstrip('&> ')}: {why}")
            where = f"line {self.frames[0].line or 1}: {bash_grammar.node_source(redirect).lstrip('<&> ')}"
            streams.err(f"{self.name}: {where}: {problem}\n".encode())
            return 1

    async def _redirect(self, node: Node, streams: Streams, buffers: dict[str, bytearray]) -> Streams:
        expander, parts = self._create_expander(streams), {child.type: child for child in node.named_children}
        targets = node.children_by_field_name("destination")
        if re.search(r"\$\{\w+:?=", bash_grammar.node_source(node)):  # Bash keeps the value only for a builtin.
            raise Unknown("${NAME:=value} in a redirection: not supported by the built-in shell")
        if node.type == "herestring_redirect":
            return replace(streams, read=Input(f"{await expander.text(node.named_children[-1])}\n".encode()))
        if len(targets) > 1 or (node.type == "heredoc_redirect" and not all(map(_HEREDOC_PART.search, parts))):
            raise Unknown(f"{bash_grammar.node_source(node)[:80]}: not supported by the built-in shell")
        operator = _find_operator(node)
        if node.type == "heredoc_redirect":
            body, is_plain = parts.get("heredoc_body"), bash_grammar.node_source(parts["heredoc_start"])[0] in "'\"\\"
            text = bash_grammar.node_source(body) if body and is_plain else await expander.text(body)
            return replace(streams, read=Input((re.sub(r"(?m)^\t+", "", text) if operator == "<<-" else text).encode()))
        target = await expander.text(targets[0]) if targets else "/dev/null"
        number = bash_grammar.node_source(parts["file_descriptor"]) if "file_descriptor" in parts else "1"
        if operator == "<":
            content = b"" if target == "/dev/null" else as_bytes(self.files.read(target))
            is_pipe = any(part.type == "process_substitution" for part in targets)
            return replace(streams, read=Input(content, is_file=not is_pipe))
        if operator == ">&" or target in ("/dev/stderr", "/dev/stdout", "/dev/tty"):
            writer = streams.out if target in ("1", "/dev/stdout") else streams.err
        elif target == "/dev/null":
            writer = self._buffer_writer(bytearray())
        else:
            path = self.files.absolute(target)
            if self.files.is_kernel_file(path):
                raise NotSimulated("No such file or directory")
            if not self.files.is_folder(posixpath.dirname(path)):
                raise NoFile("No such file or directory")
            before = as_bytes(self.files.read(path)) if operator.endswith(">>") and self.files.is_file(path) else b""
            writer = self._buffer_writer(buffers.setdefault(path, bytearray(before)))
            if not before:
                with suppress(NotSimulated):  # A simulated database file cannot be empty, so it is replaced at the end.
                    self.files.write(path, b"")
        out, err = (
            (writer if number == "1" else streams.out),
            (writer if number == "2" or operator[0] == "&" else streams.err),
        )
        return Streams(out, err, streams.read)

    async def _condition_succeeds(self, nodes: Iterable[Node], streams: Streams) -> bool:
        was_tested, self.tested = self.tested, True
        try:
            return await self._run_statements(nodes, streams) == 0
        finally:
            self.tested = was_tested

    async def _if_statement(self, node: Node, streams: Streams) -> int:
        for clause in (node, *(child for child in node.children if child.type in ("elif_clause", "else_clause"))):
            inner = [child for child in clause.children if child.type not in ("elif_clause", "else_clause")]
            then = next((index for index, child in enumerate(inner) if child.type == "then"), 0)
            if not any(child.is_named and child.type != "comment" for child in inner[then:]):
                raise Unknown("if without a command: syntax error")
            if await self._condition_succeeds(inner[:then], streams):
                return await self._run_statements(inner[then:], streams)
        return 0

    async def _while_statement(self, node: Node, streams: Streams) -> int:
        """Run a ``while``, ``until`` or ``for`` loop."""
        expander, code, kind = self._create_expander(streams), 0, node.children[0].type
        counted = re.match(r"for *\(\((.*?);(.*?);(.*?)\)\)", bash_grammar.node_source(node), re.DOTALL)
        value_nodes, has_list = node.children_by_field_name("value"), any(child.type == "in" for child in node.children)
        values = await expander.expand_fields(value_nodes) if has_list else [*self.parameters]
        if kind == "select" or not _child_nodes(_child_by_field(node, "body")):
            raise Unknown("select, or a loop without a command: not supported by the built-in shell")
        for iteration in range(MAX_LOOP_ITERATIONS):
            try:
                with self._override_attributes(loops=self.loops + 1):
                    if counted:
                        await expander.evaluate_arithmetic(counted[3 if iteration else 1])
                        should_continue = bool(await expander.evaluate_arithmetic(counted[2].strip() or "1"))
                    elif kind != "for":
                        should_continue = await self._condition_succeeds(
                            node.children_by_field_name("condition"), streams
                        )
                    elif should_continue := iteration < len(values):
                        self.variables[bash_grammar.node_source(_child_by_field(node, "variable"))] = values[iteration]
                    if should_continue is (kind == "until"):
                        return code
                    code = await self._run_statements(_child_by_field(node, "body").children, streams)
            except LoopControl as control:
                code, control.loops = 0, control.loops - 1
                if control.loops and self.loops:
                    raise
                if not control.is_continue:
                    return 0
            await asyncio.sleep(0)  # Let other tasks run.
        raise Endless(f"a loop runs {MAX_LOOP_ITERATIONS:,} times or more")

    async def _case_statement(self, node: Node, streams: Streams) -> int:
        expander = self._create_expander(streams)
        subject = await expander.text(_child_by_field(node, "value"))
        for item in (child for child in node.named_children if child.type == "case_item"):
            patterns, statements = _split_case_item(item)
            for text in patterns:
                if re.fullmatch(glob_to_regex(await expander.expand_text(text)), subject):
                    return await self._run_statements(statements, streams)
        return 0

    async def _variable_assignment(self, node: Node, streams: Streams) -> int:
        name, _, index = bash_grammar.node_source(_child_by_field(node, "name")).removesuffix("]").partition("[")
        expander, value, adds = (
            self._create_expander(streams),
            node.child_by_field_name("value"),
            node.children[1].type == "+=",
        )
        if name not in self.variables and "a" not in self.options:
            self.unexported_variables |= {name}
        if value is not None and value.type == "array":
            array = dict(self.values(name)) if adds else {}
            items = _child_nodes(value)
            if any(left.end_byte == right.start_byte for left, right in pairwise(items)):
                raise Unknown(f"{bash_grammar.node_source(node)[:80]}: not supported by the built-in shell")
            for item in items:
                if pair := re.fullmatch(r"\[(.*?)\]=(.*)", bash_grammar.node_source(item), re.DOTALL):
                    array[await expander.evaluate_subscript(name, pair[1])] = remove_quote_marks(
                        await expander.expand_text(pair[2])
                    )
                else:
                    first = max(map(int, array), default=-1) + 1
                    array |= {
                        str(position): word for position, word in enumerate(await expander.expand_fields([item]), first)
                    }
            self.check_size_limits(20 * len(array))
            self.unset(name)
            self.arrays[name] = array
        else:
            text, key = await expander.text(value), await expander.evaluate_subscript(name, index) if index else name
            mapping = self.arrays.setdefault(name, {}) if index else self.variables
            mapping[key] = mapping.get(key, "") * adds + text
            self.watcher.spend(0, len(mapping[key]))
        return (
            self.last_exit_code
            if value is not None and re.search(r"\$\((?!\()|`", bash_grammar.node_source(value))
            else 0
        )

    async def _declaration_command(self, node: Node, streams: Streams) -> int:
        keyword, flags = (
            node.children[0].type,
            "".join(bash_grammar.node_source(child) for child in node.children if child.type == "word"),
        )
        if {*flags} - {*"-aAgrxvf"}:
            raise Unknown(f"{keyword} {flags}: not supported by the built-in shell")
        for child in (child for child in _child_nodes(node) if child.type != "word"):
            text = (
                bash_grammar.node_source(child)
                if child.type.startswith("variable")
                else await self._create_expander(streams).text(child)
            )
            if child.type == "variable_assignment" and _has_brace_expansion(child):
                raise Unknown(f"{keyword} {text[:80]}: not supported by the built-in shell")
            name, equals, value = re.split(r"(\+?=|$)", text, maxsplit=1)
            is_local = keyword == "local" or (keyword in ("declare", "typeset") and "g" not in flags)
            if is_local:
                self._shadow_variable(name)
            self.associative_arrays |= {name} if "A" in flags else set()
            if child.type == "variable_assignment":
                await self._variable_assignment(child, streams)
            elif equals:
                self.variables[name] = value
            elif keyword == "unset" and "[" in name:
                name, _, index = name[:-1].partition("[")
                self.arrays.get(name, {}).pop(
                    await self._create_expander(streams).evaluate_subscript(name, index), None
                )
            elif is_local or keyword == "unset":
                self.unset(name)
            self.unexported_variables -= {name} if keyword == "export" or "x" in flags else set()
        return 0

    async def _test_command(self, node: Node, streams: Streams) -> int:
        """Evaluate ``[ ]`` or ``[[ ]]`` from its tokens, because the grammar does not model operator precedence."""
        text, expander = bash_grammar.node_source(node), self._create_expander(streams)
        if not text.startswith("[["):
            file, first = self._origin
            # The text is parsed again, so its line numbers start at the line of this test.
            with self._override_attributes(_origin=(file, first and first + node.start_point.row)):
                return await self._command(_parse_test_command(text), streams)
        nodes, leaves = node.children[-2:0:-1], list[Node]()
        while nodes:
            child = nodes.pop()
            nodes += reversed(child.children) if child.type.endswith("_expression") else ()
            leaves += [] if child.type.endswith("_expression") else [child]
        return int(not await self._evaluate_condition(_join_adjacent(leaves), expander, streams))

    async def _evaluate_condition(self, tokens: list[str], expander: WordExpander, streams: Streams) -> bool:
        for connector in ("||", "&&"):
            for index in (index for index, token in enumerate(tokens) if token == connector):
                if tokens[:index].count("(") == tokens[:index].count(")"):
                    left = await self._evaluate_condition(tokens[:index], expander, streams)
                    return (
                        left
                        if left is (connector == "||")
                        else await self._evaluate_condition(tokens[index + 1 :], expander, streams)
                    )
        if tokens[0] in ("!", "("):
            return await self._evaluate_condition(tokens[1 : -1 if tokens[0] == "(" else None], expander, streams) ^ (
                tokens[0] == "!"
            )
        marked = [await expander.expand_text(token) for token in tokens]
        texts, operator = [*map(remove_quote_marks, marked)], tokens[1] if len(tokens) == 3 else ""
        if operator in ("=", "==", "!="):
            return bool(re.fullmatch(glob_to_regex(marked[2]), texts[0])) is (operator != "!=")
        if operator == "=~":
            match = re.search(glob_to_regex(marked[2], stars=False), texts[0])
            groups = [match[0], *match.groups("")] if match else []
            self.arrays["BASH_REMATCH"] = {str(index): group for index, group in enumerate(groups)}
            return bool(match)
        if operator in ("<", ">"):
            return texts[0] < texts[2] if operator == "<" else texts[0] > texts[2]
        if operator.startswith("-"):
            texts = [
                str(await expander.evaluate_arithmetic(texts[0])),
                operator,
                str(await expander.evaluate_arithmetic(texts[2])),
            ]
        return not await self.call(["test", *texts], streams)

    # -- commands -----------------------------------------------------------------------------------------------

    async def _command(self, node: Node, streams: Streams) -> int:
        argv = await self._create_expander(streams).expand_fields(_split_command(node)[0])
        return await self._run_command(node, argv, streams)

    async def _run_command(self, node: Node, argv: list[str], streams: Streams) -> int:
        assignments = _split_command(node)[1]
        if not assignments:
            return await self.call(argv, streams) if argv else 0
        with self._variable_scope(), self._override_attributes(unexported_variables=self.unexported_variables):
            for child in assignments:
                self._shadow_variable(name := bash_grammar.node_source(_child_by_field(child, "name")))
                await self._variable_assignment(child, streams)
                self.unexported_variables -= {name}
            return await self.call(argv, streams) if argv else 0

    async def call(self, argv: list[str], streams: Streams, *, functions: bool = True) -> int:
        """Run a function or program from its expanded arguments, and return its exit code."""
        name, rest = argv[0], argv[1:]
        if len(self.frames) > 3 * MAX_CALL_DEPTH:
            raise Unknown(f"{name}: maximum call depth exceeded")
        if functions and name in self.functions:
            file, line, node = self.functions[name]
            overrides = self._override_attributes(parameters=rest, _origin=(file, line))
            with self._variable_scope(), self._function_traps(), overrides:
                try:
                    return await self._statement(_child_by_field(node, "body"), streams, _redirect_nodes(node))
                except Returned as returned:
                    return returned.code
        base = posixpath.basename(name)
        call = ProgramCall(base if base in self.programs else name, rest, streams, self)
        try:
            return await self.watcher.call(call, self.programs.get(base))
        except NoFile as problem:
            return call.fail(str(problem), cause=problem)
        except IndexError, ValueError:
            self.record_unsupported(f"{' '.join(argv)}: not supported by the lab")
            return call.fail("invalid or unsupported arguments", 2)


_METACHARACTER_TOKENS = frozenset({"(", ")", "&&", "||", "|", "<", ">"})
_SIMPLE_STATEMENT_TYPES = ("command", "pipeline", "subshell", "test_command", "variable_assignment")
_HEREDOC_PART = re.compile("^heredoc|_redirect$|^file_descriptor")
_HANDLER_ALIASES = {
    **dict.fromkeys(("for_statement", "c_style_for_statement"), "while_statement"),
    "redirected_statement": "nothing",
    "unset_command": "declaration_command",
    "variable_assignments": "compound_statement",
}
"""Statement types that are handled by the method of another type."""
