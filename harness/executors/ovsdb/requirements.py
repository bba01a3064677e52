"""Check that this machine has the programs that the ovsdb backend requires."""

import os
import re
import shutil
import subprocess

LOOPBACK_VARIABLE = "OVNSWAP_LOOPBACK"
"""The environment variable that, if set to 1, selects addresses in 127.0.0.0/8 even for root."""

_PACKAGES_BY_PROGRAM = {
    "ovsdb-server": "openvswitch-common",
    "ovsdb-tool": "openvswitch-common",
    "ovs-appctl": "openvswitch-common",
    "ovn-nbctl": "ovn-common",
    "ovn-sbctl": "ovn-common",
    "ovn-northd": "ovn-central",
    "setpriv": "util-linux",
    "stat": "coreutils",
}
_NETWORK_PROGRAMS = {"ip": "iproute2", "iptables-restore": "iptables"}


def describe_missing() -> str | None:
    """Return a message with the missing programs and the command to install them, or None if the backend can run."""
    required = {**_PACKAGES_BY_PROGRAM, **(_NETWORK_PROGRAMS if may_use_namespaces() else {})}
    absent = [program for program in required if shutil.which(program, path=search_path()) is None]
    if not absent:
        return None
    packages = dict.fromkeys(required[program] for program in absent)
    return f"{', '.join(absent)} not found: apt-get install {' '.join(packages)}"


def search_path() -> str:
    """Return PATH extended with the sbin directories, which a regular user's PATH omits on Debian."""
    return os.pathsep.join(filter(None, (os.environ.get("PATH", ""), "/usr/local/sbin", "/usr/sbin", "/sbin")))


def may_use_namespaces() -> bool:
    """Return whether to try network namespaces. Creating them can still fail for root, as in most containers."""
    return os.geteuid() == 0 and os.environ.get(LOOPBACK_VARIABLE, "") != "1"


def ovs_release() -> str:
    """Return the version of the installed ovsdb-server, or "" if it cannot be determined."""
    program = shutil.which("ovsdb-server", path=search_path()) or "ovsdb-server"
    output = subprocess.run([program, "--version"], capture_output=True, text=True, check=False).stdout
    match = re.search(r"\(Open vSwitch\) (\d+(?:\.\d+)*)", output)
    return match[1] if match else ""
