"""A recovery scenario for the kube backend, shared by the tests with simulated and real servers."""

import re

import pytest

from harness.emulator.practice import PracticeSession
from harness.executors.kube import executor, node_directory
from harness.procedures.steps import nodes
from tests.support.cli import ovnswap
from tests.support.lab.session import Lab

CONTEXT = "ovnswap-lab"


def assert_recovery_succeeds(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """Wipe two of three members, run ``ovnswap apply recover``, and check that no acknowledged write is lost."""
    for module, name in ((executor, "POLL_INTERVAL"), (node_directory, "RETRY_DELAY"), (nodes, "PROPAGATION_DELAY")):
        monkeypatch.setattr(module, name, 0.2)
    practice = lab.server.call_between_requests(lambda: PracticeSession(lab.cluster, lab.server.clock))
    lab.server.call_between_requests(lambda: lab.server.clock.skip(20))
    lost = lab.cluster.spec.node_names()[1:3]
    for fault in ("wipe", "crash"):
        lab.server.call_between_requests(lambda fault=fault: practice.inject_fault({"fault": fault, "nodes": lost}))
    lab.server.call_between_requests(lambda: lab.server.clock.skip(60))
    options = ("--kubeconfig", str(lab.kubeconfig), "--context", CONTEXT, "--allow-cluster", lab.server.cluster_uid())
    result = ovnswap("apply", "recover", "--backend", "kube", *options, "-y")
    assert result.exit_code == 0, result.output
    assert re.search(r"bootstrap.*\bnb\b", result.output), result.output
    lab.server.close()
    outcome = practice.end()
    assert outcome.recording.verdict == "done", outcome.end
