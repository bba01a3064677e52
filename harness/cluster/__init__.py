"""What is known of a cluster: frozen values, and questions about them that nobody has to be asked for.

The values themselves are offered here; each question has a module of its own, such as :mod:`harness.cluster.health`.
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
