"""Expand the words of a shell command (bash(1), EXPANSION).

Each word is first converted to a string in which quoted special characters are replaced by private-use characters.
Brace expansion, field splitting and globbing then operate on that string.
"""

import posixpath
import re
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Protocol

from tree_sitter import Node

from harness.shell.cmdline import bash_grammar
from harness.shell.errors import Unknown
from harness.shell.expressions import evaluate_integer, unescape
from harness.shell.filesystem import ProcessFiles
from harness.shell.regex import translate_posix_regex

_MARK_QUOTED_TABLE = {ord(sign): 0xF000 + ord(sign) for sign in "*?[]{},\\^$.|+()/"}
_NO_BRACES = {ord(sign): 0xF200 + ord(sign) for sign in "{},"}
"""The markers for the braces in an expanded value. They start no brace expansion, but are special in a regex."""
_RESTORE_BRACES = {private: chr(sign) for sign, private in _NO_BRACES.items()}
_GAP, _QUOTES = "\uf100", "\uf101"
"""Markers for a field boundary and for quotes. The quote marker preserves an empty quoted word."""
_UNMARK_TABLE = {private: chr(sign) for sign, private in _MARK_QUOTED_TABLE.items()} | {
    **_RESTORE_BRACES,
    ord(_GAP): " ",
    ord(_QUOTES): "",
}
_PARAMETER_EXPANSION_PATTERN = re.compile(
    r"([#!]?)(\w+|[@*#?$!-])(?:\[(.*?)\])?(?:(:?[-=+?]|:|%%?|##?|//?|\^\^|,,)(.*))?", re.DOTALL
)
_BRACE_EXPANSION_PATTERN = re.compile(r"\{(?:([^{}]*,[^{}]*)|(-?\d+|[a-zA-Z])\.\.(-?\d+|[a-zA-Z])(?:\.\.-?(\d+))?)\}")
_HEREDOC_TOKEN = re.compile(r"(?s)\\.|(\$[\d@*#?$]|\$\w+|`[^`]*`)|(`|\$[({])")
"""An escape, an expansion that the grammar misses in a here-document, or the start of an incomplete one."""
_SUBSTITUTION = r"\$\((?:[^()]|\([^()]*\))*\)"
_WORD_PART = re.compile(
    rf"""'[^']*'|"(?:\\.|{_SUBSTITUTION}|[^"\\])*+"|{_SUBSTITUTION}"""
    r"|\$\{(?:[^{}]|\{[^{}]*\})*\}|\$'[^']*'|\$[\w#?@*]\w*|\\.|[\s\S]"
)
"""A quoted string, an expansion or a single character. A quote inside ``$(...)`` does not end the enclosing string."""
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
    options: frozenset[str]

    def values(self, name: str) -> Mapping[str, str]: ...
    def missing(self, name: str) -> str: ...
    def check_size_limits(self, size: int, length: int = 0) -> None: ...


@lru_cache(maxsize=256)  # Polling loops expand the same long words repeatedly.
def remove_quote_marks(text: str) -> str:
    return text if text.isascii() else text.translate(_UNMARK_TABLE)


@lru_cache(maxsize=256)
def _mark_quoted(text: str) -> str:
    return text.translate(_MARK_QUOTED_TABLE)


@lru_cache(maxsize=1024)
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

    return "(?s)" + re.sub(r"\[[!^]?\]?(?:\[:\w+:\]|[^]])*\]|[\s\S]", part, text.translate(_RESTORE_BRACES))


class WordExpander:
    """A word expander. ``substitute`` runs the commands of a ``$(...)`` and returns their output."""

    def __init__(self, shell: Scope, substitute: Callable[[Node], Awaitable[str]]) -> None:
        self._shell, self._substitute = shell, substitute

    async def expand_fields(self, nodes: Iterable[Node]) -> list[str]:
        result = list[str]()
        for parts in _group_words(tuple(nodes)):
            if len(parts) == 1 and (word := _read_plain_word(parts[0])) is not None:
                self._shell.check_size_limits(len(word))
                result.append(word)
                continue
            marked = "".join([await self.expand_marked(part) for part in parts])
            for count, text in enumerate(_expand_braces(marked), 1):
                if count > MAX_BRACE_WORDS:
                    raise Unknown(f"a brace expansion has more than {MAX_BRACE_WORDS:,} words")
                self._shell.check_size_limits(len(text) + 200 * text.count(_GAP))
                for field in filter(None, text.split(_GAP)):
                    result += self._match_files(field) or [remove_quote_marks(field)]
        return result

    def _match_files(self, field: str) -> list[str]:
        """Return the paths that the last component of ``field`` matches, if it is a glob pattern."""
        if ("*" not in field and "?" not in field and "[" not in field) or "f" in self._shell.options:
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
        text, kind = bash_grammar.node_source(node), node.type
        if kind in ("raw_string", "ansi_c_string"):
            return _QUOTES + _mark_quoted(text[1:-1] if kind == "raw_string" else unescape(text[2:-1]))
        if kind == "simple_expansion" and _NUMBERED_PREFIX.match(text):  # $1_db means $1 followed by _db.
            return await self.expand_text(f'"${{{text[1]}}}"' if quoted else f"${{{text[1]}}}") + text[2:]
        if kind in ("simple_expansion", "expansion"):
            parameter = text[1:] if kind == "simple_expansion" else text[2:-1]
            is_in_string = _is_in_string(node)
            values = await self._expand_parameter(parameter, is_in_string=is_in_string, splits=splits and not quoted)
            if isinstance(values, str):
                return _QUOTES + _mark_quoted(values) if quoted else values.translate(_NO_BRACES)
        elif kind in ("arithmetic_expansion", "command_substitution") and text[:3] + text[-2:] == "$(())":
            # In a here-document, the grammar reads arithmetic as a subshell.
            values = [str(await self.evaluate_arithmetic(text[3:-2]))]
        elif kind == "arithmetic_expansion":
            values = [str(await self.evaluate_arithmetic(text[2:-1]))]  # The obsolete form $[...].
        elif kind in ("command_substitution", "process_substitution"):
            values = [await self._substitute(node)]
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
        return result or _QUOTES * ("@" not in bash_grammar.node_source(node))

    async def expand_text(self, text: str, *, splits: bool = False, is_in_string: bool = False) -> str:
        """Apply :meth:`expand_marked` to text without a syntax node, such as the word in ``${x:-word}``.

        ``is_in_string`` means that the text is inside double quotes, where single quotes have no special meaning.
        """
        result = ""
        for part in _WORD_PART.findall(text):
            if part[0] == "\\":
                result += part[-1].translate(_MARK_QUOTED_TABLE)
            elif len(part) > 1 and part[0] == "'" and is_in_string:
                result += f"'{await self.expand_text(part[1:-1])}'"
            elif len(part) > 1:
                result += await self.expand_marked(_parse_word(part), splits=splits)
            else:
                result += _GAP if splits and part in self._shell.variables.get("IFS", " \t\n") else part
        return result

    async def evaluate_arithmetic(self, text: str) -> int:
        return evaluate_integer(remove_quote_marks(await self.expand_text(text)), self._shell)

    async def evaluate_subscript(self, name: str, index: str) -> str:
        """Evaluate the subscript ``index`` of the array ``name`` and return the element's key."""
        if name in self._shell.associative_arrays:
            return remove_quote_marks(await self.expand_text(index))
        position = await self.evaluate_arithmetic(index)
        if position < 0:
            position += max(map(int, self._shell.values(name)), default=-1) + 1
        if position < 0:
            raise Unknown(f"{name}[{index}] is out of range: not supported by the built-in shell")
        return str(position)

    async def _expand_parameter(self, text: str, *, is_in_string: bool, splits: bool) -> list[str] | str:
        """Expand the text between ``${`` and ``}``: a parameter name and an optional operator.

        Return the values. If the word in ``${x:-word}`` or ``${x:+word}`` applies, return it with its quote marks.
        """
        match, shell = _PARAMETER_EXPANSION_PATTERN.fullmatch(text), self._shell
        if match is None:
            raise Unknown(f"${{{text[:80]}}}: not supported by the built-in shell")
        prefix, name, index, operator, operand = match.groups("")
        all_marker = index if index in ("@", "*") else name if name in ("@", "*") else ""
        if prefix == "!" and not all_marker:
            name = "".join(shell.values(name).values())
        elements = shell.values(name)
        if all_marker and name not in shell.associative_arrays:
            elements = dict(sorted(elements.items(), key=lambda element: int(element[0])))
        if not all_marker:
            key = await self.evaluate_subscript(name, index) if index else "0"
            elements = {key: elements[key]} if key in elements else {}
        values = [*elements] if prefix == "!" and all_marker else [*elements.values()]
        if operator[-1:] in ("-", "=", "+", "?"):
            is_set = any(values) if operator[0] == ":" else bool(values)
            if is_set is (operator[-1] == "+"):
                if operator[-1] in "-+":
                    return await self.expand_text(operand, splits=splits, is_in_string=is_in_string)
                values = [remove_quote_marks(await self.expand_text(operand, is_in_string=is_in_string))]
                if operator[-1] == "?":
                    raise Unset(f"{name}: {values[0] or 'parameter null or not set'}")
                shell.variables[name] = values[0]
        elif not values and not all_marker:
            values = [shell.missing(name)]
            operator = operator if values[0] else ""  # No pattern matches an unset variable.
        if prefix == "#":
            return [str(len(values if all_marker else values[0]))]
        if operator == ":":
            values = await self._slice(name, elements if all_marker else values[0], operand)
        elif operator:
            values = await self._apply_operator(values, operator, operand)
        return [shell.variables.get("IFS", " ")[:1].join(values)] if all_marker != "@" else values

    async def _slice(self, name: str, value: Mapping[str, str] | str, operand: str) -> list[str]:
        """Apply ``${NAME:OFFSET:LENGTH}`` to the elements of an array, or to a string."""
        start, _, length = operand.partition(":")
        offset, count = (
            await self.evaluate_arithmetic(start),
            await self.evaluate_arithmetic(length) if length else None,
        )
        if isinstance(value, str):
            return [value[offset:][:count] if offset >= -len(value) else ""]
        if name in self._shell.associative_arrays:
            raise Unknown("a slice of an associative array: not supported by the built-in shell")
        if name in ("@", "*"):
            return _slice_array(dict(enumerate([self._shell.values("0")["0"], *value.values()])), offset, count)
        return _slice_array({int(index): element for index, element in value.items()}, offset, count)

    async def _apply_operator(self, values: list[str], operator: str, operand: str) -> list[str]:
        """Apply an operator such as ``${X%end}`` or ``${X/old/new}``."""
        if operator in ("^^", ",,"):
            return [value.upper() if operator == "^^" else value.lower() for value in values]
        if operator[:1] == "/":
            old, new = [*re.split(r"(?<!\\)/", operand, maxsplit=1), ""][:2]
            expression, new = (
                glob_to_regex(await self.expand_text(old.lstrip("#%")))[4:],
                remove_quote_marks(await self.expand_text(new)),
            )
            expression = {"#": f"^{expression}", "%": f"{expression}$"}.get(old[:1], expression)
            # Python also replaces the empty match after a match of the whole value, but bash does not.
            expression = f"(?s){expression}" if old[:1] in ("#", "%") else rf"(?s)(?:\A|(?!\Z)){expression}"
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


@lru_cache(maxsize=bash_grammar.NODE_CACHE_SIZE)  # tree-sitter finds a parent by descending from the root.
def _is_in_string(node: Node) -> bool:
    return node.parent is not None and node.parent.type in _ESCAPABLE_CHARACTERS


@lru_cache(maxsize=bash_grammar.NODE_CACHE_SIZE)
def _group_words(nodes: tuple[Node, ...]) -> tuple[tuple[Node, ...], ...]:
    """Group the nodes that form one word. The grammar starts a new word at a backtick."""
    words: list[tuple[Node, ...]] = []
    for node in nodes:
        is_adjacent = words and words[-1][-1].end_byte == node.start_byte and (node.text or b"").startswith(b"`")
        words.append((*words.pop(), node) if is_adjacent else (node,))
    return tuple(words)


@lru_cache(maxsize=bash_grammar.NODE_CACHE_SIZE)
def _read_plain_word(node: Node) -> str | None:
    """Return the value of a word that no expansion changes, or None if it may need one."""
    match = _PLAIN_WORD.fullmatch(bash_grammar.node_source(node))
    return None if match is None else "".join(match.groups(""))


@lru_cache(maxsize=bash_grammar.NODE_CACHE_SIZE)
def _split_parts(node: Node) -> tuple[tuple[str, Node | None], ...]:
    """Return each literal text in ``node``, with its quote marks, and the expansion that follows it, if any."""
    escapable, data = _ESCAPABLE_CHARACTERS.get(node.type), node.text or b""
    offset, end = (data.index(b'"') + 1, len(data) - 1) if node.type == "string" else (0, len(data))
    parts: list[tuple[str, Node | None]] = []
    for child in [*(part for part in node.named_children if not part.type.endswith("_content")), None]:
        text = bash_grammar.decode_source(data[offset : child.start_byte - node.start_byte if child else end])
        text += bash_grammar.leading_whitespace(child) if child else ""
        parts += _split_heredoc_text(text) if node.type == "heredoc_body" else [(text, None)]
        parts[-1] = parts[-1][0], child
        offset = child.end_byte - node.start_byte if child else offset
    if not escapable:
        return tuple(parts)
    escape = re.compile(rf"\\(?:\n|([{escapable}]))")
    return tuple((_mark_quoted(escape.sub(lambda match: match[1] or "", text)), child) for text, child in parts)


@lru_cache(maxsize=bash_grammar.NODE_CACHE_SIZE)
def _parse_word(text: str) -> Node:
    root = bash_grammar.parse(f": {text}").root_node
    if root.has_error:
        raise Unknown(f"{text[:80]}: not supported by the built-in shell")
    return root.children[0].children[1]


def _split_heredoc_text(text: str) -> Iterator[tuple[str, Node | None]]:
    """Split the text that the grammar takes as literal at its remaining expansions, such as ``$1``."""
    offset = 0
    for match in _HEREDOC_TOKEN.finditer(text):
        if match[2]:
            raise Unknown(f"{match[2]} in this here-document: not supported by the built-in shell")
        if match[1]:
            yield text[offset : match.start()], _parse_word(match[1])
            offset = match.end()
    yield text[offset:], None


def _expand_sequence(first: str, last: str, step: int) -> Iterator[str]:
    """Yield the words of ``{FIRST..LAST..STEP}``."""
    is_letters = first.isalpha()
    if is_letters != last.isalpha() or first.islower() != last.islower():
        raise Unknown(f"{{{first}..{last}}}: not supported by the built-in shell")
    start, end = (ord(first), ord(last)) if is_letters else (int(first), int(last))
    is_padded = any(re.match(r"-?0\d", bound) for bound in (first, last))
    width = max(len(first), len(last)) if is_padded else 0
    for number in range(start, end + 1, step) if start <= end else range(start, end - 1, -step):
        yield chr(number) if is_letters else str(number).zfill(width)


def _slice_array(elements: Mapping[int, str], offset: int, count: int | None) -> list[str]:
    """Return ``${ARRAY[@]:offset:count}``. The offset is an index, which matters if the array has gaps."""
    if count is not None and count < 0:
        raise Unknown("a negative length of an array slice: not supported by the built-in shell")
    start = offset if offset >= 0 else offset + max(elements, default=-1) + 1
    return [value for index, value in elements.items() if index >= start >= 0][:count]


def _expand_braces(text: str) -> Iterator[str]:
    match = _BRACE_EXPANSION_PATTERN.search(text) if "{" in text else None
    if match is None:
        yield text
        return
    for part in match[1].split(",") if match[1] else _expand_sequence(match[2], match[3], int(match[4] or 1) or 1):
        yield from _expand_braces(f"{text[: match.start()]}{part}{text[match.end() :]}")
