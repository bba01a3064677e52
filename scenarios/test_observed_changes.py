"""Every backend reports each change of an ``observe`` block once, however the block makes it."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest

from harness import Plan, scenario
from harness.invariants import Invariant
from harness.procedures.steps import Step

KEY = "example.org/drill"


def call_directly(change, observation, cluster):
    change()


def call_in_wait_condition(change, observation, cluster):
    cluster.wait(lambda: change() or True, 10, "the change")


def call_in_thread(change, observation, cluster):
    with ThreadPoolExecutor(1) as pool:
        pool.submit(change).result()


def call_in_step(change, observation, cluster):
    @dataclass(frozen=True)
    class _Change(Step):
        heading = "change the cluster"

        def commands(self, view):
            return ()

        def act(self, executor, view):
            change()

    observation.run(Plan("", "drill", None, None, (_Change(),)))


@pytest.mark.further(unless_named=True)
def test_each_change_is_reported_once_with_its_result(ovn):
    reports = []

    class Recorder(Invariant):
        id = "RECORDER"

        def on_answer(self, act, answer):
            reports.append((act.what, act.arguments, answer))

    cluster = scenario.cluster(ovn, members=3)
    node, saved_method = scenario.labelled_nodes(cluster)[0], cluster.label_node
    callers = (call_directly, call_in_wait_condition, call_in_thread, call_in_step)
    with scenario.observe(cluster, settle=False, own=[Recorder]) as observation:
        for caller in callers:
            caller(lambda caller=caller: saved_method(node, KEY, caller.__name__), observation, cluster)
        cluster.label_node(node, KEY, None)
    values = [*(caller.__name__ for caller in callers), None]
    assert reports == [("label_node", (node, KEY, value), "") for value in values]
