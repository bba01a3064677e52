"""Parse an awk program into tuples of an operator and its operands. Unsupported syntax raises :class:`Unknown`."""

import re
from dataclasses import dataclass, field
from typing import NoReturn

from harness.shell.errors import Unknown
from harness.shell.expressions import ASSIGNMENT_OPERATORS, REGEX_LITERAL_PATTERN, SyntaxTree, unescape

_TOKEN_PATTERN = re.compile(
    r'(?:[ \t]|\\\n|#.*)*("(?:\\.|[^"\\])*"|\d+\.?\d*(?:[eE][-+]?\d+)?(?![xX])|\w+|'
    r"\+\+|--|&&|\|\||!~|>>|[-+*/%=!<>]=|[\s\S]|$)"
)
_STARTS_OPERAND = re.compile(r'[\w"$(]')
COMPARISONS = ("==", "!=", "<", "<=", ">", ">=")
CONCATENATION = " "
_LEVELS = (
    ASSIGNMENT_OPERATORS,
    ("?",),
    ("||",),
    ("&&",),
    ("in",),
    ("~", "!~"),
    COMPARISONS,
    (CONCATENATION,),
    "+-",
    "*/%",
)
_PRECEDENCE = {sign: level for level, signs in enumerate(_LEVELS) for sign in signs}
_KEYWORDS = ("if", "for", "while", "print", "printf", "next", "break", "continue", "exit", "return", "delete")
_RESERVED_WORDS = ("in", "getline", "do", "else", "function", "BEGIN", "END", "nextfile", "func", *_KEYWORDS)
_UNSUPPORTED_VARIABLES = frozenset(
    ("ARGC", "ARGIND", "ARGV", "BINMODE", "CONVFMT", "ENVIRON", "ERRNO", "FIELDWIDTHS", "FILENAME", "FNR", "FPAT")
) | {"IGNORECASE", "OFMT", "PROCINFO", "RLENGTH", "RS", "RSTART", "RT"}
_READ_ONLY_VARIABLES = ("NF", "NR", "SUBSEP")
"""The special variables for which an assignment would have effects that the lab does not implement."""
_STATEMENT_ENDS = (";", "\n", "}", "")
_EMPTY: SyntaxTree = ("block",)
_ONE: SyntaxTree = ("value", 1.0)


@dataclass(slots=True)
class ProgramTree:
    """A parsed program. ``functions`` has the parameter names and the body of each function, by name."""

    begin: list[SyntaxTree] = field(default_factory=list)
    main: list[SyntaxTree] = field(default_factory=list)
    end: list[SyntaxTree] = field(default_factory=list)
    functions: dict[str, tuple[list[str], SyntaxTree]] = field(default_factory=dict)


class AwkParser:
    def __init__(self, text: str) -> None:
        self._text, self._offset, self._next = text, 0, ""
        self._is_printing = False
        """Whether ``>`` would redirect the output of a ``print`` statement."""
        self._allows_next = True
        self._take()

    def parse_program(self) -> ProgramTree:
        program = ProgramTree()
        while self._next:
            if self._accept(";", "\n"):
                continue
            if self._accept("function"):
                name = self._take()
                parameters = [parameter[1] for parameter in self._parse_list("(", ")")]
                program.functions[name] = parameters, self._parse_statement()
            elif when := self._accept("BEGIN", "END"):
                self._allows_next = False
                (program.begin if when == "BEGIN" else program.end).append(self._parse_statement())
                self._allows_next = True
            elif self._next == "{":
                program.main.append(self._parse_statement())
            else:
                condition = self._parse_expression()
                if self._next not in ("{", ";", "\n", ""):
                    self._reject()
                action = self._parse_statement() if self._next == "{" else ("print",)
                program.main.append(("if", condition, action, _EMPTY))
        return program

    def _reject(self) -> NoReturn:
        raise Unknown(f"{self._text[:80]}: not supported by the lab")

    def _take(self, expected: str = "") -> str:
        if expected not in ("", self._next) or (self._offset and not self._next):
            self._reject()
        match = _TOKEN_PATTERN.match(self._text, self._offset)
        assert match is not None, "the token pattern always matches"
        taken, self._next, self._offset = self._next, match[1], match.end()
        return taken

    def _accept(self, *tokens: str) -> str:
        return self._take() if self._next in tokens else ""

    def _skip(self, *tokens: str) -> None:
        while self._accept(*tokens):
            pass

    # -- Statements --

    def _parse_statement(self) -> SyntaxTree:
        self._skip("\n")
        keyword = self._accept("{", ";", *_KEYWORDS)
        match keyword:
            case "":
                statement = self._parse_expression()
            case ";":
                return _EMPTY
            case "{":
                return self._parse_block()
            case "if" | "for" | "while":
                return self._parse_for() if keyword == "for" else self._parse_conditional(keyword)
            case "print" | "printf":
                statement = self._parse_print(keyword)
            case _:
                statement = (keyword,) if self._next in _STATEMENT_ENDS else (keyword, self._parse_expression())
        if self._next not in _STATEMENT_ENDS or (keyword == "next" and not self._allows_next):
            self._reject()
        return statement

    def _parse_block(self) -> SyntaxTree:
        statements = []
        while not self._accept("}"):
            if not self._accept(";", "\n"):
                statements.append(self._parse_statement())
        return "block", *statements

    def _parse_conditional(self, keyword: str) -> SyntaxTree:
        (condition,) = self._parse_list("(", ")")
        body = self._parse_statement()
        if keyword == "while":
            return "for", _EMPTY, condition, _EMPTY, body
        self._skip(";", "\n")
        return "if", condition, body, self._parse_statement() if self._accept("else") else _EMPTY

    def _parse_for(self) -> SyntaxTree:
        self._take("(")
        start = _EMPTY if self._next == ";" else self._parse_expression()
        if start[0] == "in" and self._accept(")"):
            return "each", start[1], start[2], self._parse_statement()
        self._take(";")
        condition = _ONE if self._next == ";" else self._parse_expression()
        self._take(";")
        step = _EMPTY if self._next == ")" else self._parse_expression()
        self._take(")")
        return "for", start, condition, step, self._parse_statement()

    def _parse_print(self, keyword: str) -> SyntaxTree:
        self._is_printing = True
        arguments = [] if self._next in (*_STATEMENT_ENDS, ">", ">>", "|") else self._parse_arguments()
        self._is_printing = False
        if self._next in (">", ">>", "|"):
            raise Unknown("awk output redirection: not supported by the lab")
        if len(arguments) == 1 and arguments[0][0] == "list":
            return keyword, *arguments[0][1:]
        return keyword, *arguments

    # -- Expressions --

    def _parse_arguments(self) -> list[SyntaxTree]:
        arguments = [self._parse_expression()]
        while self._accept(","):
            self._skip("\n")
            arguments.append(self._parse_expression())
        return arguments

    def _parse_list(self, opening: str, closing: str) -> list[SyntaxTree]:
        was_printing, self._is_printing = self._is_printing, False
        self._take(opening)
        items = [] if self._next == closing else self._parse_arguments()
        self._take(closing)
        self._is_printing = was_printing
        return items

    def _peek_operator(self) -> str:
        if self._next == ">" and self._is_printing:
            return ""
        if self._next not in _RESERVED_WORDS and _STARTS_OPERAND.match(self._next):
            return CONCATENATION
        return self._next

    def _parse_expression(self, lowest: int = 0) -> SyntaxTree:
        left = self._parse_unary()
        while _PRECEDENCE.get(sign := self._peek_operator(), -1) >= lowest:
            if sign != CONCATENATION:
                self._take()
            if sign in ("&&", "||"):
                self._skip("\n")
            if sign == "?":
                if_true = self._parse_expression()
                self._take(":")
                left = sign, left, if_true, self._parse_expression()
            else:
                left = sign, left, self._parse_expression(_PRECEDENCE[sign] + (sign not in ASSIGNMENT_OPERATORS))
        return left

    def _parse_unary(self) -> SyntaxTree:
        if self._accept("!"):
            return "!", self._parse_unary()
        if sign := self._accept("-", "+"):
            return sign, ("value", 0.0), self._parse_unary()
        if sign := self._accept("++", "--"):
            return f"{sign[0]}=", self._parse_operand(), _ONE
        operand = self._parse_operand()
        if operand[0] in ("name", "item", "field") and (sign := self._accept("++", "--")):
            return "-" if sign == "++" else "+", (f"{sign[0]}=", operand, _ONE), _ONE
        return operand

    def _parse_operand(self) -> SyntaxTree:
        after_slash = self._offset - len(self._next) + 1
        if self._next[:1] == "/" and (regex := REGEX_LITERAL_PATTERN.match(self._text, after_slash)):
            self._offset = regex.end()
            self._take()
            return "regex", regex[1]
        if self._next == "(":
            return _group(self._parse_list("(", ")"))
        is_call = self._text.startswith("(", self._offset)
        token = self._take()
        if token == "$":
            return "field", self._parse_operand()
        if re.match(r'"[\s\S]|\d', token):
            return "value", unescape_string(token[1:-1]) if token[0] == '"' else float(token)
        if not token.isidentifier() or token in _RESERVED_WORDS or token in _UNSUPPORTED_VARIABLES:
            self._reject()
        if is_call or token == "length":
            return "call", token, *(self._parse_list("(", ")") if self._next == "(" else ())
        return ("item", ("name", token), _group(self._parse_list("[", "]"))) if self._next == "[" else ("name", token)


def check_assignable(name: str) -> None:
    """Raise :class:`Unknown` if the lab cannot assign a value to the variable ``name`` as awk would."""
    if not name.isidentifier() or name in _UNSUPPORTED_VARIABLES or name in _READ_ONLY_VARIABLES:
        raise Unknown(f"an assignment to awk's variable {name}: not supported by the lab")


def unescape_string(text: str) -> str:
    """Replace the escape sequences of an awk string. Raise :class:`Unknown` for those that the lab does not know."""
    for sequence in re.findall(r"\\(?:0[0-7]{3}|.)", text):
        if len(sequence) > 2 or sequence[1] in "abefvx":
            raise Unknown(f"{sequence} in an awk string: not supported by the lab")
    return unescape(text)


def _group(items: list[SyntaxTree]) -> SyntaxTree:
    return items[0] if len(items) == 1 else ("list", *items)
