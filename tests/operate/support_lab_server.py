"""A lab behind an API server: whoever has a kubeconfig works on it as on a real cluster, in a process of its own.

Objects are read from the lab at each request, and changes are carried out there. Commands in containers are answered by
the lab's servers: modelled ones, or real ``ovsdb-server`` processes.
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import json
import re
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from support_api_server import Answer, ApiServer, Socket
from support_cluster import GlobalRows

from fake_kube.answers import Refusal
from harness.cluster import DATABASES, Database
from harness.errors import Inconclusive
from harness.executor import Reply
from harness.executors.kube.node_directory import SET_ASIDE

KINDS = {"nodes": "Node", "pods": "Pod", "deployments": "Deployment", "daemonsets": "DaemonSet"}
PLACE = re.compile(
    rf"/apis?/(apps/)?v1/(namespaces/(?P<namespace>[^/]+)/)?(?P<kind>{'|'.join(KINDS)})(/(?P<name>[^/]+))?"
)
CHUNK = 30_000
"""Bytes in one frame."""
NO_ANSWER = 142
"""What ovn-appctl ends with when its patience is over."""


class LabServer(ApiServer):
    """``second``: cluster seconds that pass at each look at the pods, for a lab without a clock of its own."""

    def __init__(self, lab: Any, second: float = 0.0) -> None:
        super().__init__()
        self.lab = lab
        self.acts: list[str] = []
        """What was changed, in order."""
        self.tried: list[str] = []
        """What was only asked for, as a dry run."""
        self._second = second
        self._lock = threading.RLock()
        self.rows = GlobalRows()
        self.exec = self._answer
        major, minor = lab.spec.versions.kubernetes
        self.put("/version", {"major": str(major), "minor": str(minor)})

    def _object(self, method: str, path: str, query: dict[str, list[str]], body: Any) -> Answer:
        found = PLACE.fullmatch(path)
        if found is None:
            return super()._object(method, path, query, body)
        with self._lock:
            if method == "GET" and path.endswith("/pods") and self._second:
                self.lab.sleep(self._second)
            if "dryRun" in query:
                self.tried.append(path)
            elif method in ("DELETE", "PATCH"):
                self._act(f"{method.lower()} {found['name']} {json.dumps((body or {}).get('spec'))}")
            with self.lab.guard():
                try:
                    return self._stored(method, found, {name: value[0] for name, value in query.items()}, body)
                except Refusal as refusal:
                    return refusal.code, refusal.status

    def _stored(self, method: str, found: re.Match[str], query: dict[str, str], body: Any) -> Answer:
        store = self.lab.kube.store
        place = KINDS[found["kind"]], found["namespace"] or "", found["name"]
        if method == "POST":
            return 201, store.create(*place[:2], body)
        if method == "PATCH":
            return 200, store.patch(*place, body, dry="dryRun" in query)
        if method == "DELETE":
            uid = ((body or {}).get("preconditions") or {}).get("uid", "")
            grace = query.get("gracePeriodSeconds")
            return 200, store.delete(*place, uid=uid, grace=int(grace) if grace else None)
        if found["name"]:
            return 200, store.get(*place)
        chosen = query.get("labelSelector", ""), query.get("fieldSelector", "")
        return 200, {"items": store.list(*place[:2], *chosen)}

    def _act(self, words: str) -> None:
        self.acts.append(words)

    # -- commands in containers -------------------------------------------------------------------------------------

    def _answer(self, socket: Socket, command: list[str]) -> None:
        found = re.search(r"/pods/([^/]+)/exec", socket.path)
        assert found is not None
        with self._lock:
            node = self._node_of(found[1])
            ours = command[0] == "ovsdb-client"
            reply = self._said(node, command) if node and not ours else Reply(1, "the pod is gone")
        if node and ours:  # may take long, and holds nobody up
            reply = self._transact(node, command)
        said = reply.text.encode()
        for start in range(0, len(said), CHUNK):
            socket.send(1 if reply.ok else 2, said[start : start + CHUNK])
        socket.end(reply.code)

    def _node_of(self, pod: str) -> str | None:
        item = self.lab.objects.find("Pod", self.lab.spec.namespace, pod)
        return item["spec"].get("nodeName") if item is not None else None

    def _said(self, node: str, command: list[str]) -> Reply:
        script = " ".join(command)
        database = next((db for db in DATABASES if db.control in command or db.file in script), None)
        if "stopwatch/show" in command:
            return Reply(0, "Statistics for 'ovn-northd-loop'\n  Maximum: 17 msec")
        if "--version" in command:
            return Reply(0, f"ovsdb-server (Open vSwitch) {self.lab.view().versions.ovs}.0\n")
        if "ls -1A" in script:
            return Reply(0, "\n".join(self.lab.files(node).names or ()))
        if SET_ASIDE in command:
            self._act(f"clear {node}")
            had = [name for name in self.lab.files(node).names or () if name in command]
            self.lab.set_aside(node, tuple(had))
            return Reply(0, "".join(f"{name}.aside-0\n" for name in had))
        if "db-cid" in script:  # what is in the files of a node: nobody tells here
            return Reply(0, "")
        assert database is not None, command
        if "cluster-to-standalone" in script:
            return self._backup(node, database)
        if "prev_servers" in script:
            return Reply(0, f'"servers":{json.dumps(dict(self.lab.configuration(database, node)))}')
        if "get-db-storage-status" in script:
            told = self.lab.status_text(database, node)
            return Reply(0, f"{told.text}\nstatus: ok\n") if told.ok else told
        return self._appctl(node, database, command)

    def _transact(self, node: str, command: list[str]) -> Reply:
        """By the real program, where there is a real server."""
        database = next(db for db in DATABASES if db.schema in command[-1])
        if self.lab.name != "ovsdb":
            return self.rows.answer(command)
        own = f"unix:{self.lab.machines.need(node).socket(database)}"
        done = subprocess.run([*command[:3], own, *command[4:]], capture_output=True, text=True, check=False)
        return Reply(done.returncode, done.stdout or done.stderr)

    def _appctl(self, node: str, database: Database, command: list[str]) -> Reply:
        try:
            if "cluster/kick" in command:
                self._act(f"kick {database} {command[-1]}")
                return self.lab.kick(database, node, command[-1])
            assert "transfer-leadership" in command, command
            return self.lab.move_leadership(database, node)
        except Inconclusive:
            return Reply(NO_ANSWER, "no answer")

    def _backup(self, node: str, database: Database) -> Reply:
        made = self.lab.backup(database, node)
        path = Path(made.text)
        content = path.read_bytes() if path.is_file() else made.text.encode()
        packed = base64.encodebytes(gzip.compress(content)).decode()
        return Reply(0, f"{hashlib.sha256(content).hexdigest()}  -\n{packed}")


@contextmanager
def lab_server(lab: Any, second: float = 0.0) -> Iterator[LabServer]:
    """``lab`` behind an API server."""
    server = LabServer(lab, second)
    try:
        yield server
    finally:
        server.close()
