"""A temporary directory and real backend for running one case."""

import shutil
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests.support.conformance.backends.real import RealRaftBackend


@contextmanager
def temporary_backend(prefix: Sequence[str], *, filters: bool) -> Iterator[RealRaftBackend]:
    """Yield a real backend, then stop its servers and delete its directory."""
    directory = Path(tempfile.mkdtemp(prefix="raft-"))
    try:
        backend = RealRaftBackend(directory, prefix, filters=filters)
        try:
            yield backend
        finally:
            backend.close()
    finally:
        shutil.rmtree(directory)
