"""Parse Kubernetes objects and lists from the output of ``kubectl get -o json`` and ``-o yaml``.

A list may have thousands of objects, of which few are relevant. JSON is decoded one object at a time. YAML is much
slower to decode, so irrelevant objects are skipped without decoding them.
"""

import json
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import wraps
from typing import Any, NoReturn

lazy import yaml

from harness.cluster import CENTRAL, Workload, kube_objects
from harness.cluster.addresses import is_ip
from harness.cluster.names import MONITOR, is_label, is_object_name
from harness.cluster.view import UNKNOWN_VERSIONS
from harness.errors import BadInput
from harness.pasted.kubectl_tables import NodeRow, PodRow
from harness.pasted.transcript import CommandSection, InputLocation
lazy from harness.util.yaml_loader import TooManyValues, load

type Object = Mapping[str, Any]

KINDS = ("Node", "Pod", "Deployment", "DaemonSet", "StatefulSet")
_KINDS_WITH_TEMPLATE = ("Deployment", "DaemonSet", "StatefulSet", "ReplicaSet")
"""The kinds of apps/v1 that have ``spec.template``."""
MAX_YAML_SIZE = 64 * 1024 * 1024
"""The maximum YAML size in characters. Decoding this much takes about a minute."""

_SAVE_ADVICE = "save the unmodified kubectl output to a file: kubectl get ... -o json >FILE"
_DECODER = json.JSONDecoder()
_JSON_LIST_START_PATTERN = re.compile(
    r'\{\s*(?:"(?:apiVersion|kind)":\s*"(?P<first>[^"]*)",\s*|"metadata":\s*\{[^{}]*\},\s*)*"items":\s*\[', re.ASCII
)
_LIST_KIND_PATTERN = re.compile(r'"kind":\s*"(\w+)List"')
_EMPTY_LIST_PATTERN = re.compile(r"""^\W*(?:(?:kind|apiVersion)\W+\w+\W+)*items["']?:\s*\[\s*\]""")
_JSON_START = re.compile(r"^[ \t]*[\[{](?=\s*(?:[\"{\[\n}\]]|$))", re.M)
_KUBERNETES_KEY = re.compile(r'"(?:kind|apiVersion|serverVersion)"')
_QUOTED_KEYS = re.compile(r"""^([ -]*)["']([A-Za-z][\w./-]*)["']:(?=\s)""", re.M)
"""A mapping key in YAML that quotes its keys."""
_ITEM_SEPARATOR = re.compile(r"[\s,]*")
"""The separator between the items of a JSON list. The pattern also matches the empty string, so it never fails."""


@dataclass(frozen=True, slots=True)
class ParsedObject:
    """A parsed object, whose ``item`` always has a ``kind`` key.

    ``is_list_item`` is true if the object is part of a list, which kubectl prints when no name is given. ``span`` is
    the start and end offset of the object's JSON document or list item in the section's text, or (0, 0) for YAML.
    """

    source: InputLocation
    item: Object
    is_list_item: bool = False
    span: tuple[int, int] = (0, 0)


def parse_objects(section: CommandSection) -> Iterator[ParsedObject]:
    """Yield the relevant objects in ``section``. An empty list of Deployments yields one object of kind ``List``.

    Raise :class:`harness.errors.BadInput` if Kubernetes JSON or YAML is malformed or truncated.
    """
    text = section.text
    if _JSON_START.search(text) is None and _QUOTED_KEYS.search(text) is not None:
        text = _QUOTED_KEYS.sub(r"\1\2:", text)
        section = replace(section, text=text)
    if "deploy" in section.command and _EMPTY_LIST_PATTERN.search(text) is not None:
        yield ParsedObject(section.source(), {"kind": "List"}, is_list_item=True)
    elif _KUBERNETES_KEY.search(text) is not None:
        yield from _parse_json(section)
    elif "apiVersion:" in text or "serverVersion:" in text:
        yield from _parse_yaml(section)


# -- JSON ------------------------------------------------------------------------------------------------------------


def _parse_json(section: CommandSection) -> Iterator[ParsedObject]:
    text, position = section.text, 0
    number, counted = section.line, 0
    while (opening := _JSON_START.search(text, position)) is not None:
        position = start = opening.end() - 1
        if _KUBERNETES_KEY.search(text, start, start + 2000) is None:
            position += 1
            continue
        is_list = _JSON_LIST_START_PATTERN.match(text, start) is not None
        try:
            for item, where, end in _decode_items(text, start):
                position = end
                number, counted = number + text.count("\n", counted, where), where
                yield from _yield_if_relevant(item, section.source(number), is_list_item=is_list, span=(where, end))
        except (ValueError, RecursionError) as error:
            line = section.line + text.count("\n", 0, max(getattr(error, "pos", 0), position))
            seen = "invalid or truncated JSON"
            raise section.source(line).input_error(seen, todo=_SAVE_ADVICE) from None


def _decode_items(text: str, start: int) -> Iterator[tuple[Any, int, int]]:
    """Decode the JSON document at offset ``start`` of ``text``, and yield (object, start offset, end offset) tuples.

    A Kubernetes list yields one tuple per item. A final tuple has None as its object, and gives the end offset of the
    whole document.
    """
    list_start = _JSON_LIST_START_PATTERN.match(text, start)
    if list_start is None:
        item, end = _DECODER.raw_decode(text, start)
        yield from ((element, start, end) for element in _flatten(item))
        yield None, start, end
        return
    list_kind = _LIST_KIND_PATTERN.search(text, start, list_start.end())
    position = _ITEM_SEPARATOR.match(text, list_start.end()).end()  # type: ignore[union-attr]
    while not text.startswith("]", position):
        item, end = _DECODER.raw_decode(text, position)
        if list_kind is not None and isinstance(item, dict):
            item.setdefault("kind", list_kind[1])
        yield item, position, end
        position = _ITEM_SEPARATOR.match(text, end).end()  # type: ignore[union-attr]
    opening = '{"items":['
    _, end = _DECODER.raw_decode(opening + text[position : position + 10_000])
    yield None, position, position + end - len(opening)


def _yield_if_relevant(
    item: Any, source: InputLocation, *, is_list_item: bool, span: tuple[int, int] = (0, 0)
) -> Iterator[ParsedObject]:
    """Yield ``item`` if it is a pod, a node, a workload or the output of ``kubectl version``.

    Raise :class:`BadInput` if it has the fields of a pod, node or workload, but its ``kind`` does not match them.
    """
    if not isinstance(item, dict):
        return
    if item.get("kind") not in KINDS and item.get("apiVersion", "v1") in ("v1", "apps/v1"):
        _check_kind(item, source)
    if item.get("kind") in KINDS or "serverVersion" in item:
        yield ParsedObject(source, {"kind": "", **item}, is_list_item, span)


def _check_kind(item: Object, source: InputLocation) -> None:
    spec, status = item.get("spec"), item.get("status")
    if isinstance(status, dict) and "nodeInfo" in status:
        kinds: tuple[str, ...] = ("Node",)
    elif isinstance(spec, dict) and "containers" in spec:
        kinds = ("Pod",)
    elif isinstance(spec, dict) and "template" in spec and item.get("apiVersion") != "v1":
        kinds = _KINDS_WITH_TEMPLATE
    else:
        return
    written = json.dumps(item, default=str)
    if item.get("kind") in kinds or (kinds != ("Node",) and CENTRAL not in written and "OVN_DB_IPS" not in written):
        return
    seen = (
        f"this object has the unexpected kind {item.get('kind')!r}" if item.get("kind") else "this object has no kind"
    )
    why, todo = f"its fields are those of a {' or '.join(kinds)}", "correct the kind, or save the kubectl output again"
    raise source.input_error(seen, why=why, todo=todo)


def _flatten(item: Any) -> Iterator[Any]:
    """Yield ``item``, or recursively yield its items if it is a list."""
    inside = item if isinstance(item, list) else item.get("items") if isinstance(item, dict) else None
    if isinstance(inside, list):
        for element in inside:
            yield from _flatten(element)
    else:
        yield item


# -- YAML ------------------------------------------------------------------------------------------------------------


_YAML_LINE = re.compile(r"\s|-(?:\s|$|--$)|#|[A-Za-z][\w./-]*:(?:\s|$)|$|\}|\]")
_YAML_ITEM_PATTERN = re.compile(r"^(?P<indent> *)- apiVersion:", re.M)
_YAML_KIND = re.compile(r"^\s*(?:- )?[\"']?kind[\"']?\s*: +[\"']?(\w+)", re.M)
_YAML_PARTS = re.compile(r"^\s*[\"']?(?:containers|nodeInfo)[\"']?\s*:", re.M)
_YAML_START = re.compile(r"apiVersion: [\w./]+[ \t]*[\r\n]")
_YAML_END = re.compile(rf"\n(?!{_YAML_LINE.pattern})")


def check_yaml_size(name: str, content: str) -> None:
    """Raise :class:`BadInput` if the raw input has too much consecutive YAML. This is much faster than splitting it."""
    position = 0
    while len(content) - position > MAX_YAML_SIZE and (start := _YAML_START.search(content, position)):
        end = _YAML_END.search(content, start.start())
        position = end.start() if end is not None else len(content)
        if position - start.start() > MAX_YAML_SIZE:
            raise _build_size_error(InputLocation(name, content.count("\n", 0, start.start()) + 1))


def _build_size_error(source: InputLocation) -> BadInput:
    seen = f"the YAML input exceeds the limit of {MAX_YAML_SIZE >> 20} MiB"
    return source.input_error(seen, todo="use kubectl get -o json, which is much faster to parse")


def _parse_yaml(section: CommandSection) -> Iterator[ParsedObject]:
    if len(section.text) > MAX_YAML_SIZE:
        raise _build_size_error(section.source())
    for line, text, listed in _yaml_documents(section):
        if not _may_be_relevant(text):
            continue
        source = section.source(line)
        try:
            item = load(text)
        except (yaml.YAMLError, RecursionError, ValueError) as error:
            mark = getattr(error, "problem_mark", None)
            where = section.source(line + (mark.line if mark is not None else 0))
            todo = "save the unmodified kubectl output to a file: kubectl get ... -o yaml >FILE"
            seen = "invalid or truncated YAML"
            raise where.input_error(str(error) if isinstance(error, TooManyValues) else seen, todo=todo) from None
        for element in _flatten(item):
            yield from _yield_if_relevant(element, source, is_list_item=listed or element is not item)


def _may_be_relevant(text: str) -> bool:
    """Return whether a YAML document may be relevant, without decoding it."""
    if "serverVersion:" in text:
        return True
    kinds = set(_YAML_KIND.findall(text))
    if kinds == {"Pod"} or kinds.isdisjoint((*KINDS, "List")):
        is_ours = CENTRAL in text or "OVN_DB_IPS" in text or "nodeInfo" in text
        return is_ours and _YAML_PARTS.search(text) is not None
    return True


def _yaml_documents(section: CommandSection) -> Iterator[tuple[int, str, bool]]:
    """Yield (line number, text, is list item) for each object. List items are yielded separately and dedented."""
    lines = section.text.split("\n")
    position = 0
    while position < len(lines):
        if not re.match(r"(?:apiVersion|kind|items|clientVersion|serverVersion):|- apiVersion:", lines[position]):
            position += 1
            continue
        end = position
        while end < len(lines) and lines[end] != "---" and _YAML_LINE.match(lines[end]) is not None:
            end += 1
        text = "\n".join(lines[position:end])
        yield from _split_list_items(text, section.line + position)
        position = end + 1


def _split_list_items(text: str, line: int) -> Iterator[tuple[int, str, bool]]:
    # The entries of ownerReferences and managedFields also start with "- apiVersion:", but are not list items.
    first = _YAML_ITEM_PATTERN.search(text) if text.startswith("- ") or re.search(r"^items:", text, re.M) else None
    if first is None:
        yield line, text, False
        return
    indent = first["indent"]
    starts = [match.start() for match in re.finditer(rf"^{indent}- ", text[first.start() :], re.M)]
    starts = [first.start() + start for start in starts]
    last = re.compile(r"^[A-Za-z]", re.M).search(text, starts[-1])
    ends = [*starts[1:], last.start() if last is not None else len(text)]
    counted = 0
    for start, end in zip(starts, ends, strict=True):
        line, counted = line + text.count("\n", counted, start), start
        prefix = re.compile(rf"^{indent}  ", re.M)
        yield line, prefix.sub("", f"{indent}  {text[start + len(indent) + 2 : end]}"), True


# Conversion to the same row types as tables, so that both are merged in the same way.


def _rejects_malformed[T](read: Callable[[ParsedObject], T]) -> Callable[[ParsedObject], T]:
    """Make ``read`` raise :class:`BadInput` for an object with a missing field or a value of the wrong type."""

    @wraps(read)
    def checked(found: ParsedObject) -> T:
        kind = found.item["kind"]
        try:
            try:
                return read(found)
            except KeyError:
                # Repeat the call to get the missing field's full path. That needs a copy of the object, so it is done
                # only now.
                return read(replace(found, item=_with_paths(found.item)))
        except KeyError as error:
            raise found.source.input_error(
                f"this {kind} lacks the required field {error.args[0]}", todo=_SAVE_ADVICE
            ) from None
        except LookupError, TypeError, AttributeError, ValueError, RecursionError:
            problem = f"this {kind} has a field of the wrong type, such as a string instead of a number"
            raise found.source.input_error(problem, todo=_SAVE_ADVICE) from None

    return checked


class _Fields(dict[str, Any]):
    """A mapping that knows its own path within the object."""

    prefix = ""

    def __missing__(self, key: str) -> NoReturn:
        raise MissingField(f"{self.prefix}{key}")


def _with_paths(value: Any, path: str = "") -> Any:
    """Return a copy of ``value`` in which reading a missing key raises :class:`MissingField`."""
    if isinstance(value, list):
        return [_with_paths(item, f"{path}[{index}]") for index, item in enumerate(value)]
    if not isinstance(value, dict):
        return value
    prefix = f"{path}." if path else ""
    fields = _Fields({key: _with_paths(item, f"{prefix}{key}") for key, item in value.items()})
    fields.prefix = prefix
    return fields


@_rejects_malformed
def as_pod(found: ParsedObject) -> PodRow | None:
    """Convert a Pod to a row with Unix timestamps. Return None if it is unrelated to ovn-central."""
    item = found.item
    name, spec = str(item["metadata"]["name"]), item["spec"]
    variables = (e.get("name") for c in spec["containers"] for e in c.get("env") or [])
    is_database_pod = (item["metadata"].get("labels") or {}).get("app") in (CENTRAL, MONITOR)
    if not is_database_pod and not any(variable in ("NODE_IPS", "OVN_DB_IPS") for variable in variables):
        return None
    container = CENTRAL if name.startswith(f"{CENTRAL}-") else kube_objects.container_with_variable(spec, "OVN_DB_IPS")
    pod = kube_objects.parse_pod(item, container, 0.0)
    _check_names(found.source, {"pod": pod.name or None, "node": pod.node or ""}, pod.address)
    return PodRow(found.source, str(item["metadata"].get("namespace", "")), pod, None, since_1970=True)


@_rejects_malformed
def as_node(found: ParsedObject) -> NodeRow:
    """Convert a Node to a row that includes all of its internal addresses."""
    item = found.item
    node = kube_objects.parse_node(item, ())
    internal = [a["address"] for a in item["status"].get("addresses") or [] if a["type"] == "InternalIP"]
    # A Node has neither a version nor conditions until its kubelet has registered. The oldest release is then assumed.
    kubelet = item["status"]["nodeInfo"]["kubeletVersion"]
    version = re.match(r"v?(\d{1,3})\.(\d{1,3})", kubelet)
    release = (int(version[1]), int(version[2])) if version is not None else UNKNOWN_VERSIONS.kubernetes
    if kubelet and kube_objects.find_condition(item, "Ready") is None:
        raise MissingField("status.conditions[type=Ready]")
    for address in internal or [None]:
        _check_names(found.source, {"node": node.name or None}, address)
    wrong = next((f"{key}={value}" for key, value in node.labels.items() if not is_label(key, str(value))), None)
    if wrong is not None:
        raise found.source.input_error(f"invalid label {wrong!r}", todo=_SAVE_ADVICE)
    return NodeRow(found.source, node, True, release, None, tuple(internal))


@_rejects_malformed
def as_workload(found: ParsedObject) -> Workload | None:
    """Convert an object to a workload. Return None unless it is ovn-central, one of its clients or its monitor."""
    item = found.item
    template = item["spec"]["template"]["spec"]
    name = str(item["metadata"]["name"])
    has_addresses = any(e["name"] == "OVN_DB_IPS" for c in template["containers"] for e in c.get("env") or [])
    if name not in (CENTRAL, MONITOR) and not has_addresses:
        return None
    container = CENTRAL if name == CENTRAL else kube_objects.container_with_variable(template, "OVN_DB_IPS")
    workload = kube_objects.parse_workload(str(item["kind"]), item, container)
    _check_names(found.source, {"workload": workload.name or None}, None)
    return workload


def _check_names(source: InputLocation, names: Mapping[str, Any], address: str | None) -> None:
    """Raise :class:`BadInput` for a name or address that is unsafe to use in a command.

    An empty name is allowed, because an unscheduled pod has no node.
    """
    for kind, name in names.items():
        if name != "" and not (isinstance(name, str) and is_object_name(name)):
            raise source.input_error(f"invalid {kind} name {name!r}", todo=_SAVE_ADVICE)
    if address is not None and not is_ip(address):
        raise source.input_error(f"invalid IP address {address!r}", todo=_SAVE_ADVICE)


class MissingField(KeyError):
    """A required field is missing. The argument is its path, such as ``spec.template.metadata``."""
