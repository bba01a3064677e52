"""Check that no route deletes the ovs-ovn pod of a healthy node if the DaemonSet surges."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import scenario
from harness.cluster import Fact, Versions
from harness.cluster.spec import ClusterSpec
from harness.procedures import guarded
from harness.procedures.plan import load
from harness.procedures.steps import RestartOutdated
from harness.runner import run
from harness.tape import Tape
from tests.support.released_files import RELEASED_DIR
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab
from tests.support.truth.routes import ROUTES

pytestmark = pytest.mark.slow

SURGE = Versions((1, 30), "v1.14.20", "3.5")
ON_DELETE = Versions((1, 30), "v1.11.17", "3.1")
NO_SURGE = Versions((1, 20), "v1.14.20", "3.5")
_, OLD, _, NEW, WORKER = NODES = ClusterSpec(spares=2, versions=V1_17_6).node_names()


def start_lab(versions, down):
    """Return a lab, and a set that collects the healthy nodes that are ever without a Ready ovs-ovn pod."""
    lab = Lab(ClusterSpec(spares=2, versions=versions), Tape(seed=3), since=0.0)
    scenario.power_off(lab, down)
    lab.sleep(60.0)
    disturbed = set()

    def check():
        served = {pod.target for pod in lab.kube.pods_of("ovs") if pod.ready and not pod.terminating}
        disturbed.update({*NODES} - served - {down})
        lab.kube.clock.call_later(0.5, check)

    check()
    return lab, disturbed


def read_lists(lab, down):
    return {pod.env["OVN_DB_IPS"] for pod in lab.view().pods_of("ovs") if pod.active and pod.node != down}


@pytest.mark.parametrize("down", [OLD, WORKER], ids=["member", "worker"])
@pytest.mark.parametrize("route", ROUTES)
def test_replacement_keeps_ready_ovs_pod_on_healthy_nodes(route, down, tmp_path):
    lab, disturbed = start_lab(SURGE, down)
    with closing(lab):
        view = lab.view()
        assert ROUTES[route](lab, guarded.replace(view, OLD, NEW), view, tmp_path) == ""
        assert read_lists(lab, down) == {",".join(lab.view().node_ips)}
    assert disturbed == set()


def test_plan_of_earlier_release_keeps_ready_ovs_pod_on_healthy_nodes():
    lab, disturbed = start_lab(SURGE, OLD)
    with closing(lab):
        run(lab, load((RELEASED_DIR / "c5d3f6db/replace-a-dead-one.json").read_text()))
        assert read_lists(lab, OLD) == {",".join(lab.view().node_ips)}
    assert disturbed == set()


@pytest.mark.parametrize("versions", [SURGE, ON_DELETE, NO_SURGE], ids=["surge", "OnDelete", "no surge"])
def test_commands_for_unknown_strategy_delete_pods_only_without_surge(versions):
    lab, disturbed = start_lab(versions, WORKER)
    with closing(lab):
        _, *commands = RestartOutdated("ovs-ovn").commands(replace(lab.view(), unknown=frozenset({Fact.CLIENTS})))
        lab.set_env("DaemonSet", "ovs-ovn", "OVN_DB_IPS", "172.18.0.3")
        for command in commands:  # Omit the initial wait, which is too short for a large cluster.
            assert run_command(lab, command).code == 0
        assert read_lists(lab, WORKER) == {"172.18.0.3"}
    assert disturbed == (set() if versions is SURGE else {*NODES} - {WORKER})
