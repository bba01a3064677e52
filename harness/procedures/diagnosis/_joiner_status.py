"""Ask for the status of a joining server before advising the operator to wait for it."""

from __future__ import annotations

from harness.cluster import ClusterView, Database
from harness.procedures.advice.remedy import Remedy, request_output
from harness.procedures.diagnosis.advice_commands import query_status
from harness.procedures.diagnosis.stray_servers import JoiningServer


def request_joiner_status(view: ClusterView, database: Database, joiner: JoiningServer) -> Remedy | None:
    """Return the fix that adds the status of ``joiner`` to pasted input.

    Return None if the input has that status, or if the pod is not running and so cannot be queried.

    The leader also reports that it is adding a server whose file belongs to another cluster, and which can never join.
    Only the server's own status shows its cluster ID.
    """
    pod = view.central_pod(joiner.node)
    is_running = pod is not None and pod.phase == "Running" and not pod.reason
    if not (view.from_input and is_running and view.report(database, joiner.node) is None):
        return None
    command = query_status(view, database, joiner.node)
    return request_output((command,), ", to check whether the server can join this cluster")
