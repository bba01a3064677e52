"""Check that the advice ends for wrong values and unknown commands, which no rule was written for."""

from __future__ import annotations

import os
import random
from contextlib import closing

import pytest

from harness.addons.pasted.reader import Text, read_cluster
from harness.cluster.spec import ClusterSpec
from harness.procedures.remedies import diagnose
from harness.tape import Tape
from tests.support.truth.advice import run_state
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab
from tests.support.truth.seeds import shift_by_seed
from tests.support.truth.wrong_values import WRONG_VALUES

pytestmark = pytest.mark.slow

SCALE = 10 if os.environ.get("OVN_SAMPLE") == "all" else 1
QUERIES = ("kubectl -n kube-system get pod -o wide", "kubectl ko nb status", "kubectl ko db sb status")
PROGRAMS = ("fleetctl", "./tidy.sh", "rackadm", "kubectl ko db sb", "kubectl ko", "ssh rack-7 netcfg")
ARGUMENTS = ("restart", "kick 7e21", "list", "apply --all", "frobnicate", "ovn-central-0", "--yes", "/etc/origin/ovn")


@pytest.mark.parametrize("fault", WRONG_VALUES)
def test_following_advice_corrects_wrong_value(fault: str, pytestconfig: pytest.Config) -> None:
    for number in shift_by_seed(range(4 * SCALE), pytestconfig):
        members = random.Random(number).choice((3, 3, 5))
        outcome = run_state(number, f"{members}+1@v1.14.25 {fault}:1", use_pasted_input=number % 2 == 0)
        assert outcome.rounds, "status must report the wrong value"
        assert (outcome.kind, outcome.damage) == ("healthy", []), "\n".join([*outcome.events, outcome.summary()])


def test_output_that_status_requests_after_unknown_command_is_sufficient(pytestconfig: pytest.Config) -> None:
    requests = 0
    with closing(Lab(ClusterSpec(members=3, spares=1), Tape(seed=1))) as lab:

        def capture(*commands: str) -> str:
            return "".join(f"$ {command}\n{run_command(lab, command).out}" for command in commands)

        healthy = [capture(query) for query in QUERIES]
        for number in shift_by_seed(range(25 * SCALE), pytestconfig):
            rng, parts = random.Random(number), list(healthy)
            command = " ".join([rng.choice(PROGRAMS), *rng.sample(ARGUMENTS, rng.randint(1, 2))])
            parts.insert(rng.randint(1, len(parts)), f"$ {command}\n")
            if blocking := _find_blocking("".join(parts)):
                requests += 1
                assert _find_blocking("".join(parts) + capture(*blocking[0].commands)) == [], command
    assert requests, "some commands must make the input outdated"


def _find_blocking(text: str) -> list:
    view = read_cluster([Text("session", text)], partly=True).view
    return [check for check in diagnose(view) if check.verdict == "refused"]
