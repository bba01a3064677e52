"""The implementations of :class:`harness.executor.Executor`, with one subpackage per backend.

``kube`` and ``kind`` use a real API server. ``sim`` runs simulated servers, and ``ovsdb`` real ovsdb-server processes,
as the pods of :mod:`fake_kube`. All four share the code that reads and changes Kubernetes objects.

:func:`create` creates a lab, and :func:`harness.executors.kube.connect` opens an existing cluster. Backends are
imported on demand, so ``sim`` works without the dependencies of the others.

Start with ``backend.py``, which lists what a backend must provide. Then read the shared code in ``base.py``, and the
``executor.py`` of a backend. The main tests are ``tests/executors/test_backend_parity.py`` and
``tests/executors/kube/test_changes.py``.
"""

import importlib
import importlib.util
from typing import TYPE_CHECKING

from harness.cluster.spec import check_distinct_nodes
from harness.errors import BadInput
from harness.util import extras

if TYPE_CHECKING:
    from harness.cluster.spec import ClusterSpec
    from harness.executor import LabExecutor
    from harness.tape import Tape

LAB_BACKENDS = ("sim", "ovsdb", "kind")
"""The backends that create their own disposable test cluster, which is called a lab."""
CLUSTER_BACKENDS = ("kube",)
"""Backends that connect to an existing cluster."""


def unavailable_reason(backend: str) -> str | None:
    """Return the reason why ``backend`` cannot run here, with installation instructions, or None if it can run."""
    if backend == "sim":
        return None
    if backend == "ovsdb":
        from harness.executors.ovsdb.requirements import describe_missing

        return describe_missing()
    if backend == "kube":
        is_installed = importlib.util.find_spec("kubernetes") is not None
        return (
            None
            if is_installed
            else f"the Python package kubernetes is not installed: {extras.install_command('kube')}"
        )
    if backend == "kind":
        from harness.executors.kind import requirements

        return requirements.describe_missing()
    backends = LAB_BACKENDS + CLUSTER_BACKENDS
    raise BadInput(f"unknown backend {backend!r}", todo=f"choose from {', '.join(backends)}")


def require(backend: str) -> None:
    """Raise :class:`BadInput` with installation instructions if ``backend`` cannot run here."""
    if (reason := unavailable_reason(backend)) is not None:
        raise BadInput(f"backend {backend} cannot run on this machine: {reason}")


def import_backend(backend: str) -> None:
    """Import the executor module of ``backend`` in advance, so that a later call of :func:`create` is faster."""
    if backend in LAB_BACKENDS + CLUSTER_BACKENDS:
        importlib.import_module(f"harness.executors.{backend}.executor")


def create(backend: str, spec: ClusterSpec, tape: Tape | None = None, *, keep: bool = False) -> LabExecutor:
    """Create a cluster from ``spec`` and wait until every member is an up-to-date voter. The caller must close it.

    ``tape`` supplies the simulator's random delays and event order. By default, there is no random variation. With
    ``keep``, closing the cluster leaves its files and processes in place. Raises :class:`BadInput` if the backend is
    unknown or cannot run here.
    """
    require(backend)
    if spec.members < 1 or spec.spares < 0:
        seen = f"invalid cluster size (members: {spec.members}, spares: {spec.spares})"
        raise BadInput(seen, todo="use at least 1 member and 0 or more spares")
    check_distinct_nodes(spec)
    if backend == "ovsdb":
        from harness.executors.ovsdb.executor import OvsdbExecutor

        return OvsdbExecutor(spec, keep=keep)
    if backend == "kind":
        from harness.executors.kind.executor import KindExecutor

        return KindExecutor(spec, keep=keep)
    from harness.executors.sim.executor import SimulatedExecutor
    from harness.tape import Tape

    return SimulatedExecutor(spec, tape=tape or Tape())
