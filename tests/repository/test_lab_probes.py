"""The offline image's health check and leader checker, with stubs for the programs that they call."""

import itertools
import os
import subprocess
from pathlib import Path

import pytest

from ci.kind import release_rules
from fake_kube.duplicate_members import MemberLine, find_stale_duplicate
from fake_kube.health_check import HealthFacts, is_central_healthy
from fake_kube.profile import kube_ovn_profile
from fake_kube.script_requests import FileInspection, FileKind
from tests.support.paths import ROOT

IMAGE = ROOT / "ci" / "kind" / "image"
CURRENT_RELEASES = ("v1.15.39", "v1.16.18", "v1.16.24", "v1.17.6")
STUBS = """
exec 3>&1
is_running() { [ "$1" != "$STOPPED" ]; }
ovs-appctl() {
  case $5 in
    cluster/status) [ -z "$KICKED" ] && print_status "$6" ;;
    cluster/kick) echo "kick $6 $7" >&3 ;;
    ovsdb-server/compact) echo compact >&3 ;;
  esac
}
print_status() { # NB_STATUS_0, NB_STATUS_1 and so on replace NB_STATUS in single polls.
  local name=NB_STATUS_${POLLS:-0} text
  [ "$1" != OVN_Northbound ] || text=${!name:-$NB_STATUS}
  echo "${text:-$'Status: cluster member\\nRole: follower'}"
}
file_state() { local name=${1^^}_FILE; read -r KIND JOINED HEALTHY ZERO_TAIL <<<"${!name:-clustered 1 1 0}"; }
ovsdb-tool() { [ "$1" = db-sid ] && echo 5a5a; }
mv() { echo header >&3; }
timeout() { [[ $2 == kubectl ]] && echo "${*: -4:2}" >&3 || echo '"leader":true'; }
query_server() { # Each word of PEER is the other server's response in one poll.
  local responses=($PEER)
  [ "${responses[POLLS]}" != down ] && echo "\\"leader\\":${responses[POLLS]}"
}
sleep() { local responses=($PEER); echo "sleep=$1"; ((++POLLS < ${#responses[@]})) || exit 0; }
"""


def run(directory: Path, name: str, release: str, **env: str) -> subprocess.CompletedProcess[str]:
    """Run one of the image's scripts in a pod whose servers are leaders that do not know their cluster ID."""
    for path in IMAGE.glob("*.sh"):
        text = path.read_text().replace("/kube-ovn/", f"{directory}/").replace("/etc/ovn", str(directory))
        text = text.replace("$(<$at/token)", "token")
        (directory / path.name).write_text(text + (STUBS if path.name == "actions.sh" else ""))
    rules = release_rules.variables(kube_ovn_profile(release))
    (directory / "profile.sh").write_text(release_rules.format_assignments(rules))
    env = {"PATH": os.environ["PATH"], "NODE_IPS": "4,5", "POD_IP": "5", "PEER": "false", **env}
    command = ["bash", str(directory / name)]
    result = subprocess.run(command, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert result.stderr == ""
    return result


@pytest.mark.parametrize(
    ("release", "env", "exit_code"),
    [
        ("v1.16.2", {}, 0),
        ("v1.16.2", {"STOPPED": "ovn-northd"}, 1),
        ("v1.10.7", {"KICKED": "1"}, 1),
        ("v1.10.6", {"KICKED": "1"}, 0),
        ("v1.10.6", {"STOPPED": "ovnsb_db"}, 1),
    ],
)
def test_health_check_matches_release(tmp_path: Path, release: str, env: dict[str, str], exit_code: int) -> None:
    assert run(tmp_path, "ovn-healthcheck.sh", release, **env).returncode == exit_code


MEMBER = FileInspection(FileKind.CLUSTERED)
STANDALONE = FileInspection(FileKind.STANDALONE)
FOLLOWER = HealthFacts("cluster member", "follower")
FILES = (
    *(MEMBER, STANDALONE, FileInspection(FileKind.MISSING), FileInspection(FileKind.GARBAGE)),
    FileInspection(FileKind.CLUSTERED, joined=False),
    FileInspection(FileKind.CLUSTERED, healthy=False),
    FileInspection(FileKind.CLUSTERED, healthy=False, has_zero_tail=True),
)


def compare_health_checks(
    directory: Path, release: str, files: dict[str, FileInspection], nb: HealthFacts | None, *, node_ips: str = "4,5"
) -> bool:
    """Assert that the image's health check agrees with the model's, and return whether it passes.

    If ``nb`` is None, both servers reject ``cluster/status``.
    """
    env = {"KICKED": "1"} if nb is None else {"NB_STATUS": f"a1b2\nStatus: {nb.status}\nRole: {nb.role}\nTerm: 3"}
    for db, file in files.items():
        env[f"{db.upper()}_FILE"] = f"{file.kind.value} {file.joined:d} {file.healthy:d} {file.has_zero_tail:d}"
    passes = run(directory, "ovn-healthcheck.sh", release, NODE_IPS=node_ips, **env).returncode == 0
    statuses = {"nb": nb, "sb": None if nb is None else FOLLOWER}
    profile = kube_ovn_profile(release)
    expected = is_central_healthy(statuses, profile, inspect_file=files.__getitem__, has_node_ips=bool(node_ips))
    assert passes == expected, (files, nb, node_ips)
    return passes


@pytest.mark.parametrize("release", ["v1.10.3", "v1.16.2", *CURRENT_RELEASES])
def test_health_checks_agree_for_all_statuses_and_roles(tmp_path: Path, release: str) -> None:
    statuses = ("cluster member", "joining cluster", "disconnected from the cluster (election timeout)", "failed: disk")
    for status, role in itertools.product(statuses, ("leader", "follower", "candidate")):
        compare_health_checks(tmp_path, release, {"nb": MEMBER, "sb": MEMBER}, HealthFacts(status, role))


@pytest.mark.parametrize(
    ("release", "accepted_files"), [("v1.16.2", 7), ("v1.15.39", 2), ("v1.16.18", 1), ("v1.16.24", 2), ("v1.17.6", 2)]
)
@pytest.mark.parametrize("db", ["nb", "sb"])
def test_health_checks_agree_for_all_files(tmp_path: Path, release: str, accepted_files: int, db: str) -> None:
    pairs = [{"nb": MEMBER, "sb": MEMBER} | {db: file} for file in FILES]
    assert sum(compare_health_checks(tmp_path, release, files, FOLLOWER) for files in pairs) == accepted_files


@pytest.mark.parametrize("release", ["v1.16.2", *CURRENT_RELEASES])
@pytest.mark.parametrize("node_ips", ["", "5"])
def test_health_checks_agree_for_standalone_servers(tmp_path: Path, release: str, node_ips: str) -> None:
    for sb in (STANDALONE, MEMBER):
        compare_health_checks(tmp_path, release, {"nb": STANDALONE, "sb": sb}, None, node_ips=node_ips)


@pytest.mark.parametrize(
    ("release", "env", "expected"),
    [
        ("v1.13.15", {}, "sleep=5"),
        ("v1.13.15", {"ENABLE_COMPACT": "true"}, "compact compact sleep=5"),
        ("v1.11.5", {}, "compact compact sleep=15"),
        ("v1.16.2", {}, "header header sleep=5"),
        ("v1.15.24", {}, "sleep=5"),
    ],
)
def test_leader_checker_actions_match_release(tmp_path: Path, release: str, env: dict[str, str], expected: str) -> None:
    assert run(tmp_path, "leader-checker.sh", release, **env).stdout.split()[2:] == expected.split()


def test_leader_checker_labels_stopped_server_as_follower(tmp_path: Path) -> None:
    labels = run(tmp_path, "leader-checker.sh", "v1.13.15", STOPPED="ovnsb_db").stdout.split()
    assert "ovn-sb-leader=false" in labels


@pytest.mark.parametrize(("peer", "exit_code"), [("true true down true", 255), ("true true false true", 0)])
def test_leader_checker_keeps_duplicate_count_if_query_fails(tmp_path: Path, peer: str, exit_code: int) -> None:
    assert run(tmp_path, "leader-checker.sh", "v1.15.24", PEER=peer).returncode == exit_code


def member_line(sid: str, host: int, match_index: int = 9, last_message_ms: int | None = 50) -> MemberLine:
    return MemberLine(sid, f"tcp:[10.0.0.{host}]:6643", sid == "aaaa", match_index, last_message_ms)


def format_leader_status(members: tuple[MemberLine, ...]) -> str:
    lines = ["aaaa", "Status: cluster member", "Role: leader", "Leader: self", "Servers:"]
    for member in members:
        details = f"next_index=10 match_index={member.match_index}"
        if member.is_self:
            details = f"(self) {details}"
        elif member.last_message_ms is not None:
            details += f" last msg {member.last_message_ms} ms ago"
        lines.append(f"    {member.sid} ({member.sid} at {member.address}) {details}")
    return "\n".join(lines)


def list_kicks(directory: Path, release: str, status: str, *, polls: int = 3, **env: str) -> list[str]:
    output = run(directory, "leader-checker.sh", release, PEER="false " * polls, NB_STATUS=status, **env).stdout
    return [line.removeprefix("kick OVN_Northbound ") for line in output.splitlines() if line.startswith("kick ")]


LEADER, FOLLOWER_LINE, SUCCESSOR = member_line("aaaa", 5), member_line("bbbb", 4), member_line("cccc", 3)
STALE = member_line("dddd", 3, last_message_ms=120_000)
DUPLICATE_STATUS = format_leader_status((LEADER, FOLLOWER_LINE, SUCCESSOR, STALE))
CONFIGURATIONS = {
    "timed out": ((FOLLOWER_LINE, SUCCESSOR, STALE), ["dddd"]),
    "no message received": ((FOLLOWER_LINE, member_line("dddd", 3, 0, None), SUCCESSOR), ["dddd"]),
    "address of leader": ((FOLLOWER_LINE, member_line("dddd", 5, 0, None)), ["dddd"]),
    "before timeout": ((FOLLOWER_LINE, SUCCESSOR, member_line("dddd", 3, 9, 119_999)), []),
    "no duplicate": ((FOLLOWER_LINE, STALE), []),
    "successor lags": ((FOLLOWER_LINE, member_line("cccc", 3, 8), STALE), []),
    "successor is empty": ((FOLLOWER_LINE, member_line("cccc", 3, 0), member_line("dddd", 3, 0, None)), []),
    "no quorum": ((member_line("bbbb", 4, 9, None), SUCCESSOR, STALE), []),
    "both unresponsive": ((FOLLOWER_LINE, member_line("eeee", 2), member_line("cccc", 3, 9, None), STALE), []),
    "three at one address": ((FOLLOWER_LINE, SUCCESSOR, STALE, member_line("eeee", 3)), []),
}


@pytest.mark.parametrize(("others", "expected"), CONFIGURATIONS.values(), ids=CONFIGURATIONS)
def test_leader_checker_kicks_same_duplicate_as_model(
    tmp_path: Path, others: tuple[MemberLine, ...], expected: list[str]
) -> None:
    stale = find_stale_duplicate((LEADER, *others))
    assert ([] if stale is None else [stale.sid]) == expected
    assert list_kicks(tmp_path, "v1.17.6", format_leader_status((LEADER, *others))) == expected


@pytest.mark.parametrize("release", CURRENT_RELEASES)
def test_leader_checker_kicks_duplicate_only_if_release_does(tmp_path: Path, release: str) -> None:
    assert bool(list_kicks(tmp_path, release, DUPLICATE_STATUS)) is kube_ovn_profile(release).kicks_duplicate_members


@pytest.mark.parametrize(
    "second_status",
    [
        format_leader_status((LEADER, FOLLOWER_LINE, SUCCESSOR)),
        DUPLICATE_STATUS.replace("dddd", "eeee"),
        DUPLICATE_STATUS.replace("Role: leader", "Role: follower"),
        DUPLICATE_STATUS.replace("cluster member", "leaving cluster"),
        DUPLICATE_STATUS.replace("(self)", "(self) (removing)"),
        DUPLICATE_STATUS.replace("Servers:", "Adding server eeee (eeee at tcp:[10.0.0.2]:6643)\nServers:"),
    ],
    ids=["no duplicate", "other duplicate", "follower", "leaving", "removal", "addition"],
)
def test_leader_checker_kicks_only_after_three_consecutive_detections(tmp_path: Path, second_status: str) -> None:
    assert list_kicks(tmp_path, "v1.17.6", DUPLICATE_STATUS, polls=4, NB_STATUS_1=second_status) == []
    assert list_kicks(tmp_path, "v1.17.6", DUPLICATE_STATUS, polls=5, NB_STATUS_1=second_status) == ["dddd"]


@pytest.mark.parametrize(("release", "scheme"), [("v1.11.24", "tcp"), ("v1.12.0", "ssl")])
def test_raft_address_uses_tls_only_since_v1_12(tmp_path: Path, release: str, scheme: str) -> None:
    (tmp_path / "address.sh").write_text(f". {tmp_path}/profile.sh; . {tmp_path}/actions.sh; raft_address nb 5")
    assert run(tmp_path, "address.sh", release, ENABLE_SSL="true").stdout == f"{scheme}:[5]:6643\n"
