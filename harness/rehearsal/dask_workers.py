"""Support for ``--dask``, which runs cases on the workers of a Dask cluster."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import Executor
from contextlib import contextmanager

import harness
from harness.errors import BadInput
from harness.rehearsal.worker_pool import BoundedExecutor
from harness.util import extras

CONNECT_TIMEOUT = 10.0
"""The timeout in seconds for connecting to the scheduler."""
_BATCHES_PER_THREAD = 3
"""The number of batches that are queued for each worker thread. Results are read in order, so one would idle it."""


@contextmanager
def connect_workers(address: str) -> Iterator[Executor]:
    """Connect to the Dask scheduler at ``address`` and yield an executor for its workers.

    Raises :class:`BadInput` if Dask is missing, the scheduler is unreachable or has no workers, or a worker lacks this
    version of ovnswap.
    """
    try:
        from distributed import Client
    except ImportError:
        raise BadInput(
            "--dask requires the Python package 'distributed'", todo=extras.install_command("cluster")
        ) from None
    try:
        client = Client(address, timeout=CONNECT_TIMEOUT, set_as_default=False)
    except (OSError, ValueError) as error:
        problem = f"failed to connect to the Dask scheduler at {address}: {error}"
        raise BadInput(problem, todo="check the address, which has the form tcp://HOST:8786") from None
    with client:
        versions = client.run(_version, on_error="return")
        mismatched = {worker: version for worker, version in versions.items() if version != harness.__version__}
        if mismatched or not versions:
            worker, version = next(iter(mismatched.items()), ("", "the scheduler has no workers"))
            why = f"{worker}: {version}".removeprefix(": ")
            raise BadInput(f"the Dask workers at {address} must run ovnswap {harness.__version__}", why=why)
        yield BoundedExecutor(client.get_executor(pure=False), _BATCHES_PER_THREAD * sum(client.nthreads().values()))


def _version() -> str:
    return harness.__version__
