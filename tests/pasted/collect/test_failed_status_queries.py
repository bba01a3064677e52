"""A cluster file shows an outage only if its errors prove that the servers have stopped."""

import json
import shlex
from contextlib import closing

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.status_errors import STOPPED, UNKNOWN

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def kubectl(tmp_path_factory):
    with closing(SimulatedExecutor(ClusterSpec(members=3, versions=V1_16_2))) as lab:
        return create_fake_kubectl(lab, tmp_path_factory.mktemp("cluster"))


def collect_findings(kubectl, output, *options):
    """Return the blocking findings of a cluster in which every status query fails with ``output``."""
    (kubectl.path / "inside/ovn-appctl").write_text(f"#!/bin/sh\necho {shlex.quote(output)} >&2\nexit 1\n")
    result = ovnswap("status", "-o", "json", stdin=kubectl.collect(*options).stdout)
    assert result.stdout, result.output
    return [finding for finding in json.loads(result.stdout)["findings"] if finding["verdict"] == "refused"]


@pytest.mark.parametrize("options", [(), ("--redact",)], ids=["plain", "redacted"])
@pytest.mark.parametrize(
    ("name", "cause"),
    [
        ("denied", "Permission denied"),
        ("timeout", "Alarm clock"),
        ("closed", "End of file"),
        ("no-process-slot", "Cannot fork"),
        ("no-output", ""),
    ],
)
def test_status_reports_unknown_state_with_error_of_query(kubectl, name, cause, options):
    (finding,) = collect_findings(kubectl, UNKNOWN[name], *options)
    assert finding["id"] == "exec-failed"
    assert cause in finding["why"]


@pytest.mark.parametrize("options", [(), ("--redact",)], ids=["plain", "redacted"])
@pytest.mark.parametrize("name", ["killed", "exited"])
def test_status_reports_outage_if_no_server_listens(kubectl, name, options):
    assert [finding["id"] for finding in collect_findings(kubectl, STOPPED[name], *options)] == ["no-answer"]
