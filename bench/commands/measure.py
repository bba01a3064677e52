"""Run a command, and write its exit code, CPU seconds and peak KiB as JSON: ``measure.py RESULT COMMAND...``.

This is a separate program, so that it can run inside ``ovnswap lab`` and omit the lab's own cost. It must stay small,
because Linux starts a process's peak memory at the size of its parent.
"""

import json
import os
import sys

if __name__ == "__main__":
    result, *command = sys.argv[1:]
    _, status, usage = os.wait4(os.posix_spawn(command[0], command, os.environ), 0)
    with open(result, "w", encoding="utf-8") as file:
        json.dump([os.waitstatus_to_exitcode(status), usage.ru_utime + usage.ru_stime, usage.ru_maxrss], file)
