"""The write probe tells a stopped member from an outage of the database."""

from collections.abc import Sequence
from contextlib import closing

import pytest

from harness import executors
from harness.cluster import Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executor import Reply
from harness.runner import write_probe
from harness.runner.write_probe import WriteProbe

SOCKET = '"unix:/var/run/ovn/ovnsb_db.sock"'
STOPPED = (0.5, Reply(1, f"50.0\novsdb-client: failed to connect to {SOCKET} (Connection refused)"))
DENIED = (0.5, Reply(1, f"50.0\novsdb-client: failed to connect to {SOCKET} (Permission denied)"))
EXITS = (0.5, Reply(1, "50.0\novsdb-client: transaction failed (End of file)"))
NO_EXEC = (8.0, Reply(1, "timed out after 8 s"))
NO_COMMIT = (5.0, Reply(142, "50.0"))
OUTAGE_SECONDS, LATENCY = 40, 0.25


def measure(results: Sequence[tuple[float, Reply]], *, down: int = 0) -> tuple[float, float]:
    """Return the stall and the unmeasured time. Each member first gives its entry of ``results``, and later commits.

    The view shows that the last ``down`` members are powered off.
    """
    with closing(executors.create("sim", ClusterSpec(members=len(results) + down))) as lab:
        if down:
            assert lab.inject(Fault(FaultKind.NODE_DOWN, lab.spec.node_names()[len(results) : len(results) + down]))
            lab.sleep(60)
        view, end = lab.view(), lab.now() + OUTAGE_SECONDS
        by_pod = {
            view.central_pod(node).name: result for node, result in zip(lab.spec.node_names(), results, strict=False)
        }

        def run(pod: str, _command: Sequence[str], _seconds: float) -> Reply:
            seconds, reply = by_pod[pod] if lab.now() < end else (LATENCY, Reply(0, f"50.0\n[{{}}]\n{50 + LATENCY}"))
            lab.sleep(seconds)
            return reply

        probe = WriteProbe(lab, "run", run, lambda: None)

        def retry(_seconds: float) -> None:
            lab.sleep(0.5)
            if lab.now() > end + 20:  # Without a member in the view, no attempt ends the write.
                probe._stop_requested.set()

        probe._stop_requested.wait = retry
        probe._write_next(Database.SB)
        history = probe.history()
    return history.longest_stall(Database.SB), history.unmeasured


@pytest.fixture(autouse=True)
def _without_real_delays(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(write_probe, "SECOND_MEMBER_DELAY", 3600.0)


@pytest.mark.parametrize(
    "results",
    [[STOPPED, NO_EXEC, NO_EXEC], [NO_EXEC, NO_EXEC, EXITS], [STOPPED, NO_EXEC, STOPPED, NO_EXEC, NO_EXEC]],
    ids=["one-of-three", "exits-during-write", "two-of-five"],
)
def test_stopped_minority_is_not_stall_while_execs_time_out(results: Sequence[tuple[float, Reply]]) -> None:
    stall, unmeasured = measure(results)
    assert stall == pytest.approx(LATENCY)
    assert unmeasured > OUTAGE_SECONDS - 2


@pytest.mark.parametrize(
    ("results", "down"),
    [([STOPPED], 0), ([STOPPED] * 3, 0), ([STOPPED, NO_COMMIT, NO_COMMIT], 0), ([STOPPED], 2)],
    ids=["only-member", "all-stopped", "others-cannot-commit", "others-powered-off"],
)
def test_outage_is_stall_for_its_whole_duration(results: Sequence[tuple[float, Reply]], down: int) -> None:
    stall, unmeasured = measure(results, down=down)
    assert stall >= OUTAGE_SECONDS
    assert unmeasured == 0


def test_stopped_majority_is_stall_although_remaining_exec_times_out() -> None:
    stall, _ = measure([STOPPED, STOPPED, NO_EXEC])
    assert stall > 4 * STOPPED[0]


@pytest.mark.parametrize("result", [DENIED, EXITS], ids=["socket-denied", "connection-closed"])
def test_client_error_that_proves_no_stop_is_unmeasured(result: tuple[float, Reply]) -> None:
    stall, unmeasured = measure([result] * 3)
    assert stall < 2
    assert unmeasured > 0
