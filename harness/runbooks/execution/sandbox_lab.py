"""Create a temporary lab with an API server, and run a program against it in a sandbox."""

import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from harness import executors
from harness.cluster.spec import ClusterSpec
from harness.emulator.clock import LabClock
from harness.emulator.nodes.backends import prepare
from harness.emulator.practice import PracticeSession
from harness.emulator.running_labs import KUBECONFIG
from harness.emulator.sandbox import bubblewrap
from harness.emulator.sandbox.clock import SandboxClock
from harness.errors import BadInput
from harness.executors.ovsdb import run_directories
from harness.executors.sim.executor import SimulatedExecutor
from harness.rehearsal.lab_setup import apply_initial_faults, transfer_initial_leadership
from harness.runbooks.execution.program import PreparedProgram
from harness.runbooks.execution.result import INTERPRETED
from harness.runbooks.formats.hosts import MEMBER_GROUPS
from harness.runbooks.player import MAX_OUTPUT_BYTES
from harness.tape import Tape
from harness.util import extras
from harness.util.limits import PROGRAM_OUTPUT_BYTES
from harness.util.output_tail import OutputTail
from harness.util.timeout import Stuck, find_stuck_time

if TYPE_CHECKING:
    from harness.emulator.server.app import ApiServer

CLUSTER_AGE_SECONDS = 300.0
"""The cluster's age when the script starts, in simulated seconds. Simulating one hour takes about 0.3 s."""

MAX_WALL_CLOCK_SECONDS = 900.0
"""The wall-clock limit in seconds. Only a script that never waits, or an overloaded machine, reaches it."""

INSTALL_COMMANDS = {
    "ansible-playbook": "python3 -m venv ansible && ansible/bin/pip install ansible kubernetes; "
    "PATH=$PATH:$PWD/ansible/bin",
    "make": "apt-get install make",
}


def require_sandbox_for_program(program: PreparedProgram, execution_method: str, why: str, advice: str) -> None:
    """Raise :class:`BadInput` if the sandbox cannot run a program that the interpreter rejected because of ``why``."""
    path, alternative = program.path, f"; or, {advice}" if advice else ""
    if execution_method == INTERPRETED:
        raise BadInput(
            f"cannot interpret {path}", why=why, todo=f"run it in a sandbox: ovnswap gate {path}{alternative}"
        )
    if unavailable_reason := sandbox_unavailable_reason():
        raise BadInput(
            f"cannot interpret {path} ({why}), and the sandbox is unavailable",
            why=unavailable_reason,
            todo=bubblewrap.INSTALL_COMMAND + alternative,
        )
    if shutil.which(name := program.command[0]) is None:
        raise BadInput(f"{path} needs {name}, which is not installed", todo=INSTALL_COMMANDS.get(name, "install it"))


def sandbox_unavailable_reason() -> str:
    """Return the reason why the sandbox is unavailable, or "" if it is available."""
    try:
        from harness.emulator.server import app  # noqa: F401
    except ImportError as error:
        return f"{error.name} is not installed: {extras.install_command('lab')}"
    return bubblewrap.unavailable_reason() or ("" if shutil.which("kubectl") else "kubectl is not installed")


def create_script_cluster(spec: ClusterSpec, seed: int | None, *, move_leader: bool) -> SimulatedExecutor:
    cluster = executors.create("sim", spec, tape=Tape(seed=seed))
    assert isinstance(cluster, SimulatedExecutor), "scripts run only on the sim backend"
    prepare(cluster, CLUSTER_AGE_SECONDS)
    if move_leader:
        transfer_initial_leadership(cluster)
    apply_initial_faults(cluster, spec)
    return cluster


@dataclass(frozen=True, slots=True)
class SandboxLab:
    """A new lab in which sandboxed programs can run. ``folder`` is private to this run."""

    folder: Path
    cluster: SimulatedExecutor
    clock: LabClock
    server: ApiServer
    practice: PracticeSession
    output: OutputTail
    sandboxes: list[bubblewrap.Sandbox] = field(default_factory=list)

    def start_sandbox(self, new_sandbox: bubblewrap.Sandbox) -> None:
        """Connect a sandbox to this lab and start its program."""
        self.server.serve_sandbox(*new_sandbox.sockets)
        self.sandboxes.append(new_sandbox)
        if isinstance(self.clock, SandboxClock):
            self.clock.version = lambda: self.server.objects.watched_changes
            self.clock.connected = lambda: self.server.connection_count > 0
            self.clock.watched = lambda: bool(self.server.objects.watched)
            self.clock.idle_marker = self._read_idle_marker
        new_sandbox.start_script()

    def read_output(self) -> str:
        return self.output.read(MAX_OUTPUT_BYTES)

    def _read_idle_marker(self) -> int | None:
        # A program that is blocked on a full pipe is asleep, but it does not wait for simulated time.
        return None if self.output.drain() else bubblewrap.idle_schedule_count(self.sandboxes)


@contextmanager
def open_sandbox_lab(
    spec: ClusterSpec,
    seed: int | None,
    create_clock: Callable[[SimulatedExecutor], LabClock] = SandboxClock,
    *,
    move_leader: bool = False,
) -> Iterator[SandboxLab]:
    """Create a temporary lab with an API server.

    ``create_clock`` creates the clock. If ``move_leader`` is set, a member other than the first in NODE_IPS is the
    leader.
    """
    from harness.emulator.server.app import ApiServer

    cluster = create_script_cluster(spec, seed, move_leader=move_leader)
    run_directories.remove_abandoned_directories()
    folder = run_directories.make_run_directory()
    try:
        (folder / "inventory").write_text(build_inventory(spec), encoding="utf-8")
        times = create_clock(cluster)
        with (
            closing(cluster),
            closing(OutputTail(PROGRAM_OUTPUT_BYTES)) as output,
            closing(ApiServer(cluster, times=times)) as server,
        ):
            server.write_kubeconfig(folder / KUBECONFIG, port=bubblewrap.API_PORT)
            practice = server.call_between_requests(lambda: PracticeSession(cluster, times))
            yield SandboxLab(folder, cluster, times, server, practice, output)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def build_inventory(spec: ClusterSpec) -> str:
    """Return an Ansible inventory of all nodes, which also lists the members under common group names."""
    members = "\n".join(spec.node_names()[: spec.members])
    groups = "\n".join(f"[{name}]\n{members}" for name in MEMBER_GROUPS if name not in spec.node_names())
    return "\n".join(
        [*spec.node_names(), groups, "[all:vars]", "ansible_python_interpreter={{ ansible_playbook_python }}", ""]
    )


def run_in_sandbox(lab: SandboxLab, program: PreparedProgram, should_stop: Callable[[], bool]) -> int | None:
    """Run the program and return its exit code, or None if it times out or ``should_stop`` returns true first.

    Raise :class:`Stuck` if the program outlasts the timeout of the whole command.
    """
    options = [*program.mount_options(lab.folder), "--setenv", "OVNSWAP_LAB_HERE", program.current_node]
    options += ["--setenv", "OVNSWAP_LAB_DIRECTORY", lab.cluster.spec.directory]
    (fault_marker := lab.folder / "hurt").touch()
    options += ["--ro-bind", str(fault_marker), "/lab/hurt"]
    with bubblewrap.open_sandbox(lab.folder, program.command, options, lab.output.fileno()) as box:
        lab.start_sandbox(box)
        until, stuck_at = time.monotonic() + MAX_WALL_CLOCK_SECONDS, find_stuck_time()
        while (code := box.process.poll()) is None and not should_stop() and time.monotonic() < until:
            if time.monotonic() >= stuck_at:
                raise Stuck(f"{program.path} was still running{_describe_progress(lab)}")
            time.sleep(0.02)
    lab.sandboxes.clear()
    return code


def _describe_progress(lab: SandboxLab) -> str:
    lines = lab.read_output().strip().splitlines()
    return f" after it printed {lines[-1][:120]!r}" if lines else ", and had printed nothing"
