"""Report whether the client ports of all members were checked."""

from __future__ import annotations

from harness.cluster import ClusterView, health
from harness.cluster.client_ports.probes import PortState
from harness.cluster.preflight import OK, Check
from harness.operations.verify.not_checked import report_not_checked
from harness.util.phrases import count_noun, join_names

CLIENT_PORTS = "CLIENT-PORTS"


def report_client_ports(view: ClusterView) -> list[Check]:
    """Summarize the probes in ``view``. The finding ``client-port-blocked`` reports each blocked port."""
    if any(probe.state is PortState.BLOCKED for probe in view.port_probes):
        return []
    members = health.all_member_hosts(view)
    if len(members) < 2:
        return [report_not_checked(CLIENT_PORTS, "client ports", "the check needs the pod of a second member")]
    unchecked = members - {probe.target for probe in view.port_probes}
    unchecked |= {probe.target for probe in view.port_probes if probe.state is PortState.UNKNOWN}
    if unchecked:
        names = join_names(sorted(map(view.name_at, unchecked)))
        why = "a server is not healthy, or the check could not run in another member's pod"
        return [report_not_checked(CLIENT_PORTS, f"client ports of {names}", why)]
    return [Check(CLIENT_PORTS, OK, f"{count_noun(len(members), 'member')} accept connections from each other's pods")]
