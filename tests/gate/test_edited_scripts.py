"""The gate gives a verdict or a clear error for a sample script whose numbers and names were changed."""

import random
import re
from pathlib import Path

import pytest

from harness.errors import ExitCode
from tests.support.cli import ovnswap
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

# A script that stops halfway is also parsed with the lab's replies, which is a separate path through the reader.
STOPS_HALFWAY = """#!/bin/bash
set -eu
ip=$(kubectl get node "$1" -o 'jsonpath={.status.addresses[0].address}')
for db in sb nb; do
  kubectl ko $db kick "$(kubectl ko $db status | grep -F "at tcp:[$ip]" | awk '{print $1}')"
  sleep 7
done
kubectl label node "$1" kube-ovn/role-
kubectl -n kube-system rollout status deployment/central
kubectl label node "$2" kube-ovn/role=master
kubectl -n kube-system scale deployment ovn-central --replicas="$(kubectl get node -l kube-ovn/role -o name | wc -l)"
"""
SETTINGS = '[procedures."script.sh"]\narguments = ["old", "new"]\nnew-nodes = ["new"]\n'
SAMPLES = sorted(path for folder in ("scripts", "pairs") for path in (ROOT / "tests/data" / folder).glob("*.sh"))
NUMBERS = (*map(str, range(11)), "007", "2.5", "-1", "256", "900", "6641")
NAMES = ("cp9", "node-1.example.org", "10.9.8.7", "4", "nb", "sb", "ovn-central", "ovs-ovn", "default", "узел", "")
TOKEN = re.compile(r"(?P<number>(?<![\w$\[{])\d+)|\b(?:kube-ovn[\w-]*|ovn-central|ovs-ovn|kube-system|nb|sb)\b")
EXPECTED_CODES = (ExitCode.OK, ExitCode.FAILED, ExitCode.USAGE, ExitCode.INCONCLUSIVE)


def change_tokens(text: str, choices: random.Random) -> str:
    """Return ``text`` with one to three of its numbers or names replaced."""
    for _ in range(choices.randint(1, 3)):
        tokens = [token for token in TOKEN.finditer(text) if not is_in_comment(text, token.start())]
        if tokens:
            token = choices.choice(tokens)
            text = text[: token.start()] + choices.choice(NUMBERS if token["number"] else NAMES) + text[token.end() :]
    return text


def is_in_comment(text: str, position: int) -> bool:
    return text[text.rfind("\n", 0, position) + 1 : position].lstrip().startswith("#")


def gate(directory: Path, text: str):
    (directory / "script.sh").write_text(text, encoding="utf-8")
    return ovnswap("gate", "script.sh", "--faults", "stop", "--runs", "1", "--jobs", "1", "--replays", "0")


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.mark.parametrize("seconds", ["7", "12"])
def test_script_that_stops_halfway_gets_verdict_for_any_sleep(project: Path, seconds: str) -> None:
    (project / "ovnswap.toml").write_text(SETTINGS)
    result = gate(project, STOPS_HALFWAY.replace("sleep 7", f"sleep {seconds}"))
    assert result.exit_code in (ExitCode.FAILED, ExitCode.INCONCLUSIVE), result.stderr


@pytest.mark.sampled("edited scripts", 20)
@pytest.mark.parametrize("seed", range(400))
def test_gate_does_not_crash_after_numbers_and_names_change(project: Path, seed: int) -> None:
    choices = random.Random(seed)
    if seed % 4 == 0:
        (project / "ovnswap.toml").write_text(SETTINGS)
        original = STOPS_HALFWAY
    else:
        original = choices.choice(SAMPLES).read_text(encoding="utf-8")
    text = change_tokens(original, choices)
    result = gate(project, text)
    assert result.exit_code in EXPECTED_CODES, f"{result.stderr}\n{text}"
