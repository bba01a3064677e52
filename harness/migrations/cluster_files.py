"""Supply the end marker that the cluster files of ovnswap 0.5 and earlier lack."""

from __future__ import annotations

import re
from collections.abc import Sequence

_EXEC = re.compile(r"kubectl -n \S+ exec (?P<pod>\S+) -c \S+ -- (?P<command>.*)")
_POD = re.compile(r'\},"name":"(?P<name>[^"]*)","namespace".*"nodeName":"(?P<node>[^"]*)"')


def is_unmarked_collection_truncated(outputs: Sequence[tuple[str, str]]) -> bool:
    """Check whether a collection without an end marker stops before the queries of its last pod are complete.

    ``outputs`` has each command with its output. Every release lists the pods, and then queries the running ovn-central
    pods in the order of their nodes. A gap before the last pod is an edit, not an interruption.
    """
    commands = [command for command, _ in outputs]
    queries = [match for command in commands if (match := _EXEC.fullmatch(command))]
    listing = next((output for command, output in outputs if " pod -l 'app in (" in command), None)
    if listing is None:
        return "kubectl version -o json" in commands and not queries
    running = [
        (pod["node"], pod["name"])
        for line in listing.split("\n")
        if '"app":"ovn-central"' in line and '"phase":"Running"' in line and (pod := _POD.search(line))
    ]
    if not running:
        return False
    # ovnswap 0.1 did not check the files.
    has_file_checks = any("check-cluster" in query["command"] for query in queries)
    final = "check-cluster /etc/ovn/ovnsb_db.db" if has_file_checks else "ovsdb-server --version"
    _, last_pod = max(running)
    # The script prints the command "sh" if the pod did not respond, and then skips the pod.
    return not any(
        query["pod"] == last_pod and (query["command"] == "sh" or query["command"].endswith(final)) for query in queries
    )
