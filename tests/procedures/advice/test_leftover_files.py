"""Follow the advice for a former member's database files, with real servers, kubectl and ``ovnswap collect``."""

import shlex
import sys
from pathlib import Path

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.spec import ClusterSpec
from tests.support.lab.session import Lab, needs_kubectl, start_lab
from tests.support.truth.advice_follower import parse_advice

pytestmark = [pytest.mark.slow, needs_kubectl, pytest.mark.usefixtures("real_ovsdb")]
SPEC = ClusterSpec(members=3, spares=1, versions=V1_13_OVS_3_1)
"""A release in which ovs-ovn mounts the database directory, so that `status` sees the files on a spare node."""
MEMBER, *OTHER_MEMBERS, SPARE = SPEC.node_names()
SPEED, TIMEOUT = 4.0, 600.0
CLUSTER = (
    '--backend kube --context "$(kubectl config current-context)" '
    '--allow-cluster "$(kubectl get namespace kube-system -o jsonpath={.metadata.uid})"'
)


def run(lab: Lab, command: str) -> str:
    result = lab.type(f'cd; ovnswap() {{ {shlex.quote(sys.executable)} -m harness "$@"; }}; {command}')
    assert result.returncode == 0, f"{command}\n{result.stdout}{result.stderr}"
    return result.stdout


def recover_after_loss_of_two_disks(lab: Lab) -> None:
    """Give both databases a new cluster ID, so that the leftover files belong to the previous cluster."""
    cluster, previous = lab.cluster, lab.cluster.view().cluster_id(Database.NB)
    cluster.scale(CENTRAL, 0)
    cluster.wait(lambda: not cluster.view().pods_of(CENTRAL) or None, TIMEOUT, "no pods")
    for node in OTHER_MEMBERS:
        run(lab, f"ssh -n {node} 'rm /etc/origin/ovn/ovn*'")
    run(lab, f"ovnswap apply recover --yes --no-write-probe {CLUSTER}")
    assert cluster.view().cluster_id(Database.NB) not in (previous, None)


@pytest.mark.parametrize("is_recovered", [False, True], ids=["same cluster", "after recovery"])
def test_status_prints_commands_that_move_outdated_files_only_after_comparison(
    is_recovered: bool, tmp_path: Path
) -> None:
    with start_lab(tmp_path, SPEC, SPEED, "ovsdb") as lab:
        cluster, hosts = lab.cluster, lab.cluster.machines.hosts
        cluster.wait(lambda: not health.all_problems(cluster.view()) or None, TIMEOUT, CENTRAL)
        hosts[SPARE].databases.mkdir(parents=True, exist_ok=True)
        for database in DATABASES:
            (hosts[SPARE].databases / database.file).write_bytes((hosts[MEMBER].databases / database.file).read_bytes())
        if is_recovered:
            recover_after_loss_of_two_disks(lab)
        status = run(lab, f"ovnswap status {CLUSTER}")
        (comparison,) = parse_advice(status)
        assert (comparison.finding_id, " mv " in status) == ("FILES", False), status
        status = run(lab, " && ".join(comparison.commands))
        (move,) = parse_advice(status)
        for command in (line for line in move.commands if not line.startswith("#")):
            run(lab, shlex.join(["ssh", "-n", SPARE, command]))
        assert "leftover" not in run(lab, f"ovnswap status {CLUSTER}")
