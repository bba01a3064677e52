"""Tests that a signal to the gate's process group does not reach a sandboxed script."""

import subprocess
import sys

import pytest

from tests.support.gate_programs import in_a_sandbox
from tests.support.lab.session import needs_kubectl
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

SIGNAL_AT_SCRIPT_START = """
import os, signal, sys
from pathlib import Path
from harness.emulator.sandbox.bubblewrap import Sandbox
from harness.runbooks.execution.result import SANDBOX
from harness.runbooks.execution.script_run import run_script
from harness.cluster.spec import ClusterSpec

def signal_and_start(sandbox, start=Sandbox.start_script):
    os.killpg(0, signal.SIGTERM)
    start(sandbox)

signal.signal(signal.SIGTERM, lambda *_: print("signalled"))
Sandbox.start_script = signal_and_start
print(run_script(Path(sys.argv[1]), ClusterSpec(), execution_method=SANDBOX).code)
"""


@in_a_sandbox
@needs_kubectl
def test_script_exits_normally_if_process_group_gets_sigterm(tmp_path):
    script = tmp_path / "list.sh"
    script.write_text("#!/bin/bash\nkubectl get nodes\n", encoding="utf-8")
    command = [sys.executable, "-c", SIGNAL_AT_SCRIPT_START, str(script)]
    result = subprocess.run(command, cwd=ROOT, start_new_session=True, capture_output=True, text=True, check=False)
    assert result.stdout.split() == ["signalled", "0"], result.stderr
