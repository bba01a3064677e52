"""Steps work with valid arguments that the guarded procedure never uses."""

import json
import re
import subprocess
from contextlib import closing, suppress
from dataclasses import fields

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ci.pinned import V1_16_2
from harness import ClusterSpec, Plan, create_cluster, run
from harness.cluster import CENTRAL, Database
from harness.errors import OvnswapError
from harness.procedures import steps
from harness.procedures.plan import Target, load
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from tests.support.views import DIRECTORY, LABEL, A, B, C, D, healthy

STEP_CLASSES = [cls for cls in STEP_CLASSES_BY_NAME.values() if cls.__module__.startswith("harness.")]
NODES = st.sampled_from([A, B, C, D, "unknown-node"])
ADDRESSES = st.sampled_from(["172.18.0.3", "172.18.0.4", "172.18.0.5", "172.18.0.6", "192.0.2.9", "fd00::1"])
TEXTS = st.sampled_from(["ovnnb_db.db", "ovnsb_db.db", "two words", "it's $(quoted)"])


def tuples_of(values):
    return st.lists(values, max_size=4, unique=True).map(tuple)


ARGUMENTS = {
    **dict.fromkeys(("node", "last"), NODES),
    **dict.fromkeys(("address", "leaver", "newcomer"), ADDRESSES),
    **dict.fromkeys(("addresses", "down", "following"), tuples_of(ADDRESSES)),
    "apart": st.just(()) | st.tuples(ADDRESSES, ADDRESSES),
    **dict.fromkeys(("gone", "founded", "deferred", "any_order"), tuples_of(NODES)),
    **dict.fromkeys(("file", "digest", "name"), TEXTS),
    **dict.fromkeys(("until_success", "cleanup", "is_down", "use_run_cluster"), st.booleans()),
    "arguments": st.tuples(TEXTS, TEXTS),
    "timeout": st.integers(1, 200),
    **dict.fromkeys(("number", "total", "at_once"), st.integers(1, 7)),
    **dict.fromkeys(
        ("accept_stall", "bootstraps", "given_up", "restarts", "restarts_members", "all_containers", "unschedulable"),
        st.booleans(),
    ),
    "source": TEXTS | NODES,
    "database": st.sampled_from(Database),
    "databases": tuples_of(st.sampled_from(["nb", "sb"])),
    "kind": st.sampled_from(["Deployment", "DaemonSet"]),
    "workload": st.sampled_from([CENTRAL, "kube-ovn-controller", "ovs-ovn", "unknown-workload"]),
    "app": st.sampled_from([CENTRAL, "ovs", "kube-ovn-controller", "unknown-app"]),
    "key": st.sampled_from([LABEL[0], "example.org/zone"]),
    "value": st.sampled_from([LABEL[1], "", "other"]),
    "variable": st.sampled_from(["NODE_IPS", "OVN_DB_IPS", "OTHER"]),
    "directory": st.just(DIRECTORY),
    "replicas": st.integers(0, 7),
    "seconds": st.integers(0, 200),
}

every_step_class = pytest.mark.parametrize("cls", STEP_CLASSES, ids=lambda cls: cls.__name__)


def generate(cls):
    return st.builds(cls, **{field.name: ARGUMENTS[field.name] for field in fields(cls)})


def build_plan(*plan_steps):
    return Plan("ours:remove", "remove", Target(C, "172.18.0.5"), None, plan_steps)


@pytest.mark.slow
@every_step_class
@settings(max_examples=5)
@given(data=st.data())
def test_step_is_saved_and_printed_as_valid_shell(cls, data):
    step, view = data.draw(generate(cls)), healthy(3, 1).view()

    assert load(json.dumps(build_plan(step).as_dict())).steps == (step,)
    script = re.sub(r"<[A-Z][^<>]+>", "PLACEHOLDER", "\n".join(step.commands(view)))
    assert subprocess.run(["bash", "-n"], input=script, text=True, check=False).returncode == 0


@pytest.mark.slow
@every_step_class
@settings(max_examples=8)
@given(data=st.data())
def test_step_reaches_its_goal_or_stops_with_clear_error(cls, data):
    step = data.draw(generate(cls))
    spec = ClusterSpec(members=3, spares=1, versions=V1_16_2)
    with closing(create_cluster("sim", spec)) as cluster, suppress(OvnswapError):
        run(cluster, build_plan(step))
        assert step.pending(cluster.view()) is None


@settings(max_examples=20)
@given(workload=st.sampled_from([CENTRAL, "kube-ovn-controller"]), values=st.lists(st.integers(1, 200), min_size=1))
def test_zero_restores_min_ready_seconds_after_any_values(workload, values):
    with closing(create_cluster("sim", ClusterSpec(members=3, versions=V1_16_2))) as cluster:
        for seconds in (*values, 0):
            steps.SetMinReadySeconds(workload, seconds).act(cluster, cluster.view())
            assert cluster.view().workload(workload).min_ready_seconds == seconds


def test_min_ready_seconds_must_be_below_progress_deadline():
    with closing(create_cluster("sim", ClusterSpec(versions=V1_16_2))) as cluster:
        run(cluster, build_plan(steps.SetMinReadySeconds(CENTRAL, 599)))
        with pytest.raises(OvnswapError, match="progressDeadlineSeconds"):
            run(cluster, build_plan(steps.SetMinReadySeconds(CENTRAL, 600)))
