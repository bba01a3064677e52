"""Tests that the built-in awk, sed and grep match the real programs, or else decline the command."""

import shlex
import shutil
from functools import partial

import pytest

from tests.support.known_failures import KnownFailure, stored_cases
from tests.support.text_tools import DECLINED, DIFFERENT, SAME, TOOLS, Comparison, compare, generate

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not all(map(shutil.which, TOOLS)), reason="needs awk, sed and grep")]


@pytest.mark.parametrize(
    ("command", "text"),
    [
        ("awk '{print ($1 == 200), $1 + 1, 1e2}'", "2e2\n"),
        ("""awk '{print gsub(/b*/, "-"); print}'""", "abc\n"),
        ("""awk '{printf "%d %.1f", $1 / 2, $1 / 2}'""", "2469135\n"),
        ("awk -F '(,|;)' '{print NF, $2}'", "a,b;c\n"),
        ("awk '{exit 3} END {exit 0}'", "a\n"),
        ("""awk '{$1 = "10"; print ($1 < 9), /1/}'""", "a\n"),
        ("sed 's/b*/-/g'", "abc\n"),
        ("sed -n '2,2p; /c/,1p'", "a\nb\nc\nd\n"),
        ("sed 's/a/b/'", "a"),
        ("grep -n -A1 a", "a\nb\nc\na\n"),
        ("grep 'a^b$c'", "a^b$c\n"),
        (r"grep '[\.]'", "\\\n"),
    ],
)
def test_tool_matches_real_program(command: str, text: str) -> None:
    comparison = compare(shlex.split(command), text)
    assert comparison.outcome == SAME, comparison


@pytest.mark.parametrize(
    "command",
    [
        """awk 'BEGIN {RS = ";"} {print}'""",
        "awk -v RS=b '{print}'",
        "awk '{NF = 1; print}'",
        "awk '{print FNR}'",
        "awk 'function fill(list) {list[1] = 1} {fill(items); print items[1]}'",
        """awk '{sub(/a|ab/, "x"); print}'""",
        r"sed 's/a/\U&/'",
        "sed -n '0,/a/p'",
        "sed -E 's/a.*?b/x/'",
        r"sed -E 's/(a*)*/<\1>/'",
        r"grep '\d'",
        "grep -oE 'a|ab'",
    ],
)
def test_tool_declines_what_it_does_not_implement(command: str) -> None:
    comparison = compare(shlex.split(command), "ab d\n")
    assert comparison.outcome == DECLINED, comparison


def describe_differences(comparisons: list[Comparison]) -> list[str]:
    different = [comparison for comparison in comparisons if comparison.outcome == DIFFERENT]
    return [f"real error {comparison.real_error!r}: {comparison}" for comparison in different]


@pytest.mark.parametrize("failure", stored_cases("text-tools"))
def test_stored_command_matches_or_is_declined(failure: KnownFailure) -> None:
    failure.raise_if_reproduced(describe_differences([compare(failure.state["command"], failure.state["input"])]))


@pytest.mark.search("text-tools", sample=100, new=2000, at_least={"awk": 0.4, "sed": 0.5, "grep": 0.7})
def test_generated_commands_match_or_are_declined(search) -> None:
    """A state has one command for each tool. It counts for a tool if the results are the same."""
    for tool in TOOLS:
        comparison = compare(*search.keep(tool, partial(generate, tool, search.seed)))
        search.count(**{tool: comparison.outcome == SAME})
        for difference in describe_differences([comparison]):
            search.expect(False, difference)
