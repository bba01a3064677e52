"""Convert an awk program to closures, and run it. Scripts run the same programs in every poll, so they are cached."""

import math
import operator
from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any

from harness.shell.awk import runtime
from harness.shell.awk.parser import COMPARISONS, CONCATENATION, AwkParser, check_assignable
from harness.shell.awk.runtime import UNSET, AwkState, InputText, as_number, as_text, is_numeric, is_true
from harness.shell.errors import Unknown
from harness.shell.expressions import ASSIGNMENT_OPERATORS, Left, SyntaxTree, Value
from harness.shell.regex import compile_regex

type _Expression = Callable[[AwkState], Any]
type _Statement = Callable[[AwkState], str | None]
"""A compiled statement. It returns ``break``, ``continue`` or ``return`` to leave the enclosing statements."""
type _Setter = Callable[[AwkState, Value], None]
type _Functions = dict[str, tuple[list[str], _Statement]]

_COMPARE = dict(
    zip(COMPARISONS, (operator.eq, operator.ne, operator.lt, operator.le, operator.gt, operator.ge), strict=True)
)
_CALCULATE = {"+": operator.add, "-": operator.sub, "*": operator.mul, "/": operator.truediv, "%": math.fmod}


class AwkProgram:
    """A compiled program. ``reads_input`` is false if it has only ``BEGIN`` rules."""

    def __init__(self, text: str) -> None:
        tree = AwkParser(text).parse_program()
        functions: _Functions = {}
        for name, (parameters, body) in tree.functions.items():
            functions[name] = parameters, _Compiler(functions, parameters).compile_statement(body)
        self._begin, self._main, self._end = (
            _Compiler(functions, ()).compile_statement(("block", *rules)) for rules in (tree.begin, tree.main, tree.end)
        )
        self.reads_input = bool(tree.main or tree.end)

    def run(self, state: AwkState, lines: Sequence[str]) -> tuple[int, int | None]:
        """Return the exit code, and the number of lines that were read if the program exited before the last rule."""
        code, count, exited_at = 0, 0, None
        try:
            self._begin(state)
            for count, line in enumerate(lines, 1):
                state.variables["NR"] = float(count)
                state.set_line(line)
                self._run_main(state)
        except Left as jump:
            code, exited_at = _read_exit_code(jump, code), count
        try:
            self._end(state)
        except Left as jump:
            code = _read_exit_code(jump, code)
        return code, exited_at

    def _run_main(self, state: AwkState) -> None:
        try:
            self._main(state)
        except Left as jump:
            if jump.args[0] != "next":
                raise


def _read_exit_code(jump: Left, previous: int) -> int:
    """Return the code of an ``exit`` statement. Without an argument, it keeps the ``previous`` code."""
    keyword, code = jump.args
    if keyword != "exit":
        raise Unknown("next in awk's BEGIN or END: not supported by the lab")
    return previous if code is None else int(code) % 256


compile_program = lru_cache(maxsize=128)(AwkProgram)


class _Compiler:
    """A compiler for the rules of a program, or for the body of a function that has ``parameters``."""

    def __init__(self, functions: _Functions, parameters: Sequence[str]) -> None:
        self._functions, self._parameters = functions, parameters

    # -- Statements --

    def compile_statement(self, tree: SyntaxTree) -> _Statement:
        kind, *operands = tree
        compilers: dict[str, Callable[..., _Statement]] = {
            "block": self._compile_block,
            "if": self._compile_if,
            "for": self._compile_for,
            "each": self._compile_each,
            "delete": self._compile_delete,
        }
        if kind in compilers:
            return compilers[kind](*operands)
        if kind in ("print", "printf"):
            return self._compile_print(kind, operands)
        if kind in ("next", "exit", "break", "continue", "return"):
            return self._compile_jump(kind, self._compile(operands[0]) if operands else None)
        expression = self._compile(tree)

        def evaluate(state: AwkState) -> None:
            expression(state)

        return evaluate

    def _compile_block(self, *trees: SyntaxTree) -> _Statement:
        statements = [self.compile_statement(tree) for tree in trees]

        def run(state: AwkState) -> str | None:
            for statement in statements:
                if jump := statement(state):
                    return jump
            return None

        return statements[0] if len(statements) == 1 else run

    def _compile_if(self, condition: SyntaxTree, *branches: SyntaxTree) -> _Statement:
        test = self._compile(condition)
        if_true, if_false = map(self.compile_statement, branches)
        return lambda state: if_true(state) if is_true(test(state)) else if_false(state)

    def _compile_for(self, first: SyntaxTree, condition: SyntaxTree, *others: SyntaxTree) -> _Statement:
        test = self._compile(condition)
        start, step, body = map(self.compile_statement, (first, *others))

        def run(state: AwkState) -> str | None:
            start(state)
            while is_true(test(state)):
                state.spend(0)
                if (jump := body(state)) in ("break", "return"):
                    return None if jump == "break" else jump
                step(state)
            return None

        return run

    def _compile_each(self, variable: SyntaxTree, array_name: SyntaxTree, action: SyntaxTree) -> _Statement:
        assign, array = self._compile_setter(variable), self._compile_array(array_name)
        body = self.compile_statement(action)

        def run(state: AwkState) -> str | None:
            for key in [*array(state)]:
                state.spend(0)
                assign(state, key)
                if (jump := body(state)) in ("break", "return"):
                    return None if jump == "break" else jump
            return None

        return run

    def _compile_delete(self, target: SyntaxTree) -> _Statement:
        array = self._compile_array(target[1] if target[0] == "item" else target)
        key = self._compile_text(target[2]) if target[0] == "item" else None

        def run(state: AwkState) -> None:
            if key is None:
                array(state).clear()
            else:
                array(state).pop(key(state), None)

        return run

    def _compile_print(self, kind: str, operands: Sequence[SyntaxTree]) -> _Statement:
        arguments = [self._compile(tree) for tree in operands or [("field", ("value", 0.0))]]

        def run(state: AwkState) -> None:
            values = [argument(state) for argument in arguments]
            if kind == "printf":
                state.write(runtime.format_values(*values))
            else:
                state.write(
                    as_text(state.variables["OFS"]).join(map(as_text, values)) + as_text(state.variables["ORS"])
                )

        return run

    def _compile_jump(self, kind: str, value: _Expression | None) -> _Statement:
        def run(state: AwkState) -> str:
            if kind in ("next", "exit"):
                raise Left(kind, value and as_number(value(state)))
            state.result = value(state) if value else UNSET
            return kind

        return run

    # -- Variables --

    def _select_scope(self, name: str) -> Callable[[AwkState], dict[str, Any]]:
        return operator.attrgetter("parameters" if name in self._parameters else "variables")

    def _compile_array(self, tree: SyntaxTree) -> _Expression:
        name, scope = tree[1], self._select_scope(tree[1])

        def find(state: AwkState) -> dict[str, Value]:
            array = scope(state).setdefault(name, {})
            if not isinstance(array, dict):  # This includes an unset variable that was passed to a function.
                raise Unknown(f"awk's variable {name} as an array: not supported by the lab")
            return array

        return find

    def _compile_setter(self, tree: SyntaxTree) -> _Setter:
        if tree[0] == "name":
            name, scope = tree[1], self._select_scope(tree[1])
            check_assignable(name)
            return lambda state, value: operator.setitem(scope(state), name, value)
        if tree[0] == "item":
            array, key = self._compile_array(tree[1]), self._compile_text(tree[2])
            return lambda state, value: operator.setitem(array(state), key(state), value)
        if tree[0] == "field":
            index = self._compile(tree[1])
            return lambda state, value: state.set_field(int(as_number(index(state))), value)
        raise Unknown("an awk assignment to a value that is not a variable: not supported by the lab")

    def _compile_variable(self, tree: SyntaxTree) -> _Expression:
        if tree[0] == "name":
            name, scope = tree[1], self._select_scope(tree[1])
            return lambda state: scope(state).get(name, UNSET)
        if tree[0] == "item":  # Reading an element creates it.
            array, key = self._compile_array(tree[1]), self._compile_text(tree[2])
            return lambda state: array(state).setdefault(key(state), UNSET)
        index = self._compile(tree[1])
        return lambda state: state.get_field(int(as_number(index(state))))

    def _compile_assignment(self, sign: str, target: SyntaxTree, source: SyntaxTree) -> _Expression:
        assign, value = self._compile_setter(target), self._compile(source)
        if sign != "=":
            _reject_side_effects(target)
        current, calculate = self._compile(target), _CALCULATE.get(sign[0])

        def evaluate(state: AwkState) -> Any:
            result = value(state)  # awk evaluates the right side first.
            if calculate is not None:
                result = calculate(as_number(current(state)), as_number(result))
            assign(state, result)
            return result

        return evaluate

    # -- Expressions --

    def _compile_text(self, tree: SyntaxTree) -> Callable[[AwkState], str]:
        value = self._compile(tree)
        return lambda state: as_text(value(state))

    def _compile_pattern(self, tree: SyntaxTree) -> Callable[[AwkState], str]:
        """Compile an expression that is used as a regular expression. Elsewhere, a literal one tests the line."""
        return self._compile_text(("value", tree[1]) if tree[0] == "regex" else tree)

    def _compile(self, tree: SyntaxTree) -> _Expression:
        kind, *operands = tree
        if kind == "value":
            return lambda _state: tree[1]
        if kind in ("name", "item", "field"):
            return self._compile_variable(tree)
        if kind in ASSIGNMENT_OPERATORS:
            return self._compile_assignment(*tree)
        if kind == "call":
            return self._compile_call(operands[0], operands[1:])
        if kind in ("regex", "~", "!~", "in", "list", CONCATENATION):
            return self._compile_text_operator(kind, operands)
        values = [self._compile(operand) for operand in operands]
        return (
            _combine_numbers(kind, *values) if kind in _COMPARE or kind in _CALCULATE else _combine_truth(kind, values)
        )

    def _compile_text_operator(self, kind: str, operands: Sequence[Any]) -> _Expression:
        if kind == "regex":
            search = compile_regex(operands[0], "awk").search
            return lambda state: 0.0 if search(state.line) is None else 1.0
        texts = [self._compile_text(operand) for operand in operands]
        if kind == "list":
            return lambda state: runtime.SUBSCRIPT_SEPARATOR.join([text(state) for text in texts])
        left, right = texts
        if kind == "in":
            array = self._compile_array(operands[1])
            return lambda state: float(left(state) in array(state))
        if kind != CONCATENATION:
            pattern = self._compile_pattern(operands[1])

            def match(state: AwkState) -> float:
                text = left(state)
                return float((compile_regex(pattern(state), "awk").search(text) is None) != (kind == "~"))

            return match

        def concatenate(state: AwkState) -> str:
            state.spend(len(text := f"{left(state)}{right(state)}"))
            return text

        return concatenate

    def _compile_call(self, name: str, operands: Sequence[SyntaxTree]) -> _Expression:
        if name in ("sub", "gsub"):
            return self._compile_substitution(name == "gsub", *operands)
        if name == "split":
            return self._compile_split(*operands)
        arguments, functions = [self._compile(operand) for operand in operands], self._functions

        def call(state: AwkState) -> Value:
            values = [argument(state) for argument in arguments]
            if name == "length" and values and isinstance(values[0], dict):
                return float(len(values[0]))
            if name not in functions:
                return runtime.call_built_in(state, name, values)
            state.spend(0)
            (parameters, body), outer = functions[name], state.parameters
            state.parameters = dict(zip(parameters, values, strict=False))
            try:
                return state.result if body(state) else UNSET
            finally:
                state.parameters = outer

        return call

    def _compile_substitution(self, is_global: bool, *operands: SyntaxTree) -> _Expression:
        old, new = self._compile_pattern(operands[0]), self._compile_text(operands[1])
        target = operands[2] if operands[2:] else ("field", ("value", 0.0))
        _reject_side_effects(target)
        value, assign = self._compile(target), self._compile_setter(target)

        def call(state: AwkState) -> float:
            text, count = runtime.substitute(state, old(state), new(state), value(state), is_global=is_global)
            if count:
                assign(state, text)
            return float(count)

        return call

    def _compile_split(self, *operands: SyntaxTree) -> _Expression:
        text, array = self._compile_text(operands[0]), self._compile_array(operands[1])
        source = operands[2] if operands[2:] else ("name", "FS")
        # The parentheses keep a regular expression of one character from being taken literally.
        separator = self._compile_text(("value", f"({source[1]})") if source[0] == "regex" else source)

        def call(state: AwkState) -> float:
            parts, items = runtime.split_text(text(state), separator(state)), array(state)
            state.spend(len(parts))
            items.clear()
            items.update({str(index): InputText(part) for index, part in enumerate(parts, 1)})
            return float(len(parts))

        return call


def _reject_side_effects(target: SyntaxTree) -> None:
    """Raise :class:`Unknown` if evaluating ``target`` may change a variable, because it would be evaluated twice."""
    if target[0] in ASSIGNMENT_OPERATORS or (target[0] == "call" and target[1] not in runtime.PURE_FUNCTIONS):
        raise Unknown("a side effect in the target of an awk assignment: not supported by the lab")
    for operand in target[1:]:
        if isinstance(operand, tuple):
            _reject_side_effects(operand)


def _combine_numbers(sign: str, left: _Expression, right: _Expression) -> _Expression:
    """Return the closure for an arithmetic operator or a comparison."""
    if sign in _CALCULATE:
        calculate = _CALCULATE[sign]
        return lambda state: calculate(as_number(left(state)), as_number(right(state)))
    compare = _COMPARE[sign]

    def evaluate(state: AwkState) -> float:
        first, second = left(state), right(state)
        if is_numeric(second) and is_numeric(first):
            return float(compare(as_number(first), as_number(second)))
        return float(compare(as_text(first), as_text(second)))

    return evaluate


def _combine_truth(sign: str, values: Sequence[_Expression]) -> _Expression:
    """Return the closure for ``!``, ``&&``, ``||`` or ``?:``."""
    first = values[0]
    if sign == "!":
        return lambda state: float(not is_true(first(state)))
    second = values[1]
    if sign == "&&":
        return lambda state: float(is_true(first(state)) and is_true(second(state)))
    if sign == "||":
        return lambda state: float(is_true(first(state)) or is_true(second(state)))
    return lambda state: second(state) if is_true(first(state)) else values[2](state)
