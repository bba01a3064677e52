"""Asking a lab that runs, from another terminal or from its own shell."""

from __future__ import annotations

import json
import os
import ssl
import urllib.error
import urllib.request
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from harness.addons.lab.state_dirs import ABOUT, HOST, KUBECONFIG, folders
from harness.errors import BadInput, OvnswapError
from harness.util.bounded_read import MIB, read_bounded

ANSWERS_WITHIN = 10.0
"""Seconds in which a lab that runs must answer."""


def running(environment: Mapping[str, str]) -> Path:
    """The folder of the lab that is meant: the one whose shell this is, or else the only one.

    Raises :class:`BadInput` if there is none, or several.
    """
    own = environment.get("OVNSWAP_LAB")
    if own and (Path(own) / ABOUT).is_file():
        return Path(own)
    found = []
    for path in sorted(folders().glob("*")):
        if path.name.isdecimal() and (path / ABOUT).is_file():
            with suppress(OSError):  # its process has ended
                os.kill(int(path.name), 0)
                found.append(path)
    if len(found) == 1:
        return found[0]
    if not found:
        raise BadInput("no lab is running", todo="ovnswap lab")
    numbers = ", ".join(path.name for path in found)
    raise BadInput(f"{len(found)} labs are running: {numbers}", todo=f"OVNSWAP_LAB={found[-1]} ovnswap lab status")


def ask(folder: Path, what: str, question: Mapping[str, Any]) -> Any:
    """Ask the lab of ``folder`` one of its own questions. Raises :class:`BadInput` with its answer if it refuses."""
    try:
        config = json.loads(read_bounded(folder / KUBECONFIG, MIB, "the kubeconfig of a lab"))
        url, token = config["clusters"][0]["cluster"]["server"], config["users"][0]["user"]["token"]
        if not url.startswith(f"https://{HOST}:"):
            raise BadInput(f"{folder} is no lab of this machine", todo="ovnswap lab")
        context = ssl.create_default_context(cafile=str((folder / KUBECONFIG).with_suffix(".crt")))
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        request = urllib.request.Request(f"{url}/lab/{what}", json.dumps(question).encode(), headers, method="POST")
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        )
        with opener.open(request, timeout=ANSWERS_WITHIN) as answer:
            return json.loads(answer.read())
    except urllib.error.HTTPError as error:
        raise BadInput(json.loads(error.read())["message"]) from None
    except (OSError, ValueError, KeyError) as error:
        raise OvnswapError(f"the lab of {folder} does not answer: {error}", todo="ovnswap lab") from None
