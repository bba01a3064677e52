"""If a write stall fails the gate, the report states a limit that passes."""

import json
import re
from pathlib import Path

import pytest

from harness.errors import ExitCode
from tests.support.cli import ovnswap

pytestmark = pytest.mark.slow

RELEASES = ("--kube-ovn", "v1.16.2", "--kubernetes", "1.36")


def test_gate_passes_with_suggested_limit_but_not_below(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("restart.sh").write_text(
        "#!/bin/bash\n"
        "pod=$(kubectl -n kube-system get pod -l ovn-nb-leader=true -o name)\n"
        'kubectl -n kube-system delete "$pod"\n'
        "kubectl -n kube-system rollout status deployment/ovn-central\n"
    )
    gate = ("gate", "restart.sh", "--members", "3", *RELEASES, "--faults", "failed-call", "--runs", "6")
    gate += ("--jobs", "1", "--replays", "0")
    first = ovnswap(*gate, "--max-stall", "1")
    (limit,) = map(int, re.findall(r"max-stall = (\d+)", first.stdout))
    results = [ovnswap(*gate, "--max-stall", str(seconds), "-o", "json") for seconds in (limit - 1, limit)]
    failed = [json.loads(result.stdout)["subjects"][0]["stages"] for result in results]
    fault_free = [sum(stage["bad"] for stage in stages if stage["name"] in ("calm", "schedules")) for stages in failed]
    assert first.exit_code == ExitCode.FAILED
    assert fault_free[0] > 0 == fault_free[1]


def test_plan_is_allowed_with_suggested_limit() -> None:
    command = ("plan", "remove", "kube-ovn-control-plane2", "--backend", "sim", *RELEASES)
    refused = ovnswap(*command, "--max-stall", "1")
    (limit,) = set(re.findall(r"--max-stall\s+(\d+)", refused.output))
    assert (refused.exit_code, ovnswap(*command, "--max-stall", limit).exit_code) == (ExitCode.REFUSED, ExitCode.OK)
