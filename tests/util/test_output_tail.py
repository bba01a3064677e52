"""A program's endless output fills neither the disk nor the memory."""

import os
import select
import subprocess
import tracemalloc
from contextlib import closing
from pathlib import Path

import pytest

from harness.cluster.spec import ClusterSpec
from harness.emulator.sandbox import bubblewrap
from harness.operations.custom.local_commands import MAX_SHOWN_OUTPUT_BYTES, CommandProcess, Watchdog
from harness.runbooks.execution import sandbox_lab
from harness.util.limits import MIB
from harness.util.output_tail import OutputTail

SANDBOX_PROBLEM = sandbox_lab.sandbox_unavailable_reason()
needs_sandbox = pytest.mark.skipif(bool(SANDBOX_PROBLEM), reason=f"the sandbox is unavailable: {SANDBOX_PROBLEM}")
NO_FILES = "ulimit -f 0"
"""A command after which a write to a regular file kills the writer."""


def test_tail_keeps_only_end_of_long_output() -> None:
    with closing(OutputTail(5)) as tail:
        tracemalloc.start()
        subprocess.run(["sh", "-c", f"yes | head -c {32 * MIB}; echo done"], stdout=tail.fileno(), check=True)
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()

        assert (tail.read(), tail.read(2), tail.is_truncated) == ("done\n", "e\n", True)
        assert peak < 4 * MIB


def test_tail_keeps_short_output_until_cleared() -> None:
    with closing(OutputTail(5)) as tail:
        os.write(tail.fileno(), b"12345")
        assert (tail.read(), tail.is_truncated) == ("12345", False)

        os.write(tail.fileno(), b"6")
        tail.clear()
        assert (tail.read(), tail.is_truncated) == ("", False)


def run_own_command(script: str) -> tuple[int | None, list[str]]:
    lines = list[str]()
    process = CommandProcess(("sh", "-c", script), Watchdog(), lines.append)
    while process.poll() is None:
        pass
    process.close()
    return process.poll(), lines


def test_output_of_own_command_is_not_stored_in_file() -> None:
    code, lines = run_own_command(f"{NO_FILES}; yes draining | head -n 100000 && echo drained")

    assert (code, lines[-1]) == (0, "  | drained")
    assert len(lines) <= MAX_SHOWN_OUTPUT_BYTES / len("draining\n") + 2


def test_background_process_can_print_after_own_command_ended(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    os.mkfifo("start")
    os.mkfifo("result")
    with open("start", "r+b", 0) as start, open("result", "r+b", 0) as result:
        run_own_command(f"({NO_FILES}; read -r _ <start; head -c {2 * MIB} /dev/zero; echo $? >result) &")

        start.write(b"\n")

        assert select.select([result], [], [], 60)[0]
        assert result.readline() == b"0\n"


def run_in_new_sandbox(script: str) -> str:
    with sandbox_lab.open_sandbox_lab(ClusterSpec(), None) as lab:
        with bubblewrap.open_sandbox(lab.folder, ["bash", "-c", script], (), lab.output.fileno()) as box:
            lab.start_sandbox(box)
            box.process.wait(60)
        lab.sandboxes.clear()
        return lab.read_output()


@pytest.mark.slow
@needs_sandbox
def test_output_of_sandboxed_program_is_not_stored_in_file() -> None:
    assert run_in_new_sandbox(f"{NO_FILES}; head -c {20 * MIB} /dev/zero && echo finished").endswith("\0finished\n")


@pytest.mark.slow
@needs_sandbox
def test_every_directory_of_sandbox_has_size_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bubblewrap, "TMPFS_SIZE", MIB)
    script = f"""
        for directory in / /etc /dev /dev/shm /tmp; do
          for size in 10 {2 * MIB}; do head -c $size /dev/zero >$directory/dump && echo $directory $size; done
          /bin/rm $directory/dump
        done 2>/dev/null
    """

    assert run_in_new_sandbox(script).splitlines() == ["/ 10", "/etc 10", "/dev/shm 10", "/tmp 10"]
