"""Follow the advice of ``status`` after an installer has reverted two replacements."""

from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster import DATABASES, Versions
from harness.cluster.spec import ClusterSpec
from tests.support.installer_rerun import assert_original_cluster, create_simulated_site, read_rows, rerun_installer
from tests.support.known_failures import KnownFailure, stored_cases

pytestmark = pytest.mark.slow

A, B, C, D, E = ClusterSpec(members=5, versions=V1_17_6).node_names()


@pytest.mark.parametrize("failure", stored_cases("reverted-replacements"))
@pytest.mark.usefixtures("leaders_stay_on_first_member")
def test_advice_restores_replacements_if_old_node_rejoined_one_database(
    failure: KnownFailure, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A bootstraps new clusters. B joins A's cluster of sb, but the original cluster of nb."""
    state = failure.state
    versions = Versions(tuple(state["kubernetes"]), state["kube_ovn"], state["ovs"])
    spec = ClusterSpec(members=3, spares=2, versions=versions, version_compatibility=state["version_compatibility"])
    site = create_simulated_site(spec, state["schedule"], tmp_path, monkeypatch)
    cluster, installed = site.cluster, site.cluster.view()
    cluster.client().start(skips_idle_writes=True)
    # The stored schedule reaches this state only with the order for which it was found.
    site.apply("replace", A, "--with", D, "--fewest-restarts")
    site.apply("replace", B, "--with", E, "--fewest-restarts")
    members = [node.name for node in cluster.view().labelled()]
    cluster.sleep(30)
    rows = {database: read_rows(cluster, database, members) for database in DATABASES}
    rerun_installer(cluster, installed)
    cluster.sleep(900)
    # The kubelet backs off after liveness kills, so the container on B may be waiting for its next start.
    cluster.wait(lambda: all(cluster.status(db, B).status for db in DATABASES), 600.0, "the servers on B to start")
    is_original = [cluster.status(db, B).status.cluster_id == installed.cluster_id(db) for db in DATABASES]
    assert is_original == [True, False]

    errors = []
    try:
        site.follow_status()
    except AssertionError as error:
        errors.append(str(error).strip().splitlines()[-1])
        site.apply("remove", B)
    assert_original_cluster(cluster, installed, [C, D, E], rows)
    failure.raise_if_reproduced(errors)
