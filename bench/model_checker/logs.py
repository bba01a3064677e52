"""Represent Raft logs as small integers. Each distinct log is stored once, as its predecessor plus one entry.

Entry 0 is the cluster's initial snapshot, with term 0 and the first configuration. Configurations are bit masks of
servers. Logs are numbered in order of first use, so a search produces the same numbers in every process.
"""

from itertools import permutations

NO_OP, WRITE, CHANGE = range(3)
"""The kinds of entries: a new leader's no-op, a client write, or a configuration."""


class LogStore:
    """A table of all distinct Raft logs created so far. Each log is identified by a number.

    The table's columns are list attributes, such as ``terms`` and ``writes``, with one item per log. For example,
    ``terms[n]`` holds the term of each entry of log ``n``, and ``writes[n]`` is the number of client writes in it.
    """

    def __init__(self, servers: int) -> None:
        self.servers = servers
        self.path: list[tuple[int, ...]] = []
        """For each log, the numbers of its prefixes in order of length, from the snapshot alone to the whole log."""
        self.terms: list[tuple[int, ...]] = []
        self.configurations: list[tuple[int, ...]] = []
        """For each log, the configuration in effect after each of its entries."""
        self.last_change: list[int] = []
        """For each log, the index of its last configuration entry, or 0 if only the snapshot has a configuration."""
        self.changes: list[int] = []
        self.writes: list[int] = []
        self.signatures: list[tuple[int, ...]] = []
        """For each log and server, a number that summarizes the log without naming any other server.

        It covers each entry's term, kind and configuration size, and whether this server is in that configuration.
        Symmetry reduction sorts the servers by these numbers.
        """
        self._entry: list[tuple[int, int, int]] = []
        self._numbers: dict[tuple[int, int, int, int], int] = {}
        self._signature_ids: dict[tuple[object, ...], int] = {}

    def root(self, members: int) -> int:
        """Return the initial log of a cluster with the configuration ``members``."""
        return self.append(-1, 0, CHANGE, members)

    def append(self, log: int, term: int, kind: int, members: int = 0) -> int:
        """Return ``log`` extended by one entry. For a :data:`CHANGE`, ``members`` is the new configuration."""
        key = log, term, kind, members
        if key in self._numbers:
            return self._numbers[key]
        self._numbers[key] = len(self.path)
        parent, first = log, log < 0
        number, changed = len(self.path), kind == CHANGE
        in_effect = members if changed else self.configurations[parent][-1]
        self._entry.append((term, kind, members))
        self.path.append((number,) if first else (*self.path[parent], number))
        self.terms.append((term,) if first else (*self.terms[parent], term))
        self.configurations.append((in_effect,) if first else (*self.configurations[parent], in_effect))
        self.last_change.append(len(self.path[-1]) - 1 if changed else self.last_change[parent])
        self.changes.append(0 if first else self.changes[parent] + changed)
        self.writes.append(0 if first else self.writes[parent] + (kind == WRITE))
        signatures = []
        for server in range(self.servers):
            before = -1 if first else self.signatures[parent][server]
            signature = before, term, kind, members.bit_count(), members >> server & 1
            signatures.append(self._signature_ids.setdefault(signature, len(self._signature_ids)))
        self.signatures.append(tuple(signatures))
        return number

    def common_prefix_length(self, a: int, b: int) -> int:
        """Return the length of the common prefix of two logs, including the snapshot."""
        if a == b:
            return len(self.path[a])
        first, second = self.path[a], self.path[b]
        length = min(len(first), len(second))
        while length and first[length - 1] != second[length - 1]:
            length -= 1
        return length

    def entry(self, log: int) -> tuple[int, int, int]:
        """Return the term, kind and members of the log's last entry."""
        return self._entry[log]


class ServerRenaming:
    """A permutation of server names. ``order[i]`` is the server whose new name is ``i``."""

    def __init__(self, logs: LogStore, order: tuple[int, ...]) -> None:
        self.order = order
        new = {server: position for position, server in enumerate(order)}
        self.server = (*(new[server] for server in range(len(order))), -1)
        """The new name of each server. The value -1, which means no server, maps to itself."""
        self.mask = [
            sum(1 << new[server] for server in range(len(order)) if mask >> server & 1)
            for mask in range(1 << len(order))
        ]
        self._logs = logs
        self._renamed: dict[int, int] = {}

    def log(self, number: int) -> int:
        renamed = self._renamed.get(number)
        if renamed is None:
            term, kind, members = self._logs.entry(number)
            path = self._logs.path[number]
            before = self.log(path[-2]) if len(path) > 1 else -1
            renamed = self._renamed[number] = self._logs.append(before, term, kind, self.mask[members])
        return renamed


def all_renamings(logs: LogStore) -> dict[tuple[int, ...], ServerRenaming]:
    """Return every permutation of the servers, keyed by its ``order``."""
    return {order: ServerRenaming(logs, order) for order in permutations(range(logs.servers))}
