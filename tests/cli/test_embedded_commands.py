"""Tests for finding the commands that a message suggests."""

import ast
import re

import pytest

from harness.cli.suggestions import find_commands
from tests.support.paths import ROOT

PROSE_AFTER_VERB = re.compile(
    r"ovnswap (?:plan|apply|check|guide|rehearse) (?:remove|add|repair|readdress|restore|replace) [a-z]+(?![\w.-])"
)


@pytest.mark.parametrize("node", ["cp1", "and", "does"])
def test_word_after_plan_add_in_message_is_parsed_as_node_name(node):
    (command,) = find_commands(f"run ovnswap plan add {node}, then wait")
    assert (command.name, command.arguments) == ("plan", ("add", node))


@pytest.mark.parametrize("message", ["`ovnswap plan add` moves the files", "use ovnswap plan add, which moves them"])
def test_general_mention_of_ovnswap_is_not_parsed_as_command(message):
    assert list(find_commands(message)) == []


def test_source_messages_have_no_prose_where_suggested_command_expects_node_name():
    """The next word would be taken for a node name, and the cluster's options would be inserted after it."""
    offenders = [
        f"{path.relative_to(ROOT)}:{node.lineno}"
        for path in (ROOT / "harness").rglob("*.py")
        if PROSE_AFTER_VERB.search(source := path.read_text(encoding="utf-8"))
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and PROSE_AFTER_VERB.search(node.value)
    ]
    assert offenders == []
