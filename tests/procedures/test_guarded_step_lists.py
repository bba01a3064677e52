"""The step lists in the docstrings of ``guarded.py`` match the plans."""

import ast
import re
from contextlib import closing

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, ClusterView, create_cluster
from harness.procedures import guarded, steps
from tests.support.paths import ROOT
from tests.support.views import A, B, C, D

ROW = re.compile(r"(?m)^ +(\d+)  (\S.*?)(?:  +(\S.*))?$")
"""A row of a step list: the number, the step and the reason."""
SHOWN_FIELDS = {
    steps.AwaitClients: "{workload}",
    steps.AwaitNotReady: "{node}",
    steps.AwaitVoter: "{node}",
    steps.Backup: "{database.value}",
    steps.ClearFiles: "{node}",
    steps.ConfirmAddresses: "{addresses}",
    steps.ConfirmEnd: "{addresses}",
    steps.KeepPodForLast: "{node}",
    steps.Label: "{node}",
    steps.Remove: "{address} from {database.value}",
    steps.RestartOutdated: "{workload}",
    steps.RollNextPod: "{number} of {total}",
    steps.Scale: "{replicas}",
    steps.ScaleIn: "{replicas}",
    steps.SetEnv: "{workload} {addresses}",
    steps.SetMinReadySeconds: "{seconds}",
    steps.Unlabel: "{node}",
}


def read_rows(verb: str) -> list[tuple[str, str, str]]:
    """Return the rows in a function's docstring. Read the source, because a compiled build may have no docstrings."""
    module = ast.parse((ROOT / "harness" / "procedures" / "guarded.py").read_text(encoding="utf-8"))
    (function,) = (node for node in module.body if isinstance(node, ast.FunctionDef) and node.name == verb)
    return ROW.findall(ast.get_docstring(function))


def format_step(step: steps.Step, view: ClusterView) -> str:
    """Return a step as the lists show it, with a letter for each node."""
    letters = dict(zip((A, B, C, D), "ABCD", strict=True))
    letters |= {view.node(name).address: letter for name, letter in letters.items()}
    values = {}
    for field in re.findall(r"{(\w+)", SHOWN_FIELDS.get(type(step), "")):
        value = getattr(step, field)
        values[field] = ",".join(map(letters.get, value)) if field == "addresses" else letters.get(value, value)
    if isinstance(step, steps.SetEnv) and step.variable != "OVN_DB_IPS":
        values["workload"] = step.variable
    return f"{type(step).__name__} {SHOWN_FIELDS.get(type(step), '').format(**values)}".strip()


@pytest.mark.parametrize(("verb", "nodes"), [("remove", [C]), ("add", [D]), ("replace", [C, D])])
def test_docstring_lists_every_step_of_plan_with_reason(verb, nodes):
    with closing(create_cluster("sim", ClusterSpec(members=3, spares=1, versions=V1_16_2))) as cluster:
        view = cluster.view()
    plan = getattr(guarded, verb)(view, *nodes)

    rows = read_rows(verb)

    planned = [(number, format_step(step, view)) for number, step in enumerate(plan.steps, 1)]
    assert [(int(number), step) for number, step, _ in rows] == planned
    assert [step for _, step, reason in rows if not reason] == []
