"""Check that the start scripts of the kind lab and of fake_kube agree (see fake_kube/README.md).

Each action in ``decisions.sh`` is replaced by a stub that sends a request to the test. The test responds to both
scripts from identical fake hosts, and expects the same requests in the same order, and the same exit code.
"""

import itertools
import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from ci.kind import release_rules
from fake_kube import script_requests
from fake_kube.profile import KubeOvnProfile, kube_ovn_profile
from fake_kube.script_requests import FileInspection, FileKind, LeaderQueryResult, RaftHeaderFile, Request
from fake_kube.start_script import start_script
from tests.support.paths import ROOT

IMAGE = ROOT / "ci" / "kind" / "image"

pytestmark = pytest.mark.skipif(shutil.which("bash") is None, reason="needs bash: apt-get install bash")

RELEASES = (
    *("v1.10.3", "v1.11.3", "v1.12.19", "v1.13.15", "v1.15.24", "v1.16.2"),
    *("v1.15.39", "v1.16.18", "v1.16.24", "v1.17.6"),
)
ZERO = "00000000-0000-0000-0000-000000000000"
MEMBER = FileInspection(FileKind.CLUSTERED, sid="5a5a", age=9)
FILES = {
    "missing": FileInspection(FileKind.MISSING),
    "garbage": FileInspection(FileKind.GARBAGE),
    "standalone": FileInspection(FileKind.STANDALONE),
    "member": MEMBER,
    "joining": FileInspection(FileKind.CLUSTERED, joined=False, age=30, sid="5a5a"),
    "stuck": FileInspection(FileKind.CLUSTERED, joined=False, age=120, sid="5a5a"),
    "broken": FileInspection(FileKind.CLUSTERED, healthy=False, age=9, sid="5a5a"),
    "zero-tail": FileInspection(FileKind.CLUSTERED, healthy=False, age=9, sid="5a5a", has_zero_tail=True),
    "unreadable": FileInspection(FileKind.CLUSTERED, healthy=False, age=9, sid=ZERO),
    "left": FileInspection(FileKind.CLUSTERED, age=9, sid="dead"),
}
HEADERS = {
    "no-hdr": None,
    "hdr": RaftHeaderFile("c1c1", "5a5a"),
    "zero-cid": RaftHeaderFile(ZERO, "5a5a"),
    "zero-sid": RaftHeaderFile("c1c1", ZERO),
}
LEADERS: dict[str, dict[str, str]] = {"led": {"nb": "3", "sb": "4"}, "no-sb": {"nb": "4"}, "leaderless": {}}
LIVE = {"nobody": (), "same": ("c1c1",), "other": ("c2c2",), "two": ("c1c1", "c2c2")}
LIVE |= {"quorum": ("c1c1", "c1c1"), "other quorum": ("c2c2", "c2c2")}
NODE_IPS = ("3,4,5", "5,3,4", "5", "3,4", "3, 4, 5", "", "3", "5,", "3,,5")

STUBS = """
ask() { printf '%s\\n' "$*" >&3; IFS= read -r REPLY <&4; }
told() { ask "$@"; ERROR=$REPLY; }
agreed() { ask "$@"; [ "$REPLY" = yes ]; }
file_state() {
  ask file_state "$1"
  IFS='|' read -r KIND JOINED AGE HEALTHY ZERO_TAIL SID HEADER HEADER_CID HEADER_SID _ <<<"$REPLY"
}
live_cluster_ids() { ask live_cluster_ids "$@"; read -ra FOUND <<<"$REPLY"; }
leads() { agreed leads "$@"; }
fix_cluster() { agreed fix_cluster "$1"; }
create_cluster() { told create_cluster "$1"; }
create_standalone() { told create_standalone "$1"; }
convert_standalone() { told convert_standalone "$1"; }
join_cluster() { local db=$1 cid=$2 sid=$3; shift 3; told join_cluster "$db" "${cid:--}" "${sid:--}" "$@"; }
set_version_compatibility() { told set_version_compatibility "$@"; }
rejoin() { told rejoin "$@"; }
start_server() { told start_server "$1" "${2:--}"; }
for verb in remove_file archive_file archive_header await_connected write_global start_northd stop_all pause serve \\
  say; do
  eval "$verb() { ask $verb \\"\\$@\\"; }"
done
while IFS= read -r line <&4 && [ -n "$line" ]; do
  (eval "$line"; trap quit EXIT; decide)
  echo "exit $?" >&3
done
"""


class Host:
    """A fake node that responds to a start script. It tracks its database files and knows the other nodes' roles."""

    def __init__(
        self, files: dict[str, FileInspection], leaders: dict[str, str], live: tuple[str, ...], kind: int
    ) -> None:
        self.files = dict(files)
        self.leaders = leaders
        self.live = live
        self.fixable = bool(kind & 1)
        self.rejoins = not kind & 2
        self.requests: list[str] = []

    def respond(self, line: str) -> object:
        """Record a request, and return the response in the form that fake_kube's script expects."""
        self.requests.append(line)
        verb, *arguments = line.split()
        db = arguments[0] if arguments and arguments[0] in self.files else ""
        if verb == "file_state":
            return self.files[db]
        if verb == "leads":
            return (
                LeaderQueryResult.LEADER
                if self.leaders.get(arguments[1]) == arguments[0]
                else LeaderQueryResult.NOT_LEADER
            )
        if verb == "live_cluster_ids":
            return self.live if len(arguments) > 1 else ()
        if verb == "set_version_compatibility":
            return "" if self.leaders.get("nb") in arguments[1:] else "database connection failed"
        if verb == "fix_cluster":
            return self.fixable
        return self._change(verb, db, arguments)

    def _change(self, verb: str, db: str, arguments: list[str]) -> object:
        header = self.files[db].header if db else None
        changed: FileInspection | None = None
        error = ""
        if verb in ("remove_file", "archive_file"):
            changed = _with_header(FILES["missing"], header)
        elif verb == "archive_header":
            changed = _with_header(self.files[db], None)
        elif verb in ("create_cluster", "convert_standalone"):
            changed = _with_header(MEMBER, header)
        elif verb == "create_standalone":
            changed = _with_header(FILES["standalone"], header) if self.files[db].kind is FileKind.MISSING else None
        elif verb == "join_cluster" and "5" in arguments[3:]:
            error = "ovsdb-tool: remote addresses cannot be the same as the local address"
        elif verb == "rejoin" and not self.rejoins:
            error = "ovsdb-tool: failed"
        elif verb in ("join_cluster", "rejoin"):
            changed = _with_header(FILES["joining"], header)
        elif verb == "start_server" and self.files[db].sid == FILES["left"].sid:
            error = "ovsdb-server: server has left the cluster"
        if changed is not None:
            self.files[db] = changed
        return error


def _with_header(file: FileInspection, header: RaftHeaderFile | None) -> FileInspection:
    return replace(file, header=header)


def format_request(request: Request) -> str:  # noqa: PLR0911, PLR0912
    """Convert a request of fake_kube's script to the equivalent function call in ``decisions.sh``."""
    match request:
        case script_requests.InspectFile(db=db):
            return f"file_state {db}"
        case script_requests.QueryLeader(address=address, db=db):
            return f"leads {address} {db}"
        case script_requests.QueryClusterIds(db=db, addresses=addresses):
            return " ".join(["live_cluster_ids", db, *addresses])
        case script_requests.DeleteFile(db=db, header=False):
            return f"remove_file {db}"
        case script_requests.ArchiveFile(db=db, header=header):
            return f"{'archive_header' if header else 'archive_file'} {db}"
        case script_requests.FixCluster(db=db):
            return f"fix_cluster {db}"
        case script_requests.CreateCluster(db=db):
            return f"create_cluster {db}"
        case script_requests.CreateStandalone(db=db):
            return f"create_standalone {db}"
        case script_requests.ConvertStandalone(db=db):
            return f"convert_standalone {db}"
        case script_requests.JoinCluster(db=db, remotes=remotes, cid=cid, sid=sid):
            return " ".join(["join_cluster", db, cid or "-", sid or "-", *remotes])
        case script_requests.Rejoin(db=db, remotes=remotes):
            return " ".join(["rejoin", db, *remotes])
        case script_requests.StartServer(db=db, bootstrap=bootstrap):
            return f"start_server {db} {'bootstrap' if bootstrap else '-'}"
        case script_requests.AwaitConnected(db=db):
            return f"await_connected {db}"
        case script_requests.SetVersionCompatibility(addresses=addresses, value=value):
            return " ".join(["set_version_compatibility", value, *addresses])
        case script_requests.WriteGlobal():
            return "write_global"
        case script_requests.StartNorthd(addresses=addresses):
            return " ".join(["start_northd", *addresses])
        case script_requests.StopAll():
            return "stop_all"
        case script_requests.SleepFor(seconds=seconds):
            return f"pause {seconds:g}"
        case script_requests.Serve():
            return "serve"
        case script_requests.Print(text=text):
            return f"say {text}"
    raise AssertionError(request)


def run_fake_script(env: dict[str, str], profile: KubeOvnProfile, host: Host) -> list[str]:
    script = start_script(env, profile)
    response: Any = None
    try:
        while True:
            response = host.respond(format_request(script.send(response)))
    except StopIteration as end:
        return [*host.requests, f"exit {end.value}"]


class Shell:
    """A bash process that loads ``decisions.sh`` once and runs each case in a subshell."""

    def __init__(self) -> None:
        self._requests, child_out = os.pipe()
        child_in, self._answers = os.pipe()
        body = f". {IMAGE / 'decisions.sh'}\n{STUBS}"
        command = ["bash", "-c", f"exec 3>&{child_out} 4<&{child_in}\n{body}"]
        self._process = subprocess.Popen(command, pass_fds=(child_out, child_in))
        os.close(child_out)
        os.close(child_in)
        self._lines = os.fdopen(self._requests, encoding="utf-8")

    def run(self, env: dict[str, str], profile: KubeOvnProfile, host: Host) -> list[str]:
        settings = release_rules.format_assignments({**release_rules.variables(profile), **env}).replace("\n", "; ")
        self._send(f"{settings}")
        while not (line := self._lines.readline()).startswith("exit "):
            assert line, "the shell exited unexpectedly"
            self._send(_format_response(host.respond(line.rstrip("\n").rstrip())))
        return [*host.requests, line.rstrip()]

    def _send(self, text: str) -> None:
        os.write(self._answers, f"{text}\n".encode())

    def close(self) -> None:
        os.close(self._answers)
        self._process.wait(120)
        self._lines.close()


def _format_response(response: object) -> str:
    if isinstance(response, FileInspection):
        header = response.header or RaftHeaderFile("", "")
        age = "0" if response.age == float("inf") else f"{response.age:g}"
        flags = (int(response.joined), age, int(response.healthy), int(response.has_zero_tail))
        identity = (response.sid, int(response.header is not None), header.cid, header.sid)
        return "|".join(map(str, (response.kind.value, *flags, *identity, "")))
    if isinstance(response, tuple):
        return " ".join(response)
    if isinstance(response, (bool, LeaderQueryResult)):
        return "yes" if response in (True, LeaderQueryResult.LEADER) else "no"
    return str(response)


@pytest.fixture(scope="module")
def shell() -> Iterator[Shell]:
    shell = Shell()
    yield shell
    shell.close()


def compare(
    shell: Shell, release: str, node_ips: str, host: tuple[Any, ...], env: dict[str, str] | None = None
) -> None:
    profile = kube_ovn_profile(release)
    variables = {"NODE_IPS": node_ips, "POD_IP": "5", **(env or {})}
    expected = [line.rstrip() for line in run_fake_script(variables, profile, Host(*host))]
    assert shell.run(variables, profile, Host(*host)) == expected, (release, node_ips, host)


@pytest.mark.sampled("start scripts", 5)
@pytest.mark.parametrize("release", RELEASES)
def test_lab_and_simulated_start_scripts_agree_for_all_database_file_states(shell: Shell, release: str) -> None:
    for nb, sb in itertools.product(FILES.values(), repeat=2):
        for leaders in (LEADERS["no-sb"], LEADERS["leaderless"]):
            compare(shell, release, "5,3,4", ({"nb": nb, "sb": sb}, leaders, ("c1c1",), 0))


@pytest.mark.sampled("start scripts", 5)
@pytest.mark.parametrize("release", RELEASES)
def test_lab_and_simulated_start_scripts_agree_for_lost_files_with_any_raft_header(shell: Shell, release: str) -> None:
    lost = [FILES[name] for name in ("missing", "garbage", "stuck", "broken", "zero-tail", "unreadable")]
    for file, header, live, kind in itertools.product(lost, HEADERS.values(), LIVE.values(), range(3)):
        files = {"nb": _with_header(file, header), "sb": MEMBER}
        compare(shell, release, "3,4,5", (files, LEADERS["led"], live, kind))


@pytest.mark.sampled("start scripts", 5)
@pytest.mark.parametrize("node_ips", NODE_IPS)
@pytest.mark.parametrize("release", RELEASES)
def test_lab_and_simulated_start_scripts_agree_for_all_node_ips_values(
    shell: Shell, release: str, node_ips: str
) -> None:
    for file, leaders, header in itertools.product(FILES.values(), LEADERS.values(), (None, HEADERS["hdr"])):
        files = {"nb": _with_header(file, header), "sb": FILES["missing"]}
        compare(shell, release, node_ips, (files, leaders, (), 0))


@pytest.mark.parametrize("node_ips", ["5", ""])
def test_start_scripts_select_same_mode_for_all_pairs_of_files(shell: Shell, node_ips: str) -> None:
    files = [FILES[name] for name in ("missing", "garbage", "standalone", "member")]
    for nb, sb, header in itertools.product(files, files, (None, RaftHeaderFile("", ""))):
        compare(shell, "v1.17.6", node_ips, ({"nb": nb, "sb": _with_header(sb, header)}, {}, (), 0))


@pytest.mark.parametrize(
    ("node_ips", "responses", "rebuilds"),
    [("4,5", 1, False), ("3,4,5", 1, False), ("3,4,5", 2, True), ("2,3,4,5", 2, False), ("2,3,4,5", 3, True)],
)
def test_start_scripts_rebuild_damaged_file_only_if_majority_of_node_ips_responds(
    shell: Shell, node_ips: str, responses: int, rebuilds: bool
) -> None:
    files = {"nb": _with_header(FILES["broken"], HEADERS["hdr"]), "sb": MEMBER}
    host = (files, LEADERS["no-sb"], ("c1c1",) * responses, 0)
    compare(shell, "v1.17.6", node_ips, host)
    requests = shell.run({"NODE_IPS": node_ips, "POD_IP": "5"}, kube_ovn_profile("v1.17.6"), Host(*host))
    assert any(request.startswith("rejoin nb") for request in requests) is rebuilds
    assert requests[-1] == ("exit 0" if rebuilds else "exit 1")


@pytest.mark.parametrize(
    ("release", "node_ips", "ssl", "serves"),
    [
        ("v1.16.2", "3,4,5", "false", True),
        ("v1.16.2", "4,5", "false", False),
        ("v1.16.2", "5,4", "false", False),
        ("v1.16.2", "4,5", "true", False),
        ("v1.16.2", "5,4", "true", True),
        ("v1.12.4", "4,5", "false", True),
    ],
)
def test_ovn_version_compatibility_makes_both_start_scripts_require_nb_leader_in_node_ips(
    shell: Shell, release: str, node_ips: str, ssl: str, serves: bool
) -> None:
    host = ({"nb": MEMBER, "sb": MEMBER}, LEADERS["led"], (), 0)
    env = {"NODE_IPS": node_ips, "POD_IP": "5", "OVN_VERSION_COMPATIBILITY": "25.03", "ENABLE_SSL": ssl}
    compare(shell, release, node_ips, host, env)
    assert ("serve" in run_fake_script(env, kube_ovn_profile(release), Host(*host))) is serves


def test_start_scripts_agree_if_address_is_prefix_of_listed_address(shell: Shell) -> None:
    """Older releases match by substring, so they find 10.0.0.3 in 10.0.0.30."""
    host = ({"nb": MEMBER, "sb": MEMBER}, {"nb": "10.0.0.30", "sb": "10.0.0.30"}, (), 0)
    for release in RELEASES:
        compare(shell, release, "10.0.0.30,10.0.0.4", host, {"POD_IP": "10.0.0.3"})
        compare(shell, release, "10.0.0.30,10.0.0.4", host, {"DB_CLUSTER_ADDR": "10.0.0.4"})


def test_first_listed_node_without_files_bootstraps_only_if_no_leader_exists(shell: Shell) -> None:
    """The lab must reproduce this split-brain hazard of Kube-OVN instead of fixing it."""
    missing = {"nb": FILES["missing"], "sb": FILES["missing"]}
    bootstrap_requests = shell.run(
        {"NODE_IPS": "5,3,4", "POD_IP": "5"}, kube_ovn_profile("v1.13.15"), Host(missing, {}, (), 0)
    )
    assert "create_cluster nb" in bootstrap_requests
    assert "create_cluster sb" in bootstrap_requests
    joined = shell.run(
        {"NODE_IPS": "5,3,4", "POD_IP": "5"}, kube_ovn_profile("v1.13.15"), Host(missing, LEADERS["led"], (), 0)
    )
    assert "join_cluster nb - - 3" in joined
    assert "join_cluster sb - - 4" in joined
