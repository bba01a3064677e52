"""Run each of ovnswap's ways to back up or recover a member, and return the rows that a real server then serves."""

import json
import re
import shlex
import shutil
import subprocess
import tempfile
from contextlib import closing
from pathlib import Path
from unittest.mock import patch

from harness.cluster import Database
from harness.cluster.database_copy import LAST_COPY
from harness.executors.kube import node_directory, ovsdb_commands, pod_exec
from harness.executors.kube.pod_exec import ContainerRef, ExecOutcome, ExecResult
from harness.export.script import _load_functions
from harness.procedures.steps import Backup, FoundCluster
from tests.support.kept_rows.servers import Server, host, run, wait_until, without_uuids
from tests.support.views import healthy

NB = Database.NB
POD = ContainerRef("kube-system", "ovn-central-1", "ovn-central")


class RouteFailed(Exception):
    """A backup, restore or recovery reported an error."""


def run_in_pod(member, command, stdin=b"", *, has_server=True, has_memory=True):
    """Run a command of an ovn-central container on this machine, with the member's directory in place of its own."""
    with tempfile.TemporaryDirectory() as cgroup:
        if not has_memory:
            Path(cgroup, "memory.max").write_text(f"{1 << 30}\n")
            Path(cgroup, "memory.current").write_text(f"{(1 << 30) - 8192}\n")
        sockets = member.directory if has_server else cgroup
        for inside, outside in {
            "/etc/ovn": member.directory,
            "/var/run/ovn": sockets,
            "/sys/fs/cgroup": cgroup,
        }.items():
            command = [argument.replace(inside, str(outside)) for argument in command]
        return subprocess.run(command, input=stdin, capture_output=True, check=False, timeout=120)


def redirect_exec(member, **limits):
    """Return a context in which the kube backend's execs run against ``member``."""

    def run_exec(_api, _container, command, _timeout, stdin=b""):
        done = run_in_pod(member, command, stdin, **limits)
        outcome = ExecOutcome.NONZERO if done.returncode else ExecOutcome.DONE
        return ExecResult(outcome, done.returncode, done.stdout, done.stderr)

    return patch.object(pod_exec, "run", run_exec)


def back_up(member, path, **limits):
    """Back up ``member`` as ``ovnswap backup`` and ``apply`` do."""
    with redirect_exec(member, **limits):
        reply = ovsdb_commands.backup(None, POD, NB, path)
    if not reply.ok:
        raise RouteFailed(reply.text)
    return path


def printed_backup_command():
    """Return the part of a plan's printed backup command that runs in the container."""
    (line,) = Backup(NB).commands(healthy(3).view())
    return shlex.split(line.partition(" -- ")[2].rpartition(" >")[0])


def plan_script_backup_command():
    """Return the command that plan.sh runs in the container to back up nb."""
    text = _load_functions()["back_up"]
    return ["sh", "-c", re.search(r"copy='([^']*)'", text)[1], "sh", NB.value, NB.schema]


def back_up_with_command(member, path, command, **limits):
    done = run_in_pod(member, command, **limits)
    if done.returncode:
        raise RouteFailed(done.stderr.decode())
    path.write_bytes(done.stdout)
    return path


def restore(backup, schema):
    """Restore ``backup`` to a new server with ``schema``, and return the rows without their UUIDs."""
    with tempfile.TemporaryDirectory() as directory, closing(Server(Path(directory))) as server:
        Path(directory, "schema").write_text(json.dumps(schema))
        run("ovsdb-tool", "create-cluster", server.file, Path(directory, "schema"), "tcp:{}:{}".format(*host(8)))
        wait_until(server.start().is_connected, "the new server")
        with redirect_exec(server):
            reply = ovsdb_commands.restore(None, POD, NB, backup)
        if not reply.ok:
            raise RouteFailed(reply.text)
        return without_uuids(server.rows())


def bootstrap_command(directory):
    """Return the command with which ``apply recover`` bootstraps a cluster in a helper pod."""
    arguments = (directory, NB.file, NB.header, LAST_COPY, "1", NB.file, host(9)[0])
    return ["sh", "-c", node_directory.BOOTSTRAP_SCRIPT, "sh", *arguments]


def printed_bootstrap_command(directory):
    (line,) = FoundCluster(NB, "master1", host(9)[0], directory).commands(healthy(3).view())
    return ["sh", "-c", line]


def recover(file, build_command=bootstrap_command):
    """Bootstrap a cluster from a copy of a member's ``file``, and return its rows. A failure must change nothing."""
    with tempfile.TemporaryDirectory() as directory, closing(Server(Path(directory))) as server:
        shutil.copyfile(file, server.file)
        original = server.file.read_bytes()
        done = subprocess.run(build_command(directory), capture_output=True, text=True, check=False, timeout=120)
        if done.returncode:
            assert [path.read_bytes() for path in Path(directory).glob("[!.]*")] == [original]
            raise RouteFailed(done.stderr)
        wait_until(server.start().is_connected, "the recovered server")
        return server.rows()
