"""Execute the programs of command steps. No other module does, so nothing runs without :func:`allow_commands`."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING

from harness.cluster.runs.commands import CommandLog, RunningCommand
from harness.errors import BadInput, Refused
from harness.operations.custom.command_process import CommandProcess, Watchdog
from harness.procedures.custom.own_steps import list_commands
from harness.procedures.plan import Plan
from harness.procedures.steps.command import HELM_CLUSTER_VARIABLES, CommandFailed, RunCommand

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
        if not has_started and step.use_run_cluster and sys.platform != "linux":
            problem = f"{step.title}: use_run_cluster requires Linux"
            raise Refused(problem, why="nothing was changed", todo="pass --context to the program instead")
    warn_about_other_cluster(executor, commands, notify)
    executor.command_runner = _LocalCommands(executor, notify)


def warn_about_other_cluster(
    executor: KubernetesExecutor, commands: Sequence[RunCommand], notify: Callable[[str], None]
) -> None:
    """Warn about the commands in which kubectl or helm would select another cluster than the run's."""
    from harness.executors.kube.command_config import find_other_target

    if _is_lab(executor):
        return
    connection = executor.api.connection
    titles_by_target: dict[str, list[str]] = {}
    for step in commands:
        if not step.use_run_cluster and (target := find_other_target(step.arguments[0], connection.server)):
            titles_by_target.setdefault(target, []).append(step.title)
    for target, titles in titles_by_target.items():
        notify(
            f"warning: this run changes {connection.context} ({connection.server}), but kubectl or helm would use "
            f"{target} in these commands: {'; '.join(titles)} -> if they need the run's cluster, add "
            "use_run_cluster=True to their RunCommand, or select that cluster in the shell"
        )


def _is_lab(executor: KubernetesExecutor) -> bool:
    return executor.api.connection.context == _LAB_CONTEXT or executor.installation.uid == os.getenv("OVNSWAP_LAB_UID")


class _LocalCommands:
    is_simulated = False

    def __init__(self, executor: KubernetesExecutor, notify: Callable[[str], None]) -> None:
        self._executor = executor
        self._notify = notify

    def start(
        self, title: str, arguments: tuple[str, ...], timeout: float, *, use_run_cluster: bool = False
    ) -> RunningCommand:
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
        """Start the program with a kubeconfig that exists only in memory, and only until the watchdog exits."""
        from harness.executors.kube import tls
        from harness.executors.kube.command_config import build_kubeconfig

        with tls.private_file(build_kubeconfig(self._executor.api.transport)) as source, open(source, "rb") as file:
            os.fchmod(file.fileno(), 0o600)
            with _release_on_error(Watchdog(held_files=(file.fileno(),))) as watchdog:
                # The path names the watchdog, because a program may close its own descriptors before it runs kubectl.
                path = f"/proc/{watchdog.pid}/fd/{file.fileno()}"
                os.stat(path)  # kubectl would ignore a missing file, and could then select another cluster.
                environment = {key: value for key, value in os.environ.items() if key not in HELM_CLUSTER_VARIABLES}
                environment["KUBECONFIG"] = path
                return CommandProcess(arguments, watchdog, self._notify, environment=environment)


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
