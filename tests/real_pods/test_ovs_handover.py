"""Replace a dead member on real pods, while kubectl watches that every healthy node keeps a Ready ovs-ovn pod."""

import subprocess
from contextlib import contextmanager
from itertools import chain

import pytest

from harness import scenario
from harness.errors import ExitCode
from harness.procedures import guarded
from tests.support.kind.outcomes import Client, assert_ended

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(3600)]

EVENT_FORMAT = (
    "jsonpath={.type}|{.object.metadata.name}|{.object.spec.nodeName}|{.object.metadata.deletionTimestamp}|"
    '{.object.status.conditions[?(@.type=="Ready")].status}|{.object.metadata.annotations.marker}{"\\n"}'
)


class PodWatch:
    """Evaluates the events of ``kubectl get --watch``. It shares no code with ovnswap's own measurement."""

    def __init__(self, kubectl, events):
        self._kubectl, self._events = kubectl, events
        self.ready_pods = {}

    def read_gaps(self, marker):
        """Return the nodes that have lost their last Ready pod since the previous call.

        An annotation marks the current position in the stream, and proves that the watch is still running.
        """
        annotate = [*self._kubectl, "annotate", "pod", "-l", "app=ovs", "--overwrite", f"marker={marker}"]
        subprocess.run(annotate, capture_output=True, check=False)  # A terminating pod can vanish meanwhile.
        gaps = set()
        for line in self._events:
            event, pod, node, deleted_at, ready, seen_marker = line.rstrip("\n").split("|")
            if event != "DELETED" and ready == "True" and not deleted_at:
                self.ready_pods[pod] = node
            elif self.ready_pods.pop(pod, None) and node not in self.ready_pods.values():
                gaps.add(node)
            if seen_marker == marker:
                return gaps
        raise AssertionError("the watch has ended")


@contextmanager
def watch_pods(kubectl):
    command = [*kubectl, "get", "pod", "-l", "app=ovs", "--watch", "--output-watch-events", "-o", EVENT_FORMAT]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            first_event = process.stdout.readline()  # The initial list must precede the first marker.
            yield PodWatch(kubectl, chain([first_event], process.stdout))
        finally:
            process.kill()


def test_replacement_of_dead_member_keeps_ready_ovs_pod_on_healthy_nodes(fresh_lab, operator, ovn_record):
    view, connection = fresh_lab.view(), fresh_lab.api.connection
    daemonset = view.workload("ovs-ovn")
    assert (daemonset.max_surge, daemonset.max_unavailable) == (1, 0), "this test needs Kubernetes 1.22 or later"
    old = view.labelled()[-1].name
    new = next(node.name for node in view.nodes if node not in view.labelled())
    healthy = {node.name for node in view.nodes} - {old}
    scenario.power_off(fresh_lab, old)
    plan, client = guarded.replace(fresh_lab.view(), old, new), Client(fresh_lab)
    kubectl = ["kubectl", "--kubeconfig", connection.source, "--context", connection.context, "-n", view.namespace]
    try:
        with watch_pods(kubectl) as watch:
            watch.read_gaps("started")
            before = dict(watch.ready_pods)
            assert healthy <= set(before.values())

            result = operator.type("apply", "replace", old, "--with", new)

            assert result.code == ExitCode.OK, result.err
            assert watch.read_gaps("replaced") & healthy == set()
            assert set(watch.ready_pods.values()) == healthy
            assert before.keys().isdisjoint(watch.ready_pods), "every pod should have been replaced"
            assert_ended(fresh_lab, plan, client.history())
            ovn_record(before=before, after=dict(watch.ready_pods), output=result.out)

            pod, node = min(watch.ready_pods.items())
            subprocess.run([*kubectl, "delete", "pod", pod, "--wait=false"], capture_output=True, check=True)
            assert watch.read_gaps("deleted") == {node}, "the watch should detect a restart without a handover"
    finally:
        client.stop()
