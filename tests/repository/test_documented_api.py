"""Check that the Python API in ``tests/data/documented_api.txt`` keeps working, even if the manual is regenerated."""

import inspect
import pkgutil
import re
from annotationlib import Format, get_annotations

import pytest

from _ovnswap_pytest.plugin import MetricsRecorder
from harness.cluster.runs.commands import CommandCall
from harness.cluster.switches import SwitchRestarts
from harness.executor import Reply, Timing
from harness.executors.kube.executor import KubernetesExecutor
from harness.executors.sim.executor import SimulatedExecutor
from harness.invariants.base import EndState
from harness.invariants.run_context import RunContext
from harness.operations.backups.create import SavedDatabase
from harness.operations.callbacks import Proposal
from harness.pasted.merge import KnownCluster
from harness.procedures import steps
from harness.procedures.plan import Target
from harness.rehearsal.statistics import FailureGroup, RehearsalTally
from harness.report.run_outcome import RunOutcome
from harness.runner.runner import Progress, RunResult
from tests.support.paths import DATA_DIR

API_TEXT = (DATA_DIR / "documented_api.txt").read_text(encoding="utf-8")
RETURNED_CLASSES = {
    returned.__name__: returned
    for returned in (
        *(CommandCall, EndState, FailureGroup, KnownCluster, KubernetesExecutor, MetricsRecorder, Progress),
        *(Proposal, RehearsalTally, Reply, RunContext, RunOutcome, RunResult, SavedDatabase, SimulatedExecutor),
        *(SwitchRestarts, Target, Timing),
    )
}


def has_member(owner: object, name: str) -> bool:
    """Return whether a module has the name or submodule ``name``, or the instances of a class have that attribute."""
    if not inspect.isclass(owner):
        return hasattr(owner, name) or bool(pkgutil.resolve_name(f"{owner.__name__}.{name}"))
    # A class has no attribute for a field without a default, or for an attribute that its constructor sets.
    assigned = [base.__init__.__code__.co_names for base in owner.__mro__ if inspect.isfunction(base.__init__)]
    declared = [get_annotations(base, format=Format.FORWARDREF) for base in owner.__mro__]
    return any(name in names for names in (dir(owner), *declared, *assigned))


@pytest.mark.parametrize("line", re.findall(r"(?m)^[\w.]+: .*", API_TEXT), ids=lambda line: line.partition(":")[0])
def test_documented_members_and_keywords_exist(line: str) -> None:
    path, _, members = line.partition(": ")
    owner = RETURNED_CLASSES.get(path) or pkgutil.resolve_name(path)
    for name, keywords in re.findall(r"(\w+)(?:\((.*?)\))?", members):
        assert has_member(owner, name), name
        if keywords:
            signature = inspect.signature(getattr(owner, name), annotation_format=Format.FORWARDREF)
            signature.bind_partial(**dict.fromkeys(keywords.split(",")))


@pytest.mark.parametrize(("name", "documented"), re.findall(r"(?m)^(\w+)\((.*)\)$", API_TEXT))
def test_step_keeps_documented_arguments(name: str, documented: str) -> None:
    parameters = inspect.signature(getattr(steps, name)).parameters.values()
    actual = [str(parameter.replace(annotation=parameter.empty)).replace("'", '"') for parameter in parameters]
    expected = documented.split(", ") if documented else []
    assert actual[: len(expected)] == expected
    assert all("=" in added for added in actual[len(expected) :])
