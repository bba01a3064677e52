"""Tests that a plan built from a cluster file is valid in every lab that is built from the same file."""

import re
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest

from harness import executors
from harness.cli.options.values import ClusterOptions
from harness.cluster.spec import ClusterSpec
from harness.executor import LabExecutor
from harness.pasted import cluster_spec
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.plan import ClusterFingerprint
from harness.procedures.request import PlanRequest, build_plan
from tests.support.paths import TRANSCRIPTS_DIR

pytestmark = pytest.mark.slow

CLUSTER = TRANSCRIPTS_DIR / "clusters" / "version-1.txt"
OTHER = {r"172\.18\.0\.": "10.20.30.", "26b37dad": "a1b27dad", r"26b3\b": "a1b2", "646e": "1c4d", "cf4b": "77aa"}
"""Substitutions that make the recorded addresses and IDs differ from a lab's defaults."""


def loopback(spec: ClusterSpec) -> LabExecutor:
    """Create an ovsdb lab for users who cannot create network namespaces."""
    from harness.executors.ovsdb.executor import OvsdbExecutor

    return OvsdbExecutor(spec, loopback=True)


@pytest.mark.parametrize(
    "make_lab",
    [
        partial(executors.create, "sim"),
        pytest.param(partial(executors.create, "ovsdb"), marks=pytest.mark.real_ovsdb),
        pytest.param(loopback, marks=pytest.mark.real_ovsdb),
    ],
    ids=["sim", "ovsdb", "loopback"],
)
def test_lab_from_cluster_file_has_same_addresses_ids_and_plan(
    make_lab: Callable[[ClusterSpec], LabExecutor], tmp_path: Path
) -> None:
    text = CLUSTER.read_text()
    for old, new in OTHER.items():
        text, count = re.subn(old, new, text)
        assert count
    path = tmp_path / "cluster.txt"
    path.write_text(text)
    known = read_cluster([Text(path.name, text)])
    request = PlanRequest("guarded", "replace", "kube-ovn-control-plane2", "kube-ovn-control-plane4")
    plan, bound = build_plan(request, known.view, (known.files or {}).get), ClusterFingerprint.from_view(known.view)
    assert bound.clusters["nb"].startswith("a1b27dad")
    with closing(make_lab(cluster_spec.spec_from_files([str(path)], ClusterOptions()).spec)) as lab:
        view = lab.view()
        assert [node.address for node in view.nodes] == [f"10.20.30.{number}" for number in range(3, 7)]
        assert bound.describe_difference(view) == ""
        assert build_plan(request, view, lab.files).digest == plan.digest
