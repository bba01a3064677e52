"""Tests that the built-in shell either runs a random script exactly like bash, or reports it as unsupported."""

import shutil
import tempfile
from pathlib import Path
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.support.shell.execution import interpret, run_in_bash
from tests.support.shell.generator import build_script, generate_statements

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not (shutil.which("bash") and shutil.which("awk")), reason="needs bash and awk"),
]

SCRIPTS_PER_EXAMPLE = 20
"""The factor by which the Hypothesis profile's number of examples is raised. A script takes milliseconds."""
MIN_SUPPORTED_SHARE = 0.8

# Each of these once gave a different result in the interpreter.
FIXED = [
    "set -e; ((n > 5)) && echo big",
    "[[ a < b ]]; echo $?; [[ a > b ]]; echo $?",
    "show {a..c} {3..1} {08..10} {1..7..3}",
    "((list[2] == 7)); echo $? $((010 + 0x10 + 10#08)); b=n; echo $((b))",
    "set -u; echo $((unset_name + 1))",
    'cat <<E\n$1 "$@" `seq 2` \\$2\nE',
    'show ${a:+"$a"} ${list[@]+"${list[@]}"} ${b:-u v} "${b:-\'q\'}"',
    'list[9]=last; list[5]=mid; show "${list[@]}" "${list[-1]}" "${list[@]:4}" "${list[@]: -30}" "${a: -30}"',
    'show "${a//*/x}" "${unset_name/#*/x}" p`echo $a`.s',
    'IFS=, read -ra list <<<a,,b,; IFS=, read -r a b <<<x,y,; read -r <<<" z "; show "$REPLY"',
    "echo $(cat f) new >f; cat f; sort f >f; cat f",
    "trap 'echo ERR' ERR; fn() { false; true; }; fn; (false; true); set -E; fn; (false; true)",
    "trap 'echo EXIT' EXIT; { exit 3; } >out",
    "set -f; echo *",
    "cat <<E\n$((n < 5))\nE",
    "set -u; list=(); echo $((list[2]))",
    "[ -d '' ]; echo $?; [ -s . ]; echo $?; test x y; echo $?",
    "rows | cut -d' ' -f2- | sort -nu; rows | xargs -L1 echo; echo 'x ' | xargs -I{} echo '<{}>'",
]


def compare_with_bash(statements: list[str]) -> bool:
    """Assert that a script has the same output and exit code as in bash. Return False if it is unsupported."""
    script = build_script(statements)
    interpreted = interpret(script)
    if interpreted.unsupported:
        return False
    with tempfile.TemporaryDirectory() as directory:
        assert interpreted == run_in_bash(script, Path(directory)), script
    return True


def test_interpreter_matches_bash_on_generated_scripts() -> None:
    supported = []

    @settings(max_examples=SCRIPTS_PER_EXAMPLE * settings().max_examples)
    @given(st.randoms(use_true_random=False))
    def compare(random: Random) -> None:
        supported.append(compare_with_bash(generate_statements(random)))

    compare()
    assert sum(supported) >= MIN_SUPPORTED_SHARE * len(supported)


@pytest.mark.parametrize("statement", FIXED)
def test_interpreter_supports_statement_and_matches_bash(statement: str) -> None:
    assert compare_with_bash([statement])


@pytest.mark.parametrize(
    "statement",
    [
        *("echo - {1..3}", "export a=n{b,c}", "list=(p`echo $a`.s)", "read a <<<'x\\y'", "printf %d 010"),
        *("((ips > 1))", "echo $((1 == (2) < 3))", "set -u; cat <<<$unset_name", "cat <<<${b:=x}", "[ -z -o -f f ]"),
        "set -u; trap 'echo EXIT' EXIT; echo $unset_name | cat",
        "show `echo $a` `echo $a`",
    ],
)
def test_interpreter_reports_statement_that_it_cannot_run_like_bash(statement: str) -> None:
    assert interpret(build_script([statement])).unsupported
