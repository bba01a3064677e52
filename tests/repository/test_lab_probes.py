"""The offline image's health check and leader checker, with stubs for the programs that they call."""

import os
import subprocess
from pathlib import Path

import pytest

from ci.kind import release_rules
from fake_kube.profile import kube_ovn_profile
from tests.support.paths import ROOT

IMAGE = ROOT / "ci" / "kind" / "image"
STUBS = """
exec 3>&1
is_running() { [ "$1" != "$STOPPED" ]; }
ovs-appctl() {
  case $5 in
    cluster/status) [ -z "$KICKED" ] && printf 'Status: cluster member\\nRole: follower\\n' ;;
    ovsdb-server/compact) echo compact >&3 ;;
  esac
}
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


@pytest.mark.parametrize(("peer", "exit_code"), [("true true down true", 1), ("true true false true", 0)])
def test_leader_checker_keeps_duplicate_count_if_query_fails(tmp_path: Path, peer: str, exit_code: int) -> None:
    assert run(tmp_path, "leader-checker.sh", "v1.15.24", PEER=peer).returncode == exit_code


@pytest.mark.parametrize(("release", "scheme"), [("v1.11.24", "tcp"), ("v1.12.0", "ssl")])
def test_raft_address_uses_tls_only_since_v1_12(tmp_path: Path, release: str, scheme: str) -> None:
    (tmp_path / "address.sh").write_text(f". {tmp_path}/profile.sh; . {tmp_path}/actions.sh; raft_address nb 5")
    assert run(tmp_path, "address.sh", release, ENABLE_SSL="true").stdout == f"{scheme}:[5]:6643\n"
