"""The step that runs one of the team's own programs."""

import re
import shlex
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import ClassVar, override

from harness.cluster import ClusterView
from harness.cluster.runs.commands import CommandRunner
from harness.errors import OvnswapError, StepFailed, WaitTimeout
from harness.executor import Executor, Reply
from harness.procedures.steps.arguments import normalize_arguments
from harness.procedures.steps.base import Step, find_origin, optional_field, set_origin

HELM_CLUSTER_VARIABLES = (
    "HELM_KUBECONTEXT",
    "HELM_KUBEAPISERVER",
    "HELM_KUBETOKEN",
    "HELM_KUBECAFILE",
    "HELM_KUBETLS_SERVER_NAME",
    "HELM_KUBEINSECURE_SKIP_TLS_VERIFY",
)
"""The environment variables with which helm overrides the kubeconfig's cluster or credentials."""

_RETRY_SECONDS = 5
_EXPORT_SYNTAX = re.compile(r"(?<= )(?= )|(?<=<)(?=[A-Z])|(?<=\$)(?=label)")
"""The places where an export would mistake quoted text for a comment, a placeholder or a variable of its own."""


class CommandFailed(StepFailed):
    """The program of a command step could not start, failed or timed out."""


@dataclass(frozen=True)
class RunCommand(Step):
    """Run a program on the operator's machine, without a shell. A lab only records the call.

    ``name`` is the step's title. The step fails unless the program exits with code 0 within ``timeout`` seconds. With
    ``until_success``, the program is started again 5 s after each failure, until that time is up. With ``cleanup``, the
    step also runs when the change is aborted or rolled back. kubectl and helm reach the run's cluster. Pass
    ``use_run_cluster=False`` if the program needs your own kubeconfig, for example for another cluster.

    The program can run twice, and it must not change ovn-central. A plan is refused if the arguments show that kubectl
    or helm may do so. Plans, journals and reports contain the arguments, so pass secrets in the environment.
    """

    name: str
    arguments: tuple[str, ...]
    timeout: float = 60
    until_success: bool = False
    cleanup: bool = False
    use_run_cluster: bool = optional_field(default=True, omitted=False)
    stored_as = ("RunCommand", "name", "arguments", "timeout", "until_success", "cleanup", "use_run_cluster")
    read_only: ClassVar[bool] = True  # It leaves ovn-central alone, so it affects neither quorum nor safe points.
    unseen = True
    heading = "{0.name}"
    done = "the command has exited with code 0"

    @override
    def __post_init__(self) -> None:
        normalize_arguments(self)  # Also check a step from a file, because its text goes into scripts.
        set_origin(self, find_origin())

    @property
    @override
    def deadline(self) -> float:  # type: ignore[override]
        return self.timeout

    @property
    def command_line(self) -> str:
        """The program and its arguments, quoted for a shell."""
        return " ".join(_EXPORT_SYNTAX.sub("''", shlex.quote(argument)) for argument in self.arguments)

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        loop = f"""sh -c 'until (exec "$@"); do sleep {_RETRY_SECONDS}; done' sh """ if self.until_success else ""
        line = f"timeout -k 5 {self.timeout:g} {loop}{self.command_line}"
        if self.use_run_cluster:
            # An export has already pinned KUBECONFIG to the verified cluster, so only helm's variables can redirect it.
            line = f"env -u {' -u '.join(HELM_CLUSTER_VARIABLES)} {line}"
        return (line,)

    @override
    def called(self, now: ClusterView, *, first: bool) -> str:
        return f"run_command {self.commands(now)[0]}"

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply:
        # The program's output may contain secrets, so neither the reply nor an error includes it.
        ends_at = executor.now() + self.timeout
        while (code := self._run_once(executor, ends_at)) != 0:
            if code is None:
                raise CommandFailed(f"{self.name}: the command timed out after {self.timeout:g} s")
            problem = f"{self.name}: the command failed with exit code {code}"
            if not self.until_success:
                raise CommandFailed(problem)
            if executor.now() + _RETRY_SECONDS >= ends_at:
                raise CommandFailed(problem, why=f"no attempt succeeded within {self.timeout:g} s")
            with suppress(WaitTimeout):
                executor.wait(lambda: _poll_cluster(executor), _RETRY_SECONDS, self.name)
        return Reply(0, "not executed in a lab" if _require_command_runner(executor).is_simulated else "")

    def _run_once(self, executor: Executor, ends_at: float) -> int | None:
        """Return the program's exit code, or None if it still ran at the time ``ends_at``."""
        runner = _require_command_runner(executor)
        command = runner.start(self.name, self.arguments, self.timeout, use_run_cluster=self.use_run_cluster)
        with closing(command):

            def has_exited() -> bool:
                if command.poll() is not None:
                    return True
                _poll_cluster(executor)
                return False

            with suppress(WaitTimeout):
                executor.wait(has_exited, ends_at - executor.now(), self.name)
            return command.poll()


def _require_command_runner(executor: Executor) -> CommandRunner:
    if executor.command_runner is None:
        raise StepFailed("this executor does not run commands", todo="use ovnswap apply, or harness.apply_change")
    return executor.command_runner


def _poll_cluster(executor: Executor) -> None:
    """Query the cluster, so that the runner keeps protecting the leaders. The command does not need the result."""
    with suppress(OvnswapError):
        executor.view()
