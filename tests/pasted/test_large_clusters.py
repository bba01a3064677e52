"""The work for a cluster file grows no faster than its workers, and JSON is not searched for commands."""

import json
import sys
from pathlib import Path
from types import FrameType
from typing import Any

import pytest

from harness.pasted.facts import gather_facts
from harness.pasted.transcript import Text
from tests.support.cli import OLD_NODE, ovnswap
from tests.support.paths import TRANSCRIPTS_DIR

KICK = "kubectl ko sb kick 6e84"


def build_node(number: int) -> dict[str, Any]:
    status = {
        "addresses": [{"type": "InternalIP", "address": f"10.9.{number // 200}.{number % 200 + 1}"}],
        "conditions": [{"type": "Ready", "status": "True"}],
        "nodeInfo": {"kubeletVersion": "v1.34.0"},
    }
    return {"kind": "Node", "metadata": {"name": f"rack{number}"}, "spec": {}, "status": status}


def build_pod(number: int) -> dict[str, Any]:
    container = {"name": "openvswitch", "env": [{"name": "OVN_DB_IPS", "value": "172.18.0.3,172.18.0.4,172.18.0.5"}]}
    return {
        "kind": "Pod",
        "metadata": {"name": f"ovs-ovn-{number}", "namespace": "kube-system", "labels": {"app": "ovs"}},
        "spec": {"nodeName": f"rack{number}", "containers": [container]},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    }


def format_list(items: list[dict[str, Any]], indent: int | None = None) -> str:
    return '{"kind":"List","items":[\n' + ",\n".join(json.dumps(item, indent=indent) for item in items) + "\n]}\n"


def count_executed_lines(directory: Path, command: tuple[str, ...], workers: int) -> int:
    """Run ``command`` on a cluster with ``workers`` more nodes and ovs-ovn pods, and count Python's line events."""
    nodes = "".join(f"{json.dumps(build_node(number))},\n" for number in range(workers))
    pods = "".join(f"{json.dumps(build_pod(number))},\n" for number in range(workers))
    text = (TRANSCRIPTS_DIR / "clusters" / "version-1.txt").read_text()
    text = text.replace('{"kind":"Node"', nodes + '{"kind":"Node"', 1).replace(
        '{"kind":"Pod"', pods + '{"kind":"Pod"', 1
    )
    (path := directory / "cluster.txt").write_text(text)
    count = 0

    def trace(_frame: FrameType, _event: str, _argument: object) -> Any:
        nonlocal count
        count += 1
        return trace

    previous = sys.gettrace()
    sys.settrace(trace)
    try:
        result = ovnswap(*command, str(path), "-o", "json")
    finally:
        sys.settrace(previous)
    assert result.exit_code == 0, result.output
    return count


@pytest.mark.slow
@pytest.mark.parametrize("command", [("status",), ("plan", "remove", OLD_NODE)], ids=["status", "plan"])
def test_work_grows_linearly_with_workers(tmp_path: Path, command: tuple[str, ...]) -> None:
    count_executed_lines(tmp_path, command, 1)  # The first run also imports modules and fills caches.
    small, medium, large = (count_executed_lines(tmp_path, command, workers) for workers in (100, 200, 400))
    assert 0 < large - medium < 2.02 * (medium - small)


def find_change_lines(text: str) -> list[int]:
    return [change.source.line for change in gather_facts([Text("nodes.txt", text)]).changes]


@pytest.mark.parametrize("indent", [None, 2])
def test_command_in_json_string_is_not_change(indent: int | None) -> None:
    node = build_node(1)
    node["metadata"]["annotations"] = {"ticket": f"last year we ran {KICK} here"}
    assert find_change_lines(format_list([node], indent)) == []


@pytest.mark.parametrize("indent", [None, 2])
def test_commands_around_json_are_changes_at_their_lines(indent: int | None) -> None:
    listing, remark = format_list([build_node(1), build_node(2)], indent), f"then I ran {KICK}\n"
    text = f"{remark}{listing}{remark}{json.dumps(build_node(3), indent=indent)} {remark}"
    expected = [number for number, line in enumerate(text.split("\n"), 1) if KICK in line]
    assert len(expected) == 3
    assert find_change_lines(text) == expected
