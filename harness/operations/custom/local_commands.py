"""Execute the programs of command steps. No other module does, so nothing runs without :func:`allow_commands`."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING

from harness.cluster.runs.commands import CommandLog, RunningCommand
from harness.errors import BadInput, Refused
from harness.operations.custom.command_process import CommandProcess, Watchdog
from harness.procedures.custom.own_steps import list_commands
from harness.procedures.plan import Plan
from harness.procedures.steps.command import HELM_CLUSTER_VARIABLES, CommandFailed

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

_LAB_CONTEXT = "ovnswap-lab"


def allow_commands(
    executor: KubernetesExecutor, plan: Plan, notify: Callable[[str], None], *, has_consent: bool, has_started: bool
) -> None:
    """Prepare ``executor`` for the commands of ``plan``. The cluster of ``ovnswap lab`` only records them.

    Raise :class:`Refused` without the operator's consent, or if a program is missing before the change has started.
    """
    if not (commands := list_commands(plan)):
        return
    if not has_consent:
        for step in commands:
            notify(f"command: {step.command_line}")
        raise Refused(
            "the saved plan runs commands on this machine",
            why="a file can name any program, so --yes does not allow that",
            todo="review the commands above, then add --allow-commands",
        )
    if _is_lab(executor):
        executor.command_runner = CommandLog(executor.now)
        return
    for step in commands:
        if not has_started and shutil.which(step.arguments[0]) is None:
            problem = f"{step.title}: program {step.arguments[0]} not found or not executable"
            raise Refused(problem, why="nothing was changed", todo="install it, or correct PATH")
    executor.command_runner = _LocalCommands(executor, notify)


def _is_lab(executor: KubernetesExecutor) -> bool:
    return executor.api.connection.context == _LAB_CONTEXT or executor.installation.uid == os.getenv("OVNSWAP_LAB_UID")


class _LocalCommands:
    is_simulated = False

    def __init__(self, executor: KubernetesExecutor, notify: Callable[[str], None]) -> None:
        self._executor = executor
        self._notify = notify

    def start(self, title: str, arguments: tuple[str, ...], timeout: float, *, use_run_cluster: bool) -> RunningCommand:
        assert self._executor.lock is not None, "commands run only under the lock"
        self._executor.lock.check()
        try:
            return self._start_in_run_cluster(arguments) if use_run_cluster else self._start_in_shell_context(arguments)
        except OSError as error:
            raise CommandFailed(f"{title}: failed to start {arguments[0]}", why=error.strerror or "") from None
        except BadInput as error:
            raise CommandFailed(f"{title}: {error.seen}", why=error.why, todo=error.todo) from None

    def _start_in_shell_context(self, arguments: tuple[str, ...]) -> RunningCommand:
        with _release_on_error(Watchdog()) as watchdog:
            return CommandProcess(arguments, watchdog, self._notify)

    def _start_in_run_cluster(self, arguments: tuple[str, ...]) -> RunningCommand:
        """Start the program with a private kubeconfig that exists only until the program has ended."""
        from harness.executors.kube import tls
        from harness.executors.kube.command_config import build_kubeconfig

        environment = {key: value for key, value in os.environ.items() if key not in HELM_CLUSTER_VARIABLES}
        with ExitStack() as files:
            path = files.enter_context(tls.private_file(build_kubeconfig(self._executor.api.transport)))
            descriptor = files.enter_context(open(path, "rb")).fileno()
            os.fchmod(descriptor, 0o600)
            with _release_on_error(Watchdog(held_files=(descriptor,))) as watchdog:
                if sys.platform == "linux":
                    # The file has no name, and a program may close its own descriptors before it runs kubectl.
                    path = f"/proc/{watchdog.pid}/fd/{descriptor}"
                os.stat(path)  # kubectl would ignore a missing file, and could then select another cluster.
                environment["KUBECONFIG"] = path
                process = CommandProcess(arguments, watchdog, self._notify, environment=environment)
            process.resources.push(files.pop_all())
            return process


@contextmanager
def _release_on_error(watchdog: Watchdog) -> Iterator[Watchdog]:
    """End ``watchdog`` if the block fails. After an interrupt, the program may have started and must be killed."""
    try:
        yield watchdog
    except OSError:
        watchdog.release()
        raise
    except BaseException:
        watchdog.close()
        raise
