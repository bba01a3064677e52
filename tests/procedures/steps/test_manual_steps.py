"""A step that only a lab performs is marked as manual, and every description of a plan shows that mark."""

import json
from contextlib import closing, suppress
from dataclasses import MISSING, fields, replace
from typing import Any

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, create_cluster
from harness.cluster import CENTRAL, Database
from harness.errors import OvnswapError, WaitTimeout
from harness.executor import Capability, Reply
from harness.procedures import guarded, steps
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from harness.rehearsal.durations import estimate_durations
from harness.runner.executor_wrapper import ExecutorCall, ExecutorWrapper
from tests.support.cli import OLD_NODE, SIM, ovnswap
from tests.support.messages import mentions
from tests.support.views import DIRECTORY, LABEL, C, healthy

STEP_CLASSES = [cls for cls in STEP_CLASSES_BY_NAME.values() if cls.__module__.startswith("harness.")]
ARGUMENTS = {
    **dict.fromkeys(("node", "last", "source"), C),
    **dict.fromkeys(("address", "leaver", "newcomer"), "172.18.0.5"),
    **dict.fromkeys(("addresses", "arguments"), ("172.18.0.3",)),
    **dict.fromkeys(("file", "digest", "name"), "ovnnb_db.db"),
    **dict.fromkeys(("number", "total", "replicas", "seconds"), 1),
    **dict.fromkeys(("workload", "app"), CENTRAL),
    **dict(zip(("key", "value"), LABEL, strict=True)),
    "database": Database.NB,
    "databases": ("nb",),
    "gone": (),
    "kind": "Deployment",
    "variable": "NODE_IPS",
    "directory": DIRECTORY,
}
MANUAL_TITLES = (f"drain {OLD_NODE}", f"stop and clean {OLD_NODE}", f"delete node {OLD_NODE}")
RETIRE = ("remove", OLD_NODE, "--from-kubernetes")


class Recorder(ExecutorWrapper):
    """Records changes instead of making them. Unless ``is_lab`` is set, it has only a real cluster's operations."""

    def __init__(self, inner: Any, *, is_lab: bool) -> None:
        super().__init__(inner)
        self.calls: list[str] = []
        self._is_lab = is_lab

    @property
    def capabilities(self) -> frozenset[Capability]:
        return self.inner.capabilities if self._is_lab else frozenset()

    def perform(self, action: ExecutorCall[Any]) -> Any:
        self.calls.append(action.method_name)
        return () if action.method_name == "delete_pods" else Reply(0, "")

    def wait(self, condition: Any, timeout: float, description: str) -> Any:
        raise WaitTimeout(description, timeout)


def build_step(cls: type[steps.Step]) -> steps.Step:
    return cls(**{field.name: ARGUMENTS[field.name] for field in fields(cls) if field.default is MISSING})


def is_performed_only_in_lab(step: steps.Step, lab: Any) -> bool:
    recorders = Recorder(lab, is_lab=True), Recorder(lab, is_lab=False)
    for recorder in recorders:
        with suppress(OvnswapError, WaitTimeout):
            step.act(recorder, lab.view())
    return recorders[0].calls != recorders[1].calls


@pytest.fixture(scope="module")
def lab():
    with closing(create_cluster("sim", ClusterSpec(members=3, versions=V1_16_2))) as cluster:
        yield cluster


@pytest.mark.parametrize("cls", STEP_CLASSES, ids=lambda cls: cls.__name__)
def test_step_is_marked_manual_only_if_real_cluster_omits_its_changes(cls: type[steps.Step], lab: Any) -> None:
    step = build_step(cls)
    assert is_performed_only_in_lab(step, lab) == (cls.manual is not None)
    assert "manual" not in step.as_dict(), "the mark must not change a digest"


@pytest.mark.parametrize("cls", [cls for cls in STEP_CLASSES if cls.manual], ids=lambda cls: cls.__name__)
def test_manual_step_waits_on_real_cluster_only_if_it_names_awaited_state(cls: type[steps.Step], lab: Any) -> None:
    step = build_step(cls)
    if cls.manual.awaited:
        step.act(Recorder(lab, is_lab=False), lab.view())
        assert step.pending(lab.view())
    else:
        with pytest.raises(OvnswapError):
            step.act(Recorder(lab, is_lab=False), lab.view())
    assert mentions(ovnswap("explain", cls.__name__).stdout, "Only a lab performs")


@pytest.mark.slow
def test_predicted_duration_omits_manual_steps() -> None:
    view = healthy(3).view()
    plan = guarded.retire(view, C, guarded.PlanOptions())
    removal = replace(plan, steps=guarded.remove(view, C).steps)
    assert estimate_durations(plan, view).total == pytest.approx(estimate_durations(removal, view).total, abs=1)


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), ("-v",), ("-o", "sh"), ("-o", "md")], ids=["text", "details", "sh", "md"])
def test_plan_names_manual_steps_and_adds_them_to_duration(options: tuple[str, ...]) -> None:
    text = " ".join(ovnswap("plan", *RETIRE, *SIM, *options).stdout.replace("#", "").split())
    assert "minutes plus 3 manual steps" in text
    for title in MANUAL_TITLES:
        assert f"({title}): ovnswap apply waits" in text.replace("\\", "")
    assert "cannot verify that the pods were evicted" in text


@pytest.mark.slow
def test_json_plan_marks_only_manual_steps() -> None:
    forecast = json.loads(ovnswap("plan", *RETIRE, *SIM, "-o", "json").stdout)["forecast"]
    assert tuple(step["title"] for step in forecast if step["manual"]) == MANUAL_TITLES
