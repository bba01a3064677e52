"""A stress test that repeatedly kills and resumes replacements on real ovsdb-server processes.

    python -m tests.support.operations.killed_runs 100 SEED    # 100 kills

Each command runs in its own process and state directory, and connects through a kubeconfig. Sometimes two commands
start concurrently.
"""

import json
import multiprocessing
import os
import random
import signal
import sys
import tempfile
import time
from collections import Counter
from contextlib import closing
from pathlib import Path
from typing import Any

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import DATABASES, ClusterView, health
from harness.cluster.spec import ClusterSpec
from harness.emulator.server.app import KUBECONFIG_NAME, ApiServer
from harness.errors import ExitCode

SCALE = float(os.environ.get("SCALE", "0.1"))
POLL = 0.3
"""The poll interval of commands, in seconds. It is short because the servers' timers are scaled down."""

PROCESSES = multiprocessing.get_context("forkserver")
"""The fork server preloads modules that take seconds to import."""
PROCESSES.set_forkserver_preload(["pytest", "kubernetes.client", "harness.executors.kube.executor", "harness.cli.app"])

RETRYABLE_EXIT_CODES = (ExitCode.REFUSED, ExitCode.NEEDS_ATTENTION, ExitCode.INCONCLUSIVE)
MAX_RETRIES = 5
"""The maximum number of consecutive runs that may exit with a retryable error."""

BEFORE_FIRST_STEP = "before the first step"


class Command(PROCESSES.Process):  # type: ignore[name-defined,misc]
    """A child process with the interface of :class:`subprocess.Popen`."""

    def poll(self) -> int | None:
        return self.exitcode

    def wait(self) -> int:
        self.join()
        return self.exitcode

    @property
    def returncode(self) -> int | None:
        return self.exitcode


Run = tuple[Command, Path]
"""A command's process and the path of its journal."""


def run_command(place: Path, env: dict[str, str], arguments: list[str]) -> None:
    """Run ``ovnswap`` in the directory ``place``. This is the entry point of the child process."""
    import harness.executors.kube.executor
    from harness.__main__ import main

    os.chdir(place)
    os.environ.update(env)
    output = os.open(place / "said", os.O_WRONLY | os.O_CREAT)
    for stream in (1, 2):
        os.dup2(output, stream)
    harness.executors.kube.executor.POLL_INTERVAL = POLL
    sys.argv = ["ovnswap", *arguments]
    main()


class CommandLauncher:
    """Starts commands against the cluster, each with a new working and state directory."""

    def __init__(self, server: ApiServer, folder: Path) -> None:
        self._folder = folder
        self._count = 0
        server.write_kubeconfig(config := folder / "config")
        variables = {
            "CONTEXT": KUBECONFIG_NAME,
            "ALLOW_CLUSTER": server.cluster_uid(),
            "KUBECONFIG": str(config),
            "BACKEND": "kube",
        }
        self._env = {f"OVNSWAP_{key}": value for key, value in variables.items()}

    def begin(self, *arguments: str) -> Run:
        self._count += 1
        place = self._folder / f"{self._count:04d}"
        place.mkdir()
        journal = place / "journal.jsonl"
        env = {**self._env, "XDG_STATE_HOME": str(place)}
        process = Command(target=run_command, args=(place, env, [*arguments, "--yes", "--journal", str(journal)]))
        process.start()
        return process, journal


def steps(journal: Path) -> list[dict[str, Any]]:
    lines = journal.read_bytes().split(b"\n")[:-1] if journal.exists() else []
    return [event for event in map(json.loads, lines) if event["event"] == "step"]


def kill_in_random_step(process: Command, journal: Path, rng: random.Random) -> str | None:
    """Kill the command in a random step, and return the step's name. Return None if the command exits first."""
    # Every run starts with the same checks and backups, and then continues with the remaining steps.
    target_step, late = rng.choice((1, 3, 4, 5, 6, 8, 11, 15, 20)), rng.choice((0.0, 0.05, 0.2, 0.5, 1.5, 4.0))
    while process.poll() is None and len(steps(journal)) < target_step:
        time.sleep(0.05)
    deadline = time.monotonic() + late
    while process.poll() is None and time.monotonic() < deadline:
        time.sleep(0.02)
    if process.poll() is not None:
        return None
    process.kill()
    process.wait()
    started = steps(journal)
    return str(started[-1]["step"]["step"]) if started else BEFORE_FIRST_STEP


def winner(runs: list[Run], tally: Counter[str]) -> Run:
    """Check that one of two concurrent commands is rejected without running a step, and return the other one."""
    while all(process.poll() is None for process, _ in runs):
        time.sleep(0.05)
    ended = next(run for run in runs if run[0].poll() is not None)
    assert ended[0].returncode in (ExitCode.LOCKED, ExitCode.USAGE), read_output(ended)
    assert not steps(ended[1])
    tally["refused: concurrent run"] += 1
    return next(run for run in runs if run is not ended)


def read_output(run: Run) -> str:
    return (run[1].parent / "said").read_text()[-3000:]


def swap(launcher: CommandLauncher, old: str, new: str, rng: random.Random, most: int, tally: Counter[str]) -> int:
    """Replace a node while killing the run up to ``most`` times, and return the number of kills."""
    kills = again = 0
    arguments: tuple[str, ...] = ("apply", "replace", old, "--with", new)
    while True:
        runs = [launcher.begin(*arguments) for _ in range(2 if rng.random() < 0.15 else 1)]
        run = runs[0] if len(runs) == 1 else winner(runs, tally)
        at = kill_in_random_step(*run, rng) if kills < most else None
        if at is not None:
            kills += 1
            tally[at] += 1
            arguments = ("resume",) if at != BEFORE_FIRST_STEP else arguments
            again = 0
            continue
        code, output = run[0].wait(), read_output(run)
        if code == ExitCode.OK or "no unfinished run found" in output or "is not an ovn-central member" in output:
            return kills
        # On a busy machine, a command may time out while it waits for a pod or an election.
        assert code in RETRYABLE_EXIT_CODES, output
        again += 1
        assert again < MAX_RETRIES, f"{again} consecutive failures; last output:\n{output}"
        tally[f"retried after exit code {code}"] += 1
        arguments = ("resume",) if steps(run[1]) else arguments
        time.sleep(2)


def check(server: ApiServer, gone: str) -> None:
    def in_order() -> ClusterView | None:
        view = server.cluster.view()
        return None if health.all_problems(view) else view

    view = server.cluster.wait(in_order, 300, "a healthy cluster")
    away = view.node(gone)
    assert away is not None
    for database in DATABASES:
        hosts = health.member_hosts(view, database)
        assert len(hosts) == 3
        assert away.address not in hosts


def show_logs(lab: Any) -> None:
    """Print the end of each server's log, because the logs are deleted with the lab."""
    for path in sorted(lab._directory.glob("n*/log/*.log")):
        print(path.parent.parent.name, path.name, *path.read_text(errors="replace").splitlines()[-4:], sep="\n  ")


def main() -> None:
    target_kills, seed = int(sys.argv[1]), int(sys.argv[2]) if len(sys.argv) > 2 else 1
    rng, tally, total, swaps = random.Random(seed), Counter[str](), 0, 0
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Print the progress on SIGTERM too.
    executors.import_backend("ovsdb")
    lab = executors.create("ovsdb", ClusterSpec(members=3, spares=1, time_scale=SCALE, versions=V1_17_6))
    try:
        with tempfile.TemporaryDirectory() as folder, closing(ApiServer(lab)) as server:
            launcher = CommandLauncher(server, Path(folder))
            client = lab.client()
            client.start()
            names = [node.name for node in lab.view().nodes]
            old, new = names[1], names[3]
            while total < target_kills:
                started = time.monotonic()
                killed = swap(launcher, old, new, rng, min(20, target_kills - total), tally)
                check(server, old)
                total, swaps = total + killed, swaps + 1
                print(f"{swaps}: {old} -> {new}: {killed} kills, {time.monotonic() - started:.0f} s", flush=True)
                old, new = new, old
            history = client.stop()
            for database in DATABASES:
                rows = history.acknowledged(database)
                for node in (
                    node.name for node in lab.view().nodes if node.name != new
                ):  # `new` is now the node that was removed last.
                    have = lab.rows(database, node)
                    assert have is not None
                    assert not set(rows) - have, f"{database} on {node} has lost rows"
                stall = history.longest_stall(database)
                print(f"{database}: {len(rows)} rows acknowledged, none lost; longest stall {stall:.0f} s")
            print(f"{total} kills in {swaps} swaps: {dict(tally)}")
    except BaseException:
        print(f"{total} kills in {swaps} swaps before: {dict(tally)}")
        show_logs(lab)
        raise
    finally:
        lab.close()


if __name__ == "__main__":
    main()
