"""The states in which the start script and the probe run, and their selection."""

import random
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from typing import Self

from fake_kube.script_requests import DATABASE_NAMES

SEED = 1
CANDIDATES = 3000


class File(StrEnum):
    """The file at a database's path. Each clustered file belongs to the cluster of the members in :class:`Node`."""

    MISSING = "missing"
    GARBAGE = "garbage"
    STANDALONE = "standalone"
    INTACT = "intact"
    KICKED = "kicked"
    JOINING_YOUNG = "joining-young"
    JOINING_OLD = "joining-old"
    TRUNCATED = "truncated"
    ZERO_TAIL = "zero-tail"
    LATE_GAP = "late-gap"
    """A log that lacks an entry near its end. ``fix-cluster`` keeps the entries before the gap."""
    EARLY_GAP = "early-gap"
    """A log that lacks an entry before the one that added the server. ``fix-cluster`` fails."""


DAMAGED_FILES = (File.TRUNCATED, File.ZERO_TAIL, File.LATE_GAP, File.EARLY_GAP)
JOINING_AGES = {File.JOINING_YOUNG: 60, File.JOINING_OLD: 125}
"""The age in seconds of each file that has not joined. The scripts' limit is 120 s."""


class Header(StrEnum):
    """The header file (``.hdr``) next to a database."""

    NONE = "none"
    GOOD = "good"
    FOREIGN = "foreign"
    NO_CLUSTER_ID = "no-cid"
    EMPTY = "empty"


class Node(StrEnum):
    """An address that NODE_IPS can list, named after the servers that run there."""

    SELF = "self"
    NB_LEADER = "nb-leader"
    SB_LEADER = "sb-leader"
    FOLLOWER = "follower"
    FOREIGN = "foreign"
    """The leader of both databases of another cluster."""
    JOINING = "joining"
    """A node whose servers respond, but do not know a cluster ID yet."""
    DOWN_1 = "down-1"
    DOWN_2 = "down-2"
    DOWN_3 = "down-3"

    @property
    def address(self) -> str:
        """The node's IP address, which exists only in the test's own network namespace."""
        return f"192.0.2.{list(Node).index(self) + 1}"


MEMBERS = (Node.NB_LEADER, Node.SB_LEADER, Node.FOLLOWER)
LEADERS = {"nb": Node.NB_LEADER, "sb": Node.SB_LEADER}
NODES_BY_ADDRESS = {node.address: node for node in Node}


class Server(StrEnum):
    """The state of a local server that the probe queries."""

    LEADER = "leader"
    FOLLOWER = "follower"
    CANDIDATE = "candidate"
    JOINING = "joining"
    STANDALONE = "standalone"
    KICKED = "kicked"
    STOPPED = "stopped"


STATUS_LINES = {
    Server.LEADER: ("cluster member", "leader"),
    Server.FOLLOWER: ("cluster member", "follower"),
    Server.CANDIDATE: ("disconnected from the cluster (election timeout)", "candidate"),
    Server.JOINING: ("joining cluster", "follower"),
}
"""The ``Status:`` and ``Role:`` of ``cluster/status``, which fails for the other servers."""


@dataclass(frozen=True, slots=True)
class StartState:
    """The input of one run of the start script. ``files`` and ``headers`` have the values for nb and sb."""

    files: tuple[File, ...]
    headers: tuple[Header, ...]
    nodes: tuple[Node, ...]
    has_spaces: bool = False
    sets_compatibility: bool = False

    @property
    def environment(self) -> dict[str, str]:
        separator = ", " if self.has_spaces else ","
        return {
            "NODE_IPS": separator.join(node.address for node in self.nodes),
            "POD_IP": Node.SELF.address,
            "OVN_VERSION_COMPATIBILITY": "25.03" if self.sets_compatibility else "",
        }

    def __str__(self) -> str:
        text = f"files={','.join(self.files)} headers={','.join(self.headers)} nodes={','.join(self.nodes)}"
        return _append_flags(text, spaces=self.has_spaces, compatibility=self.sets_compatibility)

    @classmethod
    def parse(cls, text: str) -> Self:
        fields = _parse_fields(text)
        return cls(
            tuple(map(File, fields["files"])),
            tuple(map(Header, fields["headers"])),
            tuple(map(Node, fields["nodes"])),
            has_spaces="spaces" in fields,
            sets_compatibility="compatibility" in fields,
        )


@dataclass(frozen=True, slots=True)
class ProbeState:
    """The input of one run of the probe. A server's open file can differ from the file that is now at its path."""

    servers: tuple[Server, ...]
    files: tuple[File, ...]
    has_node_ips: bool = True
    has_northd: bool = True

    def __str__(self) -> str:
        text = f"servers={','.join(self.servers)} files={','.join(self.files)}"
        return _append_flags(text, node_ips=self.has_node_ips, northd=self.has_northd)

    @classmethod
    def parse(cls, text: str) -> Self:
        fields = _parse_fields(text)
        return cls(
            tuple(map(Server, fields["servers"])),
            tuple(map(File, fields["files"])),
            has_node_ips="node_ips" in fields,
            has_northd="northd" in fields,
        )


def _append_flags(text: str, **flags: bool) -> str:
    return " ".join([text, *(name for name, is_set in flags.items() if is_set)])


def _parse_fields(text: str) -> dict[str, list[str]]:
    pairs = (word.partition("=") for word in text.split())
    return {name: values.split(",") if values else [] for name, _, values in pairs}


_EARLY_EXIT_STATE = StartState(
    (File.GARBAGE, File.MISSING), (Header.NONE, Header.NONE), (Node.SELF, Node.NB_LEADER, Node.SB_LEADER)
)
"""A state in which the file of sb shows whether the script has rejected the file of nb, or its server has."""


def list_start_states() -> list[StartState]:
    """Return a small set of random states that together have every combination of :func:`list_combinations`."""
    generator = random.Random(SEED)
    candidates = [_generate_start_state(generator) for _ in range(CANDIDATES)]
    uncovered = {state: set(list_combinations(state)) for state in candidates}
    states = []
    while True:
        best = max(uncovered, key=lambda state: len(uncovered[state]))
        covered = uncovered.pop(best)
        if not covered:
            return [*states, _EARLY_EXIT_STATE]
        states.append(best)
        for combinations in uncovered.values():
            combinations.difference_update(covered)


def _generate_start_state(generator: random.Random) -> StartState:
    length = generator.choice((0, 1, 2, 3, 3, 3, 4, 4))
    others = [node for node in Node if node is not Node.SELF]
    # Random peers would rarely be a quorum.
    nodes = generator.sample(generator.choice((others, others, list(MEMBERS))), min(length, len(MEMBERS)))
    if length > len(MEMBERS):
        nodes.append(generator.choice([node for node in others if node not in nodes]))
    if nodes and generator.random() < 0.9:
        nodes[generator.randrange(length)] = Node.SELF
    files = generator.choices([*File, File.MISSING, File.MISSING, File.EARLY_GAP], k=2)
    headers = generator.choices([*Header, Header.NONE, Header.GOOD], k=2)
    if length < 2 and generator.random() < 0.5:
        files[1], headers = generator.choice((files[0], files[0], File.INTACT)), [Header.NONE, Header.NONE]
    return StartState(
        tuple(files),
        tuple(headers),
        tuple(nodes),
        has_spaces=length > 1 and generator.random() < 0.05,
        sets_compatibility=generator.random() < 0.15,
    )


def list_combinations(state: StartState) -> Iterator[tuple[object, ...]]:
    """Yield the combinations of inputs that ``state`` tests.

    An input counts only if no other input can end the script first. These rules do not use the model, so that a rule
    that the model lacks is still tested.
    """
    place = _describe_place(state)
    responses = _describe_responses(state)
    is_new = state.files == (File.MISSING,) * 2 and state.headers == (Header.NONE,) * 2
    is_usable = all(map(_is_usable, state.files, state.headers, strict=True))
    if state.has_spaces:
        if is_usable and place == "other":
            yield ("spaces",)
        return
    if is_usable:
        yield "length", len(state.nodes), place
    if len(state.nodes) < 2:
        if is_new:
            yield "new", len(state.nodes), place
        if state.headers == (Header.NONE,) * 2 and state.files[0] in (File.STANDALONE, File.INTACT, File.GARBAGE):
            if state.files[0] is state.files[1]:
                yield "both", state.files[0], len(state.nodes), place == "first"
            elif {*state.files} == {File.STANDALONE, File.INTACT} and place == "first":
                yield ("mixed",)
    if place == "not listed":
        return
    leaders = tuple(LEADERS[db] in state.nodes or Node.FOREIGN in state.nodes for db in DATABASE_NAMES)
    if is_usable and state.sets_compatibility:
        yield "compatibility", leaders[0]
    if is_usable and state.files[1] is File.MISSING and len(state.nodes) > 1:
        yield "leaders", leaders, place
    for file, header in zip(state.files, state.headers, strict=True):
        yield from _list_file_combinations(file, header, responses)
        if is_usable and file in (File.STANDALONE, File.INTACT, File.KICKED):
            yield "may bootstrap", file, place == "first" and not leaders[0]
        if file is File.EARLY_GAP and header is Header.GOOD and responses in ("some", "quorum"):
            yield "quorum", len(state.nodes), sum(node in MEMBERS for node in state.nodes)
        if not _is_usable(file, header):
            return


def _list_file_combinations(file: File, header: Header, responses: str) -> Iterator[tuple[object, ...]]:
    if file in (File.MISSING, File.EARLY_GAP) and header is Header.GOOD:
        yield "responses", file, responses
    if file is File.MISSING and header is Header.NO_CLUSTER_ID and responses == "none":
        yield "responses", file, header
    if file in (File.MISSING, File.EARLY_GAP):
        if responses == "quorum":
            yield "header", file, header
    elif responses in ("some", "quorum") and header in (Header.NONE, Header.GOOD):
        yield "header", file, header
    if file in (File.TRUNCATED, File.ZERO_TAIL) and header is Header.GOOD and responses in ("none", "quorum"):
        yield "responses", file, responses


def _is_usable(file: File, header: Header) -> bool:
    """Return whether the script has nothing to recover for this database."""
    if file is File.MISSING:
        return header is Header.NONE
    return file is not File.GARBAGE and file not in DAMAGED_FILES


def _describe_place(state: StartState) -> str:
    if Node.SELF not in state.nodes:
        return "not listed"
    return "first" if state.nodes[0] is Node.SELF else "other"


def _describe_responses(state: StartState) -> str:
    members = sum(node in MEMBERS for node in state.nodes)
    if len(state.nodes) < 2:
        return "no peers"
    if Node.FOREIGN in state.nodes:
        return "conflicting" if members else "foreign"
    if members > len(state.nodes) // 2:
        return "quorum"
    return "some" if members else "none"


def list_probe_states() -> list[ProbeState]:
    """Return states that differ from a healthy member in one respect, because any failure hides all other inputs."""
    members, intact = (Server.LEADER, Server.FOLLOWER), (File.INTACT, File.INTACT)
    states = [ProbeState(members, intact), ProbeState(members, intact, has_northd=False)]
    for server in Server:
        if server not in members:
            states += [ProbeState((server, Server.LEADER), intact), ProbeState((Server.FOLLOWER, server), intact)]
    files = [file for file in File if file not in (File.INTACT, File.JOINING_OLD)]
    for index, file in enumerate(files):
        states.append(ProbeState(members, (file, File.INTACT) if index % 2 else (File.INTACT, file)))
    for has_node_ips in (True, False):
        states.append(ProbeState((Server.STANDALONE,) * 2, (File.STANDALONE,) * 2, has_node_ips=has_node_ips))
        states.append(ProbeState((Server.JOINING,) * 2, (File.JOINING_YOUNG,) * 2, has_node_ips=has_node_ips))
    states.append(ProbeState(members, (File.TRUNCATED, File.INTACT), has_node_ips=False))
    states.append(ProbeState((Server.KICKED, Server.LEADER), (File.KICKED, File.INTACT), has_node_ips=False))
    return states
