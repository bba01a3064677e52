"""Back up and restore real ovsdb-server databases through the lab's API server."""

import json
import re
from pathlib import Path

import pytest

from harness.cluster import DATABASES, Database
from harness.executors.kube import executor, ovsdb_commands
from harness.operations.connection import ClusterRef
from tests.support.cli import ovnswap
from tests.support.lab.kube_backend import CONTEXT
from tests.support.lab.session import start_lab

pytestmark = pytest.mark.slow


@pytest.mark.usefixtures("real_ovsdb")
def test_restore_returns_rows_to_state_of_backup(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr(executor, "POLL_INTERVAL", 0.2)
    with start_lab(tmp_path, speed=2.0, backend="ovsdb") as lab:
        uid = lab.server.cluster_uid()
        options = ("--kubeconfig", str(lab.kubeconfig), "--context", CONTEXT, "--allow-cluster", uid)
        backup_command = ("backup", "--backups", str(tmp_path / "backups"), "--keep", "1", "-o", "json", *options)

        def transact(database: Database, *operations: dict) -> list:
            """Run a transaction on the leader, and wait until every member has it in its log."""
            with ClusterRef(CONTEXT, uid, lab.kubeconfig).connect() as cluster:
                leader = cluster.wait(lambda: cluster.view().leader(database), 120, "a leader")
                socket = f"unix:/var/run/ovn/ovn{database}_db.sock"
                command = ("ovsdb-client", "transact", socket, json.dumps([database.schema, *operations]))
                reply = ovsdb_commands.run(cluster.api, cluster._find_container(leader[0]), *command)
                assert reply.ok, reply.text
                index = cluster.status(database, leader[0]).status.log_end

                def is_replicated() -> bool:
                    return all(status.log_end >= index for _, status in cluster.view().statuses(database))

                cluster.wait(is_replicated, 120, "replication")
                return json.loads(reply.text)

        def insert(name: str) -> dict:
            return {"op": "insert", "table": "Port_Group", "row": {"name": name}}

        def names() -> list[str]:
            select = {"op": "select", "table": "Port_Group", "where": [], "columns": ["name"]}
            return [row["name"] for row in transact(Database.NB, select)[0]["rows"]]

        transact(Database.NB, insert("saved"))
        result = ovnswap(*backup_command)
        assert result.exit_code == 0, result.output
        backup = json.loads(result.stdout)

        transact(Database.NB, {"op": "delete", "table": "Port_Group", "where": []}, insert("later"))
        assert names() == ["later"]
        assert len(backup["files"]) == len(DATABASES)
        for file in backup["files"]:
            result = ovnswap("apply", "restore", file["path"], "--backend", "kube", "--yes", *options)
            assert result.exit_code == 0, result.output
            before_first_step = " ".join(result.stderr.partition("digest:")[0].split())
            assert re.search(rf"difference in {file['database']}: ", before_first_step)
            if file["database"] == "nb":
                assert "Port_Group: 1 added, 1 deleted" in before_first_step
                assert re.search(r"done +restart kube-ovn-controller", result.stderr)
        assert names() == ["saved"]

        transact(Database.NB, insert("later"))
        nb_file = backup["files"][0]["path"]
        result = ovnswap("apply", "restore", nb_file, "--offline", "--backend", "kube", "--yes", *options)
        assert result.exit_code == 0, result.output
        assert names() == ["saved"]

        result = ovnswap(*backup_command)
        assert result.exit_code == 0, result.output
        assert json.loads(result.stdout)["deleted"] == [backup["directory"]], "a restore must not add files to a backup"
