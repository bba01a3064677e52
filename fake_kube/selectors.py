"""Parse and evaluate label selectors and field selectors."""

import operator
import re
from collections.abc import Callable, Iterator, Mapping
from functools import lru_cache
from typing import Any

from fake_kube.objects import Object

type ObjectPredicate = Callable[[Object], bool]

_SET_REQUIREMENT = re.compile(r"\s*(?P<key>[\w./-]+)\s+(?P<how>in|notin)\s+\((?P<values>[^()]*)\)\s*")
_SIMPLE_REQUIREMENT = re.compile(
    r"\s*(?P<not>!?)\s*(?P<key>[\w./-]+)\s*(?:(?P<how>==?|!=|<|>)\s*(?P<value>[\w./:-]*))?\s*"
)


@lru_cache(maxsize=256)
def compile_label_selector(text: str) -> ObjectPredicate:
    """Compile a label selector such as ``app in (a,b),role!=c,!x``. Raise ValueError if it is invalid."""
    tests = list(_parse_requirements(text))
    matches_all = tests[0] if len(tests) == 1 else lambda labels: all(test(labels) for test in tests)
    return lambda item: matches_all(item["metadata"].get("labels") or {})


def format_selector(selector: Object) -> str:
    """Format a LabelSelector object in the syntax that :func:`compile_label_selector` accepts."""
    forms = {"In": "{} in ({})", "NotIn": "{} notin ({})", "Exists": "{}", "DoesNotExist": "!{}"}
    terms = [f"{key}={value}" for key, value in sorted((selector.get("matchLabels") or {}).items())]
    for expression in selector.get("matchExpressions") or ():
        terms.append(forms[expression["operator"]].format(expression["key"], ",".join(expression.get("values") or ())))
    return ",".join(terms)


def selector_matches(selector: Object | None, item: Object) -> bool:
    """Return whether a LabelSelector matches ``item``. An empty selector matches everything, and None nothing."""
    return selector is not None and compile_label_selector(format_selector(selector))(item)


def _parse_requirements(text: str) -> Iterator[Callable[[Mapping[str, str]], bool]]:
    at = 0
    while at < len(text):
        match = _SET_REQUIREMENT.match(text, at)
        if match is not None:
            values = [value.strip() for value in match["values"].split(",")]
            yield _set_predicate(match["key"], values, match["how"] == "in")
        else:
            match = _SIMPLE_REQUIREMENT.match(text, at)
            if match is None:
                raise ValueError(f"unable to parse requirement: {text!r}")
            yield _simple_predicate(match["key"], match["how"], match["value"] or "", bool(match["not"]))
        at = match.end()
        if at < len(text) and text[at] != ",":
            raise ValueError(f"unable to parse requirement: found {text[at:]!r}, expected: ',' or 'end of string'")
        at += 1


def _set_predicate(key: str, values: list[str], expected: bool) -> Callable[[Mapping[str, str]], bool]:
    return lambda labels: (labels.get(key) in values) is expected


def _simple_predicate(
    key: str, comparison: str | None, value: str, absent: bool
) -> Callable[[Mapping[str, str]], bool]:
    if comparison is None:
        return lambda labels: (key in labels) is not absent
    if comparison in "<>":
        limit, compare = int(value), operator.lt if comparison == "<" else operator.gt
        return lambda labels: labels.get(key, "").isdigit() and compare(int(labels[key]), limit)
    return lambda labels: (labels.get(key) == value) is (comparison != "!=")


@lru_cache(maxsize=256)
def compile_field_selector(text: str) -> ObjectPredicate:
    """Compile a field selector such as ``spec.nodeName=n1,status.phase!=Running``. Raise ValueError if invalid."""
    tests = []
    for term in filter(None, text.split(",")):
        match = re.fullmatch(r"([\w.\[\]-]+)(!=|==?)(.*)", term)
        if match is None:
            raise ValueError(f"invalid field selector {term!r}")
        tests.append((match[1].split("."), match[2] != "!=", match[3]))
    return lambda item: all((value in _field_values(item, path)) is expected for path, expected, value in tests)


def _field_values(item: Object, path: list[str]) -> tuple[str, ...]:
    """Return the strings that a field selector can use to match the field at ``path`` in ``item``.

    A field that is present has one such string. A missing field matches "", "false" and "0".
    """
    value: Any = item
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    # Kubernetes omits a field that has Go's zero value. The field's type is unknown here, so match the zero value of a
    # string, a Boolean and a number.
    if value is None:
        return "", "false", "0"
    return (str(value).lower() if isinstance(value, bool) else str(value),)
