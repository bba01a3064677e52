"""Tests for the transactions in which ports are deleted, against a stub of the nb server."""

import json

import pytest

from harness.cluster.backups.scripts import MAX_ARGUMENT_BYTES
from harness.cluster.nb_ports import SuspectPort, Switch, parse_port
from harness.errors import StepFailed
from harness.executor import Reply
from harness.procedures.steps.ports import PortClient


class StubServer:
    """An nb server with the ports a to d. It rejects a whole deletion if one of its ``wait`` operations fails."""

    def __init__(self, name_length=1):
        self.rows = {uuid: {"name": uuid * name_length} for uuid in "abcd"}
        self.suspects = [SuspectPort(parse_port(uuid, Switch("s", "s"), row), "") for uuid, row in self.rows.items()]
        self.deletions, self.error = [], ""

    def query_ports(self, _node, transaction):
        uuids = map(read_uuid, json.loads(transaction)[1:])
        return Reply(0, json.dumps([{"rows": [self.rows[uuid]] if uuid in self.rows else []} for uuid in uuids]))

    def delete_ports(self, _node, transaction):
        assert len(transaction) <= MAX_ARGUMENT_BYTES
        _schema, _comment, *waits, mutation = json.loads(transaction)
        ((_column, _mutator, (_, references)),) = mutation["mutations"]
        self.deletions.append("".join(uuid for _, uuid in references))
        has_changed = any(self.rows.get(read_uuid(wait)) != {"name": wait["rows"][0]["name"]} for wait in waits)
        if has_changed or self.error:
            return Reply(0, json.dumps([{"error": self.error or "timed out"}]))
        for _, uuid in references:
            del self.rows[uuid]
        return Reply(0, "[{}]")


def read_uuid(operation):
    ((_column, _function, (_, uuid)),) = operation["where"]
    return uuid


def delete_suspects(server):
    return "".join(suspect.port.uuid for suspect in PortClient(server, "node").delete(server.suspects))


@pytest.mark.parametrize(
    ("name_length", "deletions"),
    [(1, ["abcd"]), (MAX_ARGUMENT_BYTES // 3, ["ab", "cd"]), (MAX_ARGUMENT_BYTES // 2, ["a", "b", "c", "d"])],
)
def test_delete_splits_transaction_only_if_it_exceeds_argument_limit(name_length, deletions):
    server = StubServer(name_length)
    assert delete_suspects(server) == "abcd"
    assert server.deletions == deletions
    assert not server.rows


def test_delete_skips_ports_that_changed_since_they_were_read():
    server = StubServer()
    server.rows["b"] = {"name": "reused"}
    del server.rows["c"]
    assert delete_suspects(server) == "ad"
    assert server.deletions == ["abcd", "ad"]
    assert server.rows == {"b": {"name": "reused"}}


def test_delete_fails_without_retry_if_no_port_has_changed():
    server = StubServer()
    server.error = "permission error"
    with pytest.raises(StepFailed, match="permission error"):
        delete_suspects(server)
    assert server.deletions == ["abcd"]
