"""Generate the benchmark's inputs. Each function takes a size, and writes its files to the current directory."""

import json
import os
import subprocess
import sys
from functools import cache
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from harness.cluster import Database
from harness.emulator.nodes.database_files import build_backup

OVNSWAP = (sys.executable, "-m", "harness")
OLD_NODE, NEW_NODE = "kube-ovn-control-plane2", "kube-ovn-control-plane4"
ONE_RUN = "--members 3 --kube-ovn v1.16.2 --kubernetes 1.36 --runs 1 --jobs 1 --replays 0"
"""The options for the shortest gate."""
_FIRST_WORKER_ADDRESS = ip_address("10.64.0.1")
_RESTART = "kubectl -n kube-system rollout restart deployment/ovn-central"
_WAIT = "kubectl -n kube-system rollout status deployment/ovn-central"
_POLL = "kubectl -n kube-system get pods -o json | jq -r '.items[].status.phase'"
_SCENARIO = """\
import pytest

from harness import procedures, scenario


@pytest.mark.parametrize("repetition", range({count}))
def test_remove(ovn, repetition):
    cluster = scenario.cluster(ovn, members=3)
    scenario.assert_end(scenario.swap(cluster, procedures.guarded.remove(cluster.view(), "{node}")))
"""


def _run(*arguments: str, exit_code: int = 0) -> str:
    done = subprocess.run([*OVNSWAP, *arguments], capture_output=True, text=True, check=False)
    if done.returncode != exit_code:
        sys.exit(f"failed to generate an input (ovnswap {' '.join(arguments)}):\n{done.stdout}{done.stderr}")
    return done.stdout


def _write(name: str, text: str) -> None:
    Path(name).write_text(text, encoding="utf-8")


@cache
def _collect_from_lab() -> str:
    _write("collect.sh", _run("collect"))
    _run("lab", "--", "sh", "-c", "sh collect.sh >collected.txt")
    return Path("collected.txt").read_text(encoding="utf-8")


def write_cluster_file(workers: int) -> None:
    """Write ``cluster.txt``, with copies of the lab's spare node and of its ovs-ovn pod as the workers."""
    lines = []
    for line in _collect_from_lab().split("\n"):
        if not line.startswith(('{"kind":"Node"', '{"kind":"Pod"', '{"kind":"DaemonSet"')):
            lines.append(line)
            continue
        item = json.loads(line.removesuffix(","))
        if NEW_NODE in (item["metadata"]["name"], item["spec"].get("nodeName")):
            lines += [f"{_copy_for_worker(item, number)}," for number in range(workers)]
        elif item["kind"] == "DaemonSet":
            item["status"] |= {
                key: count + workers for key, count in item["status"].items() if "number" in key.lower() and count
            }
        lines.append(_format_object(item) + ("," if line.endswith(",") else ""))
    _write("cluster.txt", "\n".join(lines))


def _format_object(item: dict[str, Any]) -> str:
    return json.dumps(item, separators=(",", ":"))


def _copy_for_worker(item: dict[str, Any], number: int) -> str:
    if item["kind"] == "Node":
        name, address = NEW_NODE, item["status"]["addresses"][0]["address"]
    else:
        name, address = item["metadata"]["name"], item["status"]["podIP"]
    text = _format_object(item).replace(f'"{address}"', f'"{_FIRST_WORKER_ADDRESS + number}"')
    return text.replace(NEW_NODE, f"worker{number}").replace(name, f"ovs-ovn-{number:05}")


def write_runbook(sections: int) -> None:
    """Write ``runbook.md``, with one command in each section."""
    checks = (
        f"## Check {number}\n\nList the pods.\n\n```sh\nkubectl -n team{number} get pods\n```\n"
        for number in range(sections)
    )
    _write("runbook.md", "\n".join(["# Restart\n", *checks, f"```sh\n{_RESTART}\n{_WAIT}\n```\n"]))


def write_script(polls: int, last_command: str = f"{_RESTART}\n{_WAIT}") -> None:
    """Write ``script.sh``, which polls with kubectl and jq before it changes the cluster."""
    _write("script.sh", f"#!/bin/bash\nfor i in $(seq {polls}); do\n  phases=$({_POLL})\ndone\n{last_command}\n")


def record_failure(polls: int) -> None:
    """Gate a script that loses quorum, so that there is a failure to replay."""
    write_script(polls, "kubectl -n kube-system delete pod -l app=ovn-central")
    _run("gate", "script.sh", *ONE_RUN.split(), exit_code=1)


def write_program(calls: int) -> None:
    """Write ``program.py``, which needs the sandbox."""
    commands = ["kubectl get nodes"] * calls + [_RESTART, _WAIT]
    body = "".join(f"subprocess.run({command.split()!r}, check=True)\n" for command in commands)
    _write("program.py", f"#!/usr/bin/env python3\nimport subprocess\n\n{body}")


def write_journals(count: int) -> None:
    """Fill the state directory with copies of the journal of one simulated run."""
    _run("apply", "remove", OLD_NODE, "--backend", "sim", "--yes", "--journal", "journal.jsonl")
    journal = Path("journal.jsonl").read_bytes()
    for number in range(count):
        directory = Path(os.environ["XDG_STATE_HOME"], "ovnswap", f"sim-20260101-000000-{number}")
        directory.mkdir(parents=True)
        (directory / "journal.jsonl").write_bytes(journal)


def write_member_file(rows: int) -> None:
    """Write ``member.db``, a clustered database file."""
    Path("standalone.db").write_bytes(build_backup(Database.NB, tuple(f"switch{number}" for number in range(rows))))
    subprocess.run(["ovsdb-tool", "create-cluster", "member.db", "standalone.db", "tcp:127.0.0.1:6643"], check=True)


def write_scenarios(count: int) -> None:
    _write("test_remove.py", _SCENARIO.format(count=count, node=OLD_NODE))


def write_reader(workers: int) -> None:
    """Write ``api.py``, which reads, diagnoses and plans with the Python API."""
    write_cluster_file(workers)
    lines = (
        "from harness import Text, diagnose, procedures, read_cluster",
        'view = read_cluster([Text("cluster.txt", open("cluster.txt").read())]).view',
        "assert not diagnose(view)",
        f'assert not procedures.guarded.replace(view, "{OLD_NODE}", "{NEW_NODE}").refusals',
    )
    _write("api.py", "\n".join(lines))


def write_runner(count: int) -> None:
    """Write ``api.py``, which replaces a node in ``count`` simulated clusters with the Python API."""
    lines = (
        "from harness import ClusterSpec, create_cluster, procedures, run",
        f"for _ in range({count}):",
        '    cluster = create_cluster("sim", ClusterSpec(spares=1))',
        f'    run(cluster, procedures.guarded.replace(cluster.view(), "{OLD_NODE}", "{NEW_NODE}"))',
        "    cluster.close()",
    )
    _write("api.py", "\n".join(lines))
