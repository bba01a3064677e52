"""Immutable descriptions of a cluster, and pure functions that evaluate them.

Nothing here queries or changes a cluster. A :class:`ClusterView` comes from an executor or from
:mod:`harness.pasted`, and :mod:`harness.procedures` turns it into findings and plans.

Start with ``view.py``, whose types this package exports. ``health.py`` decides whether a database is healthy,
``forecast.py`` predicts how each step affects quorum, and ``spec.py`` describes a lab to create.
"""

from harness.cluster.view import CENTRAL as CENTRAL
from harness.cluster.view import DATABASES as DATABASES
from harness.cluster.view import ClusterView as ClusterView
from harness.cluster.view import Database as Database
from harness.cluster.view import DatabaseCopy as DatabaseCopy
from harness.cluster.view import Fact as Fact
from harness.cluster.view import MemberStatus as MemberStatus
from harness.cluster.view import Node as Node
from harness.cluster.view import NodeFiles as NodeFiles
from harness.cluster.view import PeerConnection as PeerConnection
from harness.cluster.view import PendingServer as PendingServer
from harness.cluster.view import Pod as Pod
from harness.cluster.view import Remark as Remark
from harness.cluster.view import Report as Report
from harness.cluster.view import RolloutStatus as RolloutStatus
from harness.cluster.view import ServerEntry as ServerEntry
from harness.cluster.view import Versions as Versions
from harness.cluster.view import Workload as Workload
