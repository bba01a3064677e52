"""Tests that the commands for status, planning, linting and simulation need no Linux-only API, so they run on macOS."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.cli import OLD_NODE, TEXT
from tests.support.paths import ROOT

WITHOUT_LINUX_APIS = """
import ctypes, os, select, signal, socket, sys

class Hidden:
    def find_spec(self, name, path=None, target=None):
        if name in ("spwd", "ossaudiodev", "harness.executors.ovsdb", "harness.executors.kind"):
            raise ImportError(f"{name} is for Linux")

def load(*names, **options):
    raise OSError(f"no library {names}")

sys.meta_path.insert(0, Hidden())
ctypes.CDLL = load
gone = {
    os: "sched_getaffinity sched_setaffinity pidfd_open memfd_create setns unshare eventfd posix_fadvise getrandom",
    select: "epoll EPOLLIN",
    signal: "pidfd_send_signal sigtimedwait sigwaitinfo",
    socket: "AF_NETLINK AF_PACKET SO_BINDTODEVICE SO_PEERCRED",
}
for module, names in gone.items():
    for name in names.split():
        if hasattr(module, name):
            delattr(module, name)
from harness.__main__ import main
main()
"""
PAGE = "kubectl ko nb status\nkubectl ko nb kick d64b\nkubectl ko sb kick e9f7\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    "arguments",
    [
        ("collect",),
        ("status", *TEXT),
        ("plan", "remove", OLD_NODE, *TEXT),
        ("lint", "page.sh", "--node", OLD_NODE),
        ("apply", "remove", OLD_NODE, "--backend", "sim"),
    ],
    ids=lambda arguments: arguments[0],
)
def test_command_runs_without_linux_only_apis(arguments: tuple[str, ...], tmp_path: Path) -> None:
    (tmp_path / "page.sh").write_text(PAGE, encoding="utf-8")
    env = {"PYTHONPATH": f"{ROOT}:{':'.join(sys.path)}", "HOME": str(tmp_path), "PATH": "/usr/bin:/bin"}
    command = [sys.executable, "-c", WITHOUT_LINUX_APIS, *arguments]
    done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    assert done.returncode in (0, 1 if arguments[0] == "lint" else 0), done.stderr
    assert done.stdout
