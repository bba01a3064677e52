"""Nodes with real database servers, on which the real OVN tools access the servers and their files."""

import asyncio
import re
import subprocess
import tempfile
from collections.abc import Mapping
from functools import partial
from pathlib import Path

from harness.emulator.nodes.ovn_tools import CLUSTER_STATE_RESET_ARGUMENTS, vsctl
from harness.executors.ovsdb.executor import OvsdbExecutor
from harness.executors.ovsdb.machine import ProcessMachine
from harness.shell.errors import Unknown
from harness.shell.filesystem import DEFAULT_DIRECTORIES, RUN_DIRECTORY, FileContent, FileTree, NoFile, as_bytes
from harness.shell.interpreter import ProgramCall, ShellProgram, Sleep

PROGRAMS = ("ovn-nbctl", "ovn-sbctl", "ovsdb-client", "ovsdb-tool")
FORWARDED_VARIABLES = ("OVN_NB_DB", "OVN_SB_DB")
"""The environment variables that are passed from the container to these programs."""

_REMOTE_PATTERN = re.compile(r"\b(?:tcp|ssl):")
_PATH_ARGUMENT_PATTERN = re.compile(r"(^-\w(?=/)|[=:,]|^)([^\s=:,]+)")


class HostFileTree(FileTree):
    """A file tree stored under ``root`` on the host.

    ``elsewhere`` maps directories to other host paths. These directories can be emptied but not removed.
    """

    def __init__(self, root: Path, elsewhere: Mapping[str, Path]) -> None:
        super().__init__()
        self._root = root
        self._mapped = elsewhere
        for folder in (
            *DEFAULT_DIRECTORIES,
            *elsewhere,
        ):  # Also create the mapped directories, so that they appear in listings.
            (root / folder.lstrip("/")).mkdir(parents=True, exist_ok=True)

    def host_path(self, path: str) -> Path:
        """Return the host path for ``path``, which must be absolute and free of ".." so that it stays in the tree."""
        for folder, target in self._mapped.items():
            if path == folder or path.startswith(f"{folder}/"):
                return target / path[len(folder) :].lstrip("/")
        return self._root / path.lstrip("/")

    def is_file(self, path: str) -> bool:
        return self.host_path(path).exists() and not self.is_folder(path)

    def is_folder(self, path: str) -> bool:
        return self.host_path(path).is_dir()

    def list_directory(self, path: str) -> list[str]:
        return sorted(entry.name for entry in self.host_path(path).iterdir())

    def read(self, path: str) -> FileContent:
        target = self.host_path(path)
        try:
            return b"" if target.is_socket() else target.read_bytes()
        except OSError as error:
            raise NoFile(error.strerror) from None

    def write(self, path: str, content: FileContent) -> None:
        try:
            self.host_path(path).write_bytes(as_bytes(content))
        except OSError as error:
            raise NoFile(error.strerror) from None

    def remove(self, path: str) -> None:
        target = self.host_path(path)
        if path in self._mapped:
            return
        if target.is_dir():
            target.rmdir()
        else:
            target.unlink(missing_ok=True)

    def make_folder(self, path: str) -> None:
        self.host_path(path).mkdir(parents=True, exist_ok=True)

    def rename(self, old: str, new: str) -> bool:
        try:
            self.host_path(old).rename(self.host_path(new))
        except OSError:
            return False
        return True


class RealNodes:
    """The implementation of :class:`harness.emulator.protocols.Nodes` for real servers."""

    def __init__(self, cluster: OvsdbExecutor) -> None:
        self._cluster = cluster
        self._hosts = cluster.machines.hosts
        self._files = {
            host.name: HostFileTree(
                host.root / "files",
                {cluster.spec.directory: host.databases, RUN_DIRECTORY: host.run, "/var/log/ovn": host.log},
            )
            for host in self._hosts.values()
        }
        self._containers = 0

    def files(self, node: str) -> FileTree:
        return self._files[node]

    def new_files(self) -> FileTree:
        self._containers += 1
        return HostFileTree(self._cluster.where() / "containers" / str(self._containers), {})

    def programs(self, node: str, sleep: Sleep) -> dict[str, ShellProgram]:
        host = self._hosts[node]
        emulated = {
            "ovsdb-server": partial(_run_detached_server, host),
            "ovs-vsctl": partial(vsctl, self._cluster.kube, node),
            **dict.fromkeys(("ovn-appctl", "ovs-appctl"), partial(self._run_appctl, host)),
        }
        return {**dict.fromkeys(PROGRAMS, partial(_run_program, host)), **emulated}

    async def _run_appctl(self, host: ProcessMachine, call: ProgramCall) -> int:
        if call.words == CLUSTER_STATE_RESET_ARGUMENTS:  # The lab's client stands in for ovn-controller.
            self._cluster.reset_agents()
            return 0
        return await _run_program(host, call)


async def _run_detached_server(host: ProcessMachine, call: ProgramCall) -> int:
    """Emulate ``ovsdb-server --detach`` with a child process, so that the server cannot outlive the lab."""
    if call.words in (["--version"], ["-V"]):
        return await _run_program(host, call)
    control = next((word[10:] for word in call.words if word.startswith("--unixctl=")), "")
    if not control or "--detach" not in call.words:
        raise Unknown("ovsdb-server: the lab supports only --version, or --detach with --unixctl=")
    call.words.remove("--detach")
    process, _ = _start_program(host, call)
    while process.poll() is None:
        if call.shell.files.is_file(control):
            return 0
        await asyncio.sleep(0.02)
    call.streams.err(process.communicate()[1])
    return process.returncode


def _start_program(
    host: ProcessMachine, call: ProgramCall, stdin_data: bytes | None = b""
) -> tuple[subprocess.Popen[bytes], dict[str, str]]:
    """Start the real program, with container paths translated to host paths.

    Return the process and a mapping from host paths to container paths. The standard input ``stdin_data`` is passed as
    a file. With None, the process reads from a pipe.
    """
    files, path_map = call.shell.files, dict[str, str]()

    def to_host_path(path: str) -> str:
        tree, tree_path = files.resolve(path)
        assert isinstance(tree, HostFileTree), "real servers must use real file trees"
        path_map[str(tree.host_path(tree_path))] = path
        return str(tree.host_path(tree_path))

    def translate(match: re.Match[str]) -> str:
        path = match[2]
        return match[1] + to_host_path(path) if path.startswith("/") or ".." in path.split("/") else match[0]

    # The real socket's name contains the process ID. The lab's does not, so the daemon's name alone cannot find it.
    words = [f"{RUN_DIRECTORY}/{host.northd_control.name}" if word == "ovn-northd" else word for word in call.words]
    # The addresses that the lab displays may belong to other machines, so a program must never connect to them.
    words = [host.network.to_real_addresses(word) if _REMOTE_PATTERN.search(word) else word for word in words]
    argv = [call.name, *(_PATH_ARGUMENT_PATTERN.sub(translate, word) for word in words)]
    variables = {
        name: _PATH_ARGUMENT_PATTERN.sub(translate, value)
        for name in FORWARDED_VARIABLES
        if (value := call.shell.variables.get(name))
    }
    for folder in ("/var/run/ovn", "/etc/ovn"):
        if files.is_folder(folder):
            to_host_path(folder)
    with tempfile.TemporaryFile() as stdin:
        stdin.write(stdin_data or b"")
        stdin.seek(0)
        pipe, cwd = subprocess.PIPE, Path(to_host_path(files.cwd))
        source = pipe if stdin_data is None else stdin
        return host.start(argv, variables, stdin=source, stdout=pipe, stderr=pipe, directory=cwd), path_map


async def _run_program(host: ProcessMachine, call: ProgramCall) -> int:
    """Run a program to completion, and translate host paths in its output back to container paths."""
    stdin_data = await call.streams.read() if "restore" in call.words else b""  # Only restore reads standard input.
    # ovsdb-client cannot restore from a pipe, so the lab must not turn a pipe into a file.
    is_piped = bool(stdin_data) and not call.is_input_seekable
    process, path_map = _start_program(host, call, None if is_piped else stdin_data)
    try:
        out, err = await asyncio.to_thread(process.communicate, stdin_data if is_piped else None)
    finally:  # Do not leave the process running if the client disconnects.
        process.kill()
    for host_path in sorted(path_map, key=len, reverse=True):
        out, err = (text.replace(host_path.encode(), path_map[host_path].encode()) for text in (out, err))
    for output, write in ((out, call.streams.out), (err, call.streams.err)):
        write(
            host.network.to_displayed_addresses(output.decode(errors="surrogateescape")).encode(
                errors="surrogateescape"
            )
        )
    return process.returncode if process.returncode >= 0 else 128 - process.returncode
