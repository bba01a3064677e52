"""A step records the line of the user's code that created it."""

import dataclasses
import inspect
import pickle
from contextlib import closing

from ci.pinned import V1_17_6
from harness import ClusterSpec, ClusterView, Plan, create_cluster
from harness.procedures import guarded, steps
from harness.procedures.custom.python_procedure import PythonProcedure


def current_line() -> int:
    return inspect.stack(0)[1].lineno


def remove_with_pause(view: ClusterView, name: str) -> Plan:
    plan = guarded.remove(view, name)
    return dataclasses.replace(plan, steps=(*plan.steps, steps.Sleep(current_line())))


def test_origin_survives_normalization_and_pickling(monkeypatch, request):
    with closing(create_cluster("sim", ClusterSpec(members=5, versions=V1_17_6))) as cluster:
        view = cluster.view()
    procedure = PythonProcedure(__name__, "remove_with_pause", ".")
    plan = procedure.call("remove", view, (view.labelled()[0].name,), guarded.PlanOptions())

    *built_in, own = pickle.loads(pickle.dumps(plan)).steps

    monkeypatch.chdir(request.path.parent)
    assert str(own.origin) == f"test_step_origin.py:{own.seconds}"
    assert {step.origin for step in built_in} == {None}


def test_origin_does_not_affect_equality_or_saved_data():
    created = steps.Sleep(5)
    loaded = steps.from_dict({"step": "Sleep", "seconds": 5})

    assert created.origin != loaded.origin
    assert (created, hash(created), repr(created)) == (loaded, hash(loaded), repr(loaded))
    assert created.as_dict() == {"step": "Sleep", "seconds": 5}


def test_origin_of_modified_copy_is_line_that_modified_it():
    original = steps.Sleep(5)
    copy = dataclasses.replace(original, seconds=current_line())

    assert (copy.origin.file, copy.origin.line) == (__file__, copy.seconds)
