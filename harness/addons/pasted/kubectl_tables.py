"""Reads the tables of ``kubectl get``: ovn-central's pods, the nodes, and the workloads of Kube-OVN.

A row is recognised by its shape, with or without a header, a namespace column, and what people put in front of it. If a
terminal has wrapped it, the following lines are joined to it, provided that only one way gives a whole row.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import takewhile

from harness.addons.pasted.transcript import Section, Source
from harness.cluster import CENTRAL, Node, Pod, Versions
from harness.cluster.addresses import is_ip
from harness.cluster.object_names import is_label, is_namespace, is_object_name

NODES = "kubectl get node -o wide --show-labels"
FURTHEST = 40
"""Most rows of a terminal that one line may fill: a node with many labels on a narrow terminal."""
NARROWEST = 60
"""Fewest columns of a terminal whose wrapped table of nodes can still be joined."""


def pods_command(namespace: str) -> str:
    """The command that lists ovn-central's pods."""
    return f"kubectl -n {namespace} get pod -o wide | grep central"


# -- pods ------------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class PodRow:
    """One pod of ovn-central. ``namespace`` is "" without such a column; ``age`` is in seconds, None if unknown;
    ``whole`` is False for a table without the columns IP and NODE. ``since_1970``: the pod's times count from 1970, not
    from the listing."""

    source: Source
    namespace: str
    pod: Pod
    age: float | None
    whole: bool = True
    since_1970: bool = False


_MENTION = re.compile(r"(?<![\w.:-])ovn-central-[^\s/|]+")
_POD = re.compile(
    r"(?P<name>ovn-central-\S+)\s+(?P<ready>[0-9]{1,4})/(?P<all>[0-9]{1,4})\s+(?P<status>[A-Za-z][\w:/.-]*)\s+"
    r"(?P<restarts>[0-9]{1,9})(?:\s+\((?P<ago>[^)]*?)(?: ago)?\))?\s+(?P<age>(?:[0-9]+[a-z])+|<\w+>)"
    r"(?:\s+(?P<ip>\S+)\s+(?P<node>\S+)(?:\s+(?P<nominated>\S+)\s+(?P<gates>\S+))?)?(?:\s+\S+=\S*)?",
    re.ASCII,
)
_READY = re.compile(r"\s+[0-9]{1,4}/")
_READY_BELOW = re.compile(r"\s*[0-9]{0,4}/[0-9]")
_CUT_OFF = re.compile(r"\s*(?:[0-9]{1,4})?\s*")
_UNITS = {"y": 365 * 86400, "d": 86400, "h": 3600, "m": 60, "s": 1}
_PENDING = ("Pending", "ContainerCreating", "PodInitializing", "SchedulingGated")
_GONE = (
    *("Failed", "Evicted", "UnexpectedAdmissionError", "NodeAffinity", "OutOfcpu", "OutOfmemory", "OutOfpods"),
    *("Shutdown", "NodeShutdown", "Terminated", "ContainerStatusUnknown", "Preempting", "NodeLost"),
)
"""STATUS of pods that have ended for good. ``Error`` and ``Completed`` are not listed, because such a pod may restart:
:func:`settled` decides."""


def pod_rows(section: Section) -> Iterator[PodRow]:
    """ovn-central's pods in ``section``.

    Raises :class:`harness.errors.BadInput` for a row that can't be read.
    """
    if "ovn-central-" not in section.text:
        return
    lines = section.text.split("\n")
    # With columns after NODE in the header, a row that ends with its node is cut off.
    wide = any("NOMINATED NODE" in line and "RESTARTS" in line for line in lines)
    names, named = set(), []
    for position, line in enumerate(lines):
        if "ovn-central-" not in line or (mention := _MENTION.search(line)) is None:
            continue
        source = section.source(section.line + position)
        text = line[mention.start() :].rstrip(" `")
        listed = _READY.match(line, mention.end()) is not None
        if not listed and _CUT_OFF.fullmatch(line, mention.end()) is None:
            continue  # it is spoken of, and not listed
        found = _whole_pod(text, lines[position + 1 : position + 1 + FURTHEST], source)
        below = lines[position + 1] if position + 1 < len(lines) else ""
        if found is None and not listed and _READY_BELOW.match(below) is None:
            named.append((mention[0], source))
            continue
        if found is None or (wide and found["nominated"] is None):
            raise source.refused(_SHORT.format(line.strip()), todo=_ALL_PODS)
        names.add(found["name"])
        before = "".join(line[: mention.start()].split()[-1:])  # the namespace, or something else
        yield _pod_row(found, source, before if is_namespace(before) and not before.isdigit() else "")
    for pod, source in named if names else ():  # `-o name` prints names alone
        if pod not in names:
            raise source.refused(_SHORT.format(pod), todo=_ALL_PODS)


_SHORT = "{!r} is no line with NAME READY STATUS RESTARTS AGE IP NODE"
_ALL_PODS = f"paste what this prints, all of it: {pods_command('kube-system')}"


def _whole_pod(text: str, below: list[str], source: Source) -> re.Match[str] | None:
    """The row, joined with lines ``below`` if it is cut off; None if it is none."""
    alone = _POD.fullmatch(text)
    if alone is not None and alone["nominated"] is not None:
        return alone
    made = [text]
    for row in below:
        if not row.strip() or _MENTION.search(row) is not None:
            break
        made = [joined for start in made for joined in (start + row.rstrip(), f"{start} {row.strip()}")][:8]
        whole = [found for one in made if (found := _POD.fullmatch(one)) is not None and _fits(found)]
        if len({tuple(found.groups()) for found in whole}) > 1:
            todo = "make the terminal wider, and paste the listing again"
            raise source.refused("the line was wrapped, and it can't be told how", todo=todo)
        if whole:
            return whole[0]
        if len(made) >= 8:
            break
    return alone


def _fits(found: re.Match[str]) -> bool:
    """Whether the columns after AGE have valid values, so that a wrapped row was joined correctly."""
    if found["nominated"] is None or not (found["ip"] == "<none>" or is_ip(found["ip"])):
        return False
    nodes = (found["node"], found["nominated"])
    return all(node == "<none>" or is_object_name(node) for node in nodes) and found["gates"][0] in "<0123456789"


def _pod_row(found: re.Match[str], source: Source, namespace: str) -> PodRow:
    address, node = (None if found[name] in (None, "<none>") else found[name] for name in ("ip", "node"))
    todo = f"paste what this prints: {pods_command(namespace or 'kube-system')}"
    if address is not None and not is_ip(address):
        raise source.refused(f"{address!r} is no IP address", todo=todo)
    for kind, name in (("pod", found["name"]), ("node", node)):
        if name is not None and not is_object_name(name):
            raise source.refused(f"{name!r} is no {kind} name", why="lower-case letters, digits, - and .", todo=todo)
    status = found["status"]
    ready = status in ("Running", "Terminating") and found["ready"] == found["all"] != "0"
    restarts, age = int(found["restarts"]), seconds(found["age"])
    since = (seconds(found["ago"]) if found["ago"] else None) if restarts else age
    phase = "Unknown" if status == "Unknown" else "Failed" if status in _GONE else "Running"
    pod = Pod(
        name=found["name"],
        app=CENTRAL,
        node=node,
        address=address,
        phase="Pending" if status in _PENDING or status.startswith("Init:") else phase,  # STATUS may be a container's
        ready=ready,
        ready_since=-since if ready and since is not None else None,
        restarts=restarts,
        terminating=status == "Terminating",
        template=found["name"].removeprefix("ovn-central-").rpartition("-")[0],
        labels={"app": CENTRAL},
        reason="" if status in ("Running", "Terminating") else status,
        created=-age if age is not None else None,
    )
    return PodRow(source, namespace, pod, age, whole=found["ip"] is not None)


def seconds(age: str) -> float | None:
    """``3d2h`` in seconds; None for ``<unknown>`` and the like."""
    if re.fullmatch(r"(?:[0-9]{1,9}[ydhms])+", age, re.ASCII) is None:
        return None
    return float(sum(int(count) * _UNITS[unit] for count, unit in re.findall(r"([0-9]+)([ydhms])", age)))


# -- nodes -----------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class NodeRow:
    """One node. ``address`` is "" without such a column; ``age`` is in seconds; ``addresses`` are all that its object
    has."""

    source: Source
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
"""A row from which columns after INTERNAL-IP were removed."""
_NODE_START = re.compile(r"[\s>|*-]*(?:[0-9]+[.):|]\s*)?(?P<row>\S+\s+(?:Ready|NotReady|Unknown)\b.*)")
_HEADER = re.compile(r"\bNAME\s+STATUS\s+ROLES\s")
_RELEASE = re.compile(r"\sv[0-9]+\.[0-9]+\.[0-9]+\S*(?:\s|$)")


def node_rows(section: Section) -> Iterator[NodeRow]:
    """The nodes in ``section``.

    Raises :class:`harness.errors.BadInput` for a row that can't be read.
    """
    if "Ready" not in section.text and "ROLES" not in section.text:
        return
    lines = section.text.split("\n")
    starts = [_NODE_START.match(line) if "Ready" in line or "Unknown" in line else None for line in lines]
    width = _Width.of(lines)
    if not width.header and not any(found is not None and _RELEASE.search(found["row"]) for found in starts):
        first = next((n for n, found in enumerate(starts) if found is not None), None)
        if first is not None and width.columns < NARROWEST and re.search(r"\bv[0-9]+\.[0-9]+\.[0-9]+", section.text):
            raise section.source(section.line + first).refused(_TOO_NARROW, todo=_ALL_NODES)
        return
    position = 0
    while position < len(lines):
        start, source = starts[position], section.source(section.line + position)
        if start is not None:
            below = list(takewhile(lambda n: starts[n] is None and lines[n].strip(), range(position + 1, len(lines))))
            rows = [lines[n].rstrip() for n in below[:FURTHEST]]
            if rows and width.columns < NARROWEST:
                raise source.refused(_TOO_NARROW, todo=_ALL_NODES)
            row = start["row"].rstrip(" `")
            made, taken = _whole_node(row, width.columns - len(lines[position]), rows, width)
            yield _node_row(made, source, may_be_trimmed=not rows and "CONTAINER-RUNTIME" not in width.header)
            position += taken
        elif _RELEASE.search(lines[position]) is not None and width.header:
            raise source.refused(_DAMAGED.format(lines[position].strip()[:120]), todo=_ALL_NODES)
        position += 1


@dataclass(frozen=True, slots=True)
class _Width:
    """Width of the terminal that may have wrapped a table of nodes, and the columns that the header promises."""

    columns: int
    is_wrapped: bool
    header: str

    @classmethod
    def of(cls, lines: list[str]) -> _Width:
        columns = max(map(len, lines))
        at = next((n for n, line in enumerate(lines) if "ROLES" in line and _HEADER.search(line)), None)
        header = "" if at is None else "".join(lines[at : at + 6])
        return cls(columns, sum(len(line) == columns for line in lines) > 1, header)

    def is_complete(self, row: str) -> bool:
        found = _NODE.fullmatch(row)
        if found is None or ("INTERNAL-IP" in self.header and found["ip"] is None):
            return False
        return found["labels"] is not None or "LABELS" not in self.header


_TOO_NARROW = "the line was wrapped on a terminal that is too narrow"
_DAMAGED = "{!r} is no line with NAME STATUS ROLES AGE VERSION INTERNAL-IP"
_ALL_NODES = f"make the terminal wide enough, and paste what this prints, all of it: {NODES}"


def _whole_node(row: str, missing: int, rows: list[str], width: _Width) -> tuple[list[str], int]:
    """(possible forms of the row before a terminal wrapped it, how many of the ``rows`` below belong to it).

    A terminal only wraps at its full width; ``missing`` is the number of blanks that the line's end may have lost.
    """
    made, best = [row], ([row], 0)
    for taken, text in enumerate(rows, 1):
        complete = any(map(width.is_complete, made))
        if complete:
            best = made, taken - 1
            if missing or not width.is_wrapped:
                return best
        gaps = (" " * missing,) if missing else ("", " ")
        made = [one + gap + text for one in made for gap in gaps][:64]
        missing = width.columns - len(text)
    return (made, len(rows)) if any(map(width.is_complete, made)) else best


def _node_row(rows: list[str], source: Source, *, may_be_trimmed: bool) -> NodeRow:
    """The node of ``rows``, the possible forms of one row. Raises BadInput if none is valid, or if several are and
    differ."""
    found = [row for row in map(_NODE.fullmatch, rows) if row is not None]
    if not found and may_be_trimmed and (trimmed := _TRIMMED_NODE.fullmatch(rows[0])) is not None:
        found = [trimmed]
    if not found:
        raise source.refused(_DAMAGED.format(rows[0][:120]), todo=_ALL_NODES)
    read: list[NodeRow] = []
    problem = ""
    for row in found:
        labels = dict(item.split("=", 1) for item in (row["labels"] or "").split(",") if "=" in item)
        wrong = next((f"{key}={value}" for key, value in labels.items() if not is_label(key, value)), None)
        last = row["labels"].rpartition("kubernetes.io/hostname=")[2] if labels else ""
        if last and row["name"] != last and row["name"].startswith(last):
            wrong = f"kubernetes.io/hostname={last}"
        address = row["ip"] if row["ip"] not in (None, "<none>") else ""
        if wrong is not None:
            problem = f"{wrong!r} is no label"
        elif not is_object_name(row["name"]):
            problem = f"{row['name']!r} is no node name"
        elif address and not is_ip(address):
            problem = f"{address!r} is no IP address"
        else:
            states = row["status"].split(",")
            node = Node(row["name"], address, labels, states[0] == "Ready", "SchedulingDisabled" in states)
            release = int(row["major"]), int(row["minor"])
            read.append(NodeRow(source, node, row["labels"] is not None, release, seconds(row["age"])))
    if not read:
        raise source.refused(problem, why="the line was wrapped or damaged", todo=_ALL_NODES)
    if any(other != read[0] for other in read):
        raise source.refused("the line was wrapped, and it can't be told how", todo=_ALL_NODES)
    return read[0]


_DESCRIBED = re.compile(r"^Name: +(?P<name>\S+)\n(?P<rest>(?:(?!Name: ).*\n?)*)", re.MULTILINE)


def described_nodes(section: Section) -> Iterator[NodeRow]:
    """The nodes that ``kubectl describe node`` has printed."""
    for found in _DESCRIBED.finditer(section.text) if "\nConditions:" in section.text else ():
        told = dict(re.findall(r"^ *(Ready|InternalIP:|Unschedulable:|Kubelet Version:) +(\S+)", found["rest"], re.M))
        if "Ready" in told and is_object_name(found["name"]) and "InternalIP:" in told and is_ip(told["InternalIP:"]):
            closed = told.get("Unschedulable:") == "true"
            node = Node(found["name"], told["InternalIP:"], {}, told["Ready"] == "True", closed)
            release = re.match(r"v(\d+)\.(\d+)", told.get("Kubelet Version:", ""))
            numbers = (int(release[1]), int(release[2])) if release is not None else Versions().kubernetes
            source = section.source(section.line + section.text.count("\n", 0, found.start()))
            yield NodeRow(source, node, False, numbers, None)


# -- workloads -------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class WorkloadRow:
    """A row of ``kubectl get deployment`` or ``daemonset``: how many pods are wanted and exist."""

    source: Source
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


def workload_rows(section: Section) -> Iterator[WorkloadRow]:
    """The Deployments and the DaemonSet of Kube-OVN in ``section``."""
    for kind, pattern, words in (
        ("Deployment", _DEPLOYMENT, ("ovn-central ", "kube-ovn-controller ")),
        ("DaemonSet", _DAEMONSET, ("ovs-ovn ",)),
    ):
        if not any(word in section.text for word in words):
            continue
        for number, line in section.lines():
            if any(word in line for word in words) and (found := pattern.search(line)) is not None:
                counts = {key: int(found[key]) for key in ("replicas", "updated", "ready", "available")}
                yield WorkloadRow(section.source(number), kind, found["name"], **counts)


def settled(rows: list[PodRow]) -> list[PodRow]:
    """``rows`` with a final phase for pods with ``Error`` or ``Completed`` that have a live one beside them; alone,
    such a pod may start again."""
    live = {row.pod.node for row in rows if row.pod.node and row.pod.active and not row.pod.reason}
    return [
        replace(row, pod=replace(row.pod, phase="Succeeded" if row.pod.reason == "Completed" else "Failed"))
        if row.pod.reason in ("Error", "Completed") and row.pod.node in live
        else row
        for row in rows
    ]
