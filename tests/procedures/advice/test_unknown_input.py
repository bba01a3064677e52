"""Check that the advice ends for wrong values and unknown commands, which no rule was written for."""

import random
from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.advice.search import diagnose
from harness.tape import Tape
from tests.support.truth.advice_search import run_search_case
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab
from tests.support.truth.wrong_values import WRONG_VALUES

pytestmark = pytest.mark.slow

QUERIES = ("kubectl -n kube-system get pod -o wide", "kubectl ko nb status", "kubectl ko db sb status")
PROGRAMS = ("fleetctl", "./tidy.sh", "rackadm", "kubectl ko db sb", "kubectl ko", "ssh rack-7 netcfg")
ARGUMENTS = ("restart", "kick 7e21", "list", "apply --all", "frobnicate", "ovn-central-0", "--yes", "/etc/origin/ovn")


@pytest.mark.search("wrong-value-advice", sample=4 * len(WRONG_VALUES), new=40 * len(WRONG_VALUES))
def test_following_advice_corrects_wrong_value(search) -> None:
    def generate(seed: int) -> tuple[str, random.Random]:
        rng = random.Random(seed)
        fault = list(WRONG_VALUES)[seed % len(WRONG_VALUES)]
        return f"{rng.choice((3, 3, 5))}+1@v1.14.25 {fault}:1", rng

    # The turns of the faults and of the input forms must be independent.
    outcome = run_search_case(search, generate, is_pasted=search.seed // len(WRONG_VALUES) % 2 == 0)
    assert outcome.rounds, "status must report the wrong value"
    assert outcome.kind != "no-copy", outcome.summary()


@pytest.fixture(scope="module")
def capture():
    """Return a function that captures the output of commands in a healthy cluster."""
    with closing(Lab(ClusterSpec(members=3, spares=1, versions=V1_17_6), Tape(seed=1))) as lab:
        lab.sleep(30)  # The plugin needs the leader labels.
        yield lambda *commands: "".join(f"$ {command}\n{run_command(lab, command).out}" for command in commands)


@pytest.mark.search("unknown-commands", sample=25, new=250, at_least={"outdated": 0.2})
def test_output_that_status_requests_after_unknown_command_is_sufficient(search, capture) -> None:
    rng, parts = search.rng, [capture(query) for query in QUERIES]
    command = " ".join([rng.choice(PROGRAMS), *rng.sample(ARGUMENTS, rng.randint(1, 2))])
    parts.insert(rng.randint(1, len(parts)), f"$ {command}\n")
    blocking = _find_blocking("".join(parts))
    search.count(outdated=blocking)
    if blocking:
        remaining = _find_blocking("".join(parts) + capture(*blocking[0].commands))
        search.expect(not remaining, f"the requested output is not sufficient after {command}")


def _find_blocking(text: str) -> list:
    view = read_cluster([Text("session", text)], partly=True).view
    return [check for check in diagnose(view) if check.verdict == "refused"]
