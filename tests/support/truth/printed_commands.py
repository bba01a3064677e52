"""Helpers for tests that take a command from ovnswap's output and run it on a simulated cluster."""

import json
import re
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from ci.pinned import V1_17_6
from harness.cluster import DATABASES, Database, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from tests.support.truth.console import run_command, run_on_node
from tests.support.truth.environment import RESERVE_MACHINES, CliEnvironment
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import Watch

A, B, C, D = ClusterSpec(members=4, versions=V1_17_6).node_names()
CENTRAL = "deployment/ovn-central -n kube-system"
YES = ("--yes", "--no-write-probe")
TYPING_SECONDS = 1.0
"""The simulated time between two commands. An operator who pastes them does not wait for their effects."""


def create_environment(
    folder: Path, monkeypatch: pytest.MonkeyPatch, release: str = "v1.14.41", **settings: Any
) -> CliEnvironment:
    """Return a cluster with the members A, B and C and the spare node D. Both databases contain rows."""
    spec = ClusterSpec(3, 1 + RESERVE_MACHINES, Versions((1, 30), release, "3.5"), **settings)
    environment = CliEnvironment(spec, 1, folder, monkeypatch)
    write_rows(environment.lab)
    return environment


def write_rows(lab: Lab) -> None:
    client = lab.client()
    client.start(skips_idle_writes=True)
    lab.sleep(30.0)
    client.stop()


def read_rows(lab: Lab) -> dict[Database, frozenset[str]]:
    """Return the rows on the leader of each database."""
    return {database: lab.rows(database, lab.view().leader(database)[0]) for database in DATABASES}


def run_printed(lab: Lab, *lines: str) -> None:
    """Run each line, and assert that it succeeds. A line of the form ``on NODE: COMMAND`` runs on that node."""
    assert lines
    for line in lines:
        match = re.fullmatch(r"on (\S+): (.*)", line)
        result = run_on_node(lab, match[1], match[2]) if match else run_command(lab, line)
        assert result.code == 0, f"{line}: {result.out}"
        assert not re.search(r"(?m)^wrong (node|cluster)$", result.out), line
        lab.sleep(TYPING_SECONDS)


def patch_spec(lab: Lab, target: str, **spec: object) -> None:
    run_printed(lab, f"kubectl patch {target} -p {shlex.quote(json.dumps({'spec': spec}))}")


def leave_gap_in_file(lab: Lab, node: str = "") -> None:
    """Fill the disk of ``node``, or else of a follower, for a few seconds while a client writes."""
    node = node or min({A, B, C} - {lab.view().leader(database)[0] for database in DATABASES})
    client = lab.client()
    client.start()
    for kind in (FaultKind.DISK_FULL, FaultKind.MEND):
        lab.inject(Fault(kind, (node,)))
        lab.sleep(12.0)
    client.stop()
    assert any(lab.file_damage(database, node) for database in DATABASES)


def label_other_node(lab: Lab) -> None:
    """Add a node that is not involved in the change, and give it ovn-central's label."""
    worker = lab.spec.node_names()[4]
    lab.inject(Fault(FaultKind.NODE_UP, (worker,)))
    run_printed(lab, "sleep 30", f"kubectl label node {worker} kube-ovn/role=master")


def find_kubectl_command(text: str) -> str:
    """Return the first kubectl command in a piece of advice, without the prose that follows it."""
    match = re.search(r"kubectl .*?(?=, then |`|; |\)(?:[,;]|$)|$)", text, re.MULTILINE)
    assert match is not None, text
    return match[0]


def read_checks(environment: CliEnvironment, *arguments: str) -> list[dict[str, Any]]:
    """Run a read-only command. Return its findings, or its checks that did not pass."""
    result = environment.run_cli(*arguments, "-o", "json")
    assert result.out, result.err
    report = json.loads(result.out)
    return [check for check in report.get("checks", report.get("findings")) if check["verdict"] != "ok"]


def select_checks(environment: CliEnvironment, check_id: str, *arguments: str) -> list[dict[str, Any]]:
    return [check for check in read_checks(environment, *arguments) if check["id"] == check_id]


@contextmanager
def assert_no_harm(lab: Lab) -> Iterator[None]:
    """Assert that both databases keep quorum and all their rows, within the block and for two minutes afterwards."""
    rows, watch = read_rows(lab), Watch(lab)
    assert all(rows.values())
    assert not watch.before
    yield
    lab.sleep(120.0)
    lab.watches.remove(watch.check)
    assert watch.lost == {}
    assert all(rows[database] <= kept for database, kept in read_rows(lab).items())
