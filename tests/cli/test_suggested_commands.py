"""Tests that suggested commands select the same cluster as the command that printed them."""

import json
import shlex
import shutil
from pathlib import Path

import click
import pytest

from harness.cli import suggestions
from harness.cli.options.values import ClusterOptions
from harness.cli.suggestions import ClusterArguments, add_cluster_arguments
from tests.support.cli import OLD_NODE, PAGE, ovnswap

pytestmark = pytest.mark.slow

LOST = PAGE.parent / "clusters" / "majority-lost.txt"
GONE = "--gone kube-ovn-control-plane2 --gone kube-ovn-control-plane3"
REAL = suggestions.real_cluster_arguments(ClusterOptions(kube_context="prod"))
FILE = ClusterArguments(("my file",), ("--backend", "kube", "--context", "NAME"), ("--context", "NAME"))


@pytest.mark.parametrize(
    ("cluster", "text", "expected"),
    [
        (REAL, "ovnswap apply replace a --with b", "ovnswap apply replace a --with b --backend kube --context prod"),
        (REAL, "ovnswap resume, or", "ovnswap resume --context prod, or"),
        (REAL, "(ovnswap abort --rollback)", "(ovnswap abort --rollback --context prod)"),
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
        (FILE, "`ovnswap plan add` does it", "`ovnswap plan add` does it"),
        (FILE, "ovnswap status --initial-fault wipe@a", "ovnswap status --initial-fault wipe@a"),
        (ClusterArguments(), "ovnswap status", "ovnswap status"),
    ],
)
def test_cluster_options_are_appended_to_each_suggested_command_once(
    cluster: ClusterArguments, text: str, expected: str
) -> None:
    with click.Context(click.Command("status")):
        suggestions.set_current_cluster(cluster)
        assert add_cluster_arguments(text) == expected
        assert add_cluster_arguments(expected) == expected
    assert add_cluster_arguments(text) == text


def test_status_adds_input_file_to_commands_in_text_but_not_in_json(tmp_path: Path) -> None:
    path = tmp_path / "my cluster.txt"
    shutil.copy(LOST, path)
    assert f"ovnswap plan recover {GONE} '{path}'" in ovnswap("status", str(path)).stdout
    report = json.loads(ovnswap("status", str(path), "-o", "json").stdout)
    assert str(path) not in json.dumps(report["findings"])


def test_error_adds_lab_options_to_suggested_command() -> None:
    begin = "--initial-fault wipe@kube-ovn-control-plane2"
    refused = ovnswap("plan", "recover", *begin.split())
    assert refused.stderr.endswith(f"-> ovnswap status {begin}\n")


@pytest.mark.parametrize("output", [(), ("-f", "x.md"), ("-f", "x.txt"), ("-f", "x.sh"), ("-f", "my plan.json")])
def test_plan_suggests_commands_with_exact_arguments(
    output: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("my cluster.txt").write_text("".join((PAGE / name).read_text() for name in ("pods.txt", "nb.txt", "sb.txt")))
    result = ovnswap("plan", "remove", OLD_NODE, "my cluster.txt", *output)
    commands = [shlex.split(line) for line in result.output.splitlines() if line.startswith("  ovnswap ")]
    subject = [output[1]] if output[1:] in (("my plan.json",), ("x.sh",)) else ["remove", OLD_NODE]
    expected = [
        ["ovnswap", "rehearse", *subject, "my cluster.txt"],
        ["ovnswap", "apply", *subject, "--backend", "kube", "--context", "NAME"],
    ]
    assert commands == expected[: 1 if "x.sh" in output else 2]


def test_suggested_command_has_shell_quoted_arguments() -> None:
    with click.Context(click.Command("plan")):
        suggestions.set_current_cluster(REAL)
        command = suggestions.suggest("apply", "restore", "it's; a backup")
        assert add_cluster_arguments(command) == command
    assert shlex.split(command)[1:] == ["apply", "restore", "it's; a backup", "--backend", "kube", "--context", "prod"]
