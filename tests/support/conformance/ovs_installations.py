"""Find the OVS installations to test against: the host's own, and those unpacked by ci/ovs-roots.sh."""

import os
import re
import shutil
import subprocess
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import pytest

HOST = "host"
"""The name of the installation on the host's PATH."""

SUITES = ("trixie", "sid")
"""The Debian releases whose OVS is also tested."""

PROGRAM = re.compile(r"^\S+ \(Open vSwitch\) (\d+\.\d+\.\d+)", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Installation:
    """One installed version of OVS.

    Prepend ``prefix`` to a command to run this installation's program, as in ``[*prefix, "ovsdb-server", ...]``. The
    prefix execs the program, so signals to the PID reach it. ``version`` is the version of ovsdb-server, such as
    ``3.5.0``.
    """

    name: str
    version: str
    prefix: tuple[str, ...] = ()


def directory(suite: str) -> Path:
    """Return the directory into which ci/ovs-roots.sh unpacks a suite."""
    given = os.environ.get("OVNSWAP_ROOTS")
    if given:
        return Path(given) / suite
    # Treat an empty variable as unset, like the script does.
    cached = os.environ.get("XDG_CACHE_HOME") or str(Path.home() / ".cache")
    return Path(cached) / "ovnswap" / "roots" / suite


def prefix(name: str) -> tuple[str, ...]:
    """Return the command prefix for ``HOST`` or a suite."""
    if name == HOST:
        return ()
    return ("env", f"PATH={directory(name) / 'bin'}:{os.environ.get('PATH', os.defpath)}")


@cache
def find(name: str) -> Installation | None:
    """Return the installation for ``HOST`` or a suite, or None if it is missing or does not run."""
    if name != HOST and not (directory(name) / "bin" / "ovsdb-server").exists():
        return None
    if name == HOST and shutil.which("ovsdb-server") is None:
        return None
    command = [*prefix(name), "ovsdb-server", "--version"]
    output = subprocess.run(command, capture_output=True, text=True, check=False, timeout=20).stdout
    match = PROGRAM.search(output)
    return Installation(name, match.group(1), prefix(name)) if match else None


def missing_message(name: str) -> str:
    """Return a message that says that an installation is missing and how to install it."""
    if name == HOST:
        return "no ovsdb-server on PATH: apt-get install openvswitch-common"
    return f"Debian {name}'s OVS is not unpacked in {directory(name)}: ci/ovs-roots.sh {name}"


def require_installation(name: str) -> Installation:
    """Return the installation, or skip the current test if it is missing."""
    installation = find(name)
    if installation is None:
        pytest.skip(missing_message(name))
    return installation
