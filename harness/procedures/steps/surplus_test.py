"""Build the shell test with which a printed scale-down enforces SCALE-IN-SURPLUS."""

from __future__ import annotations

from harness.util.quoting import word

_ROW = (
    "{range .items[*]}{.metadata.deletionTimestamp}={.metadata.labels.pod-template-hash},{.spec.nodeName},"
    '{.status.conditions[?(@.type=="Ready")].status}{"\\n"}{end}'
)
_CHECK_LARGEST_SETS = (
    '/^=/ { all++; size[$1]++; pending[$1] += $2 == ""; unready[$1] += $3 != "True"; ready += $3 == "True"; '
    "if (size[$1] > most) most = size[$1] } "
    "END { for (set in size) if (size[set] == most && pending[set] < all - n && (unready[set] < all - n || ready < n)) "
    "exit 1; exit all == 0 }"
)


def build_surplus_test(namespace: str, workload: str, replicas: int) -> str:
    """Return a test that scaling ``workload`` down to ``replicas`` deletes only surplus pods.

    Kubernetes shrinks the largest ReplicaSet, even if all of its pods are Ready. Within that set, it deletes the
    unscheduled pods first, and then any NotReady pod. In the second case, every remaining member must be Ready.
    """
    pods = f"kubectl get pod -n {word(namespace)} -l {word(f'app={workload}')} --field-selector status.phase!=Failed"
    return f"{pods} -o 'jsonpath={_ROW}' | awk -F, -v n={replicas} '{_CHECK_LARGEST_SETS}'"


def build_ready_test(namespace: str, workload: str, replicas: int) -> str:
    """Return the test that exports had before 0.8.0, which only counts the Ready pods."""
    query = f"kubectl get deployment {word(workload)} -n {word(namespace)} -o 'jsonpath={{.status.readyReplicas}}'"
    return f'[ "$({query})" = {replicas} ]'
