"""Temporary clusters for tests.

A backend may provide two methods in addition to the executor interface. ``leftovers()`` lists the processes, namespaces
and files that remain after ``close``. ``where()`` returns the location of a kept cluster's files.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace

from harness import executors
from harness.cluster.spec import ClusterSpec
from harness.executor import LabExecutor, LabResources, find_optional_method, list_leftovers
from harness.report.scenario_runs import current_log
from harness.tape import Tape


class Lab:
    """A factory for clusters on the current test's backend.

    Call it to create a cluster that is removed when the test ends. In a Hypothesis test, all examples share one
    fixture, so use :meth:`closing` to limit a cluster to a ``with`` block.
    """

    def __init__(self, backend: str, *, keep: bool = False, time_scale: float | None = None, nodes: int = 3) -> None:
        """Create the factory.

        With ``keep``, clusters and files are not removed, and ``kept`` lists their locations. ``time_scale`` overrides
        the value in every spec.
        """
        self.backend = backend
        self.kept: list[str] = []
        self._keep = keep
        self._time_scale = time_scale
        self._nodes = nodes
        self._open = ExitStack()

    def __call__(self, spec: ClusterSpec | None = None, tape: Tape | None = None) -> LabExecutor:
        """Create a healthy cluster in which every member is a caught-up voter. See :func:`harness.executors.create`.

        Without ``spec``, the marker ``ovn(nodes=...)`` sets the number of members. ``tape`` supplies a simulation's
        random delays and event order. By default, there is no random variation.
        """
        return self._open.enter_context(self.closing(spec, tape))

    @contextmanager
    def closing(self, spec: ClusterSpec | None = None, tape: Tape | None = None) -> Iterator[LabExecutor]:
        """Create a cluster that is removed at the end of the ``with`` block."""
        spec = spec or ClusterSpec(members=self._nodes)
        if self._time_scale is not None:
            spec = replace(spec, time_scale=self._time_scale)
        executor = executors.create(self.backend, spec, tape=tape, keep=self._keep)
        if self.backend != "kind":  # A kind cluster runs the installed releases, which may differ from the spec.
            current_log().versions.add(spec.versions)
        try:
            yield executor
        finally:
            executor.close()
            if self._keep:
                where = find_optional_method(executor, LabResources.where)
                self.kept.append(str(executor if where is None else where()))
            elif leftovers := list_leftovers(executor):
                raise AssertionError(f"the {self.backend} backend failed to clean up: {', '.join(leftovers)}")

    def close(self) -> None:
        """Remove every cluster, even if one of the removals fails or is interrupted."""
        self._open.close()
