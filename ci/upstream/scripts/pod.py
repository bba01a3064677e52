"""Run the real scripts in a sandbox that has the paths of Kube-OVN's image, and read the outcome from the files."""

import json
import os
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

from ci.upstream.scripts import outcomes
from ci.upstream.scripts.outcomes import DatabaseOutcome, StartOutcome
from ci.upstream.scripts.servers import MARKER, TIMEOUT, Servers
from ci.upstream.scripts.states import JOINING_AGES, File, Header, Node, ProbeState, Server, StartState
from harness.cluster import DATABASES, Database
from harness.executors.ovsdb import database_files
from harness.executors.ovsdb.listener import LOCAL_CONFIG_SCHEMA
from harness.executors.ovsdb.ovn_central import schema_path

STAND_INS = Path(__file__).with_name("stand_ins")
OVN_CTL = Path("/usr/share/ovn/scripts/ovn-ctl")
PROGRAMS = ("bwrap", "ip", "setpriv", "ovsdb-server", "ovsdb-tool", "ovn-northd", str(OVN_CTL))

_FASTER_OPTION_PARSING = {
    r"#!/bin/sh": "#!/bin/bash",
    r"option=`expr .*'X--\\\(\[\^=.*": "option=${arg%%=*} option=${option#--}",
    r"value=`expr .*": "value=${arg#*=}",
    r'var=`echo "\$option" \| tr .*': "var=${option^^} var=${var//-/_}",
}
"""Equivalent lines for ovn-ctl, which otherwise starts three processes per option."""

_SERVING_CODE = 99
"""The exit code of ``stand_ins/entrypoint`` if the script has started the leader checker."""
_ENVIRONMENT = {
    "PATH": "/stand-ins:/usr/local/bin:/usr/sbin:/usr/bin",
    "OVN_DBDIR": "/etc/ovn",
    "ENABLE_BIND_LOCAL_IP": "true",
    "POD_IPS": Node.SELF.address,
    "OVN_LEADER_PROBE_INTERVAL": "5",
}


def observe(
    scripts: Mapping[str, bytes], starts: Sequence[StartState], probes: Sequence[ProbeState]
) -> tuple[list[StartOutcome], list[bool]]:
    """Return the outcome of the start script in each of ``starts``, and whether the probe passes in each of ``probes``.

    This moves the calling process into a new network namespace, so call it in a worker process.
    """
    os.unshare(os.CLONE_NEWNET)
    with ExitStack() as cleanup:
        # The servers call fsync for each record, so their files are kept in memory.
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="ovnswap-", dir="/dev/shm")))
        pod = Pod(directory, scripts, Servers(directory, cleanup))
        return [pod.run_start_script(state) for state in starts], [pod.run_probe(state) for state in probes]


class Pod:
    """An ovn-central container with one version of the scripts. Each run starts with new files."""

    def __init__(self, directory: Path, scripts: Mapping[str, bytes], servers: Servers) -> None:
        self._servers = servers
        self._image = directory / "image"
        self._schema = directory / "local-config.ovsschema"
        self._ovn_ctl = directory / OVN_CTL.name
        self._local_config = directory / "local-config.db"
        self._databases = directory / "pod" / "databases"
        self._originals = directory / "pod" / "originals"
        self._sockets = directory / "pod" / "sockets"
        self._log = directory / "output.log"
        self._image.mkdir()
        for name, content in scripts.items():
            (self._image / name).write_bytes(content)
        shutil.copy(STAND_INS / "kube-ovn-leader-checker", self._image)
        ovn_ctl = OVN_CTL.read_text(encoding="utf-8")
        for pattern, line in _FASTER_OPTION_PARSING.items():
            ovn_ctl = re.sub(pattern, line, ovn_ctl)
        self._ovn_ctl.write_text(ovn_ctl, encoding="utf-8")
        self._ovn_ctl.chmod(0o755)
        self._schema.write_text(json.dumps(LOCAL_CONFIG_SCHEMA), encoding="utf-8")
        subprocess.run(["ovsdb-tool", "create", self._local_config, self._schema], check=True)

    def run_start_script(self, state: StartState) -> StartOutcome:
        self._write_files(state.files)
        for db, header in zip(DATABASES, state.headers, strict=True):
            if header is not Header.NONE:
                self._header_path(db).write_text(self._format_header(db, header), encoding="utf-8")
        code = self._run(["--unshare-pid", "--as-pid-1", "--proc", "/proc", "entrypoint"], state.environment)
        ending = outcomes.SERVING if code == _SERVING_CODE else f"exit {code}"
        return StartOutcome(ending, tuple(map(self._read_outcome, DATABASES)))

    def run_probe(self, state: ProbeState) -> bool:
        self._write_files(state.files)
        for db, server in zip(DATABASES, state.servers, strict=True):
            if server is not Server.STOPPED:
                pid_file, control = self._servers.find_process(server)
                shutil.copy(pid_file, self._sockets / f"ovn{db}_db.pid")
                (self._sockets / f"ovn{db}_db.ctl").hardlink_to(control)
        if state.has_northd:
            shutil.copy(self._servers.northd_pid_file, self._sockets)
        environment = {"NODE_IPS": Node.SELF.address if state.has_node_ips else ""}
        return self._run(["--ro-bind", "/proc", "/proc", "bash", "/kube-ovn/ovn-healthcheck.sh"], environment) == 0

    def _run(self, command: list[str], environment: Mapping[str, str]) -> int:
        """Run ``command`` without capabilities. It can write only to the pod's directories."""
        sandbox = ["bwrap", "--die-with-parent", "--cap-drop", "ALL", "--dev", "/dev", "--ro-bind", "/usr", "/usr"]
        for name in ("bin", "sbin", "lib", "lib64"):
            sandbox += ["--symlink", f"usr/{name}", f"/{name}"]
        for path in ("/etc/alternatives", "/etc/passwd", "/etc/group", "/etc/ld.so.cache"):
            sandbox += ["--ro-bind", path, path]
        ovs = "/usr/share/openvswitch"
        sandbox += ["--tmpfs", ovs, "--ro-bind", f"{ovs}/scripts", f"{ovs}/scripts"]
        sandbox += ["--ro-bind", str(self._schema), f"{ovs}/{self._schema.name}"]
        sandbox += ["--ro-bind", str(self._ovn_ctl), str(OVN_CTL)]
        for db in DATABASES:
            sandbox += ["--ro-bind", str(self._servers.schemas[db]), str(schema_path(db))]
        sandbox += ["--ro-bind", str(self._image), "/kube-ovn", "--ro-bind", str(STAND_INS), "/stand-ins"]
        sandbox += ["--bind", str(self._databases), "/etc/ovn", "--bind", str(self._sockets), "/var/run/ovn"]
        sandbox += ["--tmpfs", "/usr/lib/lsb"]  # ovs-lib has faster replacements for the LSB functions.
        sandbox += ["--dir", "/tmp", "--dir", "/var/log/ovn", "--chdir", "/kube-ovn"]
        with self._log.open("wb") as log:
            result = subprocess.run(
                [*sandbox, *command],
                env={**_ENVIRONMENT, **environment},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                timeout=TIMEOUT,
                check=False,
            )
        output = self._log.read_text(encoding="utf-8", errors="replace")
        # A script that could not run must not be recorded as a script that decided to fail.
        if output.startswith("bwrap:") or result.returncode in (126, 127) or ": command not found" in output:
            raise RuntimeError(f"the script could not run in the sandbox:\n{output}")
        return result.returncode

    def _write_files(self, files: Sequence[File]) -> None:
        for directory in (self._databases, self._originals, self._sockets):
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir(parents=True)
        for db, file in zip(DATABASES, files, strict=True):
            # Some branches of the script rely on this file from the previous start.
            shutil.copy(self._local_config, self._databases / f"ovn{db}_local_config.db")
            if file is File.MISSING:
                continue
            path = self._databases / db.file
            path.write_bytes(self._servers.files[db, file])
            created = time.time() - JOINING_AGES.get(file, 0)
            os.utime(path, (created, created))
            (self._originals / db.file).hardlink_to(path)

    def _header_path(self, db: Database) -> Path:
        return (self._databases / db.file).with_suffix(".hdr")

    def _format_header(self, db: Database, header: Header) -> str:
        if header is Header.EMPTY:
            return ""
        own = self._servers.own_ids[db]
        fields = {"name": db.schema, "server_id": own.sid}
        if header is not Header.NO_CLUSTER_ID:
            fields["cluster_id"] = self._servers.foreign_ids[db].cid if header is Header.FOREIGN else own.cid
        return json.dumps(fields, indent=2)

    def _read_outcome(self, db: Database) -> DatabaseOutcome:
        originals = [content for (database, _), content in self._servers.files.items() if database is db]
        is_archived = any(path.read_bytes() in originals for path in self._databases.glob(f"{db.file}.*"))
        return DatabaseOutcome(self._describe_file(db), is_archived, has_header=self._header_path(db).exists())

    def _describe_file(self, db: Database) -> str:
        path, original = self._databases / db.file, self._originals / db.file
        log = database_files.read(path)
        if log is None:
            return outcomes.MISSING
        if original.exists() and path.samefile(original):
            return outcomes.KEPT
        if log.format is database_files.Format.OTHER:
            return "unreadable"
        if log.format is database_files.Format.STANDALONE:
            return outcomes.STANDALONE
        own = self._servers.own_ids[db]
        if log.joined and log.cid == own.cid:
            return outcomes.SHORTENED
        if log.joined:
            return outcomes.CONVERTED if MARKER.encode() in path.read_bytes() else outcomes.BOOTSTRAPPED
        remotes = json.loads(path.read_bytes().split(b"\n")[1])["remote_addresses"]
        return outcomes.describe_joining(
            has_old_id=log.sid == own.sid,
            cluster={own.cid: "own", self._servers.foreign_ids[db].cid: "foreign", "": "any"}[log.cid],
            remotes=[remote.split(":")[1].strip("[]") for remote in remotes],
        )
