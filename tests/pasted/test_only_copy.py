"""A plan from pasted output does not drop a running node whose files were not read."""

import json
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster import DATABASES
from harness.cluster.faults import FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from tests.support.truth.advice_follower import AdviceFollower, RunOutcome
from tests.support.truth.environment import RESERVE_MACHINES, CliEnvironment
from tests.support.truth.faults import inject

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(3, RESERVE_MACHINES, V1_17_6)
FIRST, SECOND, OLD = SPEC.node_names()[:3]


@pytest.mark.parametrize("has_only_copy", [False, True])
def test_pasted_plan_is_refused_until_files_show_that_node_lacks_only_copy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_only_copy: bool
) -> None:
    environment = CliEnvironment(SPEC, 1, tmp_path, monkeypatch)
    lab = environment.lab
    client = lab.client()
    client.start(skips_idle_writes=True)
    lab.sleep(30.0)
    client.stop()
    if has_only_copy:
        inject(environment, FaultKind.NODE_DOWN, OLD)
        for kind in (FaultKind.WIPE, FaultKind.CRASH):
            for node in (FIRST, SECOND):
                inject(environment, kind, node)
        lab.sleep(200.0)
        lab.label_node(OLD, lab.label[0], None)
        inject(environment, FaultKind.NODE_UP, OLD)
    else:
        for database in DATABASES:
            leader, status = lab.view().leader(database)
            assert lab.kick(database, leader, status.entry_at(lab.view().node(OLD).address)[0].sid4).ok
    lab.sleep(120.0)
    path = tmp_path / "cluster.txt"
    path.write_text(environment.capture_output())
    plan = ("plan", "remove", OLD, "--accept-stall", str(path), "-o", "json")

    def read_refusals(*options: str) -> list[dict]:
        checks = json.loads(environment.run_cli(*plan, *options).out)["checks"]
        return [check for check in checks if check["verdict"] == "refused"]

    assert environment.run_cli(*plan).code == ExitCode.REFUSED
    refusal = read_refusals()[0]
    assert refusal["id"] == "second-cluster"
    assert not read_refusals("--accept-finding", f"file-not-verified:{OLD}")
    follower = AdviceFollower(environment, RunOutcome(0, ""), use_pasted_input=True)
    with path.open("a") as text:
        text.writelines(f"$ {line}\n{follower.capture(line)}" for line in refusal["commands"])
    assert {check["id"] for check in read_refusals()} == ({"LAST-COPY"} if has_only_copy else set())
