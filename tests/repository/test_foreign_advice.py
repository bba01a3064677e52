"""Check the advice about Helm and firewalls in the manual, the examples and the messages.

The checks read passages: a paragraph, table row or command of a page, or a string of a Python module.
"""

import ast
import re
from collections.abc import Callable, Iterator
from functools import cache

import pytest

from tests.support.paths import ROOT

TEXT_FILES = ("README*.md", "docs/**/*.md", "harness/**/*.md", "examples/**/*.md", "examples/**/*.sh")
MESSAGE_FILES = ("harness/**/*.sh", "harness/**/*.py")
KEY_PAIRS = (
    ("MASTER_NODES", "masterNodes"),
    ("MASTER_NODES_LABEL", "masterNodesLabels"),
    ("networking.ENABLE_SSL", "networking.enableSsl"),
    ("networking.OVN_NORTHD_PROBE_INTERVAL", "central.ovnNorthdProbeInterval"),
    ("ovn-central.limits.memory", "central.resources.limits.memory"),
)
"""The names of the same value in chart v1 and chart v2."""


def resets_values(passage: str) -> bool:
    """Return whether the passage has an upgrade with ``--set``, or adds that option, without keeping stored values."""
    # The fields of an f-string can hold the other options, so such a command needs a test that runs it.
    commands = [command for command in re.findall(r"helm upgrade [^`]*--set[^`]*", passage) if "{}" not in command]
    if re.search(r"(?i)\b(?:add|append|pass) `?--set\b", passage):
        commands.append(passage)
    return any("reuse-values" not in command for command in commands)


def forces_conflicts(passage: str) -> bool:
    """Return whether the passage tells the reader to use ``--force-conflicts``, or has it in an upgrade."""
    advice = r"(?<!not )(?<!never )\b(?:add|append|pass|use) `?--force-conflicts"
    return bool(re.search(rf"(?i){advice}|helm upgrade [^`]*--force-conflicts", passage))


def names_key_of_one_chart(passage: str) -> bool:
    """Return whether a sentence has the key of chart v1 without that of chart v2. A command is for one chart."""
    if " " not in passage or "chart v1" in passage:
        return False
    return any(
        re.search(rf"\b{re.escape(v1)}\b(?!=)", passage) and not re.search(rf"\b{re.escape(v2)}\b", passage)
        for v1, v2 in KEY_PAIRS
    )


def omits_port(passage: str) -> bool:
    """Return whether the passage asks for open ports, but names only some of the four."""
    if not re.search(r"(?i)\b(?:allows?|open|reach each other)\b[^.]*\b664[1-4]", passage):
        return False
    return "6641 to 6644" not in passage and len(set(re.findall(r"\b664[1-4]\b", passage))) < 4


def split_text(text: str) -> Iterator[str]:
    """Yield the paragraphs, table rows and commands of a page or a script."""
    yield from re.split(r"\n\s*\n|\n(?=\||```|helm |kubectl )", text.replace("\\\n", " "))


def list_strings(node: ast.AST) -> Iterator[str]:
    """Yield the strings below ``node``, other than docstrings. The fields of an f-string become ``{}``."""
    if isinstance(node, ast.JoinedStr):
        yield "".join(str(part.value) if isinstance(part, ast.Constant) else "{}" for part in node.values)
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from list_strings(child)


@cache
def load_passages() -> list[tuple[str, str]]:
    """Return each passage with the name of its file."""
    passages = []
    for path in sorted(path for pattern in (*TEXT_FILES, *MESSAGE_FILES) for path in ROOT.glob(pattern)):
        text = path.read_text(encoding="utf-8")
        if re.search(r"--set|--force-conflicts|664\d|MASTER_NODES|networking\.|limits\.memory", text):
            parts = list_strings(ast.parse(text)) if path.suffix == ".py" else split_text(text)
            passages += [(str(path.relative_to(ROOT)), " ".join(part.split())) for part in parts]
    return passages


CHECKS = [resets_values, forces_conflicts, names_key_of_one_chart, omits_port]


@pytest.mark.parametrize("is_faulty", CHECKS)
def test_no_page_or_message_has_faulty_advice(is_faulty: Callable[[str], bool]) -> None:
    passages = load_passages()
    assert {name.rpartition(".")[2] for name, _ in passages} == {"md", "py", "sh"}
    assert [f"{name}: {passage[:200]}" for name, passage in passages if is_faulty(passage)] == []


@pytest.mark.parametrize(
    ("is_faulty", "wrong", "right"),
    [
        (resets_values, "helm upgrade cni ./chart --set a=b", "helm upgrade cni ./chart --reuse-values --set a=b"),
        (resets_values, "Add --set=a=b to the next upgrade.", "Set a to b, and keep all other values."),
        (forces_conflicts, "With Helm 4, add `--force-conflicts`.", "Do not add `--force-conflicts`."),
        (forces_conflicts, "helm upgrade cni ./chart --force-conflicts", "kubectl apply --force-conflicts"),
        (names_key_of_one_chart, "Set networking.ENABLE_SSL.", "Set networking.ENABLE_SSL or networking.enableSsl."),
        (omits_port, "Allow TCP ports 6643 and 6644.", "Allow TCP ports 6641 to 6644."),
    ],
)
def test_check_distinguishes_faulty_advice(is_faulty: Callable[[str], bool], wrong: str, right: str) -> None:
    assert (is_faulty(wrong), is_faulty(right)) == (True, False)
