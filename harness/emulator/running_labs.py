"""The state directories of running labs, the programs installed in them, and a client for those labs.

Each directory is named after the lab's process ID. The client is used from the lab's shell or from another terminal.
"""

import json
import os
import ssl
import sys
import urllib.error
import urllib.request
from collections.abc import Mapping
from contextlib import suppress
from importlib import resources
from pathlib import Path
from typing import Any

import platformdirs

from harness.errors import BadInput, OvnswapError
from harness.util import limits
from harness.util.files import read_bounded

HOST = "127.0.0.1"
KUBECONFIG, COMMAND_LOG, INFO_FILE = "kubeconfig", "typed", "lab.json"
"""Files in a state directory: the kubeconfig, the command log, and a marker that the lab is ready."""

KUBECTL_PLUGIN = "kubectl-ko"
"""Kube-OVN's kubectl plugin. The lab provides a minimal version if it is not installed."""
PROGRAMS_MODULE = "programs.py"

REQUEST_TIMEOUT = 10.0
"""The timeout for a request to the lab, in seconds."""


def labs_directory() -> Path:
    """Return the parent of the current user's lab state directories."""
    return platformdirs.user_state_path("ovnswap") / "labs"


def base_python_path() -> str:
    """Return the path of the base Python interpreter, outside any virtual environment."""
    return str(Path(sys.base_prefix, "bin", "python3"))


def read_bundled_file(name: str) -> str:
    """Return the contents of a bundled file that the lab installs in its state directory."""
    folder = "programs" if name in ("helm", "talosctl", KUBECTL_PLUGIN) else "sandbox/inside"
    return resources.files("harness.emulator").joinpath(folder, name).read_text(encoding="utf-8")


def build_launcher_script(function: str, directory: str) -> str:
    """Return a script that imports :data:`PROGRAMS_MODULE` from the directory ``directory`` and calls ``function``."""
    start = f"#!{base_python_path()} -IS\nimport sys\nsys.path.insert(0, {directory!r})\nimport programs\n"
    return f"{start}programs.{function}()\n"


def install_programs(programs: Mapping[str, str], folder: Path) -> None:
    """Write each program to ``folder`` as an executable file."""
    for name, text in programs.items():
        (folder / name).write_text(text, encoding="utf-8")
        (folder / name).chmod(0o755)


def find_running_lab(environment: Mapping[str, str]) -> Path:
    """Return the state directory of the lab in ``OVNSWAP_LAB``, or else of the only running lab.

    Raise :class:`BadInput` if ``OVNSWAP_LAB`` does not identify a lab and there is not exactly one running lab.
    """
    configured = environment.get("OVNSWAP_LAB")
    if configured and (Path(configured) / INFO_FILE).is_file():
        return Path(configured)
    labs = []
    for path in sorted(labs_directory().glob("*")):
        if path.name.isdecimal() and (path / INFO_FILE).is_file():
            with suppress(OSError):  # Skip labs whose process has exited.
                os.kill(int(path.name), 0)
                labs.append(path)
    if len(labs) == 1:
        return labs[0]
    if not labs:
        raise BadInput("no lab is running", todo="start one with: ovnswap lab")
    numbers = ", ".join(path.name for path in labs)
    raise BadInput(
        f"{len(labs)} labs are running: {numbers}",
        todo=f"select one, for example: OVNSWAP_LAB={labs[-1]} ovnswap lab status",
    )


def send_request(folder: Path, what: str, payload: Mapping[str, Any]) -> Any:
    """Send a request to the ``/lab/<what>`` endpoint of the lab in ``folder`` and return the JSON response.

    Raise :class:`BadInput` with the server's message if the lab rejects the request.
    """
    try:
        config = json.loads(read_bounded(folder / KUBECONFIG, limits.KUBECONFIG))
        url, token = config["clusters"][0]["cluster"]["server"], config["users"][0]["user"]["token"]
        if not url.startswith(f"https://{HOST}:"):
            raise BadInput(
                f"the kubeconfig in {folder} does not point to a local lab", todo="start one with: ovnswap lab"
            )
        context = ssl.create_default_context(cafile=str((folder / KUBECONFIG).with_suffix(".crt")))
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        request = urllib.request.Request(f"{url}/lab/{what}", json.dumps(payload).encode(), headers, method="POST")
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        )
        with opener.open(request, timeout=REQUEST_TIMEOUT) as response:
            return json.loads(response.read())
    except urllib.error.HTTPError as error:
        raise BadInput(json.loads(error.read())["message"]) from None
    except (OSError, ValueError, KeyError) as error:
        raise OvnswapError(
            f"cannot reach the lab in {folder}: {error}", todo="start a new one with: ovnswap lab"
        ) from None
