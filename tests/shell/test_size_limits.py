"""The built-in shell stops a script that would exhaust the memory, and names the limit that it reached."""

import pytest

from harness.shell import filesystem, interpreter
from tests.support.messages import mentions
from tests.support.shell.execution import interpret

MIB = 1 << 20
QUARTER_MIB_FILE = "x=abcd; for n in {1..16}; do x=$x$x; done; printf %s $x >quarter"


@pytest.mark.parametrize("command", ["while :; do cat quarter; done >log", f"wc -c {'quarter ' * 6}"])
def test_stream_above_limit_ends_script(command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(interpreter, "MAX_STREAM_BYTES", MIB)
    assert interpret(f"{QUARTER_MIB_FILE}; cat {'quarter ' * 4} | wc -c").output == f"{MIB}\n"

    result = interpret(f"{QUARTER_MIB_FILE}; {command}; echo continued")

    assert not result.output
    assert mentions(result.unsupported[0], "1 MiB")


@pytest.mark.parametrize("command", ["cat quarter >copy$n", "tee -a log <quarter >/dev/null"])
def test_files_above_total_limit_are_not_written(command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(filesystem, "MAX_FILE_TREE_BYTES", MIB)
    assert not interpret(f"{QUARTER_MIB_FILE}; for n in 1 2 3; do {command}; done").unsupported

    result = interpret(f"{QUARTER_MIB_FILE}; for n in 1 2 3 4; do {command}; done")

    assert result.code != 0
    assert mentions(result.unsupported[0], "1 MiB")


def test_brace_expansion_above_limit_is_refused_instead_of_truncated() -> None:
    assert interpret("set -- {1..10000}; echo $#").output == "10000\n"

    result = interpret("set -- {1..10001}; echo $#")

    assert not result.output
    assert mentions(result.unsupported[0], "10,000")
