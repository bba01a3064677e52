"""Run ``ci/lab.sh``, which creates the kind cluster and installs ovn-central. ``LAB_*`` variables configure it."""

from __future__ import annotations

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

from harness.errors import OvnswapError
from harness.executors.kind import requirements

DEFAULT_NAME = "ovnswap-lab"

INSTALL_VARIABLE = "LAB_INSTALL"
"""The variable that selects how ovn-central is installed: ``OFFLINE`` or ``CHART``."""

OFFLINE, CHART = "lab", "kube-ovn"

CHART_VARIABLES = ("LAB_CHART", "LAB_VALUES", "LAB_IMAGE")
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

    This is LAB_DIR if it is set. The default is under ``.make`` in a source checkout, and otherwise in the user's
    cache.
    """
    if configured := os.environ.get("LAB_DIR"):
        return Path(configured).absolute()
    if requirements.LAB_SCRIPT.parents[1] == requirements.ROOT:
        return requirements.ROOT / ".make" / "lab" / cluster_name()
    return platformdirs.user_cache_path("ovnswap") / "kind" / cluster_name()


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
    env = {**os.environ, "LAB_NAME": cluster_name(), "LAB_DIR": str(lab_directory()), "LAB_PYTHON": sys.executable}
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
    error = LabScriptFailed(
        f"ci/lab.sh {command} {outcome}: {'; '.join(last_lines)}", todo=f"see {lab_directory()}/log"
    )
    error.detail = last_lines[-1] if last_lines else f"ci/lab.sh {command} {outcome}"
    raise error


def _terminate(process: subprocess.Popen[str]) -> None:
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
