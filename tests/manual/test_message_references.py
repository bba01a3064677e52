"""Messages and help texts cite only what an installed command includes."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

import harness
from harness.cli.app import cli
from harness.cli.commands.explain import list_entries

PACKAGE = Path(harness.__file__).parent
REPOSITORY_PAGE = re.compile(r"(?<![\w/])(?:docs|scenarios|bench)/[\w/-]+\.md")
NOT_PRINTED = {"runner/explain/known_issues.py"}
"""This module's paths connect each issue to its section of the manual. Its messages cite ``ovnswap explain``."""


def list_literals(source: str) -> list[str]:
    """Return the string literals in ``source``, except docstrings."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    constants = [node for node in nodes if isinstance(node, ast.Constant) and node not in docstrings]
    return [node.value for node in constants if isinstance(node.value, str)]


def list_help_texts(command: click.Command) -> Iterator[str]:
    yield " ".join((command.help or "").split())
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from list_help_texts(command.get_command(context, name))


@pytest.fixture(scope="module")
def messages() -> list[str]:
    texts = [*list_help_texts(cli), *(entry.meaning for entry in list_entries())]
    for path in PACKAGE.rglob("*.py"):
        source = path.read_text("utf-8")
        if ".md" in source or "ovnswap explain" in source:
            is_exempt = path.relative_to(PACKAGE).as_posix() in NOT_PRINTED
            texts += [text for text in list_literals(source) if not (is_exempt and REPOSITORY_PAGE.match(text))]
    return texts


def test_messages_cite_no_page_of_repository(messages):
    assert [text for text in messages if REPOSITORY_PAGE.search(text)] == []


def test_messages_cite_only_existing_topics(messages):
    known = {entry.id for entry in list_entries()} | {"faults", "topics"}
    cited = {name for text in messages for name in re.findall(r"ovnswap explain ([\w-]+)", text)}
    assert "installer" in cited
    assert cited - known <= {"ID", "without"}  # These words are a placeholder and the rest of a sentence.
