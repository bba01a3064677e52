"""The note for a repair that ends early while kube-ovn-monitor is scaled to 0."""

from __future__ import annotations

from harness.cluster import ClusterView
from harness.cluster.names import MONITOR
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import RunRecord
from harness.cluster.saved_fields import REPLICAS
from harness.util.quoting import word


def describe_stopped_monitor(view: ClusterView, record: RunRecord) -> str:
    """Explain how to start kube-ovn-monitor if the unfinished repair ``record`` has stopped it, or else return "".

    The advice is to finish the repair. A monitor that finds a damaged database would replace the nb file on its node.
    """
    monitor = view.workload(MONITOR)
    if record.verb != PlanVerb.REPAIR or monitor is None:
        return ""
    if monitor.replicas or REPLICAS not in monitor.saved:
        return ""
    return (
        f"warning: {MONITOR} stays scaled to 0, so its metrics are missing (it can replace the nb file while a "
        f"database is damaged) -> finish the repair, which starts it again: ovnswap apply repair {word(record.node)}"
    )
