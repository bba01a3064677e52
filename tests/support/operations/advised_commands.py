"""Run the commands that a finding advises, in a simulated operator's shell."""

from collections.abc import Iterable

from harness.emulator.change_log import ChangeLog
from harness.emulator.clock import ScriptClock
from harness.emulator.operator_shell import OperatorShell, run_to_completion
from harness.executors.sim.executor import SimulatedExecutor
from harness.shell.interpreter import Streams, read_nothing


def run_commands(lab: SimulatedExecutor, commands: Iterable[str]) -> None:
    """Run each of ``commands``, and require exit code 0."""
    shell = OperatorShell(ChangeLog(lab, ScriptClock(lab)), {}, lab.spec.node_names()[:1], "default").shell
    for command in commands:
        output = bytearray()
        assert run_to_completion(shell.run(command, Streams(output.extend, output.extend, read_nothing))) == 0, output
