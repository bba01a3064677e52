"""Expand the words of a shell command (bash(1), EXPANSION).

Each word is first converted to a string in which quoted special characters are replaced by private-use characters.
Brace expansion, field splitting and globbing then operate on that string.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from functools import lru_cache
from itertools import islice
from typing import Protocol

from tree_sitter import Node

from harness.addons.cmdline import bash_grammar as grammar
from harness.addons.lab.shell.expressions import Evaluator, Parser, Unknown, to_number, translate_posix_regex, unescape
from harness.addons.lab.shell.filesystem import ProcessFiles

_MARK_QUOTED_TABLE = {ord(sign): 0xF000 + ord(sign) for sign in "*?[]{},\\^$.|+()/"}
_NO_BRACES = {ord(sign): _MARK_QUOTED_TABLE[ord(sign)] for sign in "{},"}
_GAP, _QUOTES = "\uf100", "\uf101"
"""Markers for a field boundary and for quotes. The quote marker preserves an empty quoted word."""
_UNMARK_TABLE = {private: chr(sign) for sign, private in _MARK_QUOTED_TABLE.items()} | {
    ord(_GAP): " ",
    ord(_QUOTES): "",
}
_PARAMETER_EXPANSION_PATTERN = re.compile(
    r"([#!]?)(\w+|[@*#?$!-])(?:\[(.*?)\])?(?:(:?[-=+?]|:|%%?|##?|//?|\^\^|,,)(.*))?", re.DOTALL
)
_BRACE_EXPANSION_PATTERN = re.compile(r"\{(?:([^{}]*,[^{}]*)|(\d{1,4})\.\.(\d{1,4}))\}")
_NUMBERED_PREFIX = re.compile(r"\$\d\w")
_PLAIN_WORD = re.compile(r"""([-\w=/.:,%+@]+)|'([^']*)'|"([^"$`\\]*)\"""", re.ASCII)
_ESCAPABLE_CHARACTERS = {"string": '$`"\\\\', "heredoc_body": "$`\\\\"}
MAX_BRACE_WORDS = 10_000
"""The maximum number of words that one brace expansion produces."""


class Unset(Exception):
    """An unset variable was expanded with ``${NAME:?}`` or under ``set -u``, which exits the shell."""


class Scope(Protocol):
    """The part of a shell that word expansion needs."""

    files: ProcessFiles
    variables: dict[str, str]
    arrays: dict[str, dict[str, str]]
    associative_arrays: frozenset[str]

    def values(self, name: str) -> Mapping[str, str]: ...
    def missing(self, name: str) -> str: ...
    def check_size_limits(self, size: int, length: int = 0) -> None: ...


@lru_cache(maxsize=256)  # Polling loops expand the same long words repeatedly.
def remove_quote_marks(text: str) -> str:
    return text if text.isascii() else text.translate(_UNMARK_TABLE)


@lru_cache(maxsize=256)
def _mark_quoted(text: str) -> str:
    return text.translate(_MARK_QUOTED_TABLE)


def glob_to_regex(text: str, *, stars: bool = True) -> str:
    """Convert the result of :meth:`WordExpander.expand_marked` to a Python regular expression.

    The text is a glob pattern if ``stars`` is true, and a regular expression otherwise.
    """

    def part(match: re.Match[str]) -> str:
        token = match[0]
        if token[1:]:
            return translate_posix_regex(remove_quote_marks(re.sub(r"^\[!", "[^", token)))
        if stars or token != remove_quote_marks(token):
            return {"*": ".*", "?": "."}.get(token) or re.escape(remove_quote_marks(token))
        return token

    return "(?s)" + re.sub(r"\[[!^]?\]?(?:\[:\w+:\]|[^]])*\]|[\s\S]", part, text)


class WordExpander:
    """A word expander. ``said`` runs the commands of a ``$(...)`` and returns their output."""

    def __init__(self, shell: Scope, said: Callable[[Node], Awaitable[str]]) -> None:
        self._shell, self._substitute = shell, said

    async def expand_fields(self, nodes: Iterable[Node]) -> list[str]:
        result = list[str]()
        for node in nodes:
            if (word := _read_plain_word(node)) is not None:
                self._shell.check_size_limits(len(word))
                result.append(word)
                continue
            for text in islice(_expand_braces(await self.expand_marked(node)), MAX_BRACE_WORDS):
                self._shell.check_size_limits(len(text) + 200 * text.count(_GAP))
                for field in filter(None, text.split(_GAP)):
                    result += self._match_files(field) or [remove_quote_marks(field)]
        return result

    def _match_files(self, field: str) -> list[str]:
        """Return the paths that the last component of ``field`` matches, if it is a glob pattern."""
        if "*" not in field and "?" not in field and "[" not in field:
            return []
        folder, name = posixpath.split(field)
        files, folder = self._shell.files, remove_quote_marks(folder)
        if not re.search(r"[*?]|\[[^]]{1,9}\]", name) or '"' in name or not files.is_folder(folder or "."):
            return []
        entries = (entry for entry in files.names(folder or ".") if entry[0] != "." or name[0] == ".")
        return [posixpath.join(folder, entry) for entry in entries if re.fullmatch(glob_to_regex(name), entry)]

    async def text(self, node: Node | None) -> str:
        """Expand a word without field splitting or globbing, as in an assignment."""
        return remove_quote_marks(await self.expand_marked(node, quoted=True)) if node is not None else ""

    async def expand_marked(self, node: Node, *, quoted: bool = False, splits: bool = True) -> str:
        text, kind = grammar.node_source(node), node.type
        if kind in ("raw_string", "ansi_c_string"):
            return _QUOTES + _mark_quoted(text[1:-1] if kind == "raw_string" else unescape(text[2:-1]))
        if kind == "simple_expansion" and _NUMBERED_PREFIX.match(text):  # $1_db means $1 followed by _db.
            return await self.expand_text(f'"${{{text[1]}}}"' if quoted else f"${{{text[1]}}}") + text[2:]
        if kind in ("simple_expansion", "expansion"):
            values = await self._expand_parameter(text[1:] if kind == "simple_expansion" else text[2:-1])
        elif kind in ("command_substitution", "process_substitution"):
            values = [await self._substitute(node)]
        elif kind == "arithmetic_expansion":
            values = [str(await self.evaluate_arithmetic(text[3:-2]))]
        elif kind in ("string", "concatenation", "command_name", "heredoc_body", "translated_string"):
            return await self._expand_parts(node, quoted=quoted, splits=splits)
        else:
            text = re.sub(r"^~(?=/|$)", "/root", text)
            return re.sub(r"\\(?:\n|(.))", lambda match: (match[1] or "").translate(_MARK_QUOTED_TABLE), text)
        self._shell.check_size_limits(sum(len(value) + 20 for value in values))
        if quoted:
            return _GAP.join(_QUOTES + _mark_quoted(value) for value in values)
        separators = self._shell.variables.get("IFS", " \t\n") * splits
        return _GAP.join(values).translate(_NO_BRACES | dict.fromkeys(map(ord, separators), ord(_GAP)))

    async def _expand_parts(self, node: Node, *, quoted: bool, splits: bool) -> str:
        """Expand a string, here-document or concatenation by joining its literal text and its expansions."""
        result, is_quoted = "", quoted or node.type in _ESCAPABLE_CHARACTERS
        for text, child in _split_parts(node):
            result += text + (await self.expand_marked(child, quoted=is_quoted, splits=splits) if child else "")
            self._shell.check_size_limits(0, len(result))
        return result or _QUOTES * ("@" not in grammar.node_source(node))

    async def expand_text(self, text: str) -> str:
        """Apply :meth:`expand_marked` to text without a syntax node, such as the word in ``${x:-word}``."""
        result = ""
        for part in re.findall(r"""'[^']*'|"(?:\\.|[^"\\])*"|\$\((?:[^()]|\([^()]*\))*\)|\$\{(?:[^{}]|\{[^{}]*\})*\}|"""
                               r"""\$'[^']*'|\$[\w#?@*]\w*|\\.|[\s\S]""", text):  # fmt: skip
            if part[0] == "\\":
                result += part[-1].translate(_MARK_QUOTED_TABLE)
            elif len(part) > 1:
                root = grammar.parse(f": {part}").root_node
                if root.has_error:
                    raise Unknown(f"{text[:80]}: not supported by the built-in shell")
                result += await self.expand_marked(root.children[0].children[1], splits=False)
            else:
                result += part
        return result

    async def evaluate_arithmetic(self, text: str) -> int:
        parser = Parser(re.sub(r"\b10#", "", remove_quote_marks(await self.expand_text(text))).strip() or "0")
        tree = parser.parse_expression()
        if parser.next:
            raise Unknown(f"{text[:80]}: not supported by the built-in shell")
        return int(
            to_number(Evaluator(self._shell.variables, self._shell.check_size_limits, whole=True).evaluate(tree))
        )

    async def evaluate_subscript(self, name: str, index: str) -> str:
        """Evaluate the subscript ``index`` of the array ``name`` and return the element's key."""
        if name in self._shell.associative_arrays:
            return remove_quote_marks(await self.expand_text(index))
        position = await self.evaluate_arithmetic(index)
        return str(position if position >= 0 else position + len(self._shell.arrays.get(name, ())))

    async def _expand_parameter(self, text: str) -> list[str]:
        """Expand the text between ``${`` and ``}``: a parameter name and an optional operator."""
        match, shell = _PARAMETER_EXPANSION_PATTERN.fullmatch(text), self._shell
        if match is None:
            raise Unknown(f"${{{text[:80]}}}: not supported by the built-in shell")
        prefix, name, index, operator, operand = match.groups("")
        all_marker = index if index in ("@", "*") else name if name in ("@", "*") else ""
        if prefix == "!" and not all_marker:
            name = "".join(shell.values(name).values())
        elements = shell.values(name)
        if not all_marker:
            key = await self.evaluate_subscript(name, index) if index else "0"
            elements = {key: elements[key]} if key in elements else {}
        values = [*elements] if prefix == "!" and all_marker else [*elements.values()]
        if operator[-1:] in ("-", "=", "+", "?"):
            is_set = any(values) if operator[0] == ":" else bool(values)
            if is_set is (operator[-1] == "+"):
                values = remove_quote_marks((await self.expand_text(operand)).replace(_GAP, "\0")).split("\0")
                if operator[-1] == "?":
                    raise Unset(f"{name}: {values[0] or 'parameter null or not set'}")
                shell.variables |= {name: values[0]} if operator[-1] == "=" else {}
        elif not values and not all_marker:
            values = [shell.missing(name)]
        if prefix == "#":
            return [str(len(values if all_marker else values[0]))]
        if operator:
            first = int(name == all_marker) if all_marker else None
            values = await self._apply_operator(values, operator, operand, first)
        return [shell.variables.get("IFS", " ")[:1].join(values)] if all_marker != "@" else values

    async def _apply_operator(self, values: list[str], operator: str, operand: str, first: int | None) -> list[str]:
        """Apply an operator such as ``${X%end}``, ``${X/old/new}`` or ``${X:0:4}``.

        ``first`` is the index that Bash gives to the first of ``values``: 1 for ``$@``, 0 for an array, and None for a
        scalar.
        """
        if operator == ":":
            start, _, length = operand.partition(":")
            offset, count = (
                await self.evaluate_arithmetic(start),
                await self.evaluate_arithmetic(length) if length else None,
            )
            return [values[0][offset:][:count]] if first is None else values[offset - first * (offset > 0) :][:count]
        if operator in ("^^", ",,"):
            return [value.upper() if operator == "^^" else value.lower() for value in values]
        if operator[:1] == "/":
            old, new = [*re.split(r"(?<!\\)/", operand, maxsplit=1), ""][:2]
            expression, new = (
                glob_to_regex(await self.expand_text(old.lstrip("#%")))[4:],
                remove_quote_marks(await self.expand_text(new)),
            )
            expression = {"#": f"^{expression}", "%": f"{expression}$"}.get(old[:1], expression)
            self._shell.check_size_limits(len(new) * sum(len(re.findall(expression, value)) for value in values))
            return [
                re.sub(expression, lambda _: new, value, count=operator == "/") if old else value for value in values
            ]
        if operator[:1] not in ("%", "#"):
            return values
        expression = glob_to_regex(await self.expand_text(operand))[4:]
        lazy = expression.replace(".*", ".*?")
        capture = {"#": f"{lazy}(.*)", "##": f"{expression}(.*)", "%": f"(.*){expression}", "%%": f"(.*?){expression}"}[
            operator
        ]
        return [match[1] if (match := re.fullmatch(capture, value, re.DOTALL)) else value for value in values]


@lru_cache(maxsize=grammar.NODE_CACHE_SIZE)
def _read_plain_word(node: Node) -> str | None:
    """Return the value of a word that no expansion changes, or None if it may need one."""
    match = _PLAIN_WORD.fullmatch(grammar.node_source(node))
    return None if match is None else "".join(match.groups(""))


@lru_cache(maxsize=grammar.NODE_CACHE_SIZE)
def _split_parts(node: Node) -> tuple[tuple[str, Node | None], ...]:
    """Return each literal text in ``node``, with its quote marks, and the expansion that follows it, if any."""
    escapable, data = _ESCAPABLE_CHARACTERS.get(node.type), node.text or b""
    offset, end = (data.index(b'"') + 1, len(data) - 1) if node.type == "string" else (0, len(data))
    parts = []
    for child in [*(part for part in node.named_children if not part.type.endswith("_content")), None]:
        text = grammar.decode_source(data[offset : child.start_byte - node.start_byte if child else end])
        text += grammar.leading_whitespace(child) if child else ""
        if escapable:
            text = re.sub(rf"\\(?:\n|([{escapable}]))", lambda part: part[1] or "", text).translate(_MARK_QUOTED_TABLE)
        parts.append((text, child))
        offset = child.end_byte - node.start_byte if child else offset
    return tuple(parts)


def _expand_braces(text: str) -> Iterator[str]:
    match = _BRACE_EXPANSION_PATTERN.search(text) if "{" in text else None
    if match is None:
        yield text
        return
    for part in match[1].split(",") if match[1] else range(int(match[2]), int(match[3]) + 1):
        yield from _expand_braces(f"{text[: match.start()]}{part}{text[match.end() :]}")
