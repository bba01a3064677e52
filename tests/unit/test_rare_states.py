"""Plans and steps on clusters in states that are seldom. Mistakes that were planted at random passed other tests."""

from __future__ import annotations

from dataclasses import replace

import pytest
from support_troubles import AT, troubled

from harness.cluster import CENTRAL, Database
from harness.cluster.preflight import REFUSED, Check
from harness.errors import NothingToDo
from harness.procedures import order_steps, ways_out
from harness.procedures.wanted import Wanted, make
from harness.steps import ClearFiles, kubectl_ko
from harness.steps.foreseen import with_central
from harness.steps.leadership import needed
from harness.steps.repair import runs_well


def plan(cluster, *words):
    made = troubled(cluster)
    return make(Wanted("guarded", *words), made.view, made.files)


@pytest.mark.parametrize(("release", "is_found"), [("v1.15.9", True), ("v1.16.2", False)])
def test_only_the_newer_plugin_wants_the_pod_of_northd_to_be_ready(release, is_found):
    view = troubled(f"3, kube-ovn {release}, unready c").view
    leads = {"a": ("nb", "sb"), "b": (), "c": ("northd",)}
    labels = {node: {kubectl_ko.leader_label(what): "true" for what in led} for node, led in leads.items()}
    view = with_central(view, (replace(pod, labels=labels[pod.node]) for pod in view.pods_of(CENTRAL)))
    assert (kubectl_ko.labelled_pod(view, Database.NB) is not None) is is_found


def test_the_files_of_a_newcomer_that_is_a_member_are_not_cleared_while_it_has_no_pod():
    made = plan("3, labelled d, replicas 4, joined both d", "add", "d")
    assert made.steps
    assert not [step for step in made.steps if isinstance(step, ClearFiles)]


def test_an_agent_with_old_addresses_on_a_dead_node_leaves_nothing_to_add():
    made = troubled("3, dead d")
    pods = (replace(pod, env={"OVN_DB_IPS": AT["a"]}) if pod.node == "d" else pod for pod in made.view.pods)
    view = replace(made.view, pods=tuple(pods))
    assert view != made.view
    with pytest.raises(NothingToDo):
        make(Wanted("guarded", "add", "c"), view, made.files)


def test_no_order_goes_back_to_the_list_of_pods_that_lack_another_change():
    view = troubled("3, held ab").view
    behind = with_central(view, (replace(pod, behind=True) for pod in view.pods_of(CENTRAL)))
    lists = [order_steps.found(one, (AT["a"], AT["b"])).change.earlier for one in (view, behind)]
    assert lists == [{0b011, 0b111}, {0b011}]


def test_no_order_goes_back_to_a_list_that_begins_with_a_node_without_data():
    found = order_steps.found(troubled("3, node-ips dabc").view, (AT["a"], AT["b"]))
    assert [found.lists[one] for one in found.change.earlier] == [(AT["a"], AT["b"], AT["c"])]


def test_a_server_that_has_not_heard_of_its_kick_does_not_run_well():
    before, view = troubled("3").view, troubled("3, kicked nb c").view
    reports = (before.report(one.database, "c") if one.node == "c" else one for one in view.reports)
    assert runs_well(before, Database.NB, AT["c"]) is not None
    assert runs_well(replace(view, reports=tuple(reports)), Database.NB, AT["c"]) is None


def test_an_address_in_node_ips_that_no_node_and_no_member_has_is_taken_out_of_the_list():
    made = troubled("3, node-ips abcg")
    told = ways_out.WaysOut(made.view, made.files).told(Check("HALFWAY", REFUSED, "listed", hosts=(AT["g"],)))
    assert told.todo.startswith(ways_out.SET_LISTS)


def test_a_node_that_is_no_member_is_not_needed_even_where_the_majority_is_lost():
    view = troubled("3, down both bc").view
    assert needed(view, AT["a"]) is not None
    assert needed(view, AT["d"]) is None
