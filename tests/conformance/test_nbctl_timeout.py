"""Compare the model's connection timeout with that of the real ``ovn-nbctl``."""

import shutil
import socket
import subprocess
import time

import pytest

from fake_kube.script_requests import NBCTL_CONNECT_TIMEOUT

pytestmark = [pytest.mark.slow, pytest.mark.skipif(shutil.which("ovn-nbctl") is None, reason="needs ovn-nbctl")]


def test_nbctl_gives_up_on_each_unresponsive_address_after_modeled_timeout() -> None:
    # Linux drops the connection requests for a listener whose queue is full, as a network does for a dead node.
    with socket.create_server(("127.0.0.1", 0), backlog=0) as listener:
        host, port = listener.getsockname()
        with socket.create_connection((host, port)):
            remotes = ",".join([f"tcp:[{host}]:{port}"] * 3)
            started = time.monotonic()
            command = ["ovn-nbctl", f"--db={remotes}", "get", "NB_Global", ".", "options"]
            result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
            seconds = time.monotonic() - started
    assert "database connection failed" in result.stderr
    assert 3 * NBCTL_CONNECT_TIMEOUT <= seconds < 6 * NBCTL_CONNECT_TIMEOUT
