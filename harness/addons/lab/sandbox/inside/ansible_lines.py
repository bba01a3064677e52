"""An Ansible callback plugin that reports the current task to the lab. Ansible loads it in the sandbox."""

import programs  # type: ignore[import-not-found]
from ansible.plugins.callback import CallbackBase  # type: ignore[import-not-found]


class CallbackModule(CallbackBase):  # type: ignore[misc]
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "ansible_lines"

    def v2_playbook_on_task_start(self, task: object, is_conditional: bool) -> None:
        file, _, line = task.get_path().rpartition(":")  # type: ignore[attr-defined]
        programs.tell([line, file], "task", task.get_name())  # type: ignore[attr-defined]
