"""A cluster file records the members' free disk space, so it gets the same verdict as the live cluster."""

from contextlib import closing

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, Text, create_cluster, diagnose, procedures, read_cluster
from tests.support.collect.fake_kubectl import create_fake_kubectl

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(spares=1, versions=V1_16_2)
_, SECOND, THIRD, SPARE = SPEC.node_names()


def collect_view(path, free_kib, *options):
    """Return the view from a cluster file. ``free_kib`` is the space on the second node, or None if df fails there."""
    with closing(create_cluster("sim", SPEC)) as lab:
        kubectl = create_fake_kubectl(lab, path)
        output = kubectl.path / lab.view().central_pod(SECOND).name / "free-space"
    if free_kib is None:
        output.unlink()
    else:
        output.write_text(f"Avail\n{free_kib:5}\n")
    cluster = read_cluster([Text("cluster.txt", kubectl.collect(*options).stdout)])
    assert not cluster.unread
    return cluster.view


def list_findings(view):
    return {finding.id for finding in diagnose(view)}


def test_low_disk_space_blocks_every_replacement_except_that_of_its_node(tmp_path):
    view = collect_view(tmp_path, 2048)

    (refusal,) = procedures.guarded.replace(view, THIRD, SPARE).refusals
    assert (refusal.id, f"{SECOND}: 2 MiB free" in refusal.seen) == ("low-disk-space", True)
    assert not procedures.guarded.replace(view, SECOND, SPARE).refusals


def test_redacted_file_keeps_free_space(tmp_path):
    assert "low-disk-space" in list_findings(collect_view(tmp_path, 0, "--redact"))


@pytest.mark.parametrize(("free_kib", "expected"), [(900_000, set()), (None, {"disk-space-not-checked"})])
def test_enough_or_unknown_space_blocks_nothing(tmp_path, free_kib, expected):
    view = collect_view(tmp_path, free_kib)

    assert list_findings(view) == expected
    assert not procedures.guarded.replace(view, THIRD, SPARE).refusals
