"""Tests for the command that sets ovn-remote, in a real shell with a stub for ovs-vsctl."""

import shlex
import subprocess

import pytest

from harness.cluster.switches import build_reconnect_command
from harness.export.script import required_functions

VSCTL = """#!/bin/sh
case "$*" in
  *' get '*) echo "$OLD" ;;
  *) for last; do :; done; echo "${last#*=}" ;;
esac
"""


@pytest.mark.parametrize("is_export", [False, True])
@pytest.mark.parametrize(
    ("old", "addresses", "expected"),
    [
        ('"tcp:[10.0.0.1]:6642,tcp:[10.0.0.45]:6642"', ("10.0.0.4",), "tcp:[10.0.0.4]:6642"),
        ('"ssl:[fd00::1]:16642"', ("fd00::4", "fd00::5"), "ssl:[fd00::4]:16642,ssl:[fd00::5]:16642"),
        ('"tcp:[10.0.0.1]:6642,tcp:[10.0.0.5]:6642"', ("10.0.0.4", "10.0.0.5"), ""),
        ("", ("10.0.0.4",), None),
    ],
    ids=["similar address", "TLS and IPv6", "survivor is listed", "value is unknown"],
)
def test_command_keeps_protocol_and_port_and_changes_only_useless_list(tmp_path, is_export, old, addresses, expected):
    (tmp_path / "ovs-vsctl").write_text(VSCTL)
    (tmp_path / "ovs-vsctl").chmod(0o755)
    command = shlex.join(build_reconnect_command(addresses))
    if is_export:
        call = shlex.join(("reconnect_controller", "ovs-ovn-1", *addresses))
        command = f'{required_functions([call])}\nk() {{ shift 5; "$@"; }}\n{call}'
    env = {"PATH": f"{tmp_path}:/usr/bin:/bin", "OLD": old}
    result = subprocess.run(["sh", "-c", command], env=env, capture_output=True, text=True, check=False, timeout=60)
    assert result.stdout.strip() == (expected or "")
    has_failed = "NOT RECONNECTED" in result.stderr if is_export else result.returncode != 0
    assert has_failed == (expected is None)
