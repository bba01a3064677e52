"""The forms of the steps' arguments, and the check that rejects other values.

A field name has the same meaning in every step, so one table covers all steps. The check applies to the steps that a
user's code creates. Steps from saved plans, runbooks and mutations are not checked, because they must be loaded and
evaluated as they are.
"""

import math
import re
from collections.abc import Callable
from dataclasses import MISSING, dataclass, fields
from typing import Any, override

from harness.cluster import Database
from harness.cluster.addresses import host_of, is_ip
from harness.cluster.workload_fields import ADDRESS_VARIABLES

_OBJECT_NAME = r"[a-z0-9]([-.a-z0-9]*[a-z0-9])?"
_LABEL_NAME = r"[A-Za-z0-9]([-_.A-Za-z0-9]*[A-Za-z0-9])?"
_KINDS = {
    **dict.fromkeys(("deployment", "deployments", "deploy"), "Deployment"),
    **dict.fromkeys(("daemonset", "daemonsets", "ds"), "DaemonSet"),
}


class InvalidStepArgument(ValueError):
    """A step was constructed with an invalid argument. ``seen`` is the problem, and ``todo`` names the valid form.

    This is not an ``OvnswapError``, because a procedure that raises one declines the request instead of failing.
    """

    def __init__(self, seen: str, todo: str) -> None:
        super().__init__(seen, todo)
        self.seen, self.todo = seen, todo

    @override
    def __str__(self) -> str:
        return f"{self.seen} -> {self.todo}"


@dataclass(frozen=True, slots=True)
class ArgumentForm:
    """The valid values of an argument.

    Attributes:
        description: The form and an example, for error messages and for the reference page.
        parse: A function that returns the value to store, or None if the value is invalid.
    """

    description: str
    parse: Callable[[Any], object]


def _text(pattern: str) -> Callable[[Any], str | None]:
    return lambda value: value if isinstance(value, str) and re.fullmatch(pattern, value) else None


def _integer(minimum: int) -> Callable[[Any], int | None]:
    return lambda value: value if type(value) is int and value >= minimum else None


def _tuple_of(parse_item: Callable[[Any], object]) -> Callable[[Any], tuple[object, ...] | None]:
    def parse(value: Any) -> tuple[object, ...] | None:
        if not isinstance(value, tuple | list):
            return None
        items = tuple(map(parse_item, value))
        return None if None in items else items

    return parse


def _parse_address(value: Any) -> str | None:
    return value if isinstance(value, str) and is_ip(host_of(value)) else None


def _parse_pair(value: Any) -> tuple[object, ...] | None:
    addresses = _tuple_of(_parse_address)(value)
    return addresses if addresses is not None and len(addresses) in (0, 2) else None


def _parse_node(value: Any) -> str | None:
    """Accept a node name, or the address that names a member whose Node object was deleted."""
    return _text(_OBJECT_NAME)(value) or _parse_address(value)


def _parse_database(value: Any) -> Database | None:
    return next((database for database in Database if value in (database, database.value)), None)


def _parse_database_name(value: Any) -> str | None:
    database = _parse_database(value)
    return database.value if database is not None else None


def _parse_kind(value: Any) -> str | None:
    return _KINDS.get(value.lower()) if isinstance(value, str) else None


def _parse_seconds(value: Any) -> float | None:
    return value if type(value) in (int, float) and 0 <= value < math.inf else None


def _parse_line(value: Any) -> str | None:
    return value if isinstance(value, str) and value.isprintable() else None


def _parse_title(value: Any) -> str | None:
    return _parse_line(_text(r"\S.{0,99}")(value))


def _parse_command(value: Any) -> tuple[object, ...] | None:
    arguments = _tuple_of(_parse_line)(value)
    return arguments if arguments and arguments[0] else None


def _parse_timeout(value: Any) -> float | None:
    return value if type(value) in (int, float) and 1 <= value <= 3600 else None


def _parse_flag(value: Any) -> int | None:
    return value if value in (True, False) else None


_NODE = ArgumentForm("a node name, such as `plan.target.node`", _parse_node)
_ADDRESS = ArgumentForm("an IP address, such as `view.node(name).address`", _parse_address)
_ADDRESSES = ArgumentForm("a tuple of IP addresses, such as `view.node_ips`", _tuple_of(_parse_address))
_TEXT = ArgumentForm("a string that is not empty", _text(r"(?s).+"))
_TEXTS = ArgumentForm("a tuple of strings", _tuple_of(_text(r"(?s).*")))
_COUNT = ArgumentForm("an integer of at least 0", _integer(0))
_POSITIVE = ArgumentForm("an integer of at least 1", _integer(1))
_FLAG = ArgumentForm("`True` or `False`", _parse_flag)

ARGUMENT_FORMS: dict[str, ArgumentForm] = {
    **dict.fromkeys(("node", "last"), _NODE),
    **dict.fromkeys(("address", "leaver", "newcomer"), _ADDRESS),
    **dict.fromkeys(("addresses", "down", "following"), _ADDRESSES),
    "database": ArgumentForm("`Database.NB` or `Database.SB`", _parse_database),
    "databases": ArgumentForm('a tuple of database names, such as `("nb", "sb")`', _tuple_of(_parse_database_name)),
    "kind": ArgumentForm('`"Deployment"` or `"DaemonSet"`', _parse_kind),
    "workload": ArgumentForm('a name without the kind, such as `"ovn-central"`', _text(_OBJECT_NAME)),
    "app": ArgumentForm('only the value of the pods\' app label, such as `"ovs"`', _text(_LABEL_NAME)),
    "key": ArgumentForm("only the label's key, such as `view.label[0]`", _text(f"({_OBJECT_NAME}/)?{_LABEL_NAME}")),
    "value": ArgumentForm("only the label's value, such as `view.label[1]`", _text(f"({_LABEL_NAME})?")),
    "variable": ArgumentForm('only the name of the variable, such as `"NODE_IPS"`', _text(r"[-.\w]+")),
    "directory": ArgumentForm("the database directory on the node, `view.directory`", _text(r"/.*")),
    **dict.fromkeys(("file", "source", "digest"), _TEXT),
    "apart": ArgumentForm("`()`, or the IP addresses of the old and the new node", _parse_pair),
    **dict.fromkeys(("gone", "founded", "deferred", "any_order"), _TEXTS),
    "name": ArgumentForm("a title of 1 to 100 characters, on one line", _parse_title),
    "arguments": ArgumentForm(
        'a tuple of the program and its arguments, without control characters, such as `("echo", name)`', _parse_command
    ),
    "timeout": ArgumentForm("a number of seconds from 1 to 3600", _parse_timeout),
    "replicas": _COUNT,
    **dict.fromkeys(("number", "total", "at_once"), _POSITIVE),
    "seconds": ArgumentForm("a number of at least 0 (an integer for `SetMinReadySeconds`)", _parse_seconds),
    **dict.fromkeys(("accept_stall", "bootstraps", "given_up", "restarts", "restarts_members", "unschedulable"), _FLAG),
    **dict.fromkeys(("until_success", "cleanup", "use_run_cluster", "is_down", "all_containers"), _FLAG),
    "needs_several_addresses": _FLAG,
}
"""The form of every field of a step, by field name."""
ADDRESS_FIELDS = frozenset(
    {"apart", *(name for name, form in ARGUMENT_FORMS.items() if form in (_ADDRESS, _ADDRESSES))}
)
"""The fields that contain only IP addresses, and never a node name."""


def normalize_arguments(step: Any) -> None:
    """Store each argument of ``step`` in its standard form. Raise :class:`InvalidStepArgument` if one is invalid.

    For example, a list becomes a tuple, ``"nb"`` becomes ``Database.NB``, and None becomes the field's default.
    """
    if not type(step).__module__.startswith("harness."):
        return  # The fields of a user's subclass can have other meanings.
    for field in fields(step):
        value = getattr(step, field.name)
        if field.default is not MISSING and value in (None, field.default):
            parsed: object = field.default
        else:
            form = _find_form(step, field.name)
            parsed = form.parse(value)
            if parsed is None:
                seen = f"invalid {field.name} {_abbreviate(value)} for {type(step).__name__}"
                raise InvalidStepArgument(seen, f"use {form.description.replace('`', '')}")
        object.__setattr__(step, field.name, parsed)


def _find_form(step: Any, name: str) -> ArgumentForm:
    if name == "addresses" and getattr(step, "variable", "NODE_IPS") not in ADDRESS_VARIABLES:
        return _TEXTS  # SetEnv can also set a variable that does not hold addresses.
    if name == "seconds" and hasattr(step, "workload"):
        return _COUNT  # Kubernetes accepts only an integer as minReadySeconds.
    return ARGUMENT_FORMS[name]


def _abbreviate(value: object) -> str:
    text = repr(value)
    return text if len(text) <= 80 else f"{text[:77]}..."
