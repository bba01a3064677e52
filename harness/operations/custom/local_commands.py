"""Execute the programs of command steps, so that they cannot outlive ovnswap.

No other module executes them, so nothing runs without :func:`allow_commands`.
"""

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from typing import TYPE_CHECKING

from harness.cluster.runs.commands import CommandLog, RunningCommand
from harness.errors import BadInput, Refused
from harness.procedures.custom.own_steps import list_commands
from harness.procedures.plan import Plan
from harness.procedures.steps.command import HELM_CLUSTER_VARIABLES, CommandFailed
from harness.util.output_tail import OutputTail
from harness.util.terminal_text import printable

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

_GRACE_SECONDS = 5.0
_POLL_SECONDS = 1.0
MAX_SHOWN_OUTPUT_BYTES = 4096

# The script reads the program's PID, which is also the ID of its session. It then waits for the end of its input.
# It uses SIGKILL without a grace period, because another run can take over a dead process's lock immediately.
# It searches by session and by parent, because programs such as timeout(1) start their own process group.
_WATCHDOG_SCRIPT = """
trap '' HUP INT TERM
read -r leader || exit 0
read -r unused
sessions=" $leader " pids=' ' has_grown=yes
while [ -n "$has_grown" ]; do
  has_grown=''
  for file in /proc/[0-9]*/stat; do
    read -r line <"$file" || continue
    pid=${line%% *}
    case $pids in *" $pid "*) continue ;; esac
    set -- ${line##*) }
    [ "$#" -gt 20 ] || continue # A line break in the name has truncated the line.
    parent=$2 session=$4
    case $sessions in *" $session "*) ;; *)
      case $pids in *" $parent "*) ;; *) continue ;; esac ;;
    esac
    sessions="$sessions$session " pids="$pids$pid "
    # A stopped process cannot start another child during the search.
    kill -s STOP "$pid" && has_grown=yes
  done
done
kill -s KILL -- "-$leader" $pids
"""

_LAB_CONTEXT = "ovnswap-lab"


class Watchdog:
    """A process that kills one program and its children when the pipe from ovnswap closes, even after SIGKILL.

    It is a shell in its own session, so a signal for ovnswap's process group or for Python does not reach it. It keeps
    the file descriptors ``held_files`` open until the program has ended.
    """

    def __init__(self, held_files: tuple[int, ...] = ()) -> None:
        self._process = subprocess.Popen(
            ["/bin/sh", "-c", _WATCHDOG_SCRIPT],
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            pass_fds=held_files,
            env={},
            start_new_session=True,
        )
        assert self._process.stdin is not None
        self._pipe = self._process.stdin
        self.pid = self._process.pid

    def register_child(self) -> None:
        """Report the calling process. Call this between fork and exec, so that the program never runs unwatched."""
        os.write(self._pipe.fileno(), b"%d\n" % os.getpid())

    def release(self) -> None:
        """End the watchdog without killing any process."""
        self._process.kill()
        self.close()

    def close(self) -> None:
        """Kill the program and its children, and wait for the watchdog to exit."""
        self._pipe.close()
        self._process.wait()


class CommandProcess:
    """A program in its own session, so that a timeout also ends its children, and the first Ctrl-C lets it finish."""

    def __init__(
        self,
        arguments: tuple[str, ...],
        watchdog: Watchdog,
        notify: Callable[[str], None],
        *,
        environment: Mapping[str, str] | None = None,
    ) -> None:
        self._watchdog, self._notify = watchdog, notify
        self.resources = ExitStack()
        """The files that the program needs. They are closed after it has ended."""
        self._output = OutputTail(MAX_SHOWN_OUTPUT_BYTES)
        try:
            self._process = subprocess.Popen(
                arguments,
                stdin=subprocess.DEVNULL,
                stdout=self._output.fileno(),
                stderr=self._output.fileno(),
                env=environment,
                start_new_session=True,
                preexec_fn=watchdog.register_child,  # noqa: PLW1509 - it takes no lock that another thread can hold
            )
        except OSError:
            self._output.close()
            raise

    def poll(self) -> int | None:
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(_POLL_SECONDS)
        return self._process.returncode

    def close(self) -> None:
        with self.resources:
            if self._process.poll() is None:
                self._terminate()
            else:
                self._watchdog.release()  # A finished program may have started a background process on purpose.
        with closing(self._output):
            lines = self._output.read().splitlines()
            self._output.discard_later_output()
        for line in lines:
            self._notify(f"  | {printable(line)}")

    def _terminate(self) -> None:
        try:
            self._send_signal(signal.SIGTERM)
        finally:
            self._watchdog.close()
        self._send_signal(signal.SIGKILL)  # The watchdog itself may have been killed.

    def _send_signal(self, number: int) -> None:
        with suppress(OSError):
            os.killpg(self._process.pid, number)
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(_GRACE_SECONDS)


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
