"""The Python procedures in the examples and the documentation finish their change after a fault at any step.

The gate also passes a procedure whose reruns are all refused. The examples promise more, so each run must end as done.
A lost node returns before the second rerun.
"""

import re
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, PlanRequest, create_cluster
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.request import build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.verdict import Verdict
from tests.support.paths import ROOT
from tests.support.views import A, C, D

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(members=3, spares=1, versions=V1_16_2)
NODES = {"remove": (C,), "add": (D,), "replace": (C, D)}
NODE_FAULTS = ("restart", "node-loss", "crash", "pause", "partition")


@dataclass(frozen=True)
class Example:
    """A procedure in the file ``source``. In a Markdown page, it is the last code block that defines the function."""

    source: str
    verb: str

    def __str__(self) -> str:
        return f"{Path(self.source).stem}:{self.verb}"

    def read_code(self) -> str:
        text = (ROOT / self.source).read_text(encoding="utf-8")
        if self.source.endswith(".py"):
            return text
        return [code for code in re.findall(r"(?ms)^```python\n(.*?)^```", text) if f"def {self.verb}(" in code][-1]


TUTORIAL = Example("docs/tutorial.md", "remove")
LOW_LEVEL = Example("tests/data/low_level/removal.py", "remove")
FROM_STEPS = Example("examples/procedures/from_steps.py", "remove")
EXAMPLES = [
    TUTORIAL,
    FROM_STEPS,
    Example("examples/procedures/from_steps.py", "add"),
    *(Example("examples/procedures/maintenance.py", verb) for verb in NODES),
    Example("examples/runbooks/ours.py", "remove"),
    Example("examples/runbooks/replacement.py", "replace"),
    Example("docs/how-to/write-a-procedure.md", "replace"),
]
FAULTS = [
    pytest.param(example, fault, id=f"{example}-{fault}")
    for example in EXAMPLES
    for fault in (
        "operator-dies",
        *(f"{kind}@{node}" for kind in NODE_FAULTS for node in (A, *NODES[example.verb])),  # A is the first leader.
    )
]


def create_request(code: str, verb: str, directory: Path) -> PlanRequest:
    module = f"example_{directory.name}"  # Python caches modules by name, and each test has its own directory.
    (directory / f"{module}.py").write_text(code, encoding="utf-8")
    return PlanRequest(f"{module}:{verb}", verb, *NODES[verb], function=PythonProcedure(module, verb, str(directory)))


def list_titles(request: PlanRequest) -> list[str]:
    with closing(create_cluster("sim", SPEC)) as cluster:
        return [step.title for step in build_plan(request, cluster.view(), cluster.files).steps]


def run_with_fault(request: PlanRequest, number: int, fault: str) -> single_run.RunSummary:
    return single_run.run(Case(request, SPEC, (PlannedFault.parse(f"{number}:before:{fault}"),)))


def reboot_old_node_before_first_restart(code: str, directory: Path) -> single_run.RunSummary:
    request = create_request(code, "remove", directory)
    return run_with_fault(request, list_titles(request).index("roll pod 1 of 3") + 1, f"restart@{C}")


@pytest.mark.sampled("examples with faults", 20)
@pytest.mark.parametrize(("example", "fault"), FAULTS)
def test_example_finishes_after_fault_at_every_step(example, fault, tmp_path):
    request = create_request(example.read_code(), example.verb, tmp_path)
    titles = list_titles(request)

    runs = {f"{number}: {title}": run_with_fault(request, number, fault) for number, title in enumerate(titles, 1)}

    # A fault has no effect on a node whose servers have not started yet, or have stopped.
    effective = {step: run for step, run in runs.items() if run.verdict is not Verdict.VOID}
    assert effective
    assert {step: run.reasons for step, run in effective.items() if run.verdict is not Verdict.DONE} == {}


@pytest.mark.unsampled
@pytest.mark.parametrize("example", [TUTORIAL, LOW_LEVEL, FROM_STEPS], ids=str)
def test_removal_finishes_after_reboot_of_old_node(example, tmp_path):
    summary = reboot_old_node_before_first_restart(example.read_code(), tmp_path)

    assert summary.verdict is Verdict.DONE, summary.reasons


def test_removal_that_unlabels_before_restarts_does_not_finish_after_reboot_of_old_node(tmp_path):
    unlabel, keep_pod = "steps.Unlabel(old.node, view.label[0]),", "steps.KeepPodForLast(old.node),"
    code = LOW_LEVEL.read_code().replace(unlabel, "").replace(keep_pod, keep_pod + unlabel)

    assert reboot_old_node_before_first_restart(code, tmp_path).verdict is Verdict.REFUSED


def test_every_example_procedure_is_listed():
    files = [*(ROOT / "examples" / "procedures").glob("*.py"), *(ROOT / "examples" / "runbooks").glob("*.py")]
    for path in files:
        for verb in re.findall(r"(?m)^def (remove|add|replace)\(", path.read_text(encoding="utf-8")):
            assert Example(path.relative_to(ROOT).as_posix(), verb) in EXAMPLES
