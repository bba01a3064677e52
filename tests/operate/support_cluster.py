"""A simulated cluster in the place of one of a kubeconfig: looks and changes go to the simulator, the lock and what it
remembers to an API server. A whole run takes as long as in the simulator."""

from __future__ import annotations

import json
from hashlib import sha1
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from click.testing import Result
from support_api_server import UID, ApiServer, Socket, kubeconfig
from support_cli import ovnswap

from harness.executor import Capability, LabExecutor, Reply
from harness.executors.kube import lease
from harness.executors.kube.api import Api, connect
from harness.executors.kube.executor import KubernetesExecutor
from harness.invariants.mutations import CHANGES


class GlobalRows:
    """Answers ``ovsdb-client transact`` on NB_Global and SB_Global, as far as ovnswap's own client asks."""

    def __init__(self) -> None:
        self.keys: dict[str, dict[str, str]] = {"NB_Global": {"vendor": "kube-ovn"}, "SB_Global": {}}
        self.writes = 0
        self.stuck = False

    def answer(self, command: list[str]) -> Reply:
        if self.stuck or "stopwatch/show" in command:
            return Reply(142, "")
        _, operation = json.loads(command[-1])
        found = self.keys[operation["table"]]
        if operation["op"] == "select":
            return Reply(0, json.dumps([{"rows": [{"external_ids": ["map", [*map(list, found.items())]]}]}]))
        for _, how, (_, what) in operation["mutations"]:
            for one in what:
                if how == "delete":
                    found.pop(one, None)
                else:
                    found.setdefault(*one)
                    self.writes += 1
        return Reply(0, '[{"count":1}]')

    def exec(self, socket: Socket, command: list[str]) -> None:
        reply = self.answer(command)
        socket.send(1, reply.text.encode())
        socket.end(reply.code)


class ClusterOfLab:
    """What the commands see of ``lab``, as long as it is opened."""

    name = "kube"
    capabilities: frozenset[Capability] = frozenset()

    def __init__(self, lab: LabExecutor, api: Api, backups: Path | None) -> None:
        self._lab = lab
        self.api = api
        self.lock: lease.Lock | None = None
        self._backups = backups or Path()
        self.installation = SimpleNamespace(namespace="kube-system", release="v1.13.15", image="", uid=UID)
        self.installation.container = "ovn-central"

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._lab, name)
        if name not in CHANGES:
            return found

        def change(*arguments: Any, **options: Any) -> Any:
            self._about_to_change()
            return found(*arguments, **options)

        return change

    def backup(self, database: Any, via: str) -> Reply:
        path = self._backups / f"{via}-{database.file}"
        path.parent.mkdir(parents=True, exist_ok=True)
        schema = f'{{"name":"{database.schema}"}}'.encode()
        path.write_bytes(b"OVSDB JSON %d %s\n%s" % (len(schema), sha1(schema).hexdigest().encode(), schema))
        return Reply(0, str(path))

    def require(self, *_roles: str) -> None:
        return

    # The lock is the real one.
    acquire = KubernetesExecutor.acquire
    may_change = KubernetesExecutor.may_change
    _about_to_change = KubernetesExecutor._about_to_change
    close = KubernetesExecutor.close


class Operators:
    """Types commands that work on ``lab``, in this process. ``killed``: the lock stays as a dead process leaves it."""

    def __init__(self, lab: LabExecutor, server: ApiServer, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.lab = lab
        self.server = server
        self.rows = GlobalRows()
        server.exec = self.rows.exec
        self._folder = folder
        self.state = folder / "state"
        self._env = {"XDG_STATE_HOME": str(self.state)}
        self._named = ("--context", "lab", "--allow-cluster", UID)
        self._named += ("--kubeconfig", str(kubeconfig(folder / "config", server.url)))
        self.opened: list[ClusterOfLab] = []

        def connected(config: Path, context: str, *_: Any, backups: Path | None = None, **_options: Any) -> Any:
            self.opened.append(ClusterOfLab(lab, Api(connect(config, context), patience=0.0), backups))
            return self.opened[-1]

        monkeypatch.setattr("harness.executors.kube.connect", connected)

    def type(self, *words: str, stdin: str = "") -> Result:
        """One command; ``apply`` and ``status`` are told that it is a real cluster."""
        backend = ("--backend", "kube") if words[0] in ("apply", "status", "plan", "check", "guide") else ()
        return ovnswap(*words, *backend, *self._named, stdin=stdin, env=self._env)

    def killed_at(self, step: int, *words: str) -> None:
        """The command is killed when it begins that step: nothing of it can clean up."""
        from harness.commands import operate

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(ClusterOfLab, "close", lambda _self: None)
            patch.setattr(operate, "reporter_of", lambda *_: _Killer(step))
            with pytest.raises(Killed):
                self._run(words)
        lock = self.opened[-1].lock
        assert lock is not None
        assert lock._thread is not None
        lock._stop.set()  # its thread is gone with the process
        lock._wake.set()
        lock._thread.join()
        holder = self.server.objects["/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/ovnswap"]
        holder["metadata"]["annotations"]["ovnswap/pid"] = str(2**22 + 1)  # no process has it

    def _run(self, words: tuple[str, ...]) -> None:
        from harness.cli import cli

        backend = ("--backend", "kube") if words[0] == "apply" else ()
        with pytest.MonkeyPatch.context() as patch:
            for name, value in self._env.items():
                patch.setenv(name, value)
            context = cli.make_context("ovnswap", [*words, *backend, *self._named])
            with context:
                cli.invoke(context)


class Killed(BaseException):
    """SIGKILL, as far as a process can do it to itself."""


class _Killer:
    """A reporter that ends the process at one step."""

    def __init__(self, step: int) -> None:
        self._step = step

    def __enter__(self) -> _Killer:
        return self

    def __exit__(self, *_error: object) -> None:
        return

    def margins(self, _values: object) -> None:
        return

    def __call__(self, progress: Any) -> None:
        if progress.kind == "started" and progress.number == self._step:
            raise Killed
