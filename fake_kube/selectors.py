"""Parse and evaluate label selectors and field selectors."""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Iterator, Mapping
from functools import lru_cache
from typing import Any

from fake_kube.objects import Object

Test = Callable[[Object], bool]

_SET = re.compile(r"\s*(?P<key>[\w./-]+)\s+(?P<how>in|notin)\s+\((?P<values>[^()]*)\)\s*")
_ONE = re.compile(r"\s*(?P<not>!?)\s*(?P<key>[\w./-]+)\s*(?:(?P<how>==?|!=|<|>)\s*(?P<value>[\w./:-]*))?\s*")


@lru_cache(maxsize=256)
def by_labels(text: str) -> Test:
    """Compile a label selector such as ``app in (a,b),role!=c,!x``. Raise ValueError if it is invalid."""
    tests = list(_requirements(text))
    every = tests[0] if len(tests) == 1 else lambda labels: all(test(labels) for test in tests)
    return lambda one: every(one["metadata"].get("labels") or {})


def written(selector: Object) -> str:
    """Format a LabelSelector object in the syntax that :func:`by_labels` accepts."""
    forms = {"In": "{} in ({})", "NotIn": "{} notin ({})", "Exists": "{}", "DoesNotExist": "!{}"}
    terms = [f"{key}={value}" for key, value in sorted((selector.get("matchLabels") or {}).items())]
    for one in selector.get("matchExpressions") or ():
        terms.append(forms[one["operator"]].format(one["key"], ",".join(one.get("values") or ())))
    return ",".join(terms)


def chooses(selector: Object | None, item: Object) -> bool:
    """Return whether a LabelSelector matches ``item``. An empty selector matches everything, and None nothing."""
    return selector is not None and by_labels(written(selector))(item)


def _requirements(text: str) -> Iterator[Callable[[Mapping[str, str]], bool]]:
    at = 0
    while at < len(text):
        found = _SET.match(text, at)
        if found is not None:
            values = [value.strip() for value in found["values"].split(",")]
            yield _among(found["key"], values, found["how"] == "in")
        else:
            found = _ONE.match(text, at)
            if found is None:
                raise ValueError(f"unable to parse requirement: {text!r}")
            yield _single(found["key"], found["how"], found["value"] or "", bool(found["not"]))
        at = found.end()
        if at < len(text) and text[at] != ",":
            raise ValueError(f"unable to parse requirement: found {text[at:]!r}, expected: ',' or 'end of string'")
        at += 1


def _among(key: str, values: list[str], wanted: bool) -> Callable[[Mapping[str, str]], bool]:
    return lambda labels: (labels.get(key) in values) is wanted


def _single(key: str, how: str | None, value: str, absent: bool) -> Callable[[Mapping[str, str]], bool]:
    if how is None:
        return lambda labels: (key in labels) is not absent
    if how in "<>":
        limit, compare = int(value), operator.lt if how == "<" else operator.gt
        return lambda labels: labels.get(key, "").isdigit() and compare(int(labels[key]), limit)
    return lambda labels: (labels.get(key) == value) is (how != "!=")


@lru_cache(maxsize=256)
def by_fields(text: str) -> Test:
    """Compile a field selector such as ``spec.nodeName=n1,status.phase!=Running``. Raise ValueError if invalid."""
    tests = []
    for term in filter(None, text.split(",")):
        found = re.fullmatch(r"([\w.\[\]-]+)(!=|==?)(.*)", term)
        if found is None:
            raise ValueError(f"invalid field selector {term!r}")
        tests.append((found[1].split("."), found[2] != "!=", found[3]))
    return lambda one: all((value in _field(one, path)) is wanted for path, wanted, value in tests)


def _field(one: Object, path: list[str]) -> tuple[str, ...]:
    """Return the selector values that match the field at ``path``."""
    found: Any = one
    for word in path:
        found = found.get(word) if isinstance(found, dict) else None
    if found is None:  # Go omits zero values, so a missing field matches any of them.
        return "", "false", "0"
    return (str(found).lower() if isinstance(found, bool) else str(found),)
