"""Set up the user's environment for a lab: a directory with a kubeconfig and wrapper programs."""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from harness.emulator.server.app import ApiServer
from harness.emulator.state_dirs import (
    COMMAND_LOG,
    INFO_FILE,
    KUBECONFIG,
    KUBECTL_PLUGIN,
    PROGRAMS_MODULE,
    build_launcher_script,
    install_programs,
    labs_directory,
    read_bundled_file,
)
from harness.errors import BadInput

WRAPPED_PROGRAMS = ("kubectl", "ssh", "sleep")


class LoggedCommand(NamedTuple):
    """A command that the user ran: its time in seconds since the epoch, and its arguments."""

    at: float
    words: tuple[str, ...]


@contextmanager
def state_directory(server: ApiServer) -> Iterator[Path]:
    """Create the lab's state directory, accessible only to its owner, and remove it on exit."""
    path = labs_directory() / str(os.getpid())
    shutil.rmtree(path, ignore_errors=True)
    try:
        path.mkdir(parents=True, mode=0o700)
        server.write_kubeconfig(path / KUBECONFIG)
        (path / INFO_FILE).write_text(json.dumps({"url": server.url, "pid": os.getpid()}), encoding="utf-8")
        (path / COMMAND_LOG).touch()
        (path / "bin").mkdir()
        (path / PROGRAMS_MODULE).write_text(read_bundled_file(PROGRAMS_MODULE), encoding="utf-8")
        programs = {
            name: build_launcher_script(name, str(path))
            for name in WRAPPED_PROGRAMS
            if name == "ssh" or shutil.which(name)
        }
        if shutil.which(KUBECTL_PLUGIN) is None:
            programs[KUBECTL_PLUGIN] = read_bundled_file(KUBECTL_PLUGIN)
        install_programs(programs, path / "bin")
    except OSError as error:
        shutil.rmtree(path, ignore_errors=True)
        raise BadInput(
            f"cannot write {error.filename}: {error.strerror}", todo="set XDG_STATE_HOME to a writable directory"
        ) from None
    try:
        yield path
    finally:
        shutil.rmtree(path, ignore_errors=True)


def build_environment(path: Path, speed: float, base_environment: Mapping[str, str]) -> dict[str, str]:
    """Return a copy of the environment ``base_environment`` in which kubectl, ssh and sleep use the lab."""
    variables = dict(base_environment)
    variables |= {
        "KUBECONFIG": str(path / KUBECONFIG),
        # Over a WebSocket, kubectl discards output that arrives before it has created its streams, and the lab replies
        # fast enough for that. With SPDY, the client opens each stream first.
        "KUBECTL_REMOTE_COMMAND_WEBSOCKETS": "false",
        "NO_PROXY": ",".join(filter(None, (base_environment.get("NO_PROXY"), "127.0.0.1"))),
        "OVNSWAP_LAB": str(path),
        "OVNSWAP_LAB_KUBECTL": shutil.which("kubectl") or "kubectl",
        "OVNSWAP_LAB_SPEED": f"{speed:g}",
        "PATH": f"{path / 'bin'}:{base_environment.get('PATH', os.defpath)}",
    }
    variables.pop("OVNSWAP_LAB_INSIDE", None)
    return variables


def read_command_log(path: Path) -> list[LoggedCommand]:
    """Return the logged commands in order. Only kubectl and ssh commands are logged."""
    fields = iter((path / COMMAND_LOG).read_bytes().decode(errors="replace").split("\0")[:-1])
    commands = []
    for timestamp in fields:
        rest = tuple(next(fields, "") for _ in range(int(next(fields, "0"))))
        commands.append(LoggedCommand(float(timestamp), rest if rest[:1] == ("ssh",) else ("kubectl", *rest)))
    return commands
