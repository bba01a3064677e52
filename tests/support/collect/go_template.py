"""The subset of Go's text/template that collect.sh uses, so that its tests do not need kubectl.

pasted/collect/test_real_kubectl.py compares it with the real kubectl, if that is installed.
"""

import json
import re
from typing import Any

Item = tuple[str, Any]
_TOKEN = re.compile(r'"(?:[^"\\]|\\.)*"|\(|\)|:=|=|,|[^\s(),="]+')


def render(template: str, data: Any) -> str:
    """Render ``template`` with ``data``, like ``kubectl get -o go-template``."""
    parts = re.split(r"\{\{(.*?)\}\}", template, flags=re.S)
    items: list[Item] = []
    for number, part in enumerate(parts):
        if number % 2:
            assert "\n" not in part, "kubectl 1.20 and older (Go 1.15) reject line breaks inside a template action"
            items.append(("code", _TOKEN.findall(re.sub(r"^- | -$", "", part))))
            continue
        left = number and parts[number - 1].endswith(" -")
        right = number + 1 < len(parts) and parts[number + 1].startswith("- ")
        items.append(("text", part.lstrip() if left else part))
        items[-1] = ("text", items[-1][1].rstrip() if right else items[-1][1])
    templates: dict[str, list[Any]] = {}
    body, _ = _parse(items, 0, templates)
    out: list[str] = []
    _run(body, data, [{"$": data}], templates, out)
    return "".join(out)


def _parse(items: list[Item], position: int, templates: dict[str, list[Any]]) -> tuple[list[Any], int]:
    """Parse nodes up to the next ``end`` or ``else``. Return them with the index of that keyword."""
    nodes: list[Any] = []
    while position < len(items):
        kind, value = items[position]
        if kind == "code" and value[0] in ("end", "else"):
            break
        if kind == "code" and value[0] == "define":
            templates[json.loads(value[1])], position = _parse(items, position + 1, templates)
        elif kind == "code" and value[0] in ("if", "with", "range"):
            node, position = _branch(value, items, position, templates)
            nodes.append(node)
        else:
            nodes.append((kind, value))
        position += 1
    return nodes, position


def _branch(tokens: list[str], items: list[Item], position: int, templates: dict[str, list[Any]]) -> tuple[Any, int]:
    """Parse a complete ``if``, ``with`` or ``range`` block. Return it with the index of its ``end``."""
    body, position = _parse(items, position + 1, templates)
    closing = items[position][1]
    else_body: list[Any] = []
    if closing[1:]:  # An `else if` shares its `end` with the enclosing `if`.
        node, position = _branch(closing[1:], items, position, templates)
        else_body = [node]
    elif closing == ["else"]:
        else_body, position = _parse(items, position + 1, templates)
    return (tokens[0], tokens[1:], body, else_body), position


def _run(nodes: list[Any], dot: Any, scopes: list[dict[str, Any]], templates: Any, out: list[str]) -> None:
    scopes = [*scopes, {}]
    for kind, value, *rest in nodes:
        if kind == "text":
            out.append(value)
        elif kind == "code" and value[0] == "template":
            argument = _evaluate(value[2:], dot, scopes)
            _run(templates[json.loads(value[1])], argument, [{"$": argument}], templates, out)
        elif kind == "code" and value[1:2] == [":="]:
            scopes[-1][value[0]] = _evaluate(value[2:], dot, scopes)
        elif kind == "code" and value[1:2] == ["="]:
            next(scope for scope in reversed(scopes) if value[0] in scope)[value[0]] = _evaluate(value[2:], dot, scopes)
        elif kind == "code":
            out.append(_format_value(_evaluate(value, dot, scopes)))
        elif kind == "range":
            _range(value, rest[0], dot, scopes, templates, out)
        else:
            result = _evaluate(value, dot, scopes)
            _run(rest[0] if result else rest[1], result if kind == "with" and result else dot, scopes, templates, out)


def _range(
    tokens: list[str], body: list[Any], dot: Any, scopes: list[dict[str, Any]], templates: Any, out: list[str]
) -> None:
    names = [token for token in tokens[: tokens.index(":=")] if token != ","] if ":=" in tokens else []
    collection = _evaluate(tokens[tokens.index(":=") + 1 :] if names else tokens, dot, scopes) or []
    pairs = sorted(collection.items()) if isinstance(collection, dict) else enumerate(collection)
    for pair in pairs:
        variables = dict(zip(names, pair[2 - len(names) :], strict=True))
        _run(body, pair[1], [*scopes, variables], templates, out)


def _evaluate(tokens: list[str], dot: Any, scopes: list[dict[str, Any]]) -> Any:
    """Evaluate a single token or a function call."""
    values: list[Any] = []
    rest = list(tokens)
    while rest:
        token = rest.pop(0)
        if token == "(":
            depth, end = 1, 0
            while depth:
                depth += {"(": 1, ")": -1}.get(rest[end], 0)
                end += 1
            values.append(_evaluate(rest[: end - 1], dot, scopes))
            rest = rest[end:]
        else:
            values.append(_evaluate_token(token, dot, scopes))
    if not callable(values[0]):
        assert len(values) == 1, tokens
        return values[0]
    return values[0](*values[1:])


def _evaluate_token(token: str, dot: Any, scopes: list[dict[str, Any]]) -> Any:
    if token.startswith('"') or token in ("true", "false"):
        return json.loads(token)
    if token in FUNCTIONS:
        return FUNCTIONS[token]
    if token.startswith("$"):
        name, *path = token.split(".")
        result = next(scope[name] for scope in reversed(scopes) if name in scope)
    else:
        assert token.startswith("."), token
        result, path = dot, [part for part in token.split(".") if part]
    for part in path:
        result = (result or {}).get(part)
    return result


def _format_value(value: Any) -> str:
    literals = {True: "true", False: "false", None: "<no value>"}
    return literals[value] if value is None or isinstance(value, bool) else str(value)


def _printf(form: str, value: Any) -> str:
    if form == "%.3T":
        kinds = {dict: "map", list: "[]i", str: "str", bool: "boo", type(None): "<nil>"}
        return kinds.get(type(value), "flo")
    assert form == "%q", form
    return json.dumps(value, ensure_ascii=False)


FUNCTIONS: dict[str, Any] = {
    "eq": lambda first, *others: first in others,
    "or": lambda *values: next((value for value in values if value), values[-1]),
    "not": lambda value: not value,
    "printf": _printf,
}
