"""Fuzz tests: corrupted input must produce either a view with valid names or a ``BadInput`` error."""

import json
import random

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from harness.cluster import ClusterView
from harness.cluster.addresses import host_of, is_ip, is_raft_address
from harness.cluster.names import is_label, is_object_name
from harness.errors import BadInput
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from tests.support.pasted.outputs import NB, NODE_TABLE, POD_TABLE, SB, as_json_list, objects

OBJECTS = as_json_list(objects())
LOG = f"$ kubectl get pod -o wide\n{POD_TABLE}$ kubectl ko nb status\n{NB}$ kubectl ko sb status\n{SB}"
SAMPLES = (POD_TABLE, NODE_TABLE, NB, SB, LOG, OBJECTS, yaml.safe_dump(json.loads(OBJECTS)))
INSERTIONS = [
    "$(touch x)",
    "`id`",
    '"',
    "'",
    ";",
    "\\",
    "\x1b[1m",
    "\r",
    "\t",
    "{",
    "[",
    "- ",
    "> ",
    "|",
    "<none>",
    "\u0663",
    "=",
    "NODE_IPS: ",
]


def corrupt(rng: random.Random, text: str) -> str:
    lines = text.split("\n")
    for _ in range(rng.randint(1, 4)):
        index = rng.randrange(len(lines))
        line = lines[index]
        cut = rng.randint(0, len(line))
        other = rng.choice(rng.choice(SAMPLES).split("\n"))
        new = [
            line[:cut],
            line[cut:],
            line[:cut] + rng.choice(INSERTIONS) + line[cut:],
            other,
            f"{line}{other}",
            "",
            line,
        ]
        lines[index : index + rng.randint(0, 2)] = rng.sample(new, rng.randint(0, 2))
        lines = lines or [""]
    return "\n".join(lines)


def has_only_valid_names(view: ClusterView) -> bool:
    """Return whether every name, address and label that could end up in a shell command is valid."""
    names = [*(node.name for node in view.nodes), *(pod.name for pod in view.pods), view.namespace]
    names += [workload.name for workload in view.workloads]
    addresses = [*(node.address for node in view.nodes), *view.node_ips]
    servers = [entry for report in view.reports if report.status is not None for entry in report.status.servers]
    return (
        all(map(is_object_name, names))
        and all(map(is_ip, addresses))
        and all(is_raft_address(entry.address) and len(entry.sid4) == 4 for entry in servers)
        and all(is_object_name(report.node) or is_ip(host_of(report.node)) for report in view.reports)
        and all(is_label(key, value) for node in view.nodes for key, value in node.labels.items())
    )


@pytest.mark.slow
@settings(max_examples=40)
@given(st.randoms(use_true_random=False), st.permutations(range(len(SAMPLES))), st.integers(2, 5))
def test_corrupted_input_gives_valid_view_or_bad_input(rng: random.Random, order: list[int], count: int) -> None:
    texts = [SAMPLES[n] if rng.random() < 0.4 else corrupt(rng, SAMPLES[n]) for n in order[:count]]
    try:
        view = read_cluster([Text(f"text {n}", text) for n, text in enumerate(texts)]).view
    except BadInput as error:
        rejection = error
    else:
        rejection = None
        assert has_only_valid_names(view)
    assert rejection is None or (rejection.seen and rejection.todo)


@settings(max_examples=30)
@given(st.text(alphabet="ab1:{}[]\"'-> |\n\t\r\x1b#$%ovn-central/", max_size=300))
def test_random_text_is_rejected(text: str) -> None:
    with pytest.raises(BadInput):
        read_cluster([Text("x", text)])
