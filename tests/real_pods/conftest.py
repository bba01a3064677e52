"""Fixtures for the tests on the kind cluster, which only run with ``--ovn-backend kind``."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.cluster.spec import ClusterSpec
from harness.executors.kind.executor import KindExecutor
from tests.support.kind.installation import SPEC, is_settled
from tests.support.kind.operators import Operator, cli_environment
from tests.support.kind.outcomes import Client
from tests.support.kind.restricted_users import Users


@pytest.fixture
def fresh_lab(ovn: Callable[[ClusterSpec], KindExecutor], request: pytest.FixtureRequest) -> KindExecutor:
    """Return a new cluster that is unlocked, so that commands can change it.

    It has three members and a spare, unless the test passes another spec as an indirect parameter.
    """
    lab = ovn(getattr(request, "param", SPEC))
    lab.release_lock()
    return lab


@pytest.fixture
def shared_lab(ovn_backend: str, request: pytest.FixtureRequest) -> Iterator[KindExecutor]:
    """Return the cluster without resetting it. Tests that use this fixture must undo their changes."""
    assert ovn_backend == "kind"
    request.getfixturevalue("kind_cluster")
    lab = KindExecutor(SPEC, anew=False)
    try:
        lab.release_lock()
        # A rollout from the previous test could otherwise be mistaken for a change by this test.
        lab.wait(lambda: is_settled(lab), 300.0, "all rollouts to finish")
        yield lab
    finally:
        lab.close()


@pytest.fixture
def users(request: pytest.FixtureRequest) -> Iterator[Users]:
    """Return a factory for users in the test's cluster."""
    name = "fresh_lab" if "fresh_lab" in request.fixturenames else "shared_lab"
    connection = request.getfixturevalue(name).api.connection
    factory = Users(Path(connection.source), connection.context)
    try:
        yield factory
    finally:
        factory.close()


def create_operator(lab: KindExecutor, users: Users, directory: Path) -> Operator:
    """Return an operator who has exactly the roles in ``ci/rbac.yaml``."""
    kubeconfig = users.bound_to_the_shipped_roles(directory / "kubeconfig")
    return Operator(lab, cli_environment(lab, kubeconfig), directory / "state")


@pytest.fixture
def operator(fresh_lab: KindExecutor, users: Users, tmp_path: Path) -> Iterator[Operator]:
    user = create_operator(fresh_lab, users, tmp_path)
    try:
        yield user
    finally:
        user.close()


@pytest.fixture
def shared_operator(shared_lab: KindExecutor, users: Users, tmp_path: Path) -> Iterator[Operator]:
    """Return an operator for the shared cluster, which is not reset."""
    user = create_operator(shared_lab, users, tmp_path)
    try:
        yield user
    finally:
        user.close()


@pytest.fixture
def client(fresh_lab: KindExecutor) -> Iterator[Client]:
    """Return a client that writes throughout the test."""
    writing = Client(fresh_lab)
    try:
        yield writing
    finally:
        writing.stop()
