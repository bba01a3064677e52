"""Tests that recover real servers from a total outage, using only collected output and the printed commands."""

import re
import shlex
import sys
from pathlib import Path

import pytest

from harness.cluster import CENTRAL, DATABASES, Database, Versions, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.export.cluster_identity import remove_cluster_check
from tests.support.cli import ovnswap
from tests.support.lab.session import Lab, needs_kubectl, start_lab
from tests.support.truth.advice_follower import NODE_SCRIPT

pytestmark = [pytest.mark.slow, needs_kubectl, pytest.mark.usefixtures("real_ovsdb")]
SPEC = ClusterSpec(members=3, versions=Versions((1, 30), "v1.16.3"))
FIRST, SECOND, THIRD = SPEC.node_names()
SPEED, TIMEOUT = 4.0, 600.0


def run(lab: Lab, command: str) -> str:
    result = lab.type(f'ovnswap() {{ {shlex.quote(sys.executable)} -m harness "$@"; }}; {command}')
    assert result.returncode == 0, f"{command}\n{result.stdout}{result.stderr}"
    return result.stdout


def collect(lab: Lab, path: Path) -> str:
    """Collect the cluster's state, add the output of node-files.sh if status asks for it, and return the status."""
    path.write_text(run(lab, "ovnswap collect | sh"))
    status = ovnswap("status", str(path)).stdout
    if request := NODE_SCRIPT.search(status):
        path.write_text(path.read_text() + run(lab, request[0]))
        status = ovnswap("status", str(path)).stdout
    assert "add the output" not in status
    return status


def follow_plan(lab: Lab, status: str) -> bool:
    """Run the commands of the first recovery plan that ``status`` suggests, where and as long as its comments say.

    Return False if the plan stops before its first change, because of a leader that its input did not show.
    """
    suggestion = re.search(r"ovnswap (plan recover(?: --\w+ \S+)* \S+\.txt)", status)
    assert suggestion is not None, status
    plan = ovnswap(*shlex.split(suggestion[1]), "--commands")
    requests: list[str] = []
    while request := NODE_SCRIPT.search(plan.output):  # A server was starting or joining while collect ran.
        assert request[0] not in requests, "ovnswap asked for output that it already has"
        requests.append(request[0])
        with Path(suggestion[1].split()[-1]).open("a") as file:
            file.write(run(lab, request[0]))
        plan = ovnswap(*shlex.split(suggestion[1]), "--commands")
    assert plan.exit_code == 0, plan.output
    # The cluster check configures one shell, but each command here runs in a new one. See test_cluster_identity.py.
    text = re.sub(r"\\\n {8}", "", remove_cluster_check(plan.stdout))
    commands = re.findall(r"(?m)^ {4}([^\s#].*)\n((?: {4}#.*\n)*)", text)
    assert commands
    assignments: dict[str, str] = {}
    for command, comment in commands:
        if variable := re.match(r"(\w+)=", command):  # Each command runs in a new shell, so repeat assignments there.
            assignments[variable[1]] = command
        elif node := re.match(r" *# on ([\w-]+)", comment):
            assert "wrong node" not in run(lab, shlex.join(["ssh", "-n", node[1], command]))
        elif "# until" in comment:
            lab.cluster.wait(lambda c=command, u=comment: is_done(lab, c, u) or None, TIMEOUT, comment)
        else:
            used = [line for name, line in assignments.items() if re.search(rf"\$\{{?{name}\b", command)]
            line = " && ".join([f"cd {lab.environment['HOME']}", *used, command])
            if command.startswith("kubectl exec"):  # This fails while the container is waiting to be restarted.
                lab.cluster.wait(lambda line=line: lab.type(line).returncode == 0 or None, TIMEOUT, line)
            elif "STOP: RECOVERY-NEEDED" not in command:
                run(lab, line)
            elif lab.type(line).returncode != 0:
                return False
    return True


def is_done(lab: Lab, command: str, until: str) -> bool:
    """Check the condition in the comment ``until``, as an operator would by repeating ``command``."""
    if voter := re.search(r"(\S+) is a caught-up voter", until):
        view = lab.cluster.view()
        return all(health.is_voter(view, database, voter[1]) for database in DATABASES)
    output = lab.type(command).stdout
    if "no pod remains" in until:
        return CENTRAL not in output
    if "is a cluster member and knows the leader" in until:
        statuses = set(re.findall(r"(?m)^Status: (.*)", output))
        unfinished = r"not yet applied: [1-9]" if "has applied all entries" in until else r"Log: \[2,"
        return statuses == {"cluster member"} and not re.search(f"Leader: unknown|{unfinished}", output)
    assert "Role: leader" in until
    return re.search(r"Role: leader|0/1 +\S+ +[1-9]", output) is not None


def write_rows(lab: Lab) -> dict[Database, frozenset[str]]:
    """Write rows to both databases, and wait until every member has them."""
    cluster, client = lab.cluster, lab.cluster.client()
    client.start()
    cluster.wait(lambda: all(client.history().acknowledged(db) for db in DATABASES) or None, TIMEOUT, "writes")
    history = client.stop()
    rows = {database: frozenset(history.acknowledged(database)) for database in DATABASES}
    cluster.wait(lambda: has_rows(lab, rows) or None, TIMEOUT, "replication")
    return rows


def has_rows(lab: Lab, rows: dict[Database, frozenset[str]]) -> bool:
    return all(rows[db] <= (lab.cluster.rows(db, node) or frozenset()) for db in rows for node in SPEC.node_names())


def stop_central(lab: Lab) -> None:
    cluster = lab.cluster
    cluster.scale(CENTRAL, 0)
    cluster.wait(lambda: not cluster.view().pods_of(CENTRAL) or None, TIMEOUT, "no pods")


def assert_recovered(lab: Lab, path: Path, rows: dict[Database, frozenset[str]]) -> None:
    cluster = lab.cluster
    cluster.wait(lambda: all(pod.ready for pod in cluster.view().pods) or None, TIMEOUT, "Ready pods")
    cluster.wait(lambda: not health.all_problems(cluster.view()) or None, TIMEOUT, "a healthy cluster")
    assert has_rows(lab, rows)
    assert collect(lab, path).startswith("safe to work: ")
    assert not lab.server.unsupported_requests


def test_cluster_recovers_with_all_nb_rows_if_every_sb_file_is_damaged(tmp_path: Path) -> None:
    with start_lab(tmp_path, SPEC, SPEED, "ovsdb") as lab:
        cluster, path = lab.cluster, tmp_path / "cluster.txt"
        rows, nb_cluster = write_rows(lab), cluster.view().cluster_id(Database.NB)
        stop_central(lab)
        for host in cluster.machines.hosts.values():  # The header stays intact, so the start script keeps the file.
            with (host.databases / Database.SB.file).open("ab") as file:
                file.write(b"OVSDB CLUSTER 5 " + b"0" * 40 + b"\nlost\n")
        cluster.scale(CENTRAL, 3)
        cluster.wait(lambda: sum(pod.restarts > 0 for pod in cluster.view().pods) == 3 or None, TIMEOUT, "crashes")
        status = collect(lab, path)
        assert "sb file is damaged" in status.splitlines()[1], status
        assert follow_plan(lab, status)
        assert_recovered(lab, path, {Database.NB: rows[Database.NB]})
        assert cluster.view().cluster_id(Database.NB) == nb_cluster, "nb must not be rebuilt"


def test_cluster_recovers_with_all_rows_if_only_second_node_has_files(tmp_path: Path) -> None:
    with start_lab(tmp_path, SPEC, SPEED, "ovsdb") as lab:
        cluster, path = lab.cluster, tmp_path / "cluster.txt"
        rows = write_rows(lab)
        stop_central(lab)
        for node in (FIRST, THIRD):
            cluster.inject(Fault(FaultKind.WIPE, (node,)))
        cluster.scale(CENTRAL, 3)
        # The first node in NODE_IPS bootstraps empty databases, which the recovery must discard.
        cluster.wait(lambda: all(cluster.view().leaders(db) for db in DATABASES) or None, TIMEOUT, "empty databases")
        # Its pod keeps restarting, so the collected output can lack a leader. The plan then advises a new status.
        assert any(follow_plan(lab, collect(lab, path)) for _ in range(3))
        assert_recovered(lab, path, rows)
