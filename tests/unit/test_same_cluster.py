"""Commands that messages name are about the cluster that the message is about."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import click
import pytest
from support_cli import PAGE, ovnswap

from harness.commands import same_cluster
from harness.commands.option_values import ClusterOptions
from harness.commands.same_cluster import Cluster, completed

LOST = PAGE.parent / "clusters" / "majority-lost.txt"
GONE = "--gone kube-ovn-control-plane2 --gone kube-ovn-control-plane3"
REAL = same_cluster.real(ClusterOptions(kube_context="prod"))
FILE = Cluster(("my file",), ("--backend", "kube", "--context", "NAME"), ("--context", "NAME"))


@pytest.mark.parametrize(
    ("cluster", "text", "whole"),
    [
        (REAL, "ovnswap apply replace a --with b", "ovnswap apply replace a --with b --backend kube --context prod"),
        (REAL, "ovnswap resume, or", "ovnswap resume --context prod, or"),
        (REAL, "(ovnswap abort --back)", "(ovnswap abort --back --context prod)"),
        (FILE, "to stay: ovnswap plan repair a.b. Or not", "to stay: ovnswap plan repair a.b 'my file'. Or not"),
        (FILE, "(ovnswap apply add a)", "(ovnswap apply add a --backend kube --context NAME)"),
        (FILE, "ovnswap plan remove A, plan add B", "ovnswap plan remove A 'my file', plan add B 'my file'"),
        (FILE, "`ovnswap status` names it", "`ovnswap status 'my file'` names it"),
        (
            REAL,
            "(ovnswap apply restore /a/b.backup; if",
            "(ovnswap apply restore /a/b.backup --backend kube --context prod; if",
        ),
        (REAL, "ovnswap plan restore 'a b'", "ovnswap plan restore 'a b' --backend kube --context prod"),
        (FILE, "ovnswap plan add does it", "ovnswap plan add does it"),
        (FILE, "ovnswap status --begin wipe@a", "ovnswap status --begin wipe@a"),
        (Cluster(), "ovnswap status", "ovnswap status"),
    ],
)
def test_each_command_gets_what_names_the_cluster(cluster: Cluster, text: str, whole: str) -> None:
    with click.Context(click.Command("status")):
        same_cluster.remember(cluster)
        assert completed(text) == whole
    assert completed(text) == text


def test_what_status_says_to_type_is_about_the_file(tmp_path: Path) -> None:
    path = tmp_path / "my cluster.txt"
    shutil.copy(LOST, path)
    assert f"ovnswap plan recover {GONE} '{path}'" in ovnswap("status", str(path)).stdout
    found = json.loads(ovnswap("status", str(path), "-o", "json").stdout)
    assert str(path) not in json.dumps(found["findings"])


def test_errors_and_labs_name_their_cluster_too() -> None:
    begin = "--begin wipe@kube-ovn-control-plane2"
    refused = ovnswap("plan", "recover", *begin.split())
    assert refused.stderr.endswith(f"-> ovnswap status {begin}\n")
