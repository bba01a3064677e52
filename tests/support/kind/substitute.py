"""Run ``ovnswap rehearse --backend kind`` with another executor in place of the kind cluster."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from harness import executors
from harness.cluster.spec import ClusterSpec
from harness.executor import LabExecutor

LAB_NODES = (
    ("fake-control-plane", "172.19.0.9"),
    ("fake-worker", "172.19.0.4"),
    ("fake-worker2", "172.19.0.7"),
    ("fake-worker3", "172.19.0.3"),
)
"""The nodes of the substitute. As on kind, neither their names nor their addresses are those of the user's nodes."""


def substitute_kind(
    monkeypatch: pytest.MonkeyPatch,
    backend: str = "sim",
    prepare: Callable[[LabExecutor], None] = lambda lab: None,
    **spec_fields: object,
) -> list[LabExecutor]:
    """Create each kind lab on ``backend``, and return the list that collects these labs.

    ``spec_fields`` override the lab's spec, and ``prepare`` is called with each new lab.
    """
    create, labs = executors.create, []

    def create_substitute(name: str, spec: ClusterSpec, **options: object) -> LabExecutor:
        if name != "kind":
            return create(name, spec, **options)
        labs.append(create(backend, replace(spec, nodes=LAB_NODES, **spec_fields)))
        prepare(labs[-1])
        return labs[-1]

    monkeypatch.setattr(executors, "create", create_substitute)
    return labs
