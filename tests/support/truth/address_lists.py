"""Decide whether a client's OVN_DB_IPS is acceptable by enumerating failures, without ovnswap's own rule."""

from itertools import combinations


def is_acceptable_list(kind: str, listed, members) -> bool:
    """Return whether a Deployment lists exactly ``members``, or a DaemonSet always finds one that is running."""
    listed, members = set(listed), set(members)
    if kind != "DaemonSet" or listed == members:
        return listed == members
    sizes = (len(members) // 2 + 1, max(len(members) - 1, 1))
    return all(listed & set(running) for size in sizes for running in combinations(members, size))
