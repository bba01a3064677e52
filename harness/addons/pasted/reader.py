"""Build a cluster view from pasted listings, statuses, objects and terminal logs, in any number of files.

The input passes through these stages:

1. :mod:`harness.util.terminal_text` removes escape sequences, and :mod:`.transcript` separates commands from output.
2. :mod:`.raft_status`, :mod:`.kubectl_tables`, :mod:`.kube_objects` and :mod:`.line_facts` extract facts.
3. :mod:`.facts` collects them with their sources, and :mod:`.listings` chooses between conflicting listings.
4. :mod:`.server_reports` and :mod:`.installation` infer the state of the servers and of Kube-OVN's objects.
5. :mod:`.merge` combines the results into one view.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from harness.addons.pasted.collect import made_at
from harness.addons.pasted.facts import check_one_cluster, gather
from harness.addons.pasted.merge import KnownCluster, Unread, combined
from harness.addons.pasted.transcript import Text
from harness.errors import BadInput

__all__ = ["KnownCluster", "Text", "Unread", "gather", "read_cluster"]


def read_cluster(
    texts: Sequence[Text],
    *,
    namespace: str | None = None,
    node_ips: Sequence[str] | None = None,
    partly: bool = False,
    strict: bool = False,
) -> KnownCluster:
    """The cluster that ``texts`` describe together; each says by itself what it holds, in any order.

    ``namespace`` and ``node_ips``, which is NODE_IPS in its order, overrule what the texts say. The view's time is 0,
    and what happened before is negative. ``partly``: one server's status is enough, as for a look; a plan needs both
    databases and the pods. ``strict``: a text without anything about the cluster is refused; else it is ``unread``.
    Raises :class:`harness.errors.BadInput` naming the text and its line where two contradict each other, or all tell
    too little.
    """
    # Of cluster files (ovnswap collect) only the newest counts: each tells of the whole cluster, and what a server said
    # before it fell silent would count as news.
    made = {text: at for text in texts if (at := made_at(text.content)) is not None}
    last = max(made, key=lambda text: made[text], default=None)
    old = {text: at for text, at in made.items() if last is not None and at < made[last]}
    gathered = gather([text for text in texts if text not in old])
    older, outdated = [], []
    for text, at in old.items():
        cause = f"older than {last and last.name}, which tells of the whole cluster"
        outdated.append(Unread(text.name, 1, f"{at:%Y-%m-%d %H:%M:%S} UTC", cause))
        with suppress(BadInput):  # nothing is taken from it
            older.append(gather([text]))
    check_one_cluster([gathered, *older])
    if strict and gathered.strangers:
        raise gathered.strangers[0][1]
    try:
        found = combined(gathered, namespace, node_ips, partly=partly)
    except BadInput:
        if gathered.strangers:
            raise gathered.strangers[0][1] from None  # most likely the text that was to have what is missing
        raise
    return replace(found, unread=(*outdated, *found.unread))
