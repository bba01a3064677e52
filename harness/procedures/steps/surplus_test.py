"""The tests with which current and earlier exports enforce SCALE-IN-SURPLUS, so that lint recognizes both."""

from __future__ import annotations

from harness.procedures.rules.scale_in_surplus import build_surplus_test as build_surplus_test  # noqa: PLC0414
from harness.util.quoting import word


def build_ready_test(namespace: str, workload: str, replicas: int) -> str:
    """Return the test that exports had before 0.8.0, which only counts the Ready pods."""
    query = f"kubectl get deployment {word(workload)} -n {word(namespace)} -o 'jsonpath={{.status.readyReplicas}}'"
    return f'[ "$({query})" = {replicas} ]'
