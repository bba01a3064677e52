"""Tests that every plan format treats shell, Markdown and HTML syntax in cluster data as plain text.

Escaping must work even if input validation misses a value. The tests run the generated commands in a temporary
directory, with stubs for kubectl and all other programs.
"""

import json
import re
import subprocess
import tempfile
from dataclasses import fields, is_dataclass, replace
from pathlib import Path
from typing import Any

import pytest
from markdown_it import MarkdownIt

from harness.cluster import ClusterView, Database, Fact
from harness.export import plan_json
from harness.export.commands import step_command_lines
from harness.export.markdown import render_runbook
from harness.export.script import render_script
from harness.procedures import documented, guarded
from harness.procedures.advice.search import diagnose
from harness.procedures.plan import Plan, Target, load
from harness.procedures.steps import Backup, RunCommand, Step
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from harness.report import json_data
from harness.report.plan_text import plan_lines
from tests.support.diagnosis_cases import POSITIVE_CASES
from tests.support.unchecked_steps import build_unchecked_step
from tests.support.views import healthy, names_of

pytestmark = pytest.mark.slow

PAYLOADS = {
    "expansion": "x$(touch hit)`touch hit`; touch hit",
    "quotes": """x'; touch hit; '"; touch hit; \"""",
    "new line": "x  # y\ntouch hit\n#",
    "markup": "x--></code><script>touch</script>```\n```bash\ntouch hit\n",
}
STEP = """
pin_cluster() { :; }
pinned() { "$@"; }
phase() { :; }
step() { [ "$2" != typed ] || eval "$3"; }
"""
"""Replacements for the script's own functions, which would wait for each step to complete."""
PLACEHOLDER = r"<[A-Z][A-Z ]*>"
"""Matches a placeholder that the operator must fill in."""
UNCHANGED = {"ovn-central", "NODE_IPS", "OVN_DB_IPS", "Deployment", "DaemonSet", "app", "Running"}


def with_payload(value: Any, payload: str) -> Any:
    """Return a copy of ``value`` with ``payload`` appended to every string that could come from a user or cluster."""
    if isinstance(value, str):
        return value if value in UNCHANGED or not value else value + payload
    if isinstance(value, dict):
        return {key if key in UNCHANGED else key + payload: with_payload(item, payload) for key, item in value.items()}
    if isinstance(value, tuple):
        return (
            type(value)(*(with_payload(item, payload) for item in value))
            if hasattr(value, "_fields")
            else tuple(with_payload(item, payload) for item in value)
        )
    if is_dataclass(value) and not isinstance(value, type):
        changes = {item.name: with_payload(getattr(value, item.name), payload) for item in fields(value) if item.init}
        return build_unchecked_step(type(value), **changes) if isinstance(value, Step) else replace(value, **changes)
    return value


def every_step(payload: str) -> tuple[Step, ...]:
    """Return one step of each class, with ``payload`` in all string fields."""
    samples = {
        str: "here" + payload,
        int: 2,
        float: 2.0,
        bool: True,
        Database: Database.NB,
        tuple[str, ...]: ("nb", "two" + payload),
    }
    own = [
        cls
        for cls in STEP_CLASSES_BY_NAME.values()
        if cls.__module__.startswith("harness.") and cls.__name__ not in ("KickSilent", "RunCommand")
    ]
    line = payload.replace("\n", " ")  # A command step rejects a line break.
    others = tuple(
        build_unchecked_step(cls, **{field.name: samples[field.type] for field in fields(cls)}) for cls in own
    )
    return (*others, RunCommand(line, ("true", line), until_success=True, cleanup=True))


def plans(payload: str) -> list[tuple[Plan, ClusterView]]:
    """Return pairs of a plan and a view that contain ``payload``.

    They cover every step class, plans that look up pods, and views with and without unknown facts.
    """
    clean = healthy(3, 1, extra_workloads=True).view()
    view = with_payload(clean, payload)
    old_node, spare = names_of(4)[2:]
    about = Target("node" + payload, "address" + payload)
    everything = Plan("guarded", "remove", about, None, every_step(payload), "order" + payload, ("note" + payload,))
    pairs = [(everything, view)]
    pairs += [
        (with_payload(plan, payload), view)
        for plan in (guarded.replace(clean, old_node, spare), documented.remove(clean, old_node))
    ]
    copied = replace(
        everything, steps=tuple(build_unchecked_step(Backup, Database.NB, node.name) for node in view.nodes[:3])
    )
    return [*pairs, (copied, view), (everything, replace(view, unknown=frozenset(Fact)))]


STUBBED_PROGRAMS = (
    *("helm", "rm", "mv", "cp", "ln", "sleep", "grep", "systemctl", "crictl", "ovsdb-tool", "ovsdb-server"),
    *("ovs-appctl", "ovn-sbctl", "mktemp"),
)


def run(lines: str, where: Path) -> None:
    """Run ``lines`` in bash with every external program stubbed, and check that no payload was executed."""
    lines = re.sub(r" = \d+ \]; do sleep", " != '' ] || true; do sleep", lines)  # Make wait loops end immediately.
    lines = re.sub(r"; do sleep [35]; done", "; do break; done", lines).replace("seq 60", "seq 1")
    lines = lines.replace("${nodes:?has no pod}", "node")  # An empty list would end the shell.
    stubs = "kubectl() { [ $1 != get ]; }\n" + "".join(f"{name}() {{ :; }}\n" for name in STUBBED_PROGRAMS)
    stubs += 'grep() { [ "$1" != -Eiq ]; }\n'  # No server is down, so that no backup is skipped.
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as script:  # The text can exceed the size of an argument.
        script.write(stubs + lines)
        script.flush()
        command = ["bash", script.name]
        done = subprocess.run(command, cwd=where, capture_output=True, text=True, check=False, timeout=120)
    assert "command not found" not in done.stderr
    assert "syntax error" not in done.stderr
    files = sorted(path.name for path in where.iterdir())
    assert all(re.search(r"ovn[ns]b_db\.db\.[\d-]+\.backup$", name) for name in files), (files, lines)


@pytest.fixture
def scratch(tmp_path: Path) -> Path:
    (tmp_path / "scratch").mkdir()
    return tmp_path / "scratch"


@pytest.mark.parametrize("payload", PAYLOADS)
def test_plan_formats_do_not_execute_payload_in_names(payload: str, scratch: Path) -> None:
    for plan, view in plans(PAYLOADS[payload]):
        rows = plan.forecast(view)
        shell = render_script(replace(plan, checks=()), rows, view)
        assert "\nnext=${1:-1}\n" in shell
        run(shell.replace("\nnext=${1:-1}\n", STEP), scratch)
        commands = step_command_lines(plan.steps, view)
        runnable = [line for lines in commands for line in lines if not re.search(PLACEHOLDER, line)]
        run("\n".join(runnable), scratch)
        table = plan_lines(plan, rows, commands)
        assert all(line.text.isprintable() for line in table), "a payload must not break a line"
        serialized = json_data.dump(plan_json.plan_data(plan, rows, view, "x" + PAYLOADS[payload], ()))
        assert load(serialized, "plan").steps == plan.steps
        assert json.loads(serialized)["forecast"][0]["commands"] == list(commands[0])


@pytest.mark.parametrize("payload", PAYLOADS)
def test_finding_commands_do_not_execute_payload_in_names(payload: str, scratch: Path) -> None:
    """The LAST-COPY finding includes commands that save the copy from a node."""
    view, _ = POSITIVE_CASES["LAST-COPY"]()
    new_names = {node.name: node.name + PAYLOADS[payload] for node in view.nodes}
    view = replace(
        view,
        nodes=tuple(replace(node, name=new_names[node.name]) for node in view.nodes),
        pods=tuple(replace(pod, node=new_names.get(pod.node or "", pod.node)) for pod in view.pods),
        reports=tuple(replace(item, node=new_names[item.node]) for item in view.reports),
        unknown=frozenset({Fact.DIRECTORY}),
    )
    commands = [line for item in diagnose(view) for line in item.commands]
    assert any("kubectl cp" in line for line in commands)
    run("\n".join(line for line in commands if not re.search(PLACEHOLDER, line)), scratch)


@pytest.mark.parametrize("payload", PAYLOADS)
def test_runbook_has_no_markup_or_command_from_payload(payload: str, scratch: Path) -> None:
    for plan, view in plans(PAYLOADS[payload]):
        runbook = render_runbook(plan, plan.forecast(view), view)
        blocks = re.findall(r"(?ms)^```bash\n(.*?)\n```$", runbook)
        run("\n".join(block for block in blocks if not re.search(PLACEHOLDER, block)), scratch)
        tokens = MarkdownIt().parse(re.sub(r"(?ms)^<!-- .*? -->$", "", runbook))
        kinds = {token.type for block in tokens for token in (block, *(block.children or ()))}
        assert "fence" in kinds
        assert not kinds & {"html_block", "html_inline", "image"}


def test_step_title_is_text_in_runbook() -> None:
    title, view = "page [on-call](pager) and *wait* for ![status](s.svg)", healthy().view()
    plan = guarded.remove(view, names_of(3)[-1])
    plan = replace(plan, steps=(RunCommand(title, ["true"]), *plan.steps))

    page = MarkdownIt().render(render_runbook(plan, plan.forecast(view), view))

    assert f"<h2>1. {title}</h2>" in page
