"""Steps reject invalid arguments, and act on every argument that their commands contain."""

import json
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import fields, replace
from pathlib import Path

import pytest

from harness.cluster import CENTRAL, ClusterView, Database, Fact, Node, NodeFiles, RolloutStatus, rollouts
from harness.cluster.backups.row_difference import RowDifference, TableDifference
from harness.errors import OvnswapError, StepFailed
from harness.executor import Capability, Reply
from harness.procedures import guarded, steps
from harness.procedures.custom.python_procedure import ProcedureError, PythonProcedure
from harness.procedures.plan import Plan, Target, load
from harness.procedures.steps import Step, restore
from harness.procedures.steps.arguments import ARGUMENT_FORMS
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from tests.support.messages import mentions
from tests.support.paths import ROOT
from tests.support.stub_executor import StubExecutor
from tests.support.views import DIRECTORY, LABEL, A, B, C, D, healthy

STEP_CLASSES = [cls for cls in STEP_CLASSES_BY_NAME.values() if cls.__module__.startswith("harness.")]
AT_A, AT_B, AT_C, AT_D = (f"172.18.0.{host}" for host in range(3, 7))

VALID_VALUES: dict[str, tuple[object, object]] = {
    **dict.fromkeys(("node", "last", "source"), (C, B)),
    **dict.fromkeys(("address", "leaver"), (AT_C, AT_A)),
    "newcomer": (AT_B, AT_D),
    "addresses": ((AT_A, AT_B, AT_C), (AT_A, AT_B)),
    **dict.fromkeys(("apart", "down", "following"), ((), (AT_A, AT_C))),
    **dict.fromkeys(("gone", "founded"), ((), ("other",))),
    "deferred": ((), ("ovs-ovn",)),
    "any_order": ((), ("ovs-ovn",)),
    "database": (Database.NB, Database.SB),
    "databases": (("nb",), ("sb",)),
    "kind": ("Deployment", "DaemonSet"),
    "workload": (CENTRAL, "ovs-ovn"),
    "app": ("ovs", "kube-ovn-controller"),
    "key": (LABEL[0], "zone"),
    "value": (LABEL[1], "worker"),
    "variable": ("NODE_IPS", "OVN_DB_IPS"),
    "directory": (DIRECTORY, "/srv/ovn"),
    "file": ("ovnnb_db.db", "ovnsb_db.db"),
    "digest": ("digest", "other"),
    **dict.fromkeys(("replicas", "number", "at_once", "seconds"), (1, 2)),
    "total": (3, 1),
    "name": ("notify", "check"),
    "arguments": (("echo",), ("echo", "other")),
    "timeout": (60, 30),
    **dict.fromkeys(("until_success", "cleanup", "use_run_cluster", "is_down", "all_containers"), (False, True)),
    "needs_several_addresses": (False, True),
    **dict.fromkeys(
        ("accept_stall", "bootstraps", "given_up", "restarts", "restarts_members", "unschedulable"), (False, True)
    ),
}
"""Two different valid values for each field name."""

every_step_class = pytest.mark.parametrize("cls", STEP_CLASSES, ids=lambda cls: cls.__name__)


def build_sample(cls: type[Step]) -> Step:
    return cls(**{field.name: VALID_VALUES[field.name][0] for field in fields(cls)})


@pytest.mark.parametrize(
    ("create", "data"),
    [
        (lambda: steps.Unlabel(A, LABEL), ("Unlabel", "key", "view.label[0]")),
        (lambda: steps.Unlabel(A, "kube-ovn/role-"), ("key", "kube-ovn/role-")),
        (lambda: steps.Label(A, "role=master", ""), ("key", "role=master")),
        (lambda: steps.DeletePods("app=ovs"), ("app=ovs", '"ovs"')),
        (lambda: steps.Remove(Database.NB, A), ("address", A)),
        (lambda: steps.Remove("north", AT_A), ("north", "Database.NB")),
        (lambda: steps.PauseRollout("deployment/ovn-central"), ("workload", '"ovn-central"')),
        (lambda: steps.RolloutStatus("StatefulSet", CENTRAL), ("StatefulSet", "DaemonSet")),
        (lambda: steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", f"{AT_A},{AT_B}"), ("addresses", "view.node_ips")),
        (lambda: steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", (A, B)), ("addresses", A)),
        (lambda: steps.AwaitInOrder(AT_A), ("down", "tuple")),
        (lambda: steps.Scale(CENTRAL, "2"), ("replicas", "integer")),
        (lambda: steps.RollNextPod(0, 3), ("number", "1")),
        (lambda: steps.RollNextPod(1, 3, apart=(AT_A,)), ("apart", "old and the new node")),
        (lambda: steps.Sleep(float("nan")), ("seconds", "nan")),
        (lambda: steps.AwaitPodOn(healthy(1).nodes[0]), ("node", "Node")),
    ],
)
def test_step_rejects_invalid_argument_and_names_valid_form(create: Callable[[], Step], data: tuple[str, ...]):
    with pytest.raises(ValueError) as caught:
        create()

    assert all(part in str(caught.value) for part in data)


@every_step_class
def test_every_field_rejects_value_of_wrong_type(cls):
    sample = build_sample(cls)
    assert {field.name for field in fields(cls)} <= ARGUMENT_FORMS.keys()
    for field in fields(cls):
        with pytest.raises(ValueError, match=field.name):
            replace(sample, **{field.name: {"wrong": "type"}})


def test_step_stores_equivalent_arguments_in_standard_form():
    assert steps.Backup("sb") == steps.Backup(Database.SB)
    assert steps.SetEnv("ds", "ovs-ovn", "OVN_DB_IPS", ["fd00::1"]) == steps.SetEnv(
        "DaemonSet", "ovs-ovn", "OVN_DB_IPS", ("fd00::1",)
    )
    assert steps.RollNextPod(1, 3, last=None) == steps.RollNextPod(1, 3)


def test_set_env_accepts_any_value_for_other_variable():
    assert steps.SetEnv("Deployment", CENTRAL, "ENABLE_SSL", ("true",)).value == "true"


@pytest.mark.parametrize("address", [lambda index: f"10.0.0.{index + 1}", lambda index: f"fd00::{index + 1}"])
def test_steps_of_guarded_plan_are_valid_and_in_standard_form(address):
    plan = guarded.replace(healthy(3, 1, address=address).view(), B, D)

    assert [replace(step).as_dict() for step in plan.steps] == [step.as_dict() for step in plan.steps]


def test_saved_plan_with_invalid_arguments_opens_with_its_digest():
    data = [{"step": "DeletePods", "app": "app=ovs"}, {"step": "Unlabel", "node": A, "key": list(LABEL)}]
    saved = Plan("ours:remove", "remove", Target(A, AT_A), None, tuple(map(steps.from_dict, data))).as_dict()

    assert load(json.dumps(saved)).as_dict()["steps"] == data


def remove_with_selector(view: ClusterView, name: str) -> Plan:
    return replace(guarded.remove(view, name), steps=(steps.DeletePods("app=ovs"),))


def remove_with_other_directory(view: ClusterView, name: str) -> Plan:
    return replace(guarded.remove(view, name), steps=(steps.ClearFiles(name, AT_C, "/srv/ovn"),))


@pytest.mark.parametrize(
    ("function", "data"),
    [
        ("remove_with_selector", ("app=ovs", "test_step_arguments.py")),
        ("remove_with_other_directory", ("/srv/ovn", DIRECTORY, "view.directory")),
    ],
)
def test_python_procedure_with_invalid_argument_is_broken(function, data):
    procedure = PythonProcedure(__name__, function, str(ROOT))

    with pytest.raises(ProcedureError) as caught:
        procedure.call("remove", healthy(3).view(), (C,), guarded.PlanOptions())

    assert mentions(str(caught.value), *data)


def test_other_directory_fails_only_if_user_code_contradicts_cluster():
    executor = StubExecutor(healthy(3))
    view, step = executor.view(), steps.RemoveDirectory(C, "/srv/ovn")

    with pytest.raises(StepFailed):
        step.act(executor, view)
    assert executor.mutations == []

    steps.from_dict(step.as_dict()).act(executor, view)
    step.act(executor, replace(view, unknown=frozenset({Fact.DIRECTORY})))
    steps.RemoveDirectory(C, f"{DIRECTORY}/").act(executor, view)
    assert executor.mutations == [("remove_directory", C)] * 3


class RecordingExecutor:
    """An executor for a cluster that never changes. It records each call, and stops the action after 20 calls."""

    name = "recording"
    capabilities = frozenset(Capability) - {Capability.REAL_ROWS, Capability.PORTS}

    def __init__(self, view: ClusterView) -> None:
        self._view = view
        self.calls: list[tuple[object, ...]] = []

    def view(self) -> ClusterView:
        return self._view

    def now(self) -> float:
        return 0.0

    def wait(self, condition, timeout, reason):
        if not (result := condition()):
            raise StepFailed("the cluster does not change")
        return result

    def __getattr__(self, name: str):
        def record(*arguments, **options):
            self.calls.append((name, arguments, options, rollouts.is_hold_requested()))
            if len(self.calls) == 20:
                raise StepFailed("the cluster does not change")
            results = {
                "files": lambda: NodeFiles(arguments[0], ("ovnnb_db.db",)),
                "status": lambda: StubExecutor(healthy(3)).status(*arguments),
                "rollout_status": lambda: RolloutStatus(True, "done"),
                "delete_pods": tuple,
                "configuration": dict,
            }
            return results.get(name, lambda: Reply(0, "ok"))()

        return record


def build_views() -> list[ClusterView]:
    """Return cluster states in which every step has work to do."""
    with_monitor = healthy(3, 1)
    pod = with_monitor.pod_on(C)
    with_monitor.pods.append(replace(pod, name="monitor", app="kube-ovn-monitor"))
    with_monitor.workloads["monitor"] = replace(with_monitor.workloads[CENTRAL], name="kube-ovn-monitor")
    servers = healthy(3).report(Database.NB, A).status.servers
    with_unresponsive = (*servers[:2], servers[2]._replace(last_msg_ms=60_000))
    clusters = [
        with_monitor,
        healthy(3, 1).kill(C).half_removed(C).label(C, None),
        healthy(3, 1).crash(C).ghost(Database.NB, C).leaderless(Database.SB),
        healthy(3, 1).lead(Database.NB, B).lead(Database.SB, C).lagging(Database.SB, B, 400),
        healthy(3, 1).rollout_halfway((AT_A, AT_B), (A,)).set_env("ovs-ovn", "OVN_DB_IPS", AT_A),
        healthy(3, 1).put_workload("ovs-ovn", strategy="OnDelete").set_env("ovs-ovn", "OVN_DB_IPS", AT_A),
        healthy(3, 1).kubernetes(1, 27).tell(Database.NB, A, servers=with_unresponsive),
        healthy(3, 1).half_removed(C),
        healthy(3, 1).set_env("ovs-ovn", "OVN_DB_IPS", f"{AT_A},{AT_B}"),
        healthy(3, 1).kill(C).rollout_halfway((AT_A, AT_B), ()),
        healthy(3, 1).rollout_halfway((AT_A, AT_B), (A,)).kubernetes(1, 27),
    ]
    return [cluster.view() for cluster in clusters]


VIEWS = build_views()
OTHER_BASES = (("workload", "ovs-ovn"), ("last", ""))
"""Values of one argument that some steps need before their other arguments take effect."""


def list_commands(step: Step, view: ClusterView) -> list[str]:
    return [command.partition("  # ")[0] for command in step.commands(view)]


def observe_run(step: Step, view: ClusterView) -> tuple[object, ...]:
    """Return the decisions and the executor calls of ``step``, without any message text."""
    executor, has_failed = RecordingExecutor(view), False
    is_blocked = step.blocked(view) is not None
    # An action may rely on a leader, but the other preconditions would only hide the arguments that it uses.
    if not is_blocked or all(map(view.leader, Database)):
        try:
            step.act(executor, view)
        except OvnswapError:
            has_failed = True
    return step.satisfied(view), is_blocked, executor.calls, has_failed, step.pending(view) is None


# RunCommand calls no executor method, so test_command_step.py checks its arguments.
@pytest.mark.parametrize(
    "cls", [cls for cls in STEP_CLASSES if cls is not steps.RunCommand], ids=lambda cls: cls.__name__
)
def test_run_uses_every_argument_that_changes_commands(cls, monkeypatch):
    def compare_with_backup(executor, _view, database, file, _digest) -> RowDifference:
        executor.compare(database, file)
        return RowDifference({"ACL": TableDifference(added=1)}, file.encode())

    monkeypatch.setattr(restore, "_open_unchanged_backup", lambda file, _digest: nullcontext(Path(file)))
    monkeypatch.setattr(restore, "compare_with_backup", compare_with_backup)
    step = build_sample(cls)
    bases = [step, *(replace(step, **{name: value}) for name, value in OTHER_BASES if name in step.as_dict())]
    unused = []
    for field in fields(cls):
        pairs = [(base, replace(base, **{field.name: VALID_VALUES[field.name][1]})) for base in bases]
        cases = [(first, second, view) for first, second in pairs for view in VIEWS]
        is_in_commands = any(list_commands(a, view) != list_commands(b, view) for a, b, view in cases)
        if is_in_commands and all(observe_run(a, view) == observe_run(b, view) for a, b, view in cases):
            unused.append(field.name)

    assert unused == []


@pytest.mark.parametrize("target", ["cp4", ("cp4", "10.0.0.4"), Node("cp4", "10.0.0.4")], ids=["name", "pair", "node"])
def test_plan_rejects_target_of_another_type(target: object) -> None:
    with pytest.raises(ValueError, match=r"lookup\.find_node"):
        Plan("", "add", None, target, ())
    with pytest.raises(ValueError, match=r"lookup\.find_old_node"):
        Plan("", "remove", target, None, ())
