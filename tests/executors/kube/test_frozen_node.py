"""Compares the quorum that the kube backend reports with the outage that a client of real servers experiences."""

import asyncio
import itertools
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest

from harness.cluster import Database
from harness.cluster.faults import Fault, FaultKind
from harness.emulator.nodes.containers import Containers
from harness.executors import kube
from harness.invariants.procedure.quorum import WorstMargin
from harness.runner.session import MonitoredExecutor
from tests.support.lab.kube_backend import CONTEXT
from tests.support.lab.session import Lab, start_lab

pytestmark = [pytest.mark.real_ovsdb, pytest.mark.slow]

SPEED = 2.0
FREEZE_SECONDS = 16.0
TOLERANCE = 6.0
"""The resolution of the polls, and the time for the election after the node continues, in real seconds."""


def block_execs(monkeypatch: pytest.MonkeyPatch, frozen: set[str]) -> None:
    """Delay each exec on a node while it is in ``frozen``, because a frozen node's kubelet does not respond."""
    open_shell, run = Containers.container_shell, Containers.run
    nodes: dict[int, str] = {}

    def open_and_remember(containers: Containers, pod: Any, container: str) -> Any:
        shell = open_shell(containers, pod, container)
        nodes[id(shell)] = pod["spec"]["nodeName"]
        return shell

    async def run_when_thawed(containers: Containers, shell: Any, *arguments: Any) -> Any:
        while nodes.get(id(shell)) in frozen:
            await asyncio.sleep(0.05)
        return await run(containers, shell, *arguments)

    monkeypatch.setattr(Containers, "container_shell", open_and_remember)
    monkeypatch.setattr(Containers, "run", run_when_thawed)


@contextmanager
def record_writes(socket: Path) -> Iterator[list[float]]:
    """Write to nb with ovn-nbctl until the block ends, and yield the list of the times of the acknowledgements."""
    times, stop = [time.monotonic()], threading.Event()

    def write() -> None:
        while not stop.wait(0.3):
            command = ["ovn-nbctl", f"--db=unix:{socket}", "--no-leader-only", "--timeout=1", "set", "NB_Global", "."]
            if (
                subprocess.run([*command, f"external_ids:n={len(times)}"], capture_output=True, check=False).returncode
                == 0
            ):
                times.append(time.monotonic())

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield times
    finally:
        stop.set()
        writer.join()
        times.append(time.monotonic())


def inject(lab: Lab, kind: FaultKind, node: str) -> None:
    assert lab.server.call_between_requests(lambda: lab.cluster.inject(Fault(kind, (node,))))


def test_time_without_quorum_matches_write_stall_when_node_freezes(
    real_ovsdb: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    frozen: set[str] = set()
    block_execs(monkeypatch, frozen)
    with (
        start_lab(tmp_path, speed=SPEED, backend="ovsdb") as lab,
        closing(kube.connect(lab.kubeconfig, CONTEXT, lab.server.cluster_uid())) as executor,
    ):
        session = MonitoredExecutor(executor)  # type: ignore[arg-type]
        statuses = sorted(session.view().statuses(Database.NB), key=lambda pair: not pair[1].is_leader)
        survivor, victim, stopped = (node for node, _ in statuses)
        inject(lab, FaultKind.NODE_DOWN, stopped)
        session.wait(lambda: session.lowest_tolerance.get("nb") == 0, 60, "the stopped member to be noticed")
        socket = lab.cluster.machines.require_machine(survivor).database_socket_path(Database.NB)  # type: ignore[attr-defined]
        margin = session.monitor.get_property(WorstMargin)

        def thaw() -> None:
            inject(lab, FaultKind.RESUME, victim)
            frozen.clear()

        with record_writes(socket) as times:
            session.wait(lambda: len(times) > 2, 60, "the first writes")
            frozen.add(victim)
            inject(lab, FaultKind.PAUSE, victim)
            thawed_at, timer = time.monotonic() + FREEZE_SECONDS, threading.Timer(FREEZE_SECONDS, thaw)
            timer.start()
            try:
                session.wait(lambda: times[-1] > thawed_at, 120, "writes to resume")
            finally:
                timer.join()
            session.view()

    stall = max(after - before for before, after in itertools.pairwise(times))
    measured, unobserved = margin.meter.seconds_without_quorum, margin.meter.seconds_unobserved
    print(f"stall: {stall:.1f} s, no quorum: {measured:.1f} s, unobserved: {unobserved:.1f} s")
    assert stall > FREEZE_SECONDS - 1
    assert measured <= stall + TOLERANCE
    assert measured + unobserved >= FREEZE_SECONDS - TOLERANCE
    assert session.lowest_tolerance["nb"] < 0


def test_poll_waits_for_blocked_servers_on_responsive_node(real_ovsdb: None, tmp_path: Path) -> None:
    """Stopped processes act like servers whose main loops are busy. The pause is longer than the election timer."""
    with (
        start_lab(tmp_path, speed=1.0, backend="ovsdb") as lab,
        closing(kube.connect(lab.kubeconfig, CONTEXT, lab.server.cluster_uid())) as executor,
    ):
        session = MonitoredExecutor(executor)  # type: ignore[arg-type]
        node = next(node for node, status in session.view().statuses(Database.NB) if not status.is_leader)
        inject(lab, FaultKind.PAUSE, node)
        timer = threading.Timer(9.0, inject, (lab, FaultKind.RESUME, node))
        timer.start()
        try:
            view = session.view()
        finally:
            timer.join()
    assert [report.query_failed for report in view.reports] == [False] * 6
    assert min(session.lowest_tolerance.values(), default=0) >= 0
