"""Restore backups on real servers with ovn-northd, and compare what the servers report before and after.

The expected rows are selected from the servers, so they do not pass through the code that reads a backup.
"""

import gzip
import lzma
import random
import shutil
import subprocess
from contextlib import closing, suppress
from itertools import cycle, islice

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, create_cluster, run
from harness.cluster import Database
from harness.cluster.backups.scripts import MAX_ARGUMENT_BYTES
from harness.errors import StepFailed
from harness.operations.backups.restore_checks import with_comparison
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import RestoreBackup, StageBackup
from tests.support.kept_rows.servers import call, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.essential, pytest.mark.usefixtures("real_ovsdb")]
NB, SB = Database.NB, Database.SB
SWITCHES = ("ls0", "ls1", "ls2")
PORTS = [f"pod{number}" for number in range(12)]
COMPRESSIONS = {"none": bytes, "gzip": gzip.compress, "xz": lzma.compress}


class Network:
    """A lab with three switches, whose ports are bound to a chassis."""

    def __init__(self, lab):
        self.lab = lab
        self.ctl(NB, " -- ".join(f"ls-add {name}" for name in SWITCHES) + " -- lr-add router -- pg-add group")
        self.ctl(NB, " -- ".join(f"lsp-add {SWITCHES[n % 3]} {port}" for n, port in enumerate(PORTS)))
        self.ctl(NB, "--wait=sb sync")
        self.ctl(SB, "chassis-add node geneve 192.0.2.1" + "".join(f" -- lsp-bind {port} node" for port in PORTS))

    def socket(self, database, node=""):
        node = node or self.lab.wait(lambda: self.lab.view().leader(database), 600, "a leader")[0]
        return self.lab.machines.require_machine(node).database_socket_path(database)

    def ctl(self, database, line, *, check=True):
        command = [f"ovn-{database}ctl", f"--db=unix:{self.socket(database)}", "--no-leader-only", "--timeout=90"]
        subprocess.run([*command, *line.split()], check=check, capture_output=True)

    def rows(self, database, node=""):
        """Return every column of every row by table and UUID, except for the times that ovn-northd writes."""
        socket = self.socket(database, node)
        tables = sorted(call(socket, "get_schema", database.schema)["tables"])
        selects = ({"op": "select", "table": table, "where": []} for table in tables)
        return {
            (table, row["_uuid"][1]): {
                name: value for name, value in row.items() if name != "_version" and "_cfg_timestamp" not in name
            }
            for table, result in zip(tables, call(socket, "transact", database.schema, *selects), strict=True)
            for row in result["rows"]
        }

    def bindings(self):
        self.ctl(NB, "--wait=sb sync")
        rows = (row for (table, _), row in self.rows(SB).items() if table == "Port_Binding")
        return {row["logical_port"]: (row["_uuid"], row["chassis"], row["tunnel_key"]) for row in rows}

    def back_up(self, path, database=NB):
        """Return the rows of a backup that was taken while no client was writing."""
        while True:
            rows = self.rows(database)
            shutil.copy(self.lab.backup(database, self.lab.view().leader(database)[0]).text, path)
            if rows == self.rows(database):
                return rows

    def plan(self, path, **options):
        self.lab.wait(lambda: not build_plan(_request(path), self.lab.view(), self.lab.files).refusals, 600, "health")
        return build_plan(with_comparison(_request(path, **options), self.lab), self.lab.view(), self.lab.files)

    def change(self, changes):
        """Make the changes of :func:`_generate_change`, and return the ports that they may have disrupted."""
        for line, _ in changes:
            self.ctl(NB, line, check=False)
        return {port for _, port in changes}


def _generate_change(rng):
    """Return a random command, which may be invalid, and the port that it may delete or move, or else None."""
    port, other, switch = *rng.sample(PORTS, 2), rng.choice(SWITCHES)
    n = rng.randrange(1, 4)
    harmless = (
        f"lsp-add {switch} new{n}",
        f"lsp-del new{n}",
        f"lsp-set-addresses {port} 0a:00:00:00:00:0{n}",
        f"lsp-set-addresses {port}",
        f"set Logical_Switch_Port {port} external_ids:k{n}=é'$x{rng.random()} enabled=true",
        f"clear Logical_Switch_Port {port} external_ids enabled",
        f"pg-set-ports group {port} {other}",  # These are weak references.
        f"acl-add {switch} to-lport {n} ip drop",  # An ACL is deleted with its last reference.
        f"acl-del {switch}",
        f"create Address_Set name=set{n}",
        f"destroy Address_Set set{n} -- create Address_Set name=set{n}",  # The name is an index.
        f"destroy Address_Set set{n}",
        f"lb-add lb{n} 10.96.0.{n}:80 10.16.0.{n}:80 -- ls-lb-add {switch} lb{n}",
        f"lb-del lb{n}",
        f"lr-route-add router 10.{n}.0.0/16 192.0.2.{n}",
        "lr-route-del router",
        f"set Logical_Router router name=router external_ids:k={n}",
        f"set NB_Global . name=name{n} ipsec=true",
        'set NB_Global . name="" ipsec=false',
    )
    if rng.random() < 0.85:
        return rng.choice(harmless), None
    return rng.choice((f"lsp-del {port}", f"lsp-del {port} -- lsp-add {switch} {port}")), port


def _generate_rounds(seed, count):
    """Return the changes before and after each of ``count`` backups."""
    rng = random.Random(seed)
    return [{when: [_generate_change(rng) for _ in range(20)] for when in ("before", "after")} for _ in range(count)]


def _request(path, **options):
    return PlanRequest("guarded", "restore", str(path), **options)


@pytest.fixture
def network():
    with closing(create_cluster("ovsdb", ClusterSpec(members=3, time_scale=0.2, versions=V1_17_6))) as lab:
        yield Network(lab)


def _without_port_status(rows):
    """Remove the column in which ovn-northd reports whether a port is bound."""
    return {key: {name: value for name, value in row.items() if name != "up"} for key, row in rows.items()}


def _assert_members_have(network, expected):
    for node in network.lab.spec.node_names():
        with suppress(TimeoutError):  # The assertion shows the difference.
            wait_until(lambda node=node: _without_port_status(network.rows(NB, node)) == expected, "the restored rows")
        assert _without_port_status(network.rows(NB, node)) == expected


@pytest.mark.search("restored-rows", sample=1, new=8, at_least={"has_untouched_port": 0.75})
def test_restore_returns_every_row_and_keeps_bindings_of_untouched_ports(network, tmp_path, search):
    offline = search.cycle("offline", [False, True])
    compress = COMPRESSIONS[search.cycle("compression", list(COMPRESSIONS))]
    path, touched = tmp_path / "nb.backup", set()
    for changes in search.keep("rounds", lambda: _generate_rounds(search.seed, 1 if offline else 4)):
        touched |= network.change(changes["before"])
        bindings = network.bindings()
        expected = _without_port_status(network.back_up(path))
        path.write_bytes(compress(path.read_bytes()))
        touched |= network.change(changes["after"])
        network.ctl(NB, "--wait=sb sync")
        if _without_port_status(network.rows(NB)) == expected:
            continue  # There is nothing to restore.
        plan = network.plan(path, offline=offline)
        assert any(isinstance(step, StageBackup) for step in plan.steps) == offline
        run(network.lab, plan)
        _assert_members_have(network, expected)
        after = network.bindings()
        assert after.keys() == bindings.keys()
        untouched = [port for port in PORTS if port not in touched]
        search.count(has_untouched_port=untouched)
        assert [after[port] for port in untouched] == [bindings[port] for port in untouched]
        assert all(after[port][1][0] == "uuid" for port in untouched), "the ports must have a chassis"


@pytest.mark.parametrize("offline", [False, True])
def test_restore_of_sb_returns_chassis_and_bindings(network, tmp_path, offline):
    path, bindings = tmp_path / "sb.backup", network.bindings()
    network.back_up(path, SB)
    network.ctl(SB, "chassis-del node")
    assert network.bindings() != bindings
    run(network.lab, network.plan(path, offline=offline))
    assert network.bindings() == bindings


def test_offline_restore_keeps_election_timer(network, tmp_path):
    lab, path = network.lab, tmp_path / "nb.backup"
    network.back_up(path)
    lab.send_command(NB, lab.view().leader(NB)[0], "cluster/change-election-timer", NB.schema, "1700")
    run(lab, network.plan(path, offline=True))
    assert "Election timer: 1700" in lab.send_command(NB, lab.view().leader(NB)[0], "cluster/status", NB.schema).text


def test_restore_sends_transaction_that_exceeds_argument_limit(network, tmp_path):
    path, value = tmp_path / "nb.backup", "x" * (MAX_ARGUMENT_BYTES // 2)
    network.ctl(NB, " -- ".join(f"create Address_Set name=set{n} external_ids:k={value}" for n in range(3)))
    expected = _without_port_status(network.back_up(path))
    network.ctl(NB, "destroy Address_Set set0 set1 set2")
    plan = network.plan(path)
    assert any(isinstance(step, RestoreBackup) for step in plan.steps)
    run(network.lab, plan)
    _assert_members_have(network, expected)


def _restore_with_writes(network, path, monkeypatch, before, after=lambda: None):
    """Restore ``path``, and call the functions around each transaction. Return whether each one was committed."""
    send, commits = network.lab.restore_rows, []

    def send_between_writes(*arguments):
        before(len(commits))
        reply = send(*arguments)
        commits.append('"error"' not in reply.text)
        if commits[-1]:
            after()
        return reply

    monkeypatch.setattr(network.lab, "restore_rows", send_between_writes)
    run(network.lab, network.plan(path))
    return commits


def _rows_by_name(network):
    return {row.get("name"): row for row in network.rows(NB).values()}


def test_restore_commits_first_attempt_and_keeps_concurrent_pod_changes(network, tmp_path, monkeypatch):
    path, recreate = tmp_path / "nb.backup", "lsp-del {0} -- lsp-add ls0 {0}".format
    network.ctl(NB, "create Address_Set name=lost -- create Address_Set name=set addresses=a")
    network.ctl(NB, "pg-set-ports group pod0 pod3 pod6 -- lsp-set-addresses pod9 unknown")
    network.back_up(path)
    saved, concurrent = _rows_by_name(network), {}
    network.ctl(NB, f"destroy Address_Set lost -- lsp-add ls0 newer -- {recreate('pod0')} -- {recreate('pod3')}")
    network.ctl(NB, "set Address_Set set addresses=b -- lsp-set-addresses pod9")

    def change_pods(_attempt):
        network.ctl(NB, f"lsp-add ls0 concurrent -- lsp-del pod6 -- {recreate('pod0')}")
        network.ctl(NB, "add Address_Set set addresses c -- lsp-set-addresses pod9 0a:00:00:00:00:01")
        concurrent.update(_rows_by_name(network))

    assert _restore_with_writes(
        network, path, monkeypatch, change_pods, lambda: network.ctl(NB, "lsp-add ls0 later")
    ) == [True]
    rows = _rows_by_name(network)
    assert rows.keys() == saved.keys() - {"pod6"} | {"concurrent", "later"}
    assert rows["pod0"]["_uuid"] == concurrent["pod0"]["_uuid"]
    assert rows["pod3"]["_uuid"] == rows["group"]["ports"] == saved["pod3"]["_uuid"]
    assert rows["set"]["addresses"] == ["set", ["a", "c"]]
    assert rows["pod9"]["addresses"] == "unknown"


@pytest.mark.search("restore-during-writes", sample=1, new=4, at_least={"retried": 0.5})
def test_restore_commits_once_while_pods_change(network, tmp_path, monkeypatch, search):
    """The writes correspond to five changes a second, with 30 s for the copy and 1 s for each further attempt."""
    rng, path, latest = random.Random(search.seed), tmp_path / "nb.backup", {}
    # Each change is a pod's number, and whether the pod exists afterwards. The number of attempts is not known yet.
    changes = cycle(search.keep("changes", lambda: [(rng.randrange(150), rng.random() < 0.7) for _ in range(600)]))

    def change_pods(count):
        for number, exists in islice(changes, count):
            port = f"web{number}"
            latest[port] = exists
            line = f"--if-exists lsp-del {port} -- remove Address_Set set addresses {port}"
            if latest[port]:
                line += f" -- --id=@p create Logical_Switch_Port name={port} -- add Port_Group group ports @p"
                line += (
                    f" -- add Logical_Switch {SWITCHES[number % 3]} ports @p -- add Address_Set set addresses {port}"
                )
            if number < 10:
                line += f" -- --if-exists destroy Port_Group pg{number} -- pg-add pg{number}"
            network.ctl(NB, line)

    network.ctl(NB, "create Address_Set name=lost -- create Address_Set name=set")
    change_pods(150)
    network.back_up(path)
    saved = _rows_by_name(network)
    network.ctl(NB, "destroy Address_Set lost")
    change_pods(150)
    latest.clear()
    commits = _restore_with_writes(network, path, monkeypatch, lambda attempt: change_pods(5 if attempt else 150))
    assert commits.count(True) == 1
    search.count(retried=len(commits) > 1)
    rows = _rows_by_name(network)
    assert {port for port, exists in latest.items() if exists} <= rows.keys()
    for name in {"lost", *(f"web{number}" for number in range(150))} - latest.keys():
        assert rows.get(name, {}).get("_uuid") == saved.get(name, {}).get("_uuid")


def test_restore_changes_nothing_if_conflict_persists(network, tmp_path, monkeypatch):
    path = tmp_path / "nb.backup"
    network.ctl(NB, "create Address_Set name=lost")
    network.back_up(path)
    network.ctl(NB, "destroy Address_Set lost -- create Load_Balancer_Group name=newer")
    group = _rows_by_name(network)["newer"]["_uuid"][1]

    def refer_to_deleted_row(attempt):
        network.ctl(NB, f"create Logical_Switch name=user{attempt} load_balancer_group={group}")

    with pytest.raises(StepFailed, match="--offline"):
        _restore_with_writes(network, path, monkeypatch, refer_to_deleted_row)
    assert _rows_by_name(network).keys() & {"lost", "newer", "user0"} == {"newer", "user0"}
