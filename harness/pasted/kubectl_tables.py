"""Parse ``kubectl get`` tables of ovn-central pods, nodes and Kube-OVN workloads.

Rows are recognized by their format. The header, the namespace column and line prefixes are optional. A row that a
terminal wrapped is rejoined if there is only one valid way to do so.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import takewhile

from harness.cluster import CENTRAL, Node, Pod
from harness.cluster.addresses import is_ip
from harness.cluster.names import is_label, is_namespace, is_object_name
from harness.cluster.view import UNKNOWN_VERSIONS
from harness.pasted.transcript import CommandSection, InputLocation

NODES_COMMAND = "kubectl get node -o wide --show-labels"
MAX_WRAPPED_ROWS = 40
"""The maximum number of terminal rows for one wrapped line, such as a node with many labels."""
MIN_TERMINAL_WIDTH = 60
"""The minimum terminal width at which a wrapped node table can be rejoined."""


def pods_command(namespace: str) -> str:
    """Return the command that lists the ovn-central pods."""
    return f"kubectl -n {namespace} get pod -o wide | grep central"


# -- pods ------------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class PodRow:
    """One pod from a listing.

    Attributes:
        namespace: The namespace, or "" if the table has no such column.
        age: The age in seconds, or None if unknown.
        whole: Whether the row has the IP and NODE columns.
        since_1970: Whether the pod's times are Unix timestamps instead of offsets from the time of the listing.
    """

    source: InputLocation
    namespace: str
    pod: Pod
    age: float | None
    whole: bool = True
    since_1970: bool = False


_MENTION = re.compile(r"(?<![\w.:-])ovn-central-[^\s/|]+")
_POD = re.compile(
    r"(?P<name>ovn-central-\S+)\s+(?P<ready>[0-9]{1,4})/(?P<all>[0-9]{1,4})\s+(?P<status>[A-Za-z][\w:/.-]*)\s+"
    r"(?P<restarts>[0-9]{1,9})(?:\s+\((?P<ago>[^)]*?)(?: ago)?\))?\s+(?P<age>(?:[0-9]+[a-z])+|<\w+>)"
    r"(?:\s+(?P<ip>\S+)\s+(?P<node>\S+)(?:\s+(?P<nominated>\S+)\s+(?P<gates>\S+))?)?(?:\s+(?P<labels>\S+=\S*))?",
    re.ASCII,
)
_READY = re.compile(r"\s+[0-9]{1,4}/")
_READY_BELOW = re.compile(r"\s*[0-9]{0,4}/[0-9]")
_TRUNCATED_READY = re.compile(r"\s*(?:[0-9]{1,4})?\s*")
_UNITS = {"y": 365 * 86400, "d": 86400, "h": 3600, "m": 60, "s": 1}
LEADER_LABELS = ("ovn-nb-leader", "ovn-sb-leader")
_PENDING = ("Pending", "ContainerCreating", "PodInitializing", "SchedulingGated")
_TERMINATED = (
    *("Failed", "Evicted", "UnexpectedAdmissionError", "NodeAffinity", "OutOfcpu", "OutOfmemory", "OutOfpods"),
    *("Shutdown", "NodeShutdown", "Terminated", "ContainerStatusUnknown", "Preempting", "NodeLost"),
)
"""STATUS values of permanently terminated pods.

``Error`` and ``Completed`` are excluded because such a pod may restart. :func:`mark_replaced_pods` handles them.
"""


def pod_rows(section: CommandSection) -> Iterator[PodRow]:
    """Yield the ovn-central pods in ``section``. Raise :class:`harness.errors.BadInput` for an invalid row."""
    if "ovn-central-" not in section.text:
        return
    lines = list(_fold_label_columns(section.text.split("\n")))
    # The header shows whether the table has columns after NODE. If so, a row that ends at NODE was truncated.
    wide = any("NOMINATED NODE" in line and "RESTARTS" in line for line in lines)
    names, named = set(), []
    for position, line in enumerate(lines):
        if "ovn-central-" not in line or (mention := _MENTION.search(line)) is None:
            continue
        source = section.source(section.line + position)
        text = line[mention.start() :].rstrip(" `")
        listed = _READY.match(line, mention.end()) is not None
        if " nodes are available" in text:
            continue  # The message of a FailedScheduling event starts like the READY column.
        if not listed and _TRUNCATED_READY.fullmatch(line, mention.end()) is None:
            continue  # The line only mentions the pod.
        match = _match_pod_row(text, lines[position + 1 : position + 1 + MAX_WRAPPED_ROWS], source)
        below = lines[position + 1] if position + 1 < len(lines) else ""
        if match is None and not listed and _READY_BELOW.match(below) is None:
            named.append((mention[0], source))
            continue
        if match is None or (wide and match["nominated"] is None):
            raise source.input_error(_INCOMPLETE_POD_ROW.format(line.strip()), todo=_ALL_PODS)
        names.add(match["name"])
        before = "".join(line[: mention.start()].split()[-1:])  # This word may be the namespace.
        yield _pod_row(match, source, before if is_namespace(before) and not before.isdigit() else "")
    # A pod name without other columns is normal in `-o name` output. Next to complete rows, it is a truncated row.
    for pod, source in named if names else ():
        if pod not in names:
            raise source.input_error(_INCOMPLETE_POD_ROW.format(pod), todo=_ALL_PODS)


def _fold_label_columns(lines: list[str]) -> Iterator[str]:
    """Rewrite the leader columns of ``kubectl get -L`` as the single column that ``--show-labels`` prints."""
    keys: list[str] = []
    for line in lines:
        if "RESTARTS" in line:
            keys = [word.lower() for word in line.split() if word.endswith("-LEADER")]
        words = line.split() if keys and _MENTION.search(line) else []
        values = list(takewhile(lambda word: word in ("true", "false"), reversed(words)))[::-1]
        # If a label's cell is empty, it is unclear which columns the other values belong to, so drop them all.
        pairs = zip(keys, values, strict=True) if len(keys) == len(values) else ()
        labels = ",".join(f"{key}={value}" for key, value in pairs)
        yield "   ".join([*words[: -len(values)], labels]).rstrip() if values else line


_INCOMPLETE_POD_ROW = "incomplete pod row {!r}: expected the columns NAME READY STATUS RESTARTS AGE IP NODE"
_ALL_PODS = f"paste the complete output of: {pods_command('kube-system')}"


def _match_pod_row(text: str, below: list[str], source: InputLocation) -> re.Match[str] | None:
    """Match a pod row, joining it with the lines ``below`` if it was wrapped. Return None if it is not a row."""
    unwrapped = _POD.fullmatch(text)
    if unwrapped is not None and unwrapped["nominated"] is not None:
        return unwrapped
    candidates = [text]
    for row in below:
        if not row.strip() or _MENTION.search(row) is not None:
            break
        candidates = [joined for start in candidates for joined in (start + row.rstrip(), f"{start} {row.strip()}")][:8]
        complete = [
            match
            for candidate in candidates
            if (match := _POD.fullmatch(candidate)) is not None and _has_valid_columns(match)
        ]
        if len({tuple(match.groups()) for match in complete}) > 1:
            todo = "widen the terminal, then rerun the command and paste its output"
            raise source.input_error(
                "this row was wrapped by the terminal and cannot be rejoined unambiguously", todo=todo
            )
        if complete:
            return complete[0]
        if len(candidates) >= 8:
            break
    return unwrapped


def _has_valid_columns(match: re.Match[str]) -> bool:
    """Return whether the columns after AGE are valid, which shows that a wrapped row was joined correctly."""
    if match["nominated"] is None or not (match["ip"] == "<none>" or is_ip(match["ip"])):
        return False
    nodes = (match["node"], match["nominated"])
    return all(node == "<none>" or is_object_name(node) for node in nodes) and match["gates"][0] in "<0123456789"


def _pod_row(match: re.Match[str], source: InputLocation, namespace: str) -> PodRow:
    address, node = (None if match[name] in (None, "<none>") else match[name] for name in ("ip", "node"))
    todo = f"paste the output of: {pods_command(namespace or 'kube-system')}"
    if address is not None and not is_ip(address):
        raise source.input_error(f"invalid IP address {address!r}", todo=todo)
    for kind, name in (("pod", match["name"]), ("node", node)):
        if name is not None and not is_object_name(name):
            raise source.input_error(
                f"invalid {kind} name {name!r}",
                why="only lowercase letters, digits, '-' and '.' are allowed",
                todo=todo,
            )
    status = match["status"]
    ready = status in ("Running", "Terminating") and match["ready"] == match["all"] != "0"
    restarts, age = int(match["restarts"]), parse_age(match["age"])
    since = (parse_age(match["ago"]) if match["ago"] else None) if restarts else age
    phase = "Unknown" if status == "Unknown" else "Failed" if status in _TERMINATED else "Running"
    shown = dict(item.split("=", 1) for item in (match["labels"] or "").split(",") if "=" in item)
    leader_labels = {key: shown[key] for key in LEADER_LABELS if shown.get(key) in ("true", "false")}
    pod = Pod(
        name=match["name"],
        app=CENTRAL,
        node=node,
        address=address,
        # STATUS may show a container's state instead of the pod's phase.
        phase="Pending" if status in _PENDING or status.startswith("Init:") else phase,
        ready=ready,
        ready_since=-since if ready and since is not None else None,
        restarts=restarts,
        terminating=status == "Terminating",
        template=match["name"].removeprefix("ovn-central-").rpartition("-")[0],
        labels={"app": CENTRAL, **leader_labels},
        reason="" if status in ("Running", "Terminating") else status,
        created=-age if age is not None else None,
    )
    return PodRow(source, namespace, pod, age, whole=match["ip"] is not None)


def parse_age(age: str) -> float | None:
    """Convert an age such as ``3d2h`` to seconds. Return None for values such as ``<unknown>``."""
    if re.fullmatch(r"(?:[0-9]{1,9}[ydhms])+", age, re.ASCII) is None:
        return None
    return float(sum(int(count) * _UNITS[unit] for count, unit in re.findall(r"([0-9]+)([ydhms])", age)))


# -- nodes -----------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class NodeRow:
    """One node from a listing.

    ``node.address`` is "" if the table has no address column. ``age`` is in seconds. ``addresses`` lists all internal
    addresses if the row comes from a Node object.
    """

    source: InputLocation
    node: Node
    labels_known: bool
    kubernetes: tuple[int, int]
    age: float | None
    addresses: tuple[str, ...] = ()


_NODE = re.compile(
    r"(?P<name>\S+)\s+(?P<status>(?:Ready|NotReady|Unknown)(?:,[A-Za-z]+)*)\s+(?P<roles>\S+)\s+(?P<age>(?:[0-9]+[a-z])+|<\w+>)"
    r"\s+v(?P<major>[0-9]{1,3})\.(?P<minor>[0-9]{1,3})(?:[.+-][\w.+-]*)?"
    r"(?:\s+(?P<ip>[0-9a-f.:]+|<none>)\s+(?P<external>[0-9a-f.:]+|<none>)\s.*\s\S+\s+[a-z][\w.-]*://\S+)?(?:\s+(?P<labels>\S+=\S*|<none>))?",
    re.ASCII,
)
_TRIMMED_NODE = re.compile(
    r"(?P<name>\S+)\s+(?P<status>(?:Ready|NotReady|Unknown)(?:,[A-Za-z]+)*)\s+(?P<roles>\S+)\s+(?P<age>[0-9]\S*|<\w+>)"
    r"\s+v(?P<major>[0-9]{1,3})\.(?P<minor>[0-9]{1,3})\S*\s+(?P<ip>[0-9a-f.:]+|<none>)"
    r"(?:\s.*?)??(?:\s+(?P<labels>\S+=\S*))?",
    re.ASCII,
)
"""Matches a row of a node table from which the user removed some or all of the columns after INTERNAL-IP."""
_NODE_START = re.compile(r"[\s>|*-]*(?:[0-9]+[.):|]\s*)?(?P<row>\S+\s+(?:Ready|NotReady|Unknown)\b.*)")
_HEADER = re.compile(r"\bNAME\s+STATUS\s+ROLES\s")
_RELEASE = re.compile(r"\sv[0-9]+\.[0-9]+\.[0-9]+\S*(?:\s|$)")


def node_rows(section: CommandSection) -> Iterator[NodeRow]:
    """Yield the nodes in ``section``. Raise :class:`harness.errors.BadInput` for an invalid row."""
    if "Ready" not in section.text and "ROLES" not in section.text:
        return
    lines = ["" if _is_prose(line) else line for line in section.text.split("\n")]
    starts = [_NODE_START.match(line) if "Ready" in line or "Unknown" in line else None for line in lines]
    width = _Width.from_lines(lines)
    if not width.header and not any(match is not None and _RELEASE.search(match["row"]) for match in starts):
        first = next((n for n, match in enumerate(starts) if match is not None), None)
        if (
            first is not None
            and width.columns < MIN_TERMINAL_WIDTH
            and re.search(r"\bv[0-9]+\.[0-9]+\.[0-9]+", section.text)
        ):
            raise section.source(section.line + first).input_error(_TOO_NARROW, todo=_ALL_NODES)
        return
    position = 0
    while position < len(lines):
        start, source = starts[position], section.source(section.line + position)
        if start is not None:
            below = list(takewhile(lambda n: starts[n] is None and lines[n].strip(), range(position + 1, len(lines))))
            rows = [lines[n].rstrip() for n in below[:MAX_WRAPPED_ROWS]]
            if rows and width.columns < MIN_TERMINAL_WIDTH:
                raise source.input_error(_TOO_NARROW, todo=_ALL_NODES)
            row = start["row"].rstrip(" `")
            candidates, taken = _unwrap_node_row(row, width.columns - len(lines[position]), rows, width)
            yield _node_row(candidates, source, may_be_trimmed=not rows and "CONTAINER-RUNTIME" not in width.header)
            position += taken
        elif _RELEASE.search(lines[position]) is not None and width.header:
            raise source.input_error(_INVALID_NODE_ROW.format(lines[position].strip()[:120]), todo=_ALL_NODES)
        position += 1


_TABLE_TEXT = re.compile(r"\S  +\S|\t|\S=|\w://|(?:Ready|Unknown)\S* \S+ [0-9<]")
"""Text that only occurs in a row of a table, even if the row was wrapped or its spaces were collapsed."""


def _is_prose(line: str) -> bool:
    """Return whether ``line`` is a sentence next to a node table, and not a part of a row or header."""
    if _TABLE_TEXT.search(line) is not None:
        return False
    words = re.findall(r"(?<!\S)[A-Za-z][a-z']*[,.:!?]?(?!\S)", line)
    is_sentence = len(words) >= (4 if _NODE_START.match(line) else 2) and any(word.islower() for word in words)
    return is_sentence or not line.isascii() or (bool(words) and line.rstrip().endswith(("?", "!", ".")))


@dataclass(frozen=True, slots=True)
class _Width:
    """The layout of a pasted node table, which is needed to rejoin rows that a terminal wrapped.

    ``columns`` is the length of the longest line, which is taken as the terminal's width. ``is_wrapped`` is whether
    several lines have that length. ``header`` is the table's header, which shows the columns that a complete row has.
    """

    columns: int
    is_wrapped: bool
    header: str

    @classmethod
    def from_lines(cls, lines: list[str]) -> _Width:
        columns = max(map(len, lines))
        at = next((n for n, line in enumerate(lines) if "ROLES" in line and _HEADER.search(line)), None)
        header = "" if at is None else "".join(lines[at : at + 6])
        return cls(columns, sum(len(line) == columns for line in lines) > 1, header)

    def is_complete(self, row: str) -> bool:
        match = _NODE.fullmatch(row)
        if match is None or ("INTERNAL-IP" in self.header and match["ip"] is None):
            return False
        return match["labels"] is not None or "LABELS" not in self.header


_TOO_NARROW = "this row was wrapped by a terminal that is too narrow"
_INVALID_NODE_ROW = "invalid node row {!r}: expected the columns NAME STATUS ROLES AGE VERSION INTERNAL-IP"
_ALL_NODES = f"widen the terminal, then paste the complete output of: {NODES_COMMAND}"


def _unwrap_node_row(row: str, missing: int, rows: list[str], width: _Width) -> tuple[list[str], int]:
    """Rejoin a node table's ``row`` with the following lines, ``rows``, onto which a terminal may have wrapped it.

    Return the possible joined texts, and the number of following lines that were used. A terminal wraps only at its
    full width. If ``row`` is ``missing`` characters shorter than that, it lost as many trailing spaces when it was
    copied.
    """
    candidates, best = [row], ([row], 0)
    for taken, text in enumerate(rows, 1):
        complete = any(map(width.is_complete, candidates))
        if complete:
            best = candidates, taken - 1
            if missing or not width.is_wrapped:
                return best
        gaps = (" " * missing,) if missing else ("", " ")
        candidates = [candidate + gap + text for candidate in candidates for gap in gaps][:64]
        missing = width.columns - len(text)
    return (candidates, len(rows)) if any(map(width.is_complete, candidates)) else best


def _node_row(rows: list[str], source: InputLocation, *, may_be_trimmed: bool) -> NodeRow:
    """Parse one row of a node table. ``rows`` holds the possible texts of that row after rejoining wrapped lines.

    Raise :class:`BadInput` if none of them is valid, or if two valid ones describe the node differently.
    """
    matches = [row for row in map(_NODE.fullmatch, rows) if row is not None]
    if not matches and may_be_trimmed and (trimmed := _TRIMMED_NODE.fullmatch(rows[0])) is not None:
        matches = [trimmed]
    if not matches:
        raise source.input_error(_INVALID_NODE_ROW.format(rows[0][:120]), todo=_ALL_NODES)
    read: list[NodeRow] = []
    problem = ""
    for row in matches:
        labels = dict(item.split("=", 1) for item in (row["labels"] or "").split(",") if "=" in item)
        wrong = next((f"{key}={value}" for key, value in labels.items() if not is_label(key, value)), None)
        last = row["labels"].rpartition("kubernetes.io/hostname=")[2] if labels else ""
        if last and row["name"] != last and row["name"].startswith(last):
            wrong = f"kubernetes.io/hostname={last}"
        address = row["ip"] if row["ip"] not in (None, "<none>") else ""
        if wrong is not None:
            problem = f"invalid label {wrong!r}"
        elif not is_object_name(row["name"]):
            problem = f"invalid node name {row['name']!r}"
        elif address and not is_ip(address):
            problem = f"invalid IP address {address!r}"
        else:
            states = row["status"].split(",")
            node = Node(row["name"], address, labels, states[0] == "Ready", "SchedulingDisabled" in states)
            release = int(row["major"]), int(row["minor"])
            read.append(NodeRow(source, node, row["labels"] is not None, release, parse_age(row["age"])))
    if not read:
        raise source.input_error(problem, why="the row was probably wrapped or edited", todo=_ALL_NODES)
    if any(other != read[0] for other in read):
        raise source.input_error(
            "this row was wrapped by the terminal and cannot be rejoined unambiguously", todo=_ALL_NODES
        )
    return read[0]


_DESCRIBED = re.compile(r"^Name: +(?P<name>\S+)\n(?P<rest>(?:(?!Name: ).*\n?)*)", re.MULTILINE)


def described_nodes(section: CommandSection) -> Iterator[NodeRow]:
    """Yield the nodes in the output of ``kubectl describe node``."""
    for match in _DESCRIBED.finditer(section.text) if "\nConditions:" in section.text else ():
        fields = dict(re.findall(r"^ *(Ready|InternalIP:|Unschedulable:|Kubelet Version:) +(\S+)", match["rest"], re.M))
        if (
            "Ready" in fields
            and is_object_name(match["name"])
            and "InternalIP:" in fields
            and is_ip(fields["InternalIP:"])
        ):
            is_cordoned = fields.get("Unschedulable:") == "true"
            node = Node(match["name"], fields["InternalIP:"], {}, fields["Ready"] == "True", is_cordoned)
            release = re.match(r"v(\d+)\.(\d+)", fields.get("Kubelet Version:", ""))
            numbers = (int(release[1]), int(release[2])) if release is not None else UNKNOWN_VERSIONS.kubernetes
            source = section.source(section.line + section.text.count("\n", 0, match.start()))
            yield NodeRow(source, node, False, numbers, None)


# -- workloads -------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class WorkloadRow:
    """The desired and actual pod counts from a row of ``kubectl get deployment`` or ``daemonset``."""

    source: InputLocation
    kind: str
    name: str
    replicas: int
    updated: int
    ready: int
    available: int


_DEPLOYMENT = re.compile(
    r"(?:^|[\s/])(?P<name>ovn-central|kube-ovn-controller)\s+(?P<ready>[0-9]+)/(?P<replicas>[0-9]+)\s+"
    r"(?P<updated>[0-9]+)\s+(?P<available>[0-9]+)\s+(?:[0-9]+[a-z])+(?:\s|$)"
)
_DAEMONSET = re.compile(
    r"(?:^|[\s/])(?P<name>ovs-ovn)\s+(?P<replicas>[0-9]+)\s+[0-9]+\s+(?P<ready>[0-9]+)\s+(?P<updated>[0-9]+)\s+"
    r"(?P<available>[0-9]+)\s+\S+\s+(?:[0-9]+[a-z])+(?:\s|$)"
)


def workload_rows(section: CommandSection) -> Iterator[WorkloadRow]:
    """Yield the rows for Kube-OVN's Deployments and DaemonSet in ``section``."""
    for kind, pattern, names in (
        ("Deployment", _DEPLOYMENT, ("ovn-central ", "kube-ovn-controller ")),
        ("DaemonSet", _DAEMONSET, ("ovs-ovn ",)),
    ):
        if not any(name in section.text for name in names):
            continue
        for number, line in section.lines():
            if any(name in line for name in names) and (match := pattern.search(line)) is not None:
                counts = {key: int(match[key]) for key in ("replicas", "updated", "ready", "available")}
                yield WorkloadRow(section.source(number), kind, match["name"], **counts)


def mark_replaced_pods(rows: list[PodRow]) -> list[PodRow]:
    """Mark pods with the status ``Error`` or ``Completed`` as finished if a live pod runs on the same node.

    The live pod shows that they were replaced. Without a replacement, such a pod may still restart.
    """
    live = {row.pod.node for row in rows if row.pod.node and row.pod.active and not row.pod.reason}
    return [
        replace(row, pod=replace(row.pod, phase="Succeeded" if row.pod.reason == "Completed" else "Failed"))
        if row.pod.reason in ("Error", "Completed") and row.pod.node in live
        else row
        for row in rows
    ]
