"""Find the database files that keep an ovn-central pod from starting.

Since v1.16.18, the start script checks both files before it starts either server. It exits if one is unreadable, or is
damaged while too few other servers run. One damaged file therefore also stops the node's intact database.
"""

from harness.cluster.file_checks import is_standalone
from harness.cluster.file_states import FileState
from harness.cluster.kube_ovn_releases import parse_release, rebuild_needs_quorum
from harness.cluster.running_releases import find_central_releases
from harness.cluster.view import ClusterView, Database, NodeFiles


def rejects_zero_tail(kube_ovn: str) -> bool:
    """Check whether the start script treats an intact file that ends in zeros as damaged, and does not trim it."""
    release = parse_release(kube_ovn)
    return (16, 18) <= release < (16, 21) or (17, 0) <= release < (17, 2)


def is_file_rejected(view: ClusterView, files: NodeFiles | None, database: Database, node: str) -> bool:
    """Check whether the file of ``database`` on ``node`` is known to make the start script exit during an outage.

    ``files`` is the directory of that node. If the release is unknown, assume the strictest rules. A file does not
    count while its server responds.
    """
    if files is None or node in dict(view.statuses(database)):
        return False
    releases = find_central_releases(view)
    for problem in files.problems:
        if (problem.name, problem.state) == (database.file, FileState.DAMAGED) and not is_standalone(problem):
            rejects = rejects_zero_tail if problem.is_zero_tail else rebuild_needs_quorum
            return not releases or any(map(rejects, releases))
    return False
