"""Fixtures that run a test once for each OVS installation."""

import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.conformance.ovs_installations import HOST, SUITES, Installation, require_installation
from tests.support.conformance.raft_backends import RealRaftBackend


@pytest.fixture(params=(HOST, *SUITES))
def installation(request: pytest.FixtureRequest) -> Installation:
    """Return each OVS installation in turn, and skip the test if it is missing."""
    return require_installation(request.param)


@pytest.fixture
def real(installation: Installation) -> Iterator[RealRaftBackend]:
    """Yield a backend that runs the installation's servers, and stop them after the test."""
    # pytest's temporary directories are too long for the 108-byte limit on socket paths.
    directory = Path(tempfile.mkdtemp(prefix="raft-"))
    try:
        backend = RealRaftBackend(directory, installation.prefix)
        try:
            yield backend
        finally:
            backend.close()
    finally:
        shutil.rmtree(directory)
