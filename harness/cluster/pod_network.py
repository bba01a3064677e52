"""The definition of whether a new pod can get a network.

It can if all of these hold:

1. nb and sb accept writes.
2. An ovn-northd is active, and can reach the leaders of both databases.
3. kube-ovn-controller runs, and can reach those leaders.
4. The ovn-controller of the pod's node runs, and can reach sb.

``status``, ``check`` and ``verify`` report a missing requirement with the conditions in
``procedures/diagnosis/conditions/new_pods.py``.
"""

from harness.cluster.names import CONTROLLER
from harness.cluster.switches import SWITCH_APPS
from harness.cluster.view import Workload


def is_needed(workload: Workload) -> bool:
    """Return whether new pods depend on the client ``workload``. They do not need ovn-ic-controller, for example."""
    return workload.name == CONTROLLER or workload.app in SWITCH_APPS
