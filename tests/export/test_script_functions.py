"""Tests for the functions of plan.sh when kubectl fails, or when the node label must not be changed."""

import re
import shlex
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster import Database, raft_status
from harness.cluster.addresses import host_of
from harness.cluster.view import PendingServer
from harness.export.script import _load_functions, required_functions
from harness.procedures.steps import RestartOutdated
from tests.support.messages import mentions
from tests.support.views import C, healthy

PODS = "one|node1|10.0.0.1|Running|True|2026-01-01||"
UNATTENDED = """label=a=b
person() { say done; }
sleep() { case ${left-} in [1-9][0-9]*) left=9 ;; esac; }"""
"""Stubs that confirm prompts and skip each wait to its last three polls. The kubectl stub never changes its output."""


def run(tmp_path: Path, call: str, kubectl: str) -> list[str]:
    """Run ``call``, check that it fails, and return its stderr lines. ``kubectl`` has the stub's ``case`` branches."""
    (tmp_path / "kubectl").write_text(f'#!/bin/sh\ncase "$*" in\n{kubectl}\nesac\n')
    (tmp_path / "kubectl").chmod(0o755)
    text = f"{required_functions([call])}\nns=kube-system\n{call}"
    path = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
    done = subprocess.run(["sh", "-c", text], env=path, capture_output=True, text=True, check=False, timeout=60)
    assert done.returncode == 1
    return done.stderr.splitlines()


@pytest.mark.parametrize("call", ["in_order", "until_so 300 files damaged"])
def test_forbidden_exec_ends_wait_with_its_error(tmp_path: Path, call: str) -> None:
    refused = 'Error from server (Forbidden): pods "one" is forbidden: cannot create resource "pods/exec"'
    lines = run(tmp_path, call, f"*'get pod'*) echo '{PODS}' ;;\n*exec*) echo '{refused}' >&2; exit 1 ;;")
    assert len(lines) == 2, "the script should fail without waiting"
    assert lines[1].startswith("NOT DONE: ")
    assert refused in lines[1]


def test_failed_pod_listing_is_not_reported_as_missing_leader(tmp_path: Path) -> None:
    lines = run(tmp_path, "until_so 3 nb trouble_of nb", "*) echo refused >&2; exit 1 ;;")
    assert lines[-1] == "NOT DONE: nb: error: failed to list the ovn-central pods"


CALLS = (
    "look node1 node2 --",
    "in_order",
    "back_up nb",
    "reset_agents",
    "reconnect_agents 10.0.0.1",
    "compact_log nb",
    "resume",
    "roll_next 1",
    "roll_new 1 10.0.0.1",
    "roll_last 0 10.0.0.1",
    "wait_voter 10.0.0.1",
    "keep_for_last node1",
    "kick nb 10.0.0.1",
    "scale_in 2",
    "wait_pod node1",
    "wait_not_ready node1",
    "clear_files node1 10.0.0.1",
    "wait_clients kube-ovn-controller",
    "restart_agents ovs-ovn 1",
    "confirm 10.0.0.1",
    "confirm_end 10.0.0.1 node1",
)


@pytest.mark.slow
@pytest.mark.parametrize("code", [0, 1], ids=["nothing is listed", "kubectl fails"])
@pytest.mark.parametrize("call", CALLS)
def test_step_does_not_complete_without_pods(tmp_path: Path, call: str, code: int) -> None:
    """The stub reports the label, the addresses and the replica count, but no pods or servers."""
    known = """*spec.paused*) echo true ;;
*spec.replicas*) echo 3 ;;
*NODE_IPS*' deployment '* | *'get deployment ovn-central'*) echo 10.0.0.1 ;;
*'get node -l'*) echo node1 node2 ;;
*'get node'*) echo 'node1 Ready'; echo 'node2 Ready' ;;
*'get daemonset'*Strategy*) echo OnDelete ;;
*labels.app*) echo ovs ;;
"""
    lines = run(tmp_path, f"{UNATTENDED}\n{call}", f"{known}*) exit {code} ;;")
    assert lines[-1].startswith("NOT DONE: "), lines
    assert "done" not in lines


@pytest.mark.parametrize("call", [*CALLS, "release", "in_order() { :; }; k() { :; }; keep_for_last node1"])
def test_no_step_completes_while_kubectl_fails(tmp_path: Path, call: str) -> None:
    lines = run(tmp_path, f"{UNATTENDED}\n{call}", "*) exit 1 ;;")
    assert "done" not in lines


def test_stopping_ovn_central_fails_if_leader_status_is_unknown(tmp_path: Path) -> None:
    assert run(tmp_path, "stop_central nb", "*scale*) echo stopped >&2 ;;\n*) exit 1 ;;") == [
        "NOT DONE: error: failed to list the ovn-central pods"
    ]


@pytest.mark.parametrize(("suffix", "stops"), [("", False), (" -- 11111111-2222", False), (" -- {}", True)])
def test_script_stops_cluster_that_has_leader_only_if_given_its_cluster_id(
    tmp_path: Path, suffix: str, stops: bool
) -> None:
    cluster = "aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee"
    status = f"Cluster ID: aaaa ({cluster})\\nRole: leader\\n"
    kubectl = f"*'get pod'*) echo '{PODS}' ;;\n*exec*) printf '{status}' ;;\n*scale*) echo stopped >&2; exit 1 ;;"
    lines = run(tmp_path, f"stop_central nb sb{suffix.format(cluster)}", kubectl)
    assert [line.partition(":")[0] for line in lines] == ["stopped" if stops else "NOT DONE"]
    assert stops or mentions(lines[0], "nb", "leader")


@pytest.mark.parametrize("at_once", [1, 2])
def test_manual_commands_restart_every_outdated_ovs_pod(at_once: int, tmp_path: Path) -> None:
    """n3 is down and n4 already has the new addresses, so both are skipped."""
    (tmp_path / "kubectl").write_text("""#!/bin/sh
case "$*" in
  *template.metadata.labels.app*) echo ovs ;;
  *'get daemonset'*) echo new ;;
  *'items[*].spec.nodeName'*) echo n1 n2 n3 n4 n5 ;;
  *'get pod'*n4*) echo new ;;
  *'get pod'*) echo old ;;
  'get node n3'*) echo n3 NotReady ;;
  'get node'*) echo Ready ;;
  'delete pod'*) echo "$*" >>deleted ;;
esac
""")
    (tmp_path / "kubectl").chmod(0o755)
    view = healthy(3).put_workload("ovs-ovn", strategy="OnDelete").view()
    commands = "\n".join(RestartOutdated("ovs-ovn", at_once=at_once).commands(view))
    path = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
    subprocess.run(["sh", "-c", commands], cwd=tmp_path, env=path, check=True, timeout=60)
    deleted = re.findall(r"nodeName=(\w+)", (tmp_path / "deleted").read_text())
    assert sorted(deleted) == ["n1", "n2", "n5"]


@pytest.mark.parametrize(
    ("setting", "reason"),
    [
        ("label=a=b,c=d", "ovn-central selects nodes by more than one label: a=b,c=d"),
        (
            "looked_up=yes label=node-role.kubernetes.io/master=",
            "the platform restores node-role.kubernetes.io/master=: see ovnswap explain platform-label",
        ),
    ],
)
def test_script_refuses_to_remove_label_not_dedicated_to_ovn_central(tmp_path: Path, setting: str, reason: str) -> None:
    lines = run(tmp_path, f"{setting}; take_label node1 node2", "*) echo changed >&2 ;;")
    assert lines[0] == f"NOT DONE: {reason}"
    assert "changed" not in lines


OLD_LIST, NEW_LIST = "10.0.0.1,10.0.0.2", "10.0.0.1,10.0.0.2,10.0.0.3"


def pod_row(number: int, node_ips: str, deleted: str = "") -> str:
    return f"pod{number}|node{number}|10.0.0.{number}|Running|True|2026-01-01|{deleted}|{node_ips}"


@pytest.mark.parametrize(
    ("rows", "transfers"),
    [
        pytest.param([pod_row(1, NEW_LIST), pod_row(2, NEW_LIST)], False, id="every-pod-lists-leader"),
        pytest.param([pod_row(1, OLD_LIST), pod_row(2, NEW_LIST)], True, id="running-pod-lacks-leader"),
        pytest.param([pod_row(1, OLD_LIST), pod_row(2, OLD_LIST, "now")], False, id="server-is-stopping"),
        pytest.param(
            [pod_row(1, OLD_LIST), pod_row(2, OLD_LIST, "now"), pod_row(2, NEW_LIST)], True, id="pod-is-replaced"
        ),
    ],
)
def test_script_transfers_nb_leadership_for_northd_unless_server_is_stopping(rows: list[str], transfers: bool) -> None:
    pods = " ".join(f"'{row}'" for row in [*rows, pod_row(3, NEW_LIST)])
    stubs = f"""pods() {{ printf '%s\\n' {pods}; }}
ips() {{ echo {NEW_LIST}; }}
ask() {{ echo "$1"; }}
read_raft() {{ sed 's/nb/node3/; s/sb/node1/'; }}
transfer_leadership() {{ echo "transfer $*"; }}"""
    text = f"{required_functions(['keep_nb_listed'])}\n{stubs}\nkeep_nb_listed"
    done = subprocess.run(["sh", "-c", text], capture_output=True, text=True, check=False, timeout=60)
    assert (done.returncode, done.stderr) == (int(transfers), "")
    assert ("transfer nb node3" in done.stdout) is transfers


@pytest.mark.parametrize(
    ("second", "third", "waits"),
    [
        pytest.param("node2|10.0.0.2|Running|True", "node3|10.0.0.3|Running|True", True, id="all-ready"),
        pytest.param("node2|10.0.0.2|Running|True", "node3|10.0.0.3|Running|False", False, id="one-not-ready"),
        pytest.param("node2|10.0.0.2|Running|False", "node3|10.0.0.3|Running|False", True, id="two-not-ready"),
        pytest.param("node2|10.0.0.2|Running|False", "||Pending|", False, id="one-unscheduled"),
    ],
)
def test_script_scales_down_only_if_deleted_pod_is_certain(second: str, third: str, waits: bool) -> None:
    rows = f"'{pod_row(1, NEW_LIST)}' 'pod2|{second}|||{NEW_LIST}' 'pod3|{third}|||{NEW_LIST}'"
    text = f"{required_functions(['scale_in 2'])}\npods() {{ printf '%s\\n' {rows}; }}\nscale_in_blocker 2"
    done = subprocess.run(["sh", "-c", text], capture_output=True, text=True, check=True, timeout=60)
    assert bool(done.stdout) is waits


def test_script_does_not_scale_down_while_old_pod_is_ready_and_remaining_pod_is_not() -> None:
    rows = [pod_row(1, NEW_LIST), pod_row(2, NEW_LIST).replace("True", "False"), pod_row(3, NEW_LIST)]
    stubs = f"old_ips=10.0.0.3\npods() {{ printf '%s\\n' {shlex.join(rows)}; }}"
    text = f"{required_functions(['scale_in 2'])}\n{stubs}\nscale_in_blocker 2"
    assert subprocess.run(["sh", "-c", text], capture_output=True, text=True, check=True, timeout=60).stdout


@pytest.mark.parametrize(("old_ips", "marked"), [("10.0.0.3", ["pod3"]), ("10.0.0.9", []), ("", [])])
def test_script_gives_only_old_pod_lowest_deletion_cost_before_scaling_down(old_ips: str, marked: list[str]) -> None:
    rows = [pod_row(1, NEW_LIST), pod_row(2, NEW_LIST), pod_row(3, NEW_LIST), f"pod4|||Pending|False|||{NEW_LIST}"]
    stubs = f"""old_ips={old_ips}
pods() {{ printf '%s\\n' {shlex.join(rows)}; }}
central() {{ echo 3; }}
until_so() {{ :; }}
k() {{ echo "$1 $3"; }}"""
    text = f"{required_functions(['scale_in 2'])}\n{stubs}\nscale_in 2"
    done = subprocess.run(["sh", "-c", text], capture_output=True, text=True, check=True, timeout=60)
    assert done.stdout.splitlines() == [*(f"annotate {pod}" for pod in marked), "scale ovn-central"]


@pytest.mark.parametrize(("pods", "waits"), [("one|node1||True|new two|||False|new", False), ("two|||False|new", True)])
def test_script_waits_for_unscheduled_client_pod_only_if_no_other_runs(pods: str, waits: bool) -> None:
    stubs = f"""live_nodes() {{ printf ' %s ' node1 node2; }}
k() {{ case $2 in pod) printf '%s\\n' {shlex.join(pods.split())} ;; *) echo new ;; esac; }}"""
    text = f"{required_functions(['stale'])}\n{stubs}\nstale deployment/client"
    done = subprocess.run(["sh", "-c", text], capture_output=True, text=True, check=True, timeout=60)
    assert bool(done.stdout) is waits


def test_script_stops_restarting_ovs_pods_that_keep_old_addresses(tmp_path: Path) -> None:
    stubs = "stale() { echo 'ovs-1 has old OVN_DB_IPS'; }"
    kubectl = "*delete*) echo deleted >&2 ;;\n*Strategy*) echo OnDelete ;;"
    assert run(tmp_path, f"{stubs}\nrestart_agents ovs-ovn 1", kubectl).count("deleted") == 2


@pytest.mark.parametrize(("ignored", "is_healthy"), [("", False), ("10.0.0.4", True)])
def test_health_check_reports_second_cluster_on_node_that_is_not_member(ignored: str, is_healthy: bool) -> None:
    view = healthy(3).view()
    replies = [
        f"@ {host_of(status.address)} {node}\n{raft_status.render(status)}"
        for node, status in view.statuses(Database.NB)
    ]
    replies.append("@ 10.0.0.4 node4\nffff\nCluster ID: ffff (ffff)\nStatus: cluster member\nRole: leader\n")
    command = ["sh", "-c", f"{required_functions(['read_raft'])}\nread_raft trouble {ignored}"]
    done = subprocess.run(command, input="\n".join(replies), capture_output=True, text=True, check=True, timeout=60)
    assert (done.stdout == "") is is_healthy, done.stdout


@pytest.mark.parametrize(
    ("behind", "unacknowledged", "is_healthy"),
    [(4, 1, False), (4, 4, False), (4, 0, True), (0, 2, True)],
    ids=["first entry received", "all entries received", "entries in transit", "follower queried after leader"],
)
def test_health_check_reports_follower_that_receives_no_entries(
    behind: int, unacknowledged: int, is_healthy: bool
) -> None:
    cluster = healthy(3).lagging(Database.NB, C, behind)
    cluster.tell(Database.NB, C, log_end=cluster.raft[Database.NB].log_end - behind + unacknowledged)
    statuses = cluster.view().statuses(Database.NB)
    replies = [f"@ {host_of(status.address)} {node}\n{raft_status.render(status)}" for node, status in statuses]
    command = ["sh", "-c", f"{required_functions(['read_raft'])}\nread_raft trouble"]
    done = subprocess.run(command, input="\n".join(replies), capture_output=True, text=True, check=True, timeout=60)
    assert done.stdout == "" if is_healthy else mentions(done.stdout, cluster.address(C))


def test_functions_can_be_pasted_into_interactive_bash(tmp_path: Path) -> None:
    functions = "\n".join(_load_functions().values()) + "\n"
    env = {"PATH": "/usr/bin:/bin", "HOME": str(tmp_path), "PS1": "", "PS2": ""}
    command = ["bash", "--norc", "--noediting", "-i"]
    pasted = subprocess.run(
        command, input=functions, env=env, capture_output=True, text=True, check=False, start_new_session=True
    )
    assert pasted.returncode == 0
    assert not re.search("unexpected EOF|syntax error", pasted.stderr)


@pytest.mark.parametrize("has_joined", [True, False])
def test_health_check_ignores_adding_line_only_if_server_has_joined(has_joined: bool) -> None:
    """Before OVS commit 5b9feacfc, a leader keeps the line of a server that has joined through another leader."""
    statuses = dict(healthy(3).view().statuses(Database.NB))
    node, leader = next((node, status) for node, status in statuses.items() if status.is_leader)
    follower = next(entry for entry in leader.servers if not entry.is_self)
    sid = follower.sid4 if has_joined else "f00d"
    statuses[node] = replace(leader, adding=(PendingServer(sid, sid, follower.address, "adding: catchup"),))
    replies = [f"@ {host_of(status.address)} {name}\n{raft_status.render(status)}" for name, status in statuses.items()]
    command = ["sh", "-c", f"{required_functions(['read_raft'])}\nread_raft trouble"]
    done = subprocess.run(command, input="\n".join(replies), capture_output=True, text=True, check=True, timeout=60)
    assert (done.stdout == "") is has_joined, done.stdout
