"""A rehearsal fails a script whose long minReadySeconds stalls the rollout at its second pod."""

import json

import pytest

from tests.support.cli import ovnswap

pytestmark = pytest.mark.slow

SCRIPT = """#!/bin/bash
set -eu
patch() { kubectl -n kube-system patch deployment ovn-central -p "{\\"spec\\":{$1}}"; }
updated() { kubectl -n kube-system get deployment ovn-central -o 'jsonpath={.status.updatedReplicas}'; }
patch '"paused":true,"progressDeadlineSeconds":4000'
kubectl -n kube-system set env deployment/ovn-central PROBE_INTERVAL=90000
patch '"paused":false,"minReadySeconds":3600'
sleep 120
patch '"paused":true,"minReadySeconds":0'
sleep 120
patch '"paused":false,"minReadySeconds":SECOND'
sleep 20
[ "$(updated)" = 2 ]
patch '"minReadySeconds":45'
kubectl -n kube-system rollout status deployment/ovn-central --timeout=600s
patch '"minReadySeconds":0,"progressDeadlineSeconds":600'
"""


@pytest.mark.parametrize(("seconds", "finishes"), [(3600, False), (45, True)])
def test_script_finishes_only_if_first_pod_stays_available(tmp_path, seconds, finishes):
    script = tmp_path / "roll.sh"
    script.write_text(SCRIPT.replace("SECOND", str(seconds)))
    cluster = ("--members", "3", "--kube-ovn", "v1.15.24", "--kubernetes", "1.34")
    result = ovnswap("rehearse", str(script), "--as-is", "--no-faults", "-o", "json", *cluster)
    assert (json.loads(result.stdout)["ends"] == "done") == finishes, result.output
    assert (result.exit_code == 0) == finishes
