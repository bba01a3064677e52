"""Temporary clusters for tests.

A backend may provide two methods in addition to the executor interface. ``leftovers()`` lists the processes, namespaces
and files that remain after ``close``. ``where()`` returns the location of a kept cluster's files.
"""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import Any

from harness import executors
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.executor import LabExecutor
from harness.executors.spec_support import check_references, drop_unsupported, explain_unsupported, require_supported
from harness.rehearsal.lab_setup import apply_initial_faults
from harness.report.pytest_summary import current_log
from harness.tape import Tape


class Lab:
    """A factory for clusters on the current test's backend.

    Call it to create a cluster that is removed when the test ends. In a Hypothesis test, all examples share one
    fixture, so use :meth:`closing` to limit a cluster to a ``with`` block.
    """

    def __init__(
        self,
        backend: str,
        *,
        keep: bool = False,
        time_scale: float | None = None,
        nodes: int | None = None,
        stated: ClusterSpec | None = None,
        skip: Callable[[str], object] | None = None,
    ) -> None:
        """Create the factory.

        With ``keep``, clusters and files are not removed, and ``kept`` lists their locations. ``time_scale`` overrides
        the value in every spec. ``nodes`` is the default number of members, and ``stated`` is the project's cluster.
        ``skip`` is called with the reason if the backend cannot provide a cluster. It must raise an exception.
        """
        self.backend = backend
        self.kept: list[str] = []
        self._keep = keep
        self._time_scale = time_scale
        self._nodes = nodes
        self._stated = stated
        self._skip = skip
        self._open = ExitStack()

    def spec(self, members: int | None = None, spares: int = 0, **fields: Any) -> ClusterSpec:
        """Return the cluster that ovnswap.toml states, or else the default cluster, with the given fields replaced.

        A cluster file supplies the nodes unless you pass ``members`` or ``nodes``. ``spares`` is then a minimum.
        """
        members = self._nodes if members is None else members
        stated = self._stated or ClusterSpec()
        if stated.nodes and members is None and "nodes" not in fields and self.backend != "kind":
            if stated.spares < spares:
                problem = f"the cluster file has {stated.spares} spare nodes, but the scenario needs {spares}"
                raise BadInput(problem, todo="collect the file after adding a node, or pass members for other nodes")
            return replace(drop_unsupported(self.backend, stated), **fields)
        members = stated.members if members is None else members
        return ClusterSpec(members=members, spares=spares, **{"versions": stated.versions, **fields})

    def __call__(self, spec: ClusterSpec | None = None, tape: Tape | None = None) -> LabExecutor:
        """Create a cluster. Every member is a caught-up voter, unless ``spec`` has initial faults.

        ``spec`` defaults to :meth:`spec`. If it sets no versions, it gets those of the stated cluster. ``tape``
        supplies a simulation's random delays and event order. By default, there is no random variation.
        """
        return self._open.enter_context(self.closing(spec, tape))

    @contextmanager
    def closing(self, spec: ClusterSpec | None = None, tape: Tape | None = None) -> Iterator[LabExecutor]:
        """Create a cluster that is removed at the end of the ``with`` block."""
        spec = spec or self.spec()
        if self._stated is not None:
            spec = spec.with_default_versions(self._stated.versions)
        check_references(spec)
        if self._skip is not None and (reason := explain_unsupported(self.backend, spec)):
            self._skip(reason)
        require_supported(self.backend, spec)
        if self._time_scale is not None:
            spec = replace(spec, time_scale=self._time_scale)
        executor = executors.create(self.backend, spec, tape=tape, keep=self._keep)
        if self.backend != "kind":  # A kind cluster runs the installed releases, which may differ from the spec.
            current_log().versions.add(spec.versions)
        try:
            apply_initial_faults(executor, spec)
            yield executor
        finally:
            executor.close()
            if self._keep:
                self.kept.append(str(executor.where() or executor))
            elif leftovers := executor.leftovers():
                raise AssertionError(f"the {self.backend} backend failed to clean up: {', '.join(leftovers)}")

    def close(self) -> None:
        """Remove every cluster, even if one of the removals fails or is interrupted."""
        self._open.close()
