"""The real backend: ovsdb-server processes that keep all their files in one directory."""

import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from harness.cluster import MemberStatus
from harness.cluster.raft_status import parse
from harness.executors.ovsdb import jsonrpc
from harness.executors.ovsdb.processes import Spawner
from tests.support.conformance.backends import lan
from tests.support.conformance.backends.protocol import ACKNOWLEDGED, NAME, NO_ANSWER, REFUSED, CommandReply

SCHEMA = (
    """{"name": "OVN_Northbound", "version": "1.0.0", "tables": {"T": {"columns": {"name": {"type": "string"}}}}}"""
)
REQUEST_TIMEOUT = 10.0
"""Timeout in seconds for a request. A running server responds in milliseconds unless the machine is very busy."""

READ_TIMEOUT = 1.0
"""Timeout in seconds for a read that should not block, with a margin for a busy machine."""

START_TIMEOUT = 20.0
"""Timeout in seconds for a server to start or to reject its file. This normally takes less than a second."""

POLL_INTERVAL = 0.015
"""Polling interval in seconds. It is much shorter than a heartbeat interval, but cheap with eight parallel clusters."""

LOG_PREFIX = re.compile(r"^\S+Z\|\d+\|([^|]+)\|([A-Z]+)\|")


class RealRaftBackend:
    """A cluster of real servers. ``prefix`` is prepended to each command to select an OVS installation.

    With ``filters``, each server gets its own network namespace if possible, which enables partitions. ``close`` stops
    all processes and is idempotent.
    """

    def __init__(self, directory: Path, prefix: Sequence[str] = (), *, filters: bool = False) -> None:
        self.directory = directory
        self.prefix = tuple(prefix)
        self.sids: dict[int, list[str]] = {}
        self.running: dict[int, subprocess.Popen[bytes]] = {}
        self._spawner = Spawner(str(directory))
        try:
            self._lan = lan.create_lan(self._spawner, filters=filters)
        except BaseException:
            self._spawner.stop()
            raise
        self.partitions = self._lan.partitions
        self._hosts: dict[int, str] = {}
        (directory / "schema").write_text(SCHEMA, encoding="utf-8")

    def close(self) -> None:
        try:
            for number in list(self.running):
                self.kill(number)
        finally:
            self._lan.close()
            self._spawner.stop()

    # -- names ------------------------------------------------------------------------------------------------------

    def address(self, number: int) -> str:
        if number not in self._hosts:
            self._hosts[number] = self._lan.host(number)
        return f"tcp:{self._hosts[number]}:6643"

    def sid(self, number: int, life: int = -1) -> str:
        return self.sids[number][life]

    def lives(self, number: int) -> int:
        return len(self.sids.get(number, []))

    def file(self, number: int) -> Path:
        return self.directory / f"s{number}.db"

    # -- files ------------------------------------------------------------------------------------------------------

    def create(self, number: int, timer: int | None = None) -> None:
        options = [f"--election-timer={timer}"] if timer is not None else []
        self._create_file(number, *options, "create-cluster", f"s{number}.db", "schema", self.address(number))
        assert not self.start(number)

    def join(self, number: int, *via: int, cid: str = "", database: str = NAME) -> None:
        remotes = [self.address(other) for other in via]
        options = [f"--cid={cid}"] if cid else []
        self._create_file(number, *options, "join-cluster", f"s{number}.db", database, self.address(number), *remotes)
        shutil.copyfile(self.file(number), self._saved_file(number, pristine=True))
        assert not self.start(number)

    def _create_file(self, number: int, *args: str) -> None:
        known = {sid[:4] for sids in self.sids.values() for sid in sids}
        while True:
            self.remove_file(number)
            self.tool(*args)
            sid = self.tool("db-sid", f"s{number}.db").strip()
            if sid[:4] not in known:  # Status output shows only four digits, so they must be unique.
                break
        self.sids.setdefault(number, []).append(sid)

    def tool(self, *args: str) -> str:
        """Run ovsdb-tool and return its output. Raise CalledProcessError if it fails."""
        command = [*self.prefix, "ovsdb-tool", *args]
        return subprocess.run(
            command, cwd=self.directory, check=True, timeout=REQUEST_TIMEOUT, capture_output=True, text=True
        ).stdout

    def remove_file(self, number: int) -> None:
        if self.alive(number):
            self.kill(number)
        self.file(number).unlink(missing_ok=True)
        (self.directory / f".s{number}.db.~lock~").unlink(missing_ok=True)

    def copy(self, number: int) -> None:
        shutil.copyfile(self.file(number), self._saved_file(number, pristine=False))

    def restore(self, number: int, *, pristine: bool) -> None:
        self.remove_file(number)
        shutil.copyfile(self._saved_file(number, pristine=pristine), self.file(number))

    def _saved_file(self, number: int, *, pristine: bool) -> Path:
        return self.directory / f"s{number}.{'join' if pristine else 'copy'}"

    # -- processes --------------------------------------------------------------------------------------------------

    def start(self, number: int) -> str:
        self.address(number)
        options = [f"--unixctl={self.directory}/s{number}.ctl", f"--remote=punix:{self.directory}/s{number}.sock"]
        log = self.log(number)
        log_offset = log.stat().st_size if log.exists() else 0
        with log.open("ab") as errors:
            process = self._spawner.start(
                [*self.prefix, "ovsdb-server", "--no-chdir", *options, f"s{number}.db"],
                network=self._lan.namespace(number),
                stderr=errors,
                directory=self.directory,
            )
        self.running[number] = process
        deadline = time.monotonic() + START_TIMEOUT
        while time.monotonic() < deadline:
            if process.poll() is not None:
                del self.running[number]
                return log.read_bytes()[log_offset:].decode()
            if self._appctl(number, "version") is not None:
                return ""
            time.sleep(POLL_INTERVAL)
        raise AssertionError(f"timed out waiting for s{number} to start")

    def log(self, number: int) -> Path:
        """Return the path of the server's log, which is appended to across restarts."""
        return self.directory / f"s{number}.err"

    def kill(self, number: int) -> None:
        process = self.running.pop(number)
        process.kill()
        process.wait()

    def stop(self, number: int) -> None:
        self._stop_with(number, subprocess.Popen.terminate)

    def exit(self, number: int) -> None:
        self._stop_with(number, lambda _: self._appctl(number, "exit"))

    def _stop_with(self, number: int, stop_process: Callable[[subprocess.Popen[bytes]], object]) -> None:
        process = self.running[number]
        stop_process(process)
        try:
            process.wait(REQUEST_TIMEOUT)
        finally:
            self.kill(number)

    def pause(self, number: int) -> None:
        self.running[number].send_signal(signal.SIGSTOP)

    def resume(self, number: int) -> None:
        self.running[number].send_signal(signal.SIGCONT)

    def alive(self, number: int) -> bool:
        return number in self.running and self.running[number].poll() is None

    def death(self, number: int) -> str:
        process = self.running.get(number)
        if process is None or process.poll() is None:
            return ""
        if process.returncode == -signal.SIGSEGV:
            return "Segmentation fault"
        lines = self.log(number).read_text(encoding="utf-8", errors="replace").splitlines()
        fatal_lines = [line for line in lines if "|EMER|" in line or line.startswith("ovsdb-server: ")]
        return LOG_PREFIX.sub("", (fatal_lines or lines or [""])[-1])

    # -- network ----------------------------------------------------------------------------------------------------

    def isolate(self, number: int) -> None:
        assert self.appctl(number, "cluster/failure-test", "stop-raft-rpc") == (0, "test engaged")

    def rejoin(self, number: int) -> None:
        assert self.appctl(number, "cluster/failure-test", "clear") == (0, "test dismissed")

    def cut(self, source: int, target: int) -> None:
        self._lan.cut(source, target)

    def cut_at(self, source: int, target: int, word: str) -> None:
        self._lan.cut(source, target, '"servers":' if word == "servers" else word)

    def heal(self, *between: int) -> None:
        self._lan.heal(*between)

    # -- control commands ---------------------------------------------------------------------------------------------

    def _appctl(self, number: int, *args: str, seconds: float = REQUEST_TIMEOUT) -> CommandReply | None:
        """Send a control command without spawning ovs-appctl. Return None if the server is unreachable."""
        try:
            return 0, jsonrpc.send_control_command(self.directory / f"s{number}.ctl", *args, timeout=seconds)
        except jsonrpc.Refused as refused:
            return 2, refused.text.rstrip("\n")
        except OSError:
            return None

    def appctl(self, number: int, command: str, *args: str) -> CommandReply:
        database = [] if command.startswith("cluster/failure") else [NAME]
        return self._appctl(number, command, *database, *args) or (1, "no server")

    def status(self, number: int) -> MemberStatus | None:
        code, text = self.appctl(number, "cluster/status")
        return parse(text + "\n") if code == 0 else None

    # -- clients ----------------------------------------------------------------------------------------------------

    def insert(self, number: int, row: str, seconds: float) -> str:
        result = self._transact(number, seconds, {"op": "insert", "table": "T", "row": {"name": row}})
        return result if isinstance(result, str) else ACKNOWLEDGED

    def write(self, number: int, row: str, seconds: float) -> bool:
        return self.insert(number, row, seconds) == ACKNOWLEDGED

    def read(self, number: int, seconds: float) -> list[str] | str:
        operation = {"op": "select", "table": "T", "where": [], "columns": ["name"]}
        result = self._transact(number, seconds, operation)
        return result if isinstance(result, str) else sorted(row["name"] for row in result[0]["rows"])

    def rows(self, number: int) -> list[str] | None:
        result = self.read(number, READ_TIMEOUT)
        return None if isinstance(result, str) else result

    def connected(self, number: int) -> bool:
        operation = {"op": "select", "table": "Database", "where": [["name", "==", NAME]], "columns": ["connected"]}
        result = self._transact(number, REQUEST_TIMEOUT, operation, "_Server")
        return not isinstance(result, str) and bool(result[0]["rows"]) and bool(result[0]["rows"][0]["connected"])

    def check_cluster(self, *numbers: int) -> str:
        args = [*self.prefix, "ovsdb-tool", "check-cluster", *(f"s{number}.db" for number in numbers)]
        result = subprocess.run(
            args, cwd=self.directory, check=False, timeout=REQUEST_TIMEOUT, capture_output=True, text=True
        )
        return "" if result.returncode == 0 else result.stderr.strip() or "failed"

    def _transact(self, number: int, seconds: float, operation: dict[str, Any], database: str = NAME) -> Any:
        """Run one OVSDB operation and return its results, or NO_ANSWER or REFUSED."""
        try:
            connection = jsonrpc.connect_unix(self.directory / f"s{number}.sock", REQUEST_TIMEOUT)
        except OSError:
            return REFUSED
        try:
            results = connection.request("transact", [database, operation], seconds)
        except TimeoutError:
            return NO_ANSWER
        except jsonrpc.Refused, OSError:
            return REFUSED
        finally:
            connection.close()
        return REFUSED if any(result and "error" in result for result in results) else results

    # -- time -------------------------------------------------------------------------------------------------------

    def now(self) -> float:
        return time.monotonic()

    def run(self, seconds: float) -> None:
        time.sleep(seconds)

    def until(self, condition: Callable[[], object], seconds: float) -> bool:
        deadline = time.monotonic() + seconds
        while not condition():
            if time.monotonic() > deadline:
                return False
            time.sleep(POLL_INTERVAL)
        return True
