"""Tests for parsing shell commands and kubectl arguments."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.shell.cmdline import bash_grammar
from harness.util.kubectl_arguments import parse_kubectl_arguments
from tests.support.cli import OLD_NODE, ovnswap


@pytest.mark.parametrize(
    "line", ["a | b | c || d", "a | b | c | d && e || f", 'x="$(a | b | c || d)"', "if a | b | c && d; then e; fi"]
)
def test_pipeline_binds_tighter_than_and_or_operators(line: str) -> None:
    nodes, pipes = [bash_grammar.parse(line).root_node], []
    while nodes:
        node = nodes.pop()
        nodes += node.children
        pipes += [[item.type for item in node.named_children]] if node.type == "pipeline" else []
    assert pipes
    assert all(set(parts) == {"command"} for parts in pipes)


@pytest.mark.parametrize(
    ("command_line", "names", "options"),
    [
        (
            "get pod -n kube-system -owide -lapp=ovs",
            ["get", "pod"],
            {"namespace": "kube-system", "output": "wide", "selector": "app=ovs"},
        ),
        ("-n=a get pod -A --no-headers", ["get", "pod"], {"namespace": "a", "all-namespaces": "", "no-headers": ""}),
        (
            "exec -it P -c x -- ls -n 1",
            ["exec", "P", "--", "ls", "-n", "1"],
            {"stdin": "", "tty": "", "container": "x"},
        ),
        ("exec P ls -l", ["exec", "P", "ls", "-l"], {}),
        ("logs -f P --tail 5", ["logs", "P"], {"follow": "", "tail": "5"}),
        ("delete pod P --grace-period 0 --force", ["delete", "pod", "P"], {"grace-period": "0", "force": ""}),
        ("scale deploy x --replicas", ["scale", "deploy", "x"], {"replicas": ""}),
    ],
)
def test_parse_kubectl_arguments_separates_options_from_positionals(
    command_line: str, names: list[str], options: dict[str, str]
) -> None:
    parsed = list(parse_kubectl_arguments(command_line.split()))
    assert [item for item in parsed if isinstance(item, str)] == names
    assert {item.name: item.value for item in parsed if not isinstance(item, str)} == options


@pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl")
def test_options_with_values_match_real_kubectl() -> None:
    options_with_value = set()
    for arguments in (
        ["options"],
        ["get", "-h"],
        ["exec", "-h"],
        ["label", "-h"],
        ["scale", "-h"],
        ["delete", "-h"],
        ["drain", "-h"],
    ):
        help_text = subprocess.run(
            ["kubectl", *arguments], capture_output=True, text=True, check=True, timeout=60
        ).stdout
        parsed = re.findall(r"^ +(?:-(\w), )?--([\w-]+)=(.*):$", help_text, re.MULTILINE)
        options_with_value |= {name for _, name, value in parsed if value not in ("false", "true")}
    optional_value = {"cascade", "dry-run", "validate"}  # These accept a value only in the form --name=value.
    assert {
        name
        for name in options_with_value - optional_value
        if next(parse_kubectl_arguments([f"--{name}", "x"])).value != "x"
    } == set()


@pytest.mark.slow
@pytest.mark.parametrize("line", ['a="$a$a"', "a+=$a", "a=$a$a", "a=(${a[@]} ${a[@]})"])
def test_exponentially_growing_variable_hits_size_limit(line: str, tmp_path: Path) -> None:
    """Twenty doublings produce 10 MB, and thirty more would produce 10 PB."""
    script = tmp_path / "double.sh"
    script.write_text(
        "\n".join(["#!/bin/bash", "a=0123456789", *[line] * 20, f"kubectl label node {OLD_NODE} kube-ovn/role-"])
    )
    document = tmp_path / "double.md"
    document.write_text(f"```sh\n{script.read_text().partition(chr(10))[2]}\n```\n")
    for path in (script, document):
        result = ovnswap("lint", str(path))
        assert result.exit_code == 2
        assert re.search(rf"{path.name}:\d+: .*\b4 MiB", result.output), result.output


@pytest.mark.slow
def test_long_heredoc_does_not_hit_size_limit(tmp_path: Path) -> None:
    script = tmp_path / "long.sh"
    text = "\n".join("0123456789" * 10 for _ in range(5000))
    script.write_text(
        f"#!/bin/bash\ncat >/tmp/notes <<END\n{text}\nEND\nkubectl label node {OLD_NODE} kube-ovn/role-\n"
    )
    assert "KiB" not in ovnswap("lint", str(script)).stdout
