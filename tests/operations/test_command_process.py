"""The end of a command's program, with real processes and signals.

Every process of a program holds a named pipe open, so the end of that pipe shows that all of them have exited.
"""

import os
import select
import signal
import subprocess
import sys
from contextlib import suppress

import pytest

from harness.operations.custom.local_commands import CommandProcess, Watchdog
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

PARENT = """
import signal, sys
from harness.operations.custom.local_commands import CommandProcess, Watchdog

signal.signal(signal.SIGINT, lambda *_: None)  # A run handles the first Ctrl-C.
process = CommandProcess(tuple(sys.argv[1:]), Watchdog(), print)
while process.poll() is None:
    pass
process.close()
sys.exit(process.poll())
"""
CHILD = """sh -c 'trap "" HUP TERM; echo $$; exec sleep 600'"""
CHILDREN = f"{CHILD} & timeout 600 {CHILD} & setsid {CHILD} & ({CHILD} &); wait"
"""Children in the same group, in another group, in another session, and without a parent."""


@pytest.fixture
def pipe(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    os.mkfifo("output")
    os.mkfifo("input")
    with open(os.open("output", os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0) as reader:
        yield reader


def start_parent(script):
    command = [sys.executable, "-c", PARENT, "sh", "-c", f"exec >output; {script}"]
    return subprocess.Popen(command, env={**os.environ, "PYTHONPATH": str(ROOT)}, start_new_session=True)


def read_line(pipe):
    """Return the next line, "" if every writer has exited, or None after a timeout."""
    return pipe.readline().decode().strip() if select.select([pipe], [], [], 60)[0] else None


def assert_all_exit(pipe, pids):
    if read_line(pipe) != "":
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        pytest.fail("a child is still running")


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM, signal.SIGHUP], ids=lambda number: number.name)
def test_children_end_when_process_group_of_parent_is_killed(pipe, number):
    with start_parent(CHILDREN) as parent:
        pids = [int(read_line(pipe)) for _ in range(4)]

        os.killpg(parent.pid, number)

    assert_all_exit(pipe, pids)


def test_close_sends_sigterm_first_and_ends_child_in_other_group(pipe):
    script = f"exec >output; trap 'echo graceful; exit' TERM; timeout 600 {CHILD} & wait"
    process = CommandProcess(("sh", "-c", script), Watchdog(), print)
    pid = int(read_line(pipe))

    process.close()

    line = read_line(pipe)
    assert_all_exit(pipe, [pid])
    assert line == "graceful"


def test_program_finishes_after_ctrl_c(pipe, tmp_path):
    with start_parent("exec 3<>input; echo started; read -r line <&3; exit 7") as parent:
        assert read_line(pipe) == "started"

        os.killpg(parent.pid, signal.SIGINT)
        (tmp_path / "input").write_text("continue\n")

    assert parent.returncode == 7


def test_background_process_of_finished_program_keeps_running(pipe):
    with start_parent("exec 3<>input; head -n 1 <&3 &") as parent:
        assert parent.wait() == 0

    with open(os.open("input", os.O_WRONLY | os.O_NONBLOCK), "w") as writer:
        writer.write("alive\n")

    assert read_line(pipe) == "alive"
