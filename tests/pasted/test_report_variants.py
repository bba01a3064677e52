"""Tests that the same problem is recognized regardless of the tool, shell or order that an operator uses to show it."""

import json
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster import DATABASES, Database, PeerConnection
from harness.cluster.database_copy import unread_files
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.raft_status import render
from harness.errors import BadInput, ExitCode
from harness.pasted.merge import KnownCluster
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures import guarded
from harness.procedures.advice.search import diagnose
from harness.procedures.recover import recover
from harness.procedures.recovery.missing_copies import format_node_script
from harness.report.layout import wrap_text
from tests.support.cli import ovnswap
from tests.support.messages import mentions
from tests.support.pasted.outputs import (
    NODE_HEAD,
    NODE_ROWS,
    NODE_TABLE,
    POD_HEAD,
    POD_ROWS,
    POD_TABLE,
    PODS,
    SIDS,
    WORKER,
    deployment,
    server,
    status,
    table,
)

POD_LISTING = f"$ kubectl get pod -o wide\n{POD_TABLE}"
NODE_LISTING = f"$ kubectl get node -o wide --show-labels\n{NODE_TABLE}"
STATUSES = "".join(f"$ kubectl ko {database} status\n{status(database, log_end=42)}" for database in DATABASES)
CLUSTER = POD_LISTING + NODE_LISTING + STATUSES
EACH_POD = "for p in $(kubectl get po -l app=ovn-central -o name); do echo $p; {}; done"


def list_failing_pods(state: str) -> str:
    return "$ kubectl get po -owide\n" + table(POD_HEAD, *((row[0], "0/1", state, "7", *row[4:]) for row in POD_ROWS))


CRASHING, RESTARTING = list_failing_pods("CrashLoopBackOff"), list_failing_pods("Running")


def read(text: str) -> KnownCluster:
    return read_cluster([Text("input", text)], partly=True)


def findings(text: str) -> dict[str, Check]:
    cluster = read(text)
    return {check.id: check for check in diagnose(cluster.view, cluster.files) if check.id != "storage-not-asked"}


def query(style: str, database: Database, responses: Iterable[tuple[str, str]]) -> str:
    """Return a terminal log in which each (node, response) is the result of a status query in the given style."""
    command = f"ovs-appctl -t {database.control} cluster/status {database.schema}"
    if style == "loop":
        outputs = "".join(f"pod/{PODS[node]}\n{response}" for node, response in responses)
        return f"$ {EACH_POD.format(f'kubectl exec $p -- {command}')}\n{outputs}"
    prompt = {"exec": "$ kubectl exec -it {pod} -n kube-system -- ", "shell in pod": "root@{node}:/kube-ovn# "}[style]
    return "".join(f"{prompt.format(pod=PODS[node], node=node)}{command}\n{response}" for node, response in responses)


each_query_style = pytest.mark.parametrize("style", ["exec", "shell in pod", "loop"])

# -- File checks --

GAP = "ovsdb-tool: {0}: record 9 with index 61 skips past expected index 58\n"


@pytest.mark.parametrize(
    ("command", "path"),
    [
        ("ops@ctl-b:~$ sudo ovsdb-tool check-cluster {0}", "/var/lib/kube-ovn/ovnsb_db.db"),
        ("root@ctl-b:~# crictl exec 3f2a ovsdb-tool check-cluster {0}", "/etc/ovn/ovnsb_db.db"),
        (f"$ kubectl exec {PODS['ctl-b']} -- ovsdb-tool show-log {{0}} 2>&1 | tail -1", "/etc/ovn/ovnsb_db.db"),
    ],
    ids=["custom directory", "crictl", "pipe"],
)
def test_damaged_file_blocks_changes(command: str, path: str) -> None:
    finding = findings(CLUSTER + f"{command}\n{GAP}".format(path))["file-check-failed"]
    assert finding.verdict == REFUSED
    assert mentions(finding.seen, "ctl-b")


def test_empty_log_of_joining_server_is_not_reported() -> None:
    command = f"$ kubectl exec {PODS['ctl-b']} -- ovsdb-tool check-cluster /etc/ovn/ovnsb_db.db\n"
    assert list(findings(f"{CLUSTER}{command}ovsdb-tool: all logs are empty\n")) == []


def test_damaged_copy_of_file_is_reported_as_unrecognized() -> None:
    text = f"$ ovsdb-tool check-cluster {{0}}\n{GAP}".format("/tmp/b/ovnsb_db.db")
    assert list(findings(CLUSTER + text)) == ["not-understood"]


# -- Total outages --

KUBELET_LOG = "/var/log/pods/kube-system_{pod}_12/ovn-central/7.log"
LOG_STYLES = {
    "prefix": ("$ kubectl logs -l app=ovn-central --prefix -p\n", "[pod/{pod}/ovn-central] {line}\n"),
    "stern": ("$ stern -n kube-system ovn-central --no-follow\n", "{pod} ovn-central {line}\n"),
    "loop": (f"$ {EACH_POD.format('kubectl logs $p -p')}\n", "pod/{pod}\n{line}\n"),
    "crictl": ("", "root@{node}:~# crictl logs --tail 5 3f2a9c\n{line}\n"),
    "server log": ("", "[root@{node} ~]# tail -n 3 /var/log/ovn/ovsdb-server-nb.log\n{line}\n"),
    "kubelet log": ("", f"root@{{node}}:~# tail {KUBELET_LOG}\n2031-05-04T11:22:33Z stderr F {{line}}\n"),
}
DAMAGED = 'ovsdb-tool: syntax error: /etc/ovn/ovnnb_db.db: parse error at offset 77 in header line ""'
NO_CERTIFICATE = "2031-05-04T11:22:33Z|00001|stream_ssl|ERR|SSL_use_certificate_file: fopen:No such file or directory"


def format_logs(style: str, line: str) -> str:
    command, each = LOG_STYLES[style]
    return command + "".join(each.format(node=node, pod=pod, line=line) for node, pod in PODS.items())


@pytest.mark.parametrize("style", LOG_STYLES)
@pytest.mark.parametrize(
    ("line", "finding_id", "command"),
    [(DAMAGED, "no-answer", "--node-files"), (NO_CERTIFICATE, "tls-missing", "kube-ovn-tls")],
    ids=["damaged file", "missing certificate"],
)
def test_outage_cause_is_found_in_logs_from_any_tool(style: str, line: str, finding_id: str, command: str) -> None:
    (finding,) = findings(CRASHING + format_logs(style, line)).values()
    assert finding.id == finding_id
    assert [command in suggested for suggested in finding.commands] == [True]
    assert [mentions(quote, node) for quote, node in zip(finding.evidence, PODS, strict=False)] == [True] * 3


def test_log_of_one_pod_of_deployment_leaves_other_logs_to_request() -> None:
    text = f"$ k logs deploy/ovn-central\nFound 3 pods, using pod/{PODS['ctl-b']}\nexiting\n"
    (finding,) = findings(text + CRASHING).values()
    assert [node for node, pod in PODS.items() if pod in " ".join(finding.commands)] == ["ctl-a", "ctl-c"]


@pytest.mark.parametrize("command", [f"root@{WORKER[0]}:~# crictl logs 3f2a9c", "$ kubectl logs ovs-ovn-x7k2p"])
def test_log_of_other_container_is_not_outage_cause(command: str) -> None:
    assert not read(f"{NODE_LISTING}{CRASHING}{command}\nwrite failed (No space left on device)\n").view.logs


@each_query_style
def test_servers_without_control_socket_lead_to_logs(style: str) -> None:
    text = RESTARTING
    for database in DATABASES:
        error = f'ovs-appctl: cannot connect to "{database.control}" (Connection refused)\n'
        text += query(style, database, ((node, error) for node in PODS))
    assert [command.startswith("kubectl logs") for command in findings(text)["no-answer"].commands] == [True] * 3


LONG_LISTING = "total 2M\n" + "".join(f"-rw-r----- 1 root root 812K May  4 08:00 {db.file}\n" for db in DATABASES)


@pytest.mark.parametrize(
    "command",
    [
        "root@{}:~# ls -l /etc/origin/ovn",
        "$ ssh {} sudo ls -lh /etc/origin/ovn/",
        "$ ssh root@{} 'ls /etc/origin/ovn -al'",
    ],
)
def test_long_listings_lead_to_node_script_on_every_node(command: str) -> None:
    listings = (f"{command.format(node)}\n" + (LONG_LISTING if node == "ctl-b" else "total 0\n") for node in PODS)
    cluster = read(CRASHING + "".join(listings))
    with pytest.raises(BadInput) as caught:
        recover(cluster.view, (), "", (cluster.files or {}).get)
    assert format_node_script(cluster.view, PODS) in caught.value.todo
    assert [node for node, files in cluster.files.items() if files.databases] == ["ctl-b"]


@pytest.mark.parametrize(
    "command",
    [
        "ls /var/log/ovn",
        "ls /etc/origin/ovn/ovnnb_db.db",
        "ls /etc/origin/ovn | grep hdr",
        "ls -d /etc/origin/ovn",
        "k3s kubectl exec ovs-ovn-x7k2p -- ls /etc/ovn",
    ],
)
def test_other_listing_does_not_prove_that_node_has_no_files(command: str) -> None:
    assert read(f"{CRASHING}root@ctl-a:~# {command}\n").files is None


@pytest.mark.parametrize(
    "error",
    [
        "ssh: connect to host ctl-b port 22: No route to host",
        "ssh: Could not resolve hostname ctl-b: Name or service not known",
        "ops@ctl-b: Permission denied (publickey).",
    ],
)
def test_node_script_is_not_requested_again_after_ssh_failed(error: str) -> None:
    cluster = read(f"{CRASHING}$ {format_node_script(read(CRASHING).view, ['ctl-b'])}\n{error}\n")
    assert cluster.files is not None
    assert [problem.error for problem in unread_files(cluster.view, cluster.files["ctl-b"])] == [error]
    refusals = recover(cluster.view, (), "ctl-b", cluster.files.get).refusals
    assert [check.id for check in refusals] == ["unread-file"]


def test_node_script_stays_on_one_line_in_wrapped_advice() -> None:
    script = format_node_script(read(CRASHING).view, PODS)
    lines = wrap_text(f"add its output (or run ovnswap apply recover instead): {script}; or, wait", "check:   ")
    assert script in [line.strip(" ;") for line in lines]


def test_crashing_pod_on_unlabeled_node_is_deleted_if_listed_node_has_no_pod() -> None:
    view = read(NODE_LISTING + CRASHING + format_logs("loop", "exiting")).view
    stray = replace(view.pods[2], node=WORKER[0], address=WORKER[1])
    reports = tuple(replace(report, node=WORKER[0]) if report.node == "ctl-c" else report for report in view.reports)
    view = replace(view, pods=(*view.pods[:2], stray), reports=reports, unknown=frozenset(), from_input=False)
    commands = diagnose(view)[0].commands
    assert [stray.name in command or WORKER[0] in command for command in commands if " delete " in command] == [True]


# -- Addresses --


@each_query_style
@pytest.mark.parametrize("network", ["tcp:[10.55.0.", "ssl:[fd00:55::"])
def test_healthy_raft_on_second_network_is_recognized(style: str, network: str) -> None:
    text = POD_LISTING + "".join(
        query(style, db, ((node, status(db, node, log_end=42).replace("tcp:[10.44.0.", network)) for node in PODS))
        for db in DATABASES
    )
    (finding,) = findings(text).values()
    assert finding.id == "second-network"
    assert mentions(finding.seen, "nb", "sb", "healthy")


def format_candidate(database: Database, node: str) -> str:
    """Return the status of a server that cannot reach the others, because all members had other addresses."""
    healthy = server(database, node)
    candidate = replace(
        healthy,
        status="disconnected from the cluster (election timeout)",
        role="candidate",
        leader="unknown",
        vote="self",
        connections=tuple(PeerConnection(SIDS[database][other], True, False) for other in PODS if other != node),
        servers=tuple(entry._replace(next_index=None, match_index=None, last_msg_ms=None) for entry in healthy.servers),
    )
    return render(candidate).replace("tcp:[10.44.0.", "ssl:[10.55.0.")


@each_query_style
@pytest.mark.parametrize("nodes", [tuple(PODS), ("ctl-b",)], ids=["every server", "one server"])
def test_new_addresses_of_all_nodes_are_recognized(style: str, nodes: tuple[str, ...]) -> None:
    text = "".join(query(style, db, ((node, format_candidate(db, node)) for node in nodes)) for db in DATABASES)
    finding = next(iter(findings(RESTARTING + text).values()))
    assert finding.id == "all-addresses-changed"
    assert mentions(finding.todo, "10.55.0.22", "ovnswap plan recover")


# -- Listings --


@pytest.mark.parametrize("indent", [4, None], ids=["kubectl", "jq -c"])
def test_plan_warns_about_owner_in_json(indent: int | None) -> None:
    owner = {"apiVersion": "kubeovn.io/v1", "controller": True, "kind": "Configuration", "name": "k"}
    item = deployment() | {"metadata": {"name": "ovn-central", "ownerReferences": [owner]}}
    view = read(
        f"{POD_LISTING}{STATUSES}$ kubectl get deploy ovn-central -ojson\n{json.dumps(item, indent=indent)}"
    ).view
    (warning,) = [check for check in guarded.remove(view, "ctl-c").checks if check.id == "DEPLOYMENT"]
    assert "Configuration/k" in warning.seen


@pytest.mark.parametrize(
    "later",
    [
        "$ kubectl get no -o name\n" + "".join(f"node/{row[0]}\n" for row in NODE_ROWS),
        "$ kubectl get node | grep ctl\n" + table(*(row[:5] for row in NODE_ROWS[:3])),
        "$ kubectl get node ctl-a\n" + table(NODE_HEAD[:5], NODE_ROWS[0][:5]),
        "$ kubectl get pod -o wide -l ovn-nb-leader=true\n" + table(POD_HEAD, POD_ROWS[0]),
        "$ kubectl get pod -o wide | grep ctl-a\n" + table(POD_ROWS[0]),
    ],
    ids=["node names", "grep for nodes", "one node", "leader pod", "grep for pod"],
)
def test_narrower_listing_keeps_earlier_objects(later: str) -> None:
    view = read(CLUSTER + later).view
    assert [pod.name for pod in view.pods] == list(PODS.values())
    assert [node.address for node in view.nodes if node.name == WORKER[0]] == [WORKER[1]]


def test_later_listing_of_all_central_pods_replaces_earlier_one() -> None:
    later = "$ kubectl get pod -o wide | grep central\n" + POD_TABLE.replace("ccccc", "ddddd")
    assert [pod.name[-5:] for pod in read(CLUSTER + later).view.pods] == ["aaaaa", "bbbbb", "ddddd"]


def list_sb_leader_label(style: str, holder: str) -> str:
    values = [str(row[6] == holder).lower() for row in POD_ROWS]
    if style == "selector":
        return "$ kubectl get pod -o wide -l ovn-sb-leader=true\n" + table(POD_HEAD, POD_ROWS[values.index("true")])
    if style == "column":
        rows = ((*row, value) for row, value in zip(POD_ROWS, values, strict=True))
        return "$ kubectl get pod -o wide -L ovn-sb-leader\n" + table((*POD_HEAD, "OVN-SB-LEADER"), *rows)
    rows = ((*row[:5], f"app=ovn-central,ovn-sb-leader={value}") for row, value in zip(POD_ROWS, values, strict=True))
    return "$ kubectl get pod --show-labels\n" + table((*POD_HEAD[:5], "LABELS"), *rows)


@pytest.mark.parametrize("style", ["selector", "column", "narrow"])
@pytest.mark.parametrize(("holder", "expected"), [("ctl-a", []), ("ctl-c", ["leader-label"])])
def test_leader_label_is_compared_with_raft_in_any_listing(style: str, holder: str, expected: list[str]) -> None:
    listing = list_sb_leader_label(style, holder)
    assert list(findings(CLUSTER + listing)) == list(findings(listing + CLUSTER)) == expected


@pytest.mark.parametrize("protocol", ["tcp:[10.44.0.", "ssl:[10.44.0."])
@each_query_style
def test_status_of_single_member_suggests_addition(style: str, protocol: str) -> None:
    text = table(POD_HEAD, POD_ROWS[0])
    for database in DATABASES:
        alone = status(database, log_end=42, connections=(), servers=server(database, "ctl-a").servers[:1])
        text += query(style, database, [("ctl-a", alone.replace("tcp:[10.44.0.", protocol))])
    assert "ovnswap plan add NODE" in ovnswap("status", stdin=text).stdout.splitlines()[1]


# -- Logs and replies --

STALE = "00041|ovsdb_idl|WARN|tcp:10.44.0.21:6642: clustered database server has stale data; trying another server\n"


@pytest.mark.parametrize(
    ("text", "program"),
    [
        ("$ kubectl logs -l app=ovs --prefix\n[pod/ovs-ovn-x7k2p/openvswitch] 2031-05-04T11:22:33Z|", "ovn-controller"),
        ("[root@work-d ~]# journalctl -e\nMay 04 11:22:33 work-d ovn-controller[812]: ovs|", "ovn-controller"),
        ("$ grep -r stale logs/\nlogs/ctl-b/ovn/ovn-northd.log:2031-05-04T11:22:33Z|", "ovn-northd"),
    ],
    ids=["prefix", "journal", "grep"],
)
def test_stale_client_is_identified_in_any_log(text: str, program: str) -> None:
    assert f"{program} sb-cluster-state-reset" in findings(CLUSTER + text + STALE)["stale-client"].commands[0]


@pytest.mark.parametrize(
    ("line", "finding_id"),
    [
        ("Unreasonably long 5123ms poll interval (12ms user, 3ms system)", "LEADER"),
        (
            "May 04 11:22:33 ctl-a ovsdb-server[81]: ovs|00041|timeval|WARN|Unreasonably long 812ms poll interval",
            "LEADER",
        ),
        (
            "2031-05-04T11:22:33Z|00041|stream_ssl|WARN|SSL_accept: sslv3 alert certificate expired",
            "certificate-expired",
        ),
        ("SSL_connect: error:0A000415:SSL routines::sslv3 alert certificate expired", "certificate-expired"),
    ],
)
def test_log_line_alone_is_explained(line: str, finding_id: str) -> None:
    with pytest.raises(BadInput) as caught:
        read(f"{line}\n")
    assert f"ovnswap explain {finding_id}" in caught.value.todo


@pytest.mark.parametrize(
    "reply",
    ["$ kubectl-ko sb dbstatus\nsb leader not exists\n", "PS C:\\> kubectl ko nbctl show\r\nnb leader not exists\r\n"],
    ids=["plugin binary", "PowerShell"],
)
def test_missing_leader_after_healthy_status_is_not_safe(reply: str) -> None:
    assert ovnswap("status", "--exit-code", stdin=CLUSTER + reply).exit_code == ExitCode.REFUSED


@pytest.mark.parametrize("directory", ["ovn-report_2031-05-04T11-22-33Z", "2031/05/04", "04.05.2031"])
def test_status_reads_separate_files_in_dated_subdirectory(tmp_path: Path, directory: str) -> None:
    (tmp_path / directory).mkdir(parents=True)
    for name, text in (("pods.txt", POD_TABLE), ("raft.log", STATUSES)):
        (tmp_path / directory / name).write_text(text)
    assert ovnswap("status", "--exit-code", str(tmp_path)).exit_code == ExitCode.OK
