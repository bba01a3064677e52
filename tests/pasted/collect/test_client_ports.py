"""Tests that a cluster file records whether clients can connect to each member."""

import json
import re
from contextlib import closing

import pytest

from ci.pinned import V1_16_2
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.messages import labeled, mentions

pytestmark = pytest.mark.slow
SPEC = ClusterSpec(members=3, spares=1, versions=V1_16_2)
A, B, C, D = SPEC.node_names()


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    """Return the cluster files from before and after the firewall of B blocks the client ports."""
    with closing(SimulatedExecutor(SPEC)) as lab:
        healthy = create_fake_kubectl(lab, tmp_path_factory.mktemp("open")).collect().stdout
        assert lab.inject(Fault(FaultKind.CLIENT_CUT, (B,)))
        kubectl = create_fake_kubectl(lab, tmp_path_factory.mktemp("blocked"))
        return {"open": healthy, "blocked": kubectl.collect().stdout, "redacted": kubectl.collect("--redact").stdout}


def read_status(text):
    result = ovnswap("status", "--exit-code", "-o", "json", stdin=text)
    return result.exit_code, {finding["id"]: finding for finding in json.loads(result.stdout)["findings"]}


def test_status_is_safe_only_if_ports_are_open(files):
    code, findings = read_status(files["open"])
    assert (code, [name for name in findings if name.startswith("client-port")]) == (ExitCode.OK, [])
    code, findings = read_status(files["blocked"])
    assert code == ExitCode.REFUSED
    assert mentions(findings["client-port-blocked"]["seen"], B, 6641, 6642)


def test_redacted_file_keeps_result_without_addresses(files):
    assert "client-port-blocked" in read_status(files["redacted"])[1]
    assert SPEC.address(B) not in files["redacted"]


def test_plan_is_refused_unless_it_removes_blocked_member(files):
    assert ovnswap("plan", "replace", C, "--with", D, stdin=files["blocked"]).exit_code == ExitCode.REFUSED
    assert ovnswap("plan", "replace", B, "--with", D, stdin=files["blocked"]).exit_code == ExitCode.OK


@pytest.mark.parametrize(("first", "last", "code"), [("blocked", "open", 0), ("open", "blocked", ExitCode.REFUSED)])
def test_latest_collection_takes_precedence(files, first, last, code):
    earlier = re.sub(r"(?m)^\d{4}(-\d\d-\d\dT[\d:]+Z)$", r"2020\1", files[first])
    assert read_status(earlier + files[last])[0] == code


def test_file_without_results_opens_and_states_assumption(files):
    older = re.sub(r"(?m)^(from .*|.* list-dbs MEMBERS)\n", "", files["blocked"])
    result = ovnswap("status", "--exit-code", stdin=older)
    assert result.exit_code == ExitCode.OK
    assumptions = labeled(ovnswap("status", stdin=files["open"]).stdout, "assumed")
    assert len(labeled(result.stdout, "assumed")) == len(assumptions) + 1


def test_missing_results_of_one_pod_are_warning(files):
    code, findings = read_status(re.sub(rf"(?m)^from {SPEC.address(C)} .*\n", "", files["open"]))
    assert code == ExitCode.OK
    assert mentions(findings["client-ports-not-checked"]["seen"], C)
