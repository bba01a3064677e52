"""Create the lab for a command. A real cluster is copied into a lab by using the ``ovnswap collect`` script."""

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from harness import executors
from harness.errors import BadInput, OvnswapError, WaitTimeout
lazy from harness.cli.inputs import kubeconfig
lazy from harness.cli.inputs.cluster_source import DEFAULT_BACKEND, ClusterSource
lazy from harness.cli.interrupts import protect_cleanup
lazy from harness.cli.output import print_message
lazy from harness.cluster.spec import ClusterSpec
lazy from harness.executor import LabExecutor
lazy from harness.operations.settings import state_directory
lazy from harness.pasted.collect import script
lazy from harness.rehearsal import lab_setup
lazy from harness.tape import Tape
lazy from harness.util.output_files import write_private


@contextmanager
def open_lab(source: ClusterSource, spec: ClusterSpec | None = None) -> Iterator[LabExecutor]:
    """Create a lab from ``spec``, or else from the options, and remove it on exit.

    Raises :class:`BadInput` if the lab cannot be created on this machine, and :class:`OvnswapError` if its cluster does
    not form in time.
    """
    assert source.backend is not None, "a lab always has a backend"
    spec = spec or source.spec()
    executors.import_backend(source.backend)
    try:
        lab = executors.create(source.backend, spec, tape=Tape(seed=source.options.seed))
    except WaitTimeout as timeout:
        todo = "if this machine is busy, increase --time-scale, then try again"
        raise OvnswapError(f"the lab failed to start: {timeout}", why="no plan was created yet", todo=todo) from None
    try:
        if spec.down or spec.begin:
            lab_setup.apply_initial_faults(lab, spec)
        yield lab
    finally:
        with protect_cleanup():
            lab.close()
        for leftover in lab.leftovers():
            print_message(f"warning: failed to clean up {leftover}")


def copy_to_lab(source: ClusterSource) -> ClusterSource:
    """If ``source`` is a real cluster, return a source for a simulated copy of it. Otherwise, return it unchanged.

    The copy is based on the input files. Without any, the read-only ``ovnswap collect`` script saves the cluster's
    current state to a file. That file is kept, because it is needed to reproduce a run later.
    """
    if not source.is_cluster:
        return source
    if source.files:
        return replace(source, backend=DEFAULT_BACKEND)
    if shutil.which("kubectl") is None:
        todo = "install kubectl, or collect a cluster file on another machine and pass it (see ovnswap collect -h)"
        raise BadInput("kubectl not found", why="it is needed to copy the cluster into a lab", todo=todo)
    with kubeconfig.open_cluster(source.options) as executor:  # Connecting verifies the cluster's identity.
        context, namespace = executor.api.connection.context, executor.installation.namespace
    environment = dict(os.environ)
    if source.options.kubeconfig is not None:
        environment["KUBECONFIG"] = str(source.options.kubeconfig)
    command = ["sh", "-c", script(namespace=namespace, context=context)]
    result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    if result.returncode:
        raise OvnswapError(
            f"failed to read the cluster: {result.stderr.strip()}",
            todo="to collect it manually, see ovnswap collect -h",
        )
    path = collected_file_path(context)
    try:
        write_private(path, result.stdout)
    except OSError as error:
        raise BadInput(
            f"cannot write {path}: {error.strerror}", todo="set XDG_STATE_HOME to a writable directory"
        ) from None
    print_message(f"saved the cluster's current state to {path}")
    return replace(source, backend=DEFAULT_BACKEND, files=(str(path),))


def collected_file_path(context: str) -> Path:
    """Return the path at which to save the state of the cluster with the kubeconfig context ``context``.

    Special characters are replaced, because a context name can look like ``arn:aws:eks:...:cluster/prod``.
    """
    name = re.sub(r"[^\w.-]+", "-", context)
    return state_directory() / "clusters" / f"{name}-{datetime.now(UTC):%Y%m%d-%H%M%S}.txt"
