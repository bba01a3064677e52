"""Select the warnings of ``ovnswap status`` that a change board must see. A lab does not reproduce their risks."""

from harness.cluster import ClusterView
from harness.cluster.preflight import WARN
from harness.procedures import diagnosis
from harness.procedures.diagnosis.conditions import CATALOGUE, clients, logged_faults, pasted_input, storage, symptoms

_INPUT_GAPS = (
    *(clients.detect_unchecked_ports, logged_faults.detect_unread_logs, pasted_input.detect_unrecognized_input),
    *(storage.detect_unqueried_storage, storage.detect_unread_file, storage.detect_unchecked_space),
    *(storage.detect_unread_ports, symptoms.file_not_verified),
)
"""The conditions that describe the input instead of the cluster. ``apply`` reads the cluster itself."""


def describe_cluster_warnings(view: ClusterView) -> list[str]:
    """Return one sentence for each warning about the cluster in ``view``, such as a known bug of its OVS release."""
    # A plan repeats some conditions for its own nodes, and the report shows those results with the plan.
    omitted = {condition.id for condition in CATALOGUE if condition.has_plan_check or condition in _INPUT_GAPS}
    warnings = [check for check in diagnosis.findings(view) if check.verdict == WARN and check.id not in omitted]
    return [f"{check.seen} ({check.why})" if check.why else check.seen for check in warnings]
