"""A lab of real servers with large databases, on which ``ovnswap --backend kube`` runs as a separate process.

The lab serves the Kubernetes API on loopback. Scripts that read a database run in a real shell under bubblewrap,
instead of the lab's interpreter, so that their time and memory can be measured.
"""

import asyncio
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from unittest import mock

from harness.cluster import Database, Versions
from harness.cluster.spec import ClusterSpec
from harness.emulator.nodes.containers import Containers
from harness.emulator.server.app import KUBECONFIG_NAME, ApiServer
from harness.executors.ovsdb import executor, machine, ovn_central

_READS_DATABASE = re.compile(
    r"check-cluster|cluster-to-standalone|ovsdb-client[^\n]* (backup|restore) |sha256sum|show-log"
)
_TIME = ("/usr/bin/time", "-q", "-f", "%M %U %S", "-o")
TIMEOUT = 900.0

FORMATION_TIMER_MS = 60_000
"""The election timer while the cluster forms, because all instances of ovn-northd then download sb concurrently."""


@dataclass(frozen=True)
class Usage:
    """The resources of a finished command. ``memory`` is the peak of its largest process, in MiB."""

    started: float
    ended: float
    memory: float
    cpu: float

    @classmethod
    def read(cls, started: float, path: Path) -> Usage:
        memory, user, system = map(float, path.read_text().split()[-3:])
        return cls(started, time.time(), memory / 1024, user + system)


class LargeCluster:
    """Three members and two spare nodes. The lists record what ovnswap has run in the pods."""

    def __init__(self, lab: executor.OvsdbExecutor, server: ApiServer, directory: Path, root: Path | None) -> None:
        self.lab = lab
        self.reads: list[tuple[str, Usage]] = []
        """The node and the resources of each script that read a database."""
        self.probe_writes: list[float] = []
        self.directory = directory
        self._server = server
        self._root = root

    def set_election_timer(self, milliseconds: int) -> None:
        for db in Database:
            command = "cluster/change-election-timer", db.schema, str(milliseconds)
            if not (reply := self.lab.send_command(db, self.leader(db)[0], *command)).ok:
                raise SystemExit(reply.text)

    def leader(self, database: Database) -> tuple[str, int]:
        """Wait for a leader, and return its node and its term."""
        node, status = self.lab.wait(lambda: self.lab.view().leader(database), TIMEOUT, "a leader")
        return node, status.term

    def run_ovnswap(self, checkout: Path, *arguments: object) -> tuple[int, str, Usage]:
        """Run the ovnswap in ``checkout``, and return its exit code, output and resources."""
        settings = {"CONTEXT": KUBECONFIG_NAME, "ALLOW_CLUSTER": self._server.cluster_uid(), "BACKEND": "kube"}
        environment = {f"OVNSWAP_{key}": value for key, value in settings.items()}
        environment |= {"XDG_STATE_HOME": str(self.directory)}
        options = "--kubeconfig", self.directory / "config", "--backups", self.directory / "backups"
        command = *_TIME, self.directory / "usage", sys.executable, "-m", "harness", *arguments, *options
        started = time.time()
        done = subprocess.run(
            [*map(str, command)],
            cwd=checkout,
            env=os.environ | environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        return done.returncode, done.stdout, Usage.read(started, self.directory / "usage")

    def run_script(self, node: str, command: Sequence[str]) -> subprocess.CompletedProcess[bytes]:
        """Run ``command`` with the files and sockets of ``node``, without network access."""
        host = self.lab.machines.require_machine(node)
        with tempfile.TemporaryDirectory(dir=self.directory) as scratch:
            sandbox = [
                "bwrap",
                "--die-with-parent",
                "--unshare-pid",
                "--unshare-net",
                "--proc",
                "/proc",
                "--dev",
                "/dev",
            ]
            for name in ("bin", "sbin", "lib", "lib64"):
                sandbox += ["--symlink", f"usr/{name}", f"/{name}"]
            sandbox += ["--tmpfs", "/tmp", "--bind", scratch, "/usage", "--bind", host.run, "/var/run/ovn"]
            sandbox += ["--bind", host.databases, "/etc/ovn", "--bind", host.databases, "/node/ovn", "--chdir", "/"]
            for path in filter(None, ("/usr", "/etc/alternatives", self._root)):
                sandbox += ["--ro-bind", path, path]
            started = time.time()
            argv = [*map(str, sandbox), *_TIME, "/usage/time", *command]
            done = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, check=False)
            self.reads.append((node, Usage.read(started, Path(scratch) / "time")))
        return done


def _intercept_scripts(patches: ExitStack, cluster: LargeCluster) -> None:
    open_shell, interpret, nodes = Containers.container_shell, Containers.run, {}

    def container_shell(containers, pod, container):
        shell = open_shell(containers, pod, container)
        nodes[id(shell)] = pod["spec"]["nodeName"]
        return shell

    async def run(containers, shell, argv, streams):
        if argv[:2] == ["sh", "-c"] and _READS_DATABASE.search(argv[2]):
            done = await asyncio.to_thread(cluster.run_script, nodes[id(shell)], argv)
            streams.out(done.stdout)
            streams.err(done.stderr)
            return done.returncode
        if any("NB_Global" in word and "mutate" in word for word in argv):
            cluster.probe_writes.append(time.time())
        return await interpret(containers, shell, argv, streams)

    patches.enter_context(mock.patch.multiple(Containers, container_shell=container_shell, run=run))


def _use_large_databases(patches: ExitStack, databases: Path) -> None:
    """Make the lab bootstrap from the files in ``databases``, and listen as their Connection rows specify."""
    original = ovn_central.server_command

    def server_command(host: machine.ProcessMachine, db: Database) -> list[str]:
        remote = f"--remote=db:{db.schema},{db.value.upper()}_Global,connections"
        return [remote if word.startswith("--remote=ptcp:") else word for word in original(host, db)]

    replacements = {"server_command": server_command, "schema_path": lambda db: databases / db.file}
    patches.enter_context(mock.patch.multiple(ovn_central, SERVER_START_TIMEOUT=TIMEOUT, **replacements))
    patches.enter_context(mock.patch.object(executor, "FORMATION_TIMEOUT", TIMEOUT))


@contextmanager
def start_cluster(databases: Path, root: Path | None, northd_probe_ms: int) -> Iterator[LargeCluster]:
    """Start a cluster in real time. ``root`` contains the OVS and OVN programs, unless they are the host's."""
    versions = Versions((1, 30), "v1.13.15", "3.1")
    spec = ClusterSpec(3, 2, versions, time_scale=1.0, election_timer_ms=FORMATION_TIMER_MS)
    with ExitStack() as stack:
        # The servers listen on every address of their node, so each node needs its own network namespace.
        stack.enter_context(mock.patch.object(executor, "LoopbackNetwork", side_effect=SystemExit("run this as root")))
        stack.enter_context(mock.patch.object(ovn_central, "NORTHD_PROBE_INTERVAL_MS", northd_probe_ms))
        _use_large_databases(stack, databases)
        lab = executor.OvsdbExecutor(spec)
        stack.callback(lab.close)
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        server = ApiServer(lab)
        stack.callback(server.close)
        server.write_kubeconfig(directory / "config")
        cluster = LargeCluster(lab, server, directory, root)
        _intercept_scripts(stack, cluster)
        yield cluster
