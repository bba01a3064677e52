"""An Ansible callback plugin that reports the current task to the lab. Ansible loads it in the sandbox."""

import os
import secrets
import subprocess
from datetime import datetime, tzinfo
from typing import Any

import programs  # type: ignore[import-not-found]
from ansible.plugins.action import reboot  # type: ignore[import-not-found]
from ansible.plugins.callback import CallbackBase  # type: ignore[import-not-found]

_MAX_PROBLEM_LENGTH = 200
"""The number of trailing characters of a program's output that ovnswap's errors quote."""
_SIMULATED_MODULES = (
    *("command", "shell", "raw", "reboot", "assert", "fail", "debug", "set_fact", "pause"),
    *("k8s", "k8s_drain", "k8s_exec", "k8s_info", "k8s_scale"),
)
"""The modules whose failure is a result of the playbook. Any other module may fail because nodes are only simulated."""


class _ClusterDatetime(datetime):
    """A datetime that follows the lab's ``date`` program, so that ``reboot_timeout`` expires in simulated time."""

    @classmethod
    def now(cls, tz: tzinfo | None = None) -> Any:
        return cls.fromtimestamp(int(subprocess.check_output(["date", "+%s"])), tz)


reboot.datetime = _ClusterDatetime
# The reboot module searches /sbin instead of PATH, and this machine may have no shutdown program there.
reboot.ActionModule.DEFAULT_SHUTDOWN_COMMAND = "/lab/programs/shutdown"
# The module adds random jitter to its retries, which would make runs impossible to replay.
secrets.randbelow = lambda exclusive_upper_bound: exclusive_upper_bound // 2


class CallbackModule(CallbackBase):  # type: ignore[misc]
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "ansible_lines"
    _task = _hosts = _failure = _unmatched = ""
    _location: tuple[str, ...] = ()
    _module = ""

    def v2_playbook_on_play_start(self, play: Any) -> None:
        self._hosts = play.hosts if isinstance(play.hosts, str) else ",".join(play.hosts)

    def v2_playbook_on_no_hosts_matched(self) -> None:
        self._unmatched = f"no hosts matched '{self._hosts}': define it in a file named inventory next to the playbook"
        programs.tell((), self._hosts, how="unmatched")

    def v2_playbook_on_task_start(self, task: Any, is_conditional: bool) -> None:
        file, _, line = task.get_path().rpartition(":")
        self._task = f"task '{task.get_name()}' ({os.path.relpath(file) if file else file}:{line})"
        self._location, self._module = (line, file), task.action.rpartition(".")[2]
        programs.tell(self._location, "task", task.get_name())

    def v2_playbook_on_handler_task_start(self, task: Any) -> None:
        self.v2_playbook_on_task_start(task, is_conditional=False)

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:
        if self._module not in _SIMULATED_MODULES:
            programs.tell(self._location, "Ansible", "module", self._module, how="unsupported")
        if not ignore_errors:
            self._record_failure(result)

    def v2_runner_on_unreachable(self, result: Any) -> None:
        self._record_failure(result)

    def _record_failure(self, result: Any) -> None:
        details = result.result if hasattr(result, "result") else result._result  # Public since Ansible 2.19.
        self._failure = f"{self._task} failed: {details.get('stderr') or details.get('msg')}"

    def v2_playbook_on_stats(self, stats: Any) -> None:
        """Print the reason why the playbook stopped as the last line, because the recap only has counts."""
        problem = self._failure if stats.failures or stats.dark else self._unmatched
        if problem:
            self._display.display(" ".join(problem.split())[:_MAX_PROBLEM_LENGTH])
