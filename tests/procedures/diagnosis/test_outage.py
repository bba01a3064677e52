"""Tests for the path from pasted output to a recovery plan when every ovn-central pod is down."""

from dataclasses import replace

import pytest

from harness.cluster import Database, Fact
from harness.cluster.preflight import Advice, Check, OutputRequest
from harness.errors import BadInput, NeedsOutput
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures import request, steps
from harness.procedures.advice.search import RemedyFinder, diagnose
from harness.procedures.plan import Plan
from harness.procedures.recover import recover
from harness.procedures.recovery.missing_copies import CopyProblem, format_node_script
from harness.procedures.steps.command_lines import query_all_statuses
from tests.support.messages import mentions
from tests.support.pasted.node_output import add_checksum, remove_checksums
from tests.support.views import healthy

NB, SB = Database.NB, Database.SB
NODES = {"ant": "192.0.2.21", "bee": "192.0.2.22", "cat": "192.0.2.23"}
PODS = {node: f"ovn-central-6f7d9c-{node}xz" for node in NODES}
INTACT, TORN, GARBAGE = "intact", "damaged after the last entry", "damaged from the start"


def pod_table(status: str = "CrashLoopBackOff") -> str:
    rows = [f"{PODS[node]}  0/1  {status}  12  3d  {address}  {node}\n" for node, address in NODES.items()]
    return "".join(["$ kubectl -n kube-system get pod -o wide\nNAME  READY  STATUS  RESTARTS  AGE  IP  NODE\n", *rows])


def logs(line: str) -> str:
    return "".join(f"$ kubectl logs -n kube-system {pod} --previous\n{line}\n" for pod in PODS.values())


def node_files(node: str, files: dict[str, str], index: int = 40, network: str = "192.0.2") -> str:
    """Return the output of node-files.sh for files in the given states. ``network`` has the members' addresses."""
    members = ", ".join(f'aaa{n}("tcp:[{network}.2{n}]:6643")' for n in (1, 2, 3))
    lines = ["$ ovnswap-node-files", f"hostname: {node}", "directory: /etc/origin/ovn"]
    for name, state in files.items():
        lines.append(f"== {name}")
        if state != GARBAGE:
            lines += [f"{'b' if 'nb' in name else 'c'}1234567-0000-4000-8000-000000000000"]
            lines += [f" server_id: aaa{NODES[node][-1]}", f" prev_servers: {members}"]
            lines += [" term: 3", f" index: {index}", f" commit_index: {index}"]
        lines += ["exit 0"] if state == INTACT else ["exit 1", f"log: ovsdb-tool: syntax error: {name}: parse error"]
    return add_checksum("\n".join([*lines, "end of node files\n"]))


def on_every_node(nb: str, sb: str, **options: str) -> str:
    return "".join(node_files(node, {NB.file: nb, SB.file: sb}, 40, **options) for node in NODES)


def findings(*parts: str) -> tuple[Check, ...]:
    cluster = read_cluster([Text("input", "".join(parts))], partly=True)
    return diagnose(cluster.view, cluster.files)


def plan(*parts: str, copy: str = "") -> Plan:
    cluster = read_cluster([Text("input", pod_table() + "".join(parts))])
    return recover(cluster.view, (), copy, (cluster.files or {}).get)


def changed_files(recovery: Plan) -> set[tuple[type, Database, str]]:
    assert not recovery.refusals
    changes = (step for step in recovery.steps if isinstance(step, steps.SetAside | steps.FoundCluster))
    return {(type(step), step.database, step.node) for step in changes}


@pytest.mark.parametrize(
    ("line", "database"),
    [
        ('ovsdb-tool: syntax error: /etc/ovn/ovnnb_db.db: parse error at offset 77 in header line "x"', "nb"),
        ("ovsdb-server: I/O error: /etc/ovn/ovnsb_db.db: error reading 9 bytes starting at 80 (End of file)", "sb"),
        ("failed to get live cluster ID for OVN_Southbound", "sb"),
    ],
)
def test_damage_in_logs_is_reported_and_leads_to_node_script(line: str, database: str) -> None:
    (check,) = findings(pod_table(), logs(line))
    assert check.id == "no-answer"
    assert mentions(check.seen, "down", f"{database} file", *NODES)
    assert ["--node-files" in command for command in check.commands] == [True]


@pytest.mark.parametrize(
    "text",
    [
        logs("2027-01-02T03:04:05Z|00002|stream_ssl|ERR|failed to load client certificates from /var/run/tls/cacert"),
        logs("2027-01-02T03:04:05Z|00009|stream_ssl|ERR|Private key must be configured to use SSL"),
        logs("log: failed to load client certificates") + on_every_node(INTACT, INTACT),
    ],
    ids=["CA", "key", "collected"],
)
def test_missing_certificates_lead_to_secret_instead_of_recovery(text: str) -> None:
    (check,) = findings(pod_table(), text)
    assert check.id == "tls-missing"
    assert mentions(check.todo, "kube-ovn-tls")
    assert "recover" not in check.todo


@pytest.mark.parametrize("error", ["No space left on device", "Disk quota exceeded"])
def test_full_disk_takes_precedence_over_damage(error: str) -> None:
    text = logs(f"ovsdb-tool: syntax error: ovnnb_db.db: parse error\novsdb-tool: I/O error: write failed ({error})")
    (check,) = findings(pod_table(), text)
    assert mentions(check.seen, "full", *NODES)
    assert "recover" not in check.todo


@pytest.mark.slow
@pytest.mark.parametrize(
    "response",
    [
        (
            "2027-01-02T03:04:05Z|00001|unixctl|WARN|failed to connect to {0}\n"
            'ovn-appctl: cannot connect to "{0}" (No such file or directory)'
        ),
        (
            'Defaulted container "ovn-central" out of: ovn-central, init\n'
            'ovn-appctl: cannot connect to "{0}" (Connection refused)'
        ),
        'error: unable to upgrade connection: container not found ("ovn-central")',
        "error: Internal error occurred: failed to exec in container: failed to load task: no running task found",
    ],
    ids=["no socket", "default container", "no container", "container exiting"],
)
def test_each_output_is_requested_only_once(response: str) -> None:
    text = pod_table("Running")
    for database in (NB, SB):
        text += f"$ {query_all_statuses(database, 'kube-system')}\n"
        text += "".join(f"pod/{pod} {database}\n{response.format(database.control)}\n" for pod in PODS.values())
    for expected, output in (("kubectl logs", logs("exiting")), ("--node-files", on_every_node(INTACT, INTACT))):
        (check,) = findings(text)
        assert isinstance(check.advice, OutputRequest)
        assert all(expected in command for command in check.commands)
        text += output
    (check,) = findings(text)
    assert not isinstance(check.advice, OutputRequest)
    assert ["kubectl describe pod" in command for command in check.commands] == [True]


@pytest.mark.parametrize("holder", NODES)
def test_directory_listings_lead_to_node_script_and_then_to_plan(holder: str) -> None:
    listings = "".join(
        f"root@{node}:~# ls /etc/origin/ovn\n" + f"{NB.file}  {SB.file}\n" * (node == holder) for node in NODES
    )
    with pytest.raises(BadInput) as caught:
        plan(listings)
    inline = caught.value.needs
    assert isinstance(inline, NeedsOutput)
    assert [node for node in NODES if mentions(inline.command.replace(";", " "), node)] == list(NODES)
    described = node_files(holder, {NB.file: INTACT, SB.file: INTACT})
    assert [check.id for check in plan(listings, described, copy=holder).refusals] == ["AWAY"]
    recovery = plan(listings, described, *(node_files(node, {}) for node in NODES if node != holder), copy=holder)
    assert {(steps.FoundCluster, database, holder) for database in (NB, SB)} <= changed_files(recovery)


@pytest.mark.parametrize("damage", [TORN, GARBAGE])
def test_recover_creates_empty_sb_and_keeps_nb_if_every_sb_file_is_damaged(damage: str) -> None:
    recovery = plan(on_every_node(INTACT, damage))
    assert changed_files(recovery) == {(steps.SetOldAside, SB, node) for node in NODES}
    assert "EMPTY-SB" in {check.id for check in recovery.checks}
    order = [step for step in recovery.steps if isinstance(step, steps.Scale | steps.AwaitBootstrap)]
    assert [getattr(step, "replicas", None) for step in order] == [1, None, 3], "the first node must start alone"


def test_recover_rebuilds_nb_from_its_last_copy_if_sb_has_none() -> None:
    recovery = plan(*(node_files(node, {NB.file: INTACT, SB.file: GARBAGE} if node == "bee" else {}) for node in NODES))
    assert {(steps.FoundCluster, NB, "bee"), (steps.SetOldAside, SB, "bee")} <= changed_files(recovery)


def test_recover_does_not_create_empty_sb_while_node_is_uninspected() -> None:
    with pytest.raises(BadInput) as caught:
        plan(*(node_files(node, {NB.file: INTACT, SB.file: TORN}) for node in ("ant", "bee")))
    assert mentions(caught.value.seen, "cat")


def test_recover_never_creates_empty_nb() -> None:
    with pytest.raises(BadInput) as caught:
        plan(on_every_node(GARBAGE, INTACT))
    assert mentions(caught.value.todo, "ovnswap plan restore FILE")


def test_recover_rebuilds_only_nb_from_records_before_damage() -> None:
    files = {NB.file: TORN, SB.file: INTACT}
    text = "".join(node_files(node, files, 44 if node == "cat" else 40) for node in NODES)
    with pytest.raises(BadInput) as caught:
        plan(text)
    assert mentions(caught.value.seen, "cat")
    assert f">{NB.file}.aside-intact" in caught.value.todo
    recovery = plan(text, node_files("cat", files | {f"{NB.file}.aside-intact": INTACT}, 44))
    others = {(steps.SetOldAside, NB, node) for node in ("ant", "bee")}
    assert changed_files(recovery) == {(steps.FoundCluster, NB, "cat"), *others}


def test_recover_uses_intact_copy_if_damaged_copies_are_not_ahead() -> None:
    recovery = plan(
        *(node_files(node, {NB.file: INTACT, SB.file: INTACT if node == "bee" else TORN}) for node in NODES)
    )
    assert (steps.FoundCluster, SB, "bee") in changed_files(recovery)


def test_new_addresses_are_detected_from_files() -> None:
    (check,) = findings(pod_table(), logs("exiting"), on_every_node(INTACT, INTACT, network="198.51.100"))
    assert check.id == "all-addresses-changed"
    assert mentions(check.todo, "198.51.100.22", "ovnswap plan recover")


@pytest.mark.parametrize("members", [3, 5])
def test_new_addresses_are_detected_from_statuses(members: int) -> None:
    view = healthy(members).leaderless(NB).leaderless(SB).view()
    nodes = tuple(replace(node, address=f"198.51.100.{number}") for number, node in enumerate(view.nodes, 1))
    reports = tuple(replace(r, status=r.status and replace(r.status, connections=())) for r in view.reports)
    assert diagnose(replace(view, nodes=nodes, reports=reports))[0].id == "all-addresses-changed"
    assert "all-addresses-changed" not in {check.id for check in diagnose(replace(view, reports=reports))}


def test_addresses_missing_from_node_ips_are_reported_from_logs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(request, "plan_replacement", None)  # Its search is very slow if every address has changed.
    check = findings(pod_table(), logs("ERROR! host ip 192.0.2.21 not in env NODE_IPS 198.51.100.1,198.51.100.2"))[0]
    assert mentions(check.seen, "down", "NODE_IPS", *NODES)


def server_status(node: str, database: Database, cluster: str, members: tuple[str, ...]) -> str:
    """Return the status of a leader if ``node`` is the first member, or else of a candidate without quorum."""
    port, is_leader = 6643 if database is NB else 6644, members[0] == node
    ids = {name: f"aaa{NODES[name][-1]}" for name in members}
    servers = [
        f"    {ids[name]} ({ids[name]} at tcp:[{NODES[name]}]:{port}){' (self)' * (name == node)}"
        + " next_index=3 match_index=5" * is_leader
        + " last msg 90 ms ago" * (is_leader and name != node)
        for name in members
    ]
    lines = [
        (
            f"$ kubectl -n kube-system exec {PODS[node]} -- ovn-appctl -t /var/run/ovn/ovn{database}_db.ctl "
            f"cluster/status {database.schema}"
        ),
        ids[node],
        f"Name: {database.schema}",
        f"Cluster ID: {cluster[:4]} ({cluster}-0000-4000-8000-000000000000)",
        f"Server ID: {ids[node]} ({ids[node]}0000-0000-4000-8000-000000000000)",
        f"Address: tcp:[{NODES[node]}]:{port}",
        f"Status: {'cluster member' if is_leader else 'disconnected from the cluster (election timeout)'}",
        f"Role: {'leader' if is_leader else 'candidate'}",
        f"Term: {2 if is_leader else 3}",
        f"Leader: {'self' if is_leader else 'unknown'}",
        "Vote: self\n",
        "Election timer: 5000",
        f"Log: [2, {6 if is_leader else 41}]",
        "Entries not yet committed: 0",
        "Entries not yet applied: 0",
        "Connections:" + "".join(f" ->{ids[name]}" for name in members if name != node),
        "Disconnections: 0",
        "Servers:",
    ]
    return "\n".join([*lines, *servers, ""])


@pytest.mark.parametrize("is_listed", [True, False], ids=["files listed", "files not listed"])
@pytest.mark.parametrize("members", [("ant",), ("ant", "cat")], ids="+".join)
def test_recovery_requests_sb_file_if_only_nb_had_started_on_surviving_node(members, is_listed) -> None:
    """ant has bootstrapped empty databases. Rebuilding only nb would leave bee with an sb file of the old cluster."""
    collected = (
        server_status("ant", NB, "e1234567", members)
        + server_status("ant", SB, "f1234567", members)
        + server_status("bee", NB, "b1234567", tuple(NODES))
        + f"$ kubectl -n kube-system exec {PODS['bee']} -- ls -A /etc/ovn\n{NB.file}\n{SB.file}\n" * is_listed
    )
    with pytest.raises(BadInput) as raised:
        plan(collected, copy="bee")
    assert "for n in bee; do ovnswap collect --node-files" in raised.value.todo

    recovery = plan(collected, node_files("bee", {NB.file: INTACT, SB.file: INTACT}), copy="bee")
    rebuilt = {(step.database, step.node) for step in recovery.steps if isinstance(step, steps.FoundCluster)}
    assert rebuilt == {(NB, "bee"), (SB, "bee")}


def test_recovery_advises_waiting_if_members_rejoin_with_their_old_ids() -> None:
    statuses = [
        server_status("ant", NB, "b1234567", ("bee", "ant", "cat")),
        server_status("ant", SB, "c1234567", tuple(NODES)),
    ]
    view = read_cluster([Text("input", pod_table("Running") + "".join(statuses))]).view
    candidate = view.report(NB, "ant")
    joining = (
        replace(
            candidate,
            node=node,
            status=replace(
                candidate.status,
                server_id=f"aaa{NODES[node][-1]}0000-0000-4000-8000-000000000000",
                address=f"tcp:[{NODES[node]}]:6643",
                status="joining cluster",
                servers=(),
            ),
        )
        for node in ("bee", "cat")
    )
    reports = (*view.reports, *joining)
    (refusal,) = recover(replace(view, reports=reports), (), "", lambda _: None).refusals
    assert refusal.id == "AWAY"
    assert refusal.advice is Advice.WAIT
    assert mentions(refusal.todo, "--gone bee", "--gone cat")


@pytest.mark.parametrize(
    "error",
    [
        'Error from server (Forbidden): pods "x" is forbidden: User "u" cannot create resource "pods/exec"',
        "error: You must be logged in to the server (Unauthorized)",
        "Unable to connect to the server: dial tcp 192.0.2.1:6443: i/o timeout",
        'ovn-appctl: cannot connect to "/var/run/ovn/ovnnb_db.ctl" (Permission denied)',
        "ovn-appctl: /var/run/ovn/ovnnb_db.ctl: transaction error (End of file)",
    ],
    ids=["forbidden", "logged out", "no API server", "socket denied", "connection closed"],
)
def test_pasted_access_failure_is_not_reported_as_outage(error: str) -> None:
    text = pod_table("Running").replace("0/1", "1/1")
    for database in (NB, SB):
        text += f"$ {query_all_statuses(database, 'kube-system')}\n"
        text += "".join(f"pod/{pod} {database}\n{error}\n" for pod in PODS.values())
    assert [check.id for check in findings(text)] == ["exec-failed"]


SEPARATE_COPIES = node_files("ant", {}) + node_files("bee", {NB.file: INTACT}) + node_files("cat", {SB.file: INTACT})


@pytest.mark.parametrize("copy", ["", "bee", "cat"])
def test_recover_rebuilds_each_database_on_node_that_has_its_only_copy(copy: str) -> None:
    recovery = plan(SEPARATE_COPIES, copy=copy)
    kept = {(NB, "bee"), (SB, "cat")}
    others = {(steps.SetOldAside, db, node) for db in (NB, SB) for node in NODES if (db, node) not in kept}
    assert changed_files(recovery) == {(steps.FoundCluster, *pair) for pair in kept} | others


def test_recover_from_separate_copies_lets_no_node_bootstrap_empty_database() -> None:
    """The first node in NODE_IPS creates every database that it lacks, unless it finds an nb leader."""
    recovery = plan(SEPARATE_COPIES)
    end = next(step for step in recovery.steps if isinstance(step, steps.ConfirmEnd))
    assert end.addresses[0] == NODES["cat"]
    starts = [(type(step), step.node) for step in recovery.steps if isinstance(step, steps.Label | steps.AwaitLeader)]
    assert starts == [(steps.Label, "bee"), (steps.AwaitLeader, "bee"), (steps.Label, "cat"), (steps.Label, "ant")]


@pytest.mark.parametrize("down", [{"cat"}, {"bee"}, {"bee", "cat"}], ids=lambda down: "+".join(sorted(down)))
def test_keeping_new_cluster_is_offered_only_if_no_reachable_node_may_have_data(down: set[str]) -> None:
    """ant has bootstrapped empty databases, and the input does not show the files of the other nodes."""
    statuses = server_status("ant", NB, "e1234567", ("ant",)) + server_status("ant", SB, "f1234567", ("ant",))
    view = read_cluster([Text("input", pod_table() + statuses)], partly=True).view
    view = replace(view, nodes=tuple(replace(node, ready=node.name not in down) for node in view.nodes))
    findings = [check for check in diagnose(view) if check.id == "second-cluster"]
    assert findings
    for finding in findings:
        assert ("--copy ant" in finding.todo) == (down == {"bee", "cat"})
        assert all(format_node_script(view, [node]) in finding.commands for node in {"bee", "cat"} - down)


def test_recover_restarts_member_that_pasted_node_ips_excludes() -> None:
    cluster = read_cluster([Text("input", pod_table() + on_every_node(INTACT, INTACT))])
    listed = {"NODE_IPS": NODES["ant"]}
    view = replace(
        cluster.view,
        pods=tuple(replace(pod, env=listed) for pod in cluster.view.pods),
        workloads=tuple(
            replace(item, env=listed) if "NODE_IPS" in item.env else item for item in cluster.view.workloads
        ),
        unknown=frozenset({Fact.READY_SINCE}),
    )
    assert not changed_files(recover(view, (), "", cluster.files.get))
    assert recover(replace(view, unknown=frozenset({Fact.NODE_IPS})), (), "", cluster.files.get).refusals


def test_log_is_not_requested_for_node_without_pod() -> None:
    cluster = read_cluster([Text("input", pod_table() + logs("exiting") + on_every_node(INTACT, INTACT))], partly=True)
    view = replace(
        cluster.view,
        pods=tuple(pod for pod in cluster.view.pods if pod.node != "cat"),
        logs=tuple(log for log in cluster.view.logs if log.node != "cat"),
    )
    assert not [line for check in diagnose(view, cluster.files) for line in check.commands if "kubectl logs" in line]


@pytest.mark.parametrize("database", [NB, SB])
def test_member_missing_from_one_database_is_not_inferred_to_be_leaving(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(RemedyFinder, "is_allowed", lambda _self, _request: True)
    view = healthy(3).view()
    address = view.nodes[2].address

    def kick(report):
        servers = tuple(entry for entry in report.status.servers if f"[{address}]" not in entry.address)
        return replace(report, status=replace(report.status, servers=servers))

    view = replace(view, reports=tuple(kick(r) if r.database is database else r for r in view.reports))
    assert RemedyFinder(view, {}.get).find_remaining_change() is None
    unlabeled = replace(view, nodes=(*view.nodes[:2], replace(view.nodes[2], labels={})))
    assert RemedyFinder(unlabeled, {}.get).find_remaining_change().node == view.nodes[2].name


def recovery_error(text: str, *, knows_directory: bool = True) -> BadInput:
    cluster = read_cluster([Text("input", pod_table() + text)])
    view = replace(cluster.view, unknown=cluster.view.unknown - {Fact.DIRECTORY}) if knows_directory else cluster.view
    with pytest.raises(BadInput) as caught:
        recover(view, (), "", cluster.files.get)
    return caught.value


@pytest.mark.parametrize(
    "last",
    [
        "$ ssh cat ls -l /etc/origin/ovn\n总计 8\n-rw-r----- 1 ovn ovn 7311  3月14日 09:26 ovnnb_db.db\n",
        "$ ssh cat ls -l /etc/origin/ovn\ntotal 0\n",
        "$ ssh cat ls /etc/origin/ovn\novnnb_db.db\novnnb_db.db.backup-17\n",
        remove_checksums(node_files("cat", {})),
    ],
    ids=["Chinese date", "empty listing", "saved copy next to unread file", "no checksum"],
)
def test_advice_replaces_no_files_without_verified_output_of_every_node(last: str) -> None:
    others = node_files("ant", {}) + node_files("bee", {})
    error = recovery_error(others + last)
    assert error.kind is not CopyProblem.NONE_LEFT
    assert error.needs.command.startswith("for n in cat;")
    assert recovery_error(others + last + node_files("cat", {})).kind is CopyProblem.NONE_LEFT


def test_empty_directories_prove_nothing_if_database_directory_is_unknown() -> None:
    error = recovery_error("".join(node_files(node, {}) for node in NODES), knows_directory=False)
    assert "get deployment" in error.needs.command


def test_recover_does_not_create_empty_sb_from_listing() -> None:
    described = "".join(node_files(node, {NB.file: INTACT}) for node in ("ant", "bee"))
    assert "for n in cat;" in recovery_error(f"{described}$ ssh cat ls /etc/origin/ovn\n{NB.file}\n").todo
    assert "EMPTY-SB" in {check.id for check in plan(described, node_files("cat", {NB.file: INTACT})).checks}


@pytest.mark.parametrize("text", [SEPARATE_COPIES, on_every_node(INTACT, TORN)], ids=["rebuild", "damaged sb"])
def test_output_without_checksum_gives_same_plan(text: str) -> None:
    assert plan(remove_checksums(text)) == plan(text)
