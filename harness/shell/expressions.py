"""Parse and evaluate C-style expressions for ``$(( ))`` and awk, and awk statements (POSIX, "awk").

The evaluator follows awk's rules. :func:`evaluate_integer` uses it for the shell's integer arithmetic.
"""

import operator
import re
from collections.abc import Callable, Iterator, Mapping, MutableMapping
from typing import Any, Protocol

from harness.shell.errors import Unknown
from harness.shell.regex import translate_posix_regex

type SyntaxTree = tuple[Any, ...]
type Value = str | float
MAX_VALUE_LENGTH = 1 << 22
"""The maximum length of a value. Without a limit, a short script could exhaust memory by doubling a value."""

_TOKEN_PATTERN = re.compile(
    r'(?:[ \t]|\\\n|#.*)*("(?:\\.|[^"\\])*"|\d+\.?\d*|\w+|\+\+|--|&&|\|\||!~|[-+*/%=!<>]=|[\s\S]|$)'
)
REGEX_LITERAL_PATTERN = re.compile(r"((?:\\.|\[\^?\]?[^]]*\]|[^/\\])*)/")
_NUMBER_PATTERN = re.compile(r"\s*[-+]?(?:\d+\.?\d*|\.\d+)")
ASSIGNMENT_OPERATORS = ("=", "+=", "-=", "*=", "/=", "%=")
_OPERATORS_BY_PRECEDENCE = (
    ASSIGNMENT_OPERATORS,
    ("?",),
    ("||",),
    ("&&",),
    ("~", "!~"),
    ("==", "!=", "<", "<=", ">", ">="),
    (" ",),
    "+-",
    "*/%",
)
_OPERATOR_PRECEDENCE = {sign: rank for rank, signs in enumerate(_OPERATORS_BY_PRECEDENCE) for sign in signs}
_COMPARISON_FUNCTIONS = {"==": "eq", "!=": "ne", "<": "lt", "<=": "le", ">": "gt", ">=": "ge"}

_NUMBER = re.compile(r"(?<![\w#.])\d[\w#.]*")
_MAX_EXACT_INTEGER = 1 << 53
"""The evaluator computes with floats, which cannot represent every larger integer."""
_AWK_ONLY_SYNTAX = re.compile(r"""["~$]|[\w)]\s+[\w(]|[=!]=[^&|?]*[<>]""")
"""Strings, matches, fields and concatenation, and ``a == b < c``, in which bash evaluates ``<`` first."""


def unescape(text: str) -> str:
    r"""Replace backslash escapes such as ``\n`` with the characters that they represent."""
    escapes = {"n": "\n", "t": "\t", "r": "\r", "e": "\x1b", "\\": "\\", '"': '"', "/": "/"}
    return re.sub(
        r"\\(?:(0?[0-7]{1,3})|(.))",
        lambda match: chr(int(match[1], 8)) if match[1] else escapes.get(match[2], match[0]),
        text,
    )


def to_number(value: Value) -> float:
    match = _NUMBER_PATTERN.match(str(value))
    return float(match[0]) if match else 0.0


def to_text(value: Value) -> str:
    return value if isinstance(value, str) else str(int(value)) if value == int(value) else f"{value:.6g}"


def apply_printf(template: str, values: list[str]) -> str:
    """Apply the printf format ``template`` once, and remove the consumed arguments from ``values``."""

    def substitute(spec: re.Match[str]) -> str:
        value = values.pop(0) if values and spec[0] != "%%" else ""
        if spec[2] not in "%sbdif" or re.search(r"\d{4}", spec[1]):
            raise Unknown(f"printf {spec[0]}: not supported by the lab")
        if spec[2] in "sb":
            return f"%{spec[1]}s" % (unescape(value) if spec[2] == "b" else value)
        if spec[2] in "di" and not re.fullmatch(r"\s*[-+]?(?:0|[1-9]\d*)|", value):
            raise Unknown(
                f"printf {spec[0]} with {value[:80]}, which is not a decimal integer: not supported by the lab"
            )
        return "%" if spec[2] == "%" else spec[0] % to_number(value)

    return re.sub(r"%([-\d.]*)(.)", substitute, template)


class Parser:
    """A parser that builds tuples of an operator and its operands. Unsupported syntax raises :class:`Unknown`."""

    def __init__(self, text: str) -> None:
        self._text, self._offset, self.next = text, 0, ""
        self.expect_token()

    def expect_token(self, expected: str = "") -> str:
        if expected not in ("", self.next) or self._offset > len(self._text):
            raise Unknown(f"{self._text[:80]}: not supported by the lab")
        match = _TOKEN_PATTERN.match(self._text, self._offset)
        assert match is not None, "the token pattern always matches"
        taken, self.next, self._offset = self.next, match[1], match.end() + (not match[1] and not self.next)
        return taken

    def accept_token(self, *signs: str) -> str:
        return self.expect_token() if self.next in signs else ""

    def parse_expression(self, lowest: int = 0) -> SyntaxTree:
        left = self._parse_operand()
        while _OPERATOR_PRECEDENCE.get(token := " " if re.match(r'[\w"$(]', self.next) else self.next, -1) >= lowest:
            if token != " ":  # Concatenation has no operator token.
                self.expect_token()
            if token == "?":
                left = token, left, self.parse_expression(), self.expect_token(":") and self.parse_expression()
            else:
                left = (
                    token,
                    left,
                    self.parse_expression(_OPERATOR_PRECEDENCE[token] + (token not in ASSIGNMENT_OPERATORS)),
                )
        return left

    def _parse_operand(self, *, field: bool = False) -> SyntaxTree:
        if self.next == "/" and (pattern := REGEX_LITERAL_PATTERN.match(self._text, self._offset)):
            self._offset = pattern.end()
            self.expect_token()
            return "regex", pattern[1]
        token = self.expect_token()
        tree: SyntaxTree = ()
        if token in ("!", "-", "+"):
            return token, ("value", 0.0), self._parse_operand()
        if token in ("++", "--"):
            return f"{token[0]}=", self._parse_operand(), ("value", 1.0)
        if token == "$":
            tree = "field", self._parse_operand(field=True)
        elif token == "(":
            tree = self.parse_expression()
            self.expect_token(")")
        elif re.match(r'["\d]', token):
            tree = "value", unescape(token[1:-1]) if token[0] == '"' else float(token)
        elif not token.isidentifier() or token in ("in", "getline", "while", "do", "delete", "break", "continue"):
            raise Unknown(f"{self._text[:80]}: not supported by the lab")
        elif (
            token not in ("NF", "NR") and self._text[self._offset - 2] != " " and (opens := self.accept_token("(", "["))
        ):
            tree = "call" if opens == "(" else "name", token, *self._argument_list()
            self.expect_token(")" if opens == "(" else "]")
        else:
            tree = "name", token
        step = "" if field else self.accept_token("++", "--")
        return ("+-"[step == "++"], (f"{step[0]}=", tree, ("value", 1.0)), ("value", 1.0)) if step else tree

    def _argument_list(self) -> list[SyntaxTree]:
        arguments = [] if self.next in (")", ";", "}", "\n") else [self.parse_expression()]
        while self.accept_token(","):
            arguments.append(self.parse_expression())
        return arguments

    def parse_statement(self) -> SyntaxTree:
        while self.accept_token(";", "\n"):
            pass
        if self.accept_token("{"):
            inner = []
            while not self.accept_token("}"):
                inner += [] if self.accept_token(";", "\n") else [self.parse_statement()]
            return "block", *inner
        if self.accept_token("if"):
            condition, _, then = (
                self.expect_token("(") and self.parse_expression(),
                self.expect_token(")"),
                self.parse_statement(),
            )
            self.accept_token(";", "\n")
            return "?", condition, then, self.parse_statement() if self.accept_token("else") else ("block",)
        if self.accept_token("for"):
            head = [self.expect_token(before) and self.parse_expression() for before in "(;;"]
            return "for", *head, self.expect_token(")") and self.parse_statement()
        if word := self.accept_token("print", "printf", "next", "exit"):
            arguments = self._argument_list()
            if arguments and arguments[-1][0] == ">":
                raise Unknown("awk output redirection: not supported by the lab")
            return word, *arguments
        return self.parse_expression()


class Left(Exception):
    """An awk ``next`` or ``exit`` statement. The arguments are the keyword and the exit code."""


class Evaluator:
    """An evaluator for the trees that :class:`Parser` builds.

    ``whole`` selects integer division, as in a shell. ``spend`` is called with the length of each computed value.
    """

    def __init__(self, variables: MutableMapping[str, Any], spend: Callable[[int], None], *, whole: bool) -> None:
        self.variables, self._spend, self._integer_division = variables, spend, whole
        self.fields, self.printed = [""], list[str]()

    def begin_line(self, line: str) -> None:
        self.fields = [line, *self._split(line, self.variables["FS"])]
        self.variables["NF"] = len(self.fields) - 1

    def _split(self, text: str, separator: str) -> list[str]:
        return (
            text.split()
            if separator == " "
            else re.split(translate_posix_regex(separator) if separator[1:] else re.escape(separator), text)
        )

    def is_true(self, tree: SyntaxTree) -> bool:
        value = self.evaluate(tree)
        return bool(to_number(value) if _NUMBER_PATTERN.fullmatch(str(value)) else value)

    def evaluate_as_text(self, tree: SyntaxTree) -> str:
        """Evaluate ``tree`` as a string. A regular expression literal evaluates to its pattern."""
        return tree[1] if tree[0] == "regex" else to_text(self.evaluate(tree))

    def _variable_name(self, tree: SyntaxTree) -> str:
        return f"{tree[1]}[{self.evaluate_as_text(tree[2])}]" if tree[2:] else str(tree[1])

    def _assign(self, tree: SyntaxTree, value: Value) -> Value:
        if tree[0] != "field":
            self.variables[self._variable_name(tree)] = to_text(value)
        elif index := int(to_number(self.evaluate(tree[1]))):
            self.fields[index] = to_text(value)
            self.fields[0] = self.variables["OFS"].join(self.fields[1:])
        else:
            self.begin_line(to_text(value))
        return value

    def evaluate(self, tree: SyntaxTree) -> Value:
        result: Value = self._evaluate_operation(*tree)
        self._spend(len(str(result)))
        return result

    def _evaluate_operation(self, op: str, *operands: Any) -> Any:  # noqa: PLR0911
        match op:
            case "value":
                return operands[0]
            case "name":
                return self.variables.get(self._variable_name((op, *operands)), "")
            case "field":
                return "".join(self.fields[int(to_number(self.evaluate(operands[0]))) :][:1])
            case "regex":
                return float(bool(re.search(translate_posix_regex(operands[0]), self.fields[0])))
            case "~" | "!~":
                return float(
                    bool(
                        re.search(
                            translate_posix_regex(self.evaluate_as_text(operands[1])),
                            self.evaluate_as_text(operands[0]),
                        )
                    )
                    is (op == "~")
                )
            case "!":
                return float(not self.is_true(operands[1]))
            case "&&" | "||":
                return float((all if op == "&&" else any)(map(self.is_true, operands)))
            case "?":
                return self.evaluate(operands[1] if self.is_true(operands[0]) else operands[2])
            case " ":
                return self.evaluate_as_text(operands[0]) + self.evaluate_as_text(operands[1])
            case "call":
                return self._call_function(operands[0], operands[1:])
            case _ if op in ASSIGNMENT_OPERATORS:
                return self._assign(operands[0], self.evaluate(operands[1] if op == "=" else (op[0], *operands)))
            case _ if op not in _OPERATOR_PRECEDENCE:
                return self._run_statement(op, operands)
        left, right = map(self.evaluate, operands)
        if op in _COMPARISON_FUNCTIONS:
            numbers = all(_NUMBER_PATTERN.fullmatch(str(operand) or "0") for operand in (left, right))
            numbers &= all(operand[0] != "value" or not isinstance(operand[1], str) for operand in operands)
            return float(
                getattr(operator, _COMPARISON_FUNCTIONS[op])(*map(to_number if numbers else to_text, (left, right)))
            )
        a, b = to_number(left), to_number(right)
        if op in "/%":
            return a - b * int(a / b) if op == "%" else int(a / b) if self._integer_division else a / b
        return a + b if op == "+" else a - b if op == "-" else a * b

    def _run_statement(self, keyword: str, operands: SyntaxTree) -> str:
        if keyword in ("next", "exit"):
            raise Left(keyword, int(to_number(self.evaluate(operands[0]))) if operands else 0)
        if keyword == "for":
            self.evaluate(operands[0])
            while self.is_true(operands[1]):
                self.evaluate(("block", operands[3], operands[2]))
            return ""
        values = [to_text(self.evaluate(operand)) for operand in operands]
        if keyword == "print":
            self.printed.append(self.variables["OFS"].join(values or self.fields[:1]) + self.variables["ORS"])
        elif keyword == "printf":
            self.printed.append(apply_printf(values[0], values[1:]))
        return "" if keyword == "block" else self.printed[-1]

    def _call_function(self, name: str, operands: SyntaxTree) -> Value:
        texts = [self.evaluate_as_text(part_node) for part_node in operands]
        match name, texts:
            case "length", _:
                return len((texts or self.fields)[0])
            case "index", [text, part]:
                return text.find(part) + 1
            case "substr", [text, start, *length]:
                return text[max(0, int(to_number(start)) - 1) :][: int(to_number(length[0])) if length else None]
            case "split", [text, _, *separator]:
                parts = self._split(text, [*separator, self.variables["FS"]][0])
                self.variables.update({f"{operands[1][1]}[{index}]": part for index, part in enumerate(parts, 1)})
                return len(parts)
            case "sub" | "gsub", [old, new, *_]:
                target = operands[2] if operands[2:] else ("field", ("value", 0.0))
                self._spend(len(new) * len(text := self.evaluate_as_text(target)))
                text, count = re.subn(
                    translate_posix_regex(old),
                    lambda part_node: new.replace("&", part_node[0]),
                    text,
                    count=name == "sub",
                )
                self._assign(target, text)
                return count
        raise Unknown(f"awk's {name}(): not supported by the lab")


class _Scope(Protocol):
    """The part of a shell that arithmetic needs."""

    variables: dict[str, str]
    arrays: dict[str, dict[str, str]]
    associative_arrays: frozenset[str]

    def values(self, name: str) -> Mapping[str, str]: ...
    def missing(self, name: str) -> str: ...
    def check_size_limits(self, size: int, length: int = 0) -> None: ...


def evaluate_integer(text: str, shell: _Scope) -> int:
    """Evaluate the expanded arithmetic expression ``text``. Raise :class:`Unknown` if it is not supported."""
    unsupported = Unknown(f"{text[:80]}: not supported by the built-in shell")
    if _AWK_ONLY_SYNTAX.search(text):
        raise unsupported
    parser = Parser(_NUMBER.sub(lambda number: str(_parse_integer(number[0])), text).strip() or "0")
    tree = parser.parse_expression()
    if parser.next:
        raise unsupported
    result = int(to_number(Evaluator(_Variables(shell), shell.check_size_limits, whole=True).evaluate(tree)))
    if abs(result) >= _MAX_EXACT_INTEGER:
        raise unsupported
    return result


def _parse_integer(text: str) -> int:
    """Convert an integer constant, in which a leading zero selects octal. Raise :class:`Unknown` for other text."""
    for pattern, base in ((r"([-+]?0[0-7]*)", 8), (r"([-+]?[1-9]\d*)", 10), (r"10#(\d+)", 10), (r"0x([\da-f]+)", 16)):
        if match := re.fullmatch(pattern, text.strip(), re.IGNORECASE):
            return int(match[1], base)
    raise Unknown(f"{text[:80]} as an integer: not supported by the built-in shell")


class _Variables(MutableMapping[str, str]):
    """The shell's variables as decimal numbers. The key of an array element is ``NAME[INDEX]``."""

    def __init__(self, shell: _Scope) -> None:
        self._shell = shell

    def _split_key(self, key: str) -> tuple[str, str]:
        name, _, index = key.removesuffix("]").partition("[")
        if index and (name in self._shell.associative_arrays or not index.isdecimal()):
            raise Unknown(f"this index of {name} in arithmetic: not supported by the built-in shell")
        return name, index

    def __getitem__(self, key: str) -> str:
        name, index = self._split_key(key)
        values = self._shell.values(name)
        is_declared = values or (index and name in self._shell.arrays)
        value = (values.get(index or "0", "") if is_declared else self._shell.missing(name)).strip()
        if value.isidentifier():  # In arithmetic, a value can name another variable.
            return self[value]
        return str(_parse_integer(value)) if value else "0"

    def __setitem__(self, key: str, value: str) -> None:
        name, index = self._split_key(key)
        if index or name in self._shell.arrays:
            self._shell.arrays.setdefault(name, {})[index or "0"] = value
        else:
            self._shell.variables[name] = value

    def __delitem__(self, key: str) -> None:
        del self._shell.variables[key]

    def __iter__(self) -> Iterator[str]:
        return iter(self._shell.variables)

    def __len__(self) -> int:
        return len(self._shell.variables)
