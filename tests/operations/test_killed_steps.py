"""Tests that kill ``ovnswap apply`` in each step on real ovsdb-server processes, and resume from another directory.

Each command runs in its own process and connects through a kubeconfig. Run this file alone with ``pytest -n 2`` to
cover every step; other runs take a sample. ``--ovn-report DIR`` records the kills, stalls and exit codes.
"""

import json
import re
import time
from collections import Counter
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.raft_status import KICK_ACCEPTED_PREFIXES
from harness.cluster.spec import ClusterSpec
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.server.app import ApiServer
from harness.errors import ExitCode, NothingToDo
from harness.executor import LabExecutor
from harness.procedures.request import PlanRequest, build_plan
from harness.shell.interpreter import Shell, Streams
from tests.support.operations.killed_runs import (
    MAX_RETRIES,
    RETRYABLE_EXIT_CODES,
    CommandLauncher,
    Run,
    read_output,
    show_logs,
)

pytestmark = [
    pytest.mark.slow,
    pytest.mark.essential,
    pytest.mark.usefixtures("real_ovsdb"),
    pytest.mark.sampled("killed steps", 24),
    pytest.mark.timeout(1800),  # Each kill takes about 15 seconds, or 45 on a busy machine.
]

FIRST, SECOND, THIRD, FOURTH = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4))

PROCEDURES = {
    "replace": (3, PlanRequest("guarded", "replace", SECOND, FOURTH), (FIRST, THIRD, FOURTH)),
    "add": (3, PlanRequest("guarded", "add", FOURTH), (FIRST, SECOND, THIRD, FOURTH)),
    "remove": (4, PlanRequest("guarded", "remove", SECOND), (FIRST, THIRD, FOURTH)),
}
"""For each procedure: the initial member count, the request and the expected final members."""

RUNS = 4
"""The number of tests that share a procedure's steps. The first kills in steps 1, 5, 9, the second in 2, 6, 10, etc."""

BEGUN, SENT = "begun", "sent"
"""The two kill points: when the step is journaled, or after its first change but before the response.

For the second kill point, a step that changes nothing is killed when it finishes.
"""

CHANGE = re.compile(r"(PATCH|DELETE) (?!.*/ovnswap-files-)|exec .*(cluster/kick|transfer-leadership|aside-)", re.DOTALL)
"""Matches requests that change the cluster, excluding lock renewals, queries and the write probe."""


def last_step(path: Path) -> tuple[str, str]:
    """Return the last step that started in a journal, and its outcome event ("" if it is still running)."""
    lines = path.read_bytes().split(b"\n")[:-1] if path.exists() else []
    events = [json.loads(line) for line in lines if line.startswith(b'{"event": "step')]
    started = next((event for event in reversed(events) if event["event"] == "step"), None)
    if started is None:
        return "", ""
    return json.dumps(started["step"]), events[-1]["event"] if events[-1] is not started else ""


class KillingServer(ApiServer):
    """An API server that kills ``victim`` after applying a change for one of ``steps``, but before responding.

    It also records all changes, the response to each kick, and every scheduled ovn-central pod.
    """

    def __init__(self, lab: LabExecutor) -> None:
        super().__init__(lab)
        self.victim: Run | None = None
        self.steps: set[str] = set()
        self.acts: list[str] = []
        self.kicks: list[tuple[Database, str]] = []
        self.pods: set[str] = set()
        self.after_change = self._changed_by
        self._run_in_pod, self._containers.run = self._containers.run, self._run_and_record

    def _changed_by(self, request: RecordedRequest) -> None:
        self.pods.update(pod.name for pod in self.cluster.kube.pods_of(CENTRAL) if pod.node is not None)
        if CHANGE.match(request.what):
            self.acts.append(request.what)
            if self.victim is not None and last_step(self.victim[1])[0] in self.steps:
                self.victim[0].kill()

    async def _run_and_record(self, shell: Shell, arguments: list[str], streams: Streams) -> int | None:
        if "cluster/kick" not in arguments:
            return await self._run_in_pod(shell, arguments, streams)
        answer = bytearray()
        code = await self._run_in_pod(shell, arguments, Streams(answer.extend, answer.extend, streams.read))
        self.kicks.append((next(database for database in DATABASES if database.schema in arguments), answer.decode()))
        (streams.err if code else streams.out)(bytes(answer))
        return code


def kill_within(server: KillingServer, run: Run, steps: set[str], moment: str) -> str:
    """Kill the command in the first of ``steps`` that it reaches. Return that step, or "" if it exits first."""
    if moment == SENT:
        server.victim, server.steps = run, steps
    process, path = run
    while process.poll() is None:
        step, became = last_step(path)
        if step in steps and (became or moment == BEGUN):
            process.kill()
            break
        time.sleep(0.02)
    code = process.wait()
    server.victim = None
    return last_step(path)[0] if code < 0 else ""


@pytest.mark.parametrize("part", range(RUNS))
@pytest.mark.parametrize("moment", [SENT, BEGUN])
@pytest.mark.parametrize("procedure", PROCEDURES)
def test_resume_finishes_after_kill_in_each_step(
    procedure: str, moment: str, part: int, tmp_path: Path, ovn_record
) -> None:
    members, request, after = PROCEDURES[procedure]
    executors.import_backend("ovsdb")
    lab = executors.create("ovsdb", ClusterSpec(members, spares=4 - members, versions=V1_17_6))
    with closing(lab), closing(KillingServer(lab)) as server:
        plan = build_plan(request, lab.view(), lab.files)
        steps = [json.dumps(step.as_dict()) for step in plan.steps]
        client = lab.client()
        client.start()
        kills: list[str] = []
        codes: list[int] = []
        try:
            launcher = CommandLauncher(server, tmp_path)
            apply_with_kills(launcher, server, request, set(steps[part::RUNS]), moment, kills, codes)
            assert kills, "no command was killed"
            lab.wait(lambda: not health.all_problems(lab.view()), 300, "a healthy cluster")
            with pytest.raises(NothingToDo):
                build_plan(request, lab.view(), lab.files)
            history = client.stop()
            lab.sleep(10)  # Let the followers receive the last row.
            check(server, after, history)
        except BaseException:
            print(*server.acts, *server.kicks, sep="\n")
            show_logs(lab)
            raise
        finally:
            ovn_record(kills=[[steps.index(step) + 1, json.loads(step)["step"]] for step in kills], codes=codes)
            ovn_record(pods=len(server.pods), kicks=len(server.kicks))
            ovn_record.history(client.history())


def apply_with_kills(
    launcher: CommandLauncher,
    server: KillingServer,
    request: PlanRequest,
    steps: set[str],
    moment: str,
    kills: list[str],
    codes: list[int],
) -> None:
    """Run ``apply``, then ``resume`` after each kill, until the change is complete."""
    arguments = first_command = ("apply", *request.subject.split())
    again = 0
    while again < MAX_RETRIES:
        run = launcher.begin(*arguments)
        arguments = ("resume",)
        if step := kill_within(server, run, steps, moment):
            kills.append(step)
            steps.discard(step)
            again = 0
            continue
        codes.append(run[0].returncode)
        if codes[-1] == ExitCode.OK or "no unfinished run found" in read_output(run):
            return
        if codes[-1] == ExitCode.USAGE and "ovnswap apply" in read_output(run):
            arguments = first_command  # A run that was killed before its first change is closed.
        else:
            assert codes[-1] in RETRYABLE_EXIT_CODES, read_output(run)
        again += 1
    raise AssertionError(f"too many retries, exit codes {codes}; last output:\n{read_output(run)}")


def check(server: KillingServer, after: tuple[str, ...], history: Any) -> None:
    """Check that every member has all acknowledged rows, and that no kick or deletion was repeated."""
    view = server.cluster.view()
    addresses = {node.address for node in view.nodes if node.name in after}
    for database in DATABASES:
        assert set(health.member_hosts(view, database)) == addresses
        for name in after:
            have = server.cluster.rows(database, name)
            assert have is not None
            assert not set(history.acknowledged(database)) - have, f"{database} on {name} has lost rows"
    taken = Counter(database for database, answer in server.kicks if answer.startswith(KICK_ACCEPTED_PREFIXES))
    assert all(times == 1 for times in taken.values()), server.kicks
    deleted = Counter(act for act in server.acts if act.startswith("DELETE "))
    assert all(times == 1 for times in deleted.values()), deleted
