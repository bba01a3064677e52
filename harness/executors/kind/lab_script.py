"""Run ``ci/lab.sh``, which creates the kind cluster and installs ovn-central. ``LAB_*`` variables configure it."""

import os
import signal
import subprocess
import sys
import tempfile
import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

import platformdirs

from harness.errors import BadInput, OvnswapError
from harness.executors.kind import requirements

DEFAULT_NAME = "ovnswap-lab"

MAX_NODES = 4
"""The maximum number of members plus spares in a spec. The cluster has three control plane nodes and one worker."""

INSTALL_VARIABLE = "LAB_INSTALL"
"""The variable that selects how ovn-central is installed: ``OFFLINE`` or ``CHART``."""

OFFLINE, CHART = "lab", "kube-ovn"

CHART_VARIABLES = ("LAB_CHART", "LAB_CHARTS", "LAB_VALUES", "LAB_IMAGE")
"""The environment variables that select the Helm chart if any of them is set and ``LAB_INSTALL`` is not."""

SETUP_TIMEOUT = 2400
"""The timeout for one ``ci/lab.sh`` command, in seconds.

One command may uninstall the previous Helm release, load the image, and then wait up to 900 s for Kube-OVN to start.
"""

MESSAGE_PREFIX = "lab: "

_listeners: list[Callable[[str], None]] = []


class LabScriptFailed(OvnswapError):
    """``ci/lab.sh`` failed or timed out. ``detail`` is its last message."""

    detail = ""


def cluster_name() -> str:
    """Return the cluster name from LAB_NAME, or the default name."""
    return os.environ.get("LAB_NAME") or DEFAULT_NAME


def lab_directory() -> Path:
    """Return the directory for the kind cluster's kubeconfig and log.

    The directory belongs to ovnswap, which may replace or delete anything in it. The default is under ``.make`` in a
    source checkout, and otherwise in the user's cache. LAB_DIR may contain the user's own files, so the lab gets a
    subdirectory of it. ``ci/kind/directory.sh`` uses the same rule.

    Raises :class:`BadInput` if LAB_NAME or a symbolic link would lead to another directory.
    """
    name = cluster_name()
    if "/" in name or name in (".", ".."):
        todo = "use lowercase letters, digits and hyphens"
        raise BadInput(f"invalid LAB_NAME {name}", why="it is used as a directory name", todo=todo)
    chosen = _chosen_directory()
    directory = chosen if chosen == _default_parent() / name else chosen / f".ovnswap-kind-{name}"
    if directory.is_symlink():
        why = "the lab would delete files through it"
        raise BadInput(f"{directory} is a symbolic link", why=why, todo="remove the link")
    return directory


def _chosen_directory() -> Path:
    return Path(os.path.realpath(os.environ.get("LAB_DIR") or _default_parent() / cluster_name()))


def _default_parent() -> Path:
    if requirements.LAB_SCRIPT.parents[1] == requirements.ROOT:
        return (requirements.ROOT / ".make" / "lab").resolve()
    return (platformdirs.user_cache_path("ovnswap") / "kind").resolve()


def uses_chart() -> bool:
    """Check whether the ``LAB_*`` environment variables select the Kube-OVN chart."""
    install = os.environ.get(INSTALL_VARIABLE)
    return install == CHART if install else any(map(os.environ.get, CHART_VARIABLES))


@contextmanager
def report_progress(listener: Callable[[str], None]) -> Iterator[None]:
    """Pass the script's messages to ``listener`` as they are printed."""
    _listeners.append(listener)
    try:
        yield
    finally:
        _listeners.remove(listener)


def run(command: str, variables: Mapping[str, str] | None = None) -> str:
    """Run ``ci/lab.sh COMMAND`` with additional ``variables``, and return its output.

    Raises :class:`LabScriptFailed` if the script fails or times out.
    """
    log = lab_directory() / "log"
    env = {**os.environ, "LAB_NAME": cluster_name(), "LAB_PYTHON": sys.executable}
    env |= {"LAB_DIR": str(_chosen_directory()), "_LAB_DEFAULT_PARENT": str(_default_parent())}
    last_lines: deque[str] = deque(maxlen=3)
    timed_out = threading.Event()
    with (
        tempfile.TemporaryFile("w+", encoding="utf-8") as output,
        subprocess.Popen(
            [requirements.LAB_SCRIPT, command],
            env={**env, **(variables or {})},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.PIPE,
            text=True,
            errors="replace",
            process_group=0,  # A timeout or Ctrl-C must also stop the script's children.
        ) as process,
    ):

        def expire() -> None:
            timed_out.set()
            _terminate(process)

        timer = threading.Timer(SETUP_TIMEOUT, expire)
        timer.start()
        try:
            for line in process.stderr or ():
                last_lines.append(line.strip().removeprefix(MESSAGE_PREFIX))
                for listener in _listeners if line.startswith(MESSAGE_PREFIX) else ():
                    listener(last_lines[-1])
            process.wait()
        except BaseException:
            _terminate(process)
            raise
        finally:
            timer.cancel()
        if process.returncode == 0:
            output.seek(0)
            return output.read()
    outcome = f"timed out after {SETUP_TIMEOUT} s" if timed_out.is_set() else "failed"
    error = LabScriptFailed(f"ci/lab.sh {command} {outcome}: {'; '.join(last_lines)}", todo=f"see {log}")
    error.detail = last_lines[-1] if last_lines else f"ci/lab.sh {command} {outcome}"
    raise error


def _terminate(process: subprocess.Popen[str]) -> None:
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
