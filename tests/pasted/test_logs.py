"""Tests for ovsdb-server and ovn-central logs, which do not show the current state but can point to a cause."""

import re

import pytest

from harness.cluster.log_lines import MEANINGS
from harness.errors import BadInput
from harness.pasted.facts import PASTE_ADVICE
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.advice.search import diagnose
from harness.procedures.diagnosis import CATALOGUE
from tests.support.messages import mentions
from tests.support.pasted.outputs import NB, POD_TABLE, SB

TIMESTAMP = "2031-05-04T11:22:33.444Z"
STARTUP_LINE = f"{TIMESTAMP}|00002|ovsdb_server|INFO|ovsdb-server (Open vSwitch) 3.1.4\n"
ELECTION_LINE = f"{TIMESTAMP}|00071|raft|INFO|term 12: 5101 ms timeout expired, starting election"
MISROUTED_LINE = (
    f'{TIMESTAMP}|00072|raft|INFO|tcp:10.44.0.22:40112: syntax "{{{"x" * 300}}}": '
    "syntax error: Parsing raft vote_request "
)
MISROUTED_LINE += "RPC failed: misrouted message (addressed to b1b1 but we're 77aa)"
LOGS = {
    "ERROR! host ip 10.44.0.31 not in env NODE_IPS 10.44.0.21,10.44.0.22,10.44.0.23": "not-in-node-ips",
    f"{TIMESTAMP}|00003|stream_ssl|ERR|failed to load client certificates from /var/run/tls/cacert": "tls-missing",
    ELECTION_LINE: "LEADER",
    f"{ELECTION_LINE}\n{MISROUTED_LINE}": "GHOST",
    " * ovnsb_db is not running\novsdb-tool: /etc/ovn/ovnsb_db.db: record 31 attempts to truncate log from 90 to 84 "
    "entries, but commit index is already 88\n": "damaged-file",
    'I0504 11:22:33.4 1 db.go:229] check-cluster: "/etc/ovn/ovnnb_db.db: record 15 shows that the server left the '
    'cluster"': "kicked-server",
    f"{TIMESTAMP}|00009|ovsdb|ERR|/etc/ovn/ovnnb_db.db: write failed (No space left on device)": "disk-full",
    f"{TIMESTAMP}|00009|raft|INFO|ssl:10.44.0.22:1: syntax error: "
    "Parsing raft append_request RPC failed: wrong cluster d0d0 "
    "(expected e0e0)": "second-cluster",
    (
        f"{TIMESTAMP}|00009|stream_ssl|WARN|SSL_connect: error:0A000086:SSL routines::certificate verify failed"
    ): "tls-rotation",
    "E0504 11:22:33.4 1 ovn.go:163] CheckNbIsLeader err exit status 1 error msg ovsdb-client: failed to connect "
    'to "tcp:127.0.0.1:6641" (Connection refused)': "ALIVE",
}
LOGS |= {
    "E0504 11:22:33.4 1 ovn.go:363] ovn-nb leader has only 2 cluster members, expected 3; cluster may have incomplete "
    "membership from a split-brain recovery; removing db file /etc/ovn/ovnnb_db.db to force clean rejoin": "VERSION",
    "F0504 11:22:33.4 1 ovn.go:401] found another ovn-nb leader at 10.44.0.22, exiting process": "second-cluster",
    "conflicting live cluster IDs d0d0 and e0e0 for nb": "second-cluster",
    "ERROR! NB/SB have mixed storage models; explicit recovery is required": "standalone-database",
    "ERROR! NODE_IPS contains an empty address: 10.44.0.21,": "invalid-node-ips",
    "nb persistent Raft log validation failed": "file-check-failed",
    "only 1 of 2 required nb peers are reachable": "damaged-file",
    "failed to get live cluster ID for OVN_Northbound": "damaged-file",
    "ovn db file /etc/ovn/ovnsb_db.db is corrupted, archive it.": "damaged-file",
    f"{TIMESTAMP}|00009|stream_ssl|WARN|SSL_accept: sslv3 alert certificate expired": "certificate-expired",
    f"{TIMESTAMP}|00009|timeval|WARN|Unreasonably long 7310ms poll interval (12ms user, 3ms system)": "LEADER",
    f"{TIMESTAMP}|00009|ovsdb_cs|WARN|tcp:10.44.0.21:6642: clustered database server has stale data": "stale-client",
}


@pytest.mark.parametrize(("log", "name"), LOGS.items(), ids=LOGS.values())
def test_log_alone_is_rejected_with_matching_explain_command(log: str, name: str) -> None:
    with pytest.raises(BadInput) as caught:
        read_cluster([Text("ovn.log", STARTUP_LINE + log)], partly=True)
    assert caught.value.todo.startswith(f"ovnswap explain {name}")
    assert PASTE_ADVICE in caught.value.todo
    assert caught.value.seen.startswith("ovn.log, line ")
    assert len(caught.value.seen) < 400


def test_every_log_pattern_is_tested_and_has_catalogue_entry() -> None:
    assert {name for _, _, name in MEANINGS} == set(LOGS.values()) <= {condition.id for condition in CATALOGUE}


def test_log_pasted_together_with_status_produces_warning() -> None:
    known = read_cluster([Text("now.txt", POD_TABLE + NB + SB), Text("ovn.log", f"{ELECTION_LINE}\n{MISROUTED_LINE}")])
    [warning] = [check for check in diagnose(known.view) if check.id == "possible-error"]
    assert "ovnswap explain GHOST" in warning.todo
    [quote] = warning.evidence
    assert quote.startswith("ovn.log, line 2: ")
    assert quote.endswith("misrouted message (addressed to b1b1 but we're 77aa)")
    assert not known.unread


def test_input_with_only_error_message_is_rejected_and_quoted() -> None:
    with pytest.raises(BadInput, match="ovn-appctl: cannot connect to") as caught:
        read_cluster(
            [Text("nb.txt", 'ovn-appctl: cannot connect to "/var/run/ovn/ovnnb_db.ctl" (Refused)')], partly=True
        )
    assert re.search(r"for p in .*cluster/status", caught.value.todo)


def test_prose_quoting_log_message_is_not_treated_as_log() -> None:
    with pytest.raises(BadInput, match=f"notes.md.*-> {re.escape(PASTE_ADVICE)}"):
        read_cluster([Text("notes.md", "Look for misrouted message (addressed to ...) in the log")])


def test_invalid_command_error_for_cluster_status_means_database_is_not_clustered() -> None:
    """ovsdb-server only registers cluster/status when it opens a clustered database file."""
    command = "root@ctl-a:/# ovn-appctl -t /var/run/ovn/ovnsb_db.ctl cluster/status OVN_Southbound\n"
    response = '"cluster/status" is not a valid command (use "list-commands" to see a list of valid commands)\n'
    with pytest.raises(BadInput) as caught:
        read_cluster([Text("sb.txt", command + response)], partly=True)
    assert mentions(caught.value.why, "clustered")
