"""The start script model and the offline image's script follow each release (fake_kube/README.md)."""

import subprocess
from collections.abc import Callable
from dataclasses import dataclass, field

import pytest

from ci.kind import release_rules
from fake_kube import script_requests, start_script
from fake_kube.profile import kube_ovn_profile
from fake_kube.script_requests import FileInspection, FileKind, RaftHeaderFile
from tests.support.paths import ROOT

IMAGE = ROOT / "ci" / "kind" / "image"
MEMBER = FileInspection(FileKind.CLUSTERED, age=9, sid="5a5a")
MISSING = FileInspection(FileKind.MISSING, age=9)
GARBAGE = FileInspection(FileKind.GARBAGE, age=9)
STANDALONE = FileInspection(FileKind.STANDALONE, age=9)
JOINING = FileInspection(FileKind.CLUSTERED, joined=False, age=9, sid="5a5a")
LOST = FileInspection(FileKind.MISSING, age=9, header=RaftHeaderFile("c1c1", "5a5a"))
LOST_WHILE_JOINING = FileInspection(FileKind.MISSING, age=9, header=RaftHeaderFile("", "5a5a"))
DAMAGED = FileInspection(FileKind.CLUSTERED, healthy=False, age=9, sid="5a5a", header=LOST.header)
TLS = {"ENABLE_SSL": "true"}
COMPATIBILITY = {"OVN_VERSION_COMPATIBILITY": "22.12"}


@dataclass(frozen=True)
class Start:
    """One start of the pod at address 5, whose sb file is healthy.

    ``leader`` is the leader of both databases, or "". The local server of ``disconnected`` rejects writes.
    """

    release: str
    nb_file: FileInspection
    node_ips: str = "3,4,5"
    leader: str = "4"
    disconnected: str = ""
    env: dict[str, str] = field(default_factory=dict)

    @property
    def variables(self) -> dict[str, str]:
        return {"NODE_IPS": self.node_ips, "POD_IP": "5", **self.env}


ACTIONS = {
    script_requests.ArchiveFile: "archive_file",
    script_requests.DeleteFile: "remove_file",
    script_requests.CreateCluster: "create_cluster",
    script_requests.ConvertStandalone: "convert_standalone",
    script_requests.JoinCluster: "join_cluster",
    script_requests.Rejoin: "rejoin",
    script_requests.Serve: "serve",
}


def run_model(start: Start) -> list[str]:
    """Return the model's changes to the nb file, followed by ``serve`` if it reaches the leader checker."""
    requests = start_script.start_script(start.variables, kube_ovn_profile(start.release))
    files, actions = {"nb": start.nb_file, "sb": MEMBER}, []
    response: object = None
    while True:
        try:
            request = requests.send(response)
        except StopIteration:
            return actions
        response = ""
        if type(request) in ACTIONS:
            actions.append(ACTIONS[type(request)])
            files["nb"] = (
                MISSING if isinstance(request, (script_requests.ArchiveFile, script_requests.DeleteFile)) else MEMBER
            )
        elif isinstance(request, script_requests.InspectFile):
            response = files[request.db]
        elif isinstance(request, script_requests.QueryLeader) and request.address == start.leader:
            response = script_requests.LeaderQueryResult.LEADER
        elif isinstance(request, script_requests.StartServer) and files[request.db] is GARBAGE:
            response = "unexpected file format"
        elif isinstance(request, script_requests.WriteGlobal) and start.disconnected in request.databases:
            response = "database connection failed"


STUBS = """
file_state() { KIND=clustered JOINED=1 AGE=9 HEALTHY=1 SID=5a5a HEADER=0; [ "$1" = sb ] || eval "$NB_FILE"; }
leads() { [ "$1" = "$LEADER_IP" ]; }
fix_cluster() { false; }
start_server() { ERROR=''; file_state "$1"; [ "$KIND" != garbage ] || ERROR=failed; }
write_global() { [[ -z $DISCONNECTED || $REQUIRED_WRITES != *$DISCONNECTED* ]] || ERROR=failed; }
for name in say stop_all await_connected start_northd set_version_compatibility; do eval "$name() { ERROR=''; }"; done
for name in archive_file remove_file; do eval "$name() { echo $name; NB_FILE='KIND=missing'; }"; done
for name in create_cluster convert_standalone join_cluster rejoin serve; do
  eval "$name() { echo $name; ERROR='' NB_FILE=''; }"
done
decide
"""


def run_image(start: Start) -> list[str]:
    """Return the same list as :func:`run_model`, from the offline image's ``decisions.sh``."""
    file, header = start.nb_file, start.nb_file.header
    state = f"KIND={file.kind.value} JOINED={file.joined:d} HEALTHY={file.healthy:d}"
    state += f" HEADER=1 HEADER_CID={header.cid} HEADER_SID={header.sid}" if header else ""
    env = release_rules.variables(kube_ovn_profile(start.release)) | start.variables
    env |= {"NB_FILE": state, "LEADER_IP": start.leader, "DISCONNECTED": start.disconnected}
    command = ["bash", "-c", f'. "$0"\n{STUBS}', str(IMAGE / "decisions.sh")]
    result = subprocess.run(command, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert result.stderr == ""
    return result.stdout.split()


CASES = {
    "unreadable file stays": (Start("v1.14.24", GARBAGE), ""),
    "unreadable file stays in v1.13": (Start("v1.13.15", GARBAGE), ""),
    "unreadable file stays on first address": (Start("v1.12.35", GARBAGE, "5,3,4", ""), ""),
    "unreadable file is replaced": (Start("v1.14.25", GARBAGE), "archive_file join_cluster serve"),
    "standalone file is rejected": (Start("v1.11.3", STANDALONE, "5,3,4", ""), ""),
    "standalone file is converted": (Start("v1.11.5", STANDALONE, "5,3,4", ""), "convert_standalone serve"),
    "standalone file is not checked": (Start("v1.10.6", STANDALONE, "5,3,4", ""), "convert_standalone serve"),
    "joining file is rebuilt": (Start("v1.11.24", JOINING), "join_cluster serve"),
    "joining file stays": (Start("v1.12.0", JOINING), "serve"),
    "single member ignores header": (Start("v1.16.2", LOST, "5", ""), "create_cluster serve"),
    "single member keeps damaged file": (Start("v1.16.2", DAMAGED, "5", ""), "serve"),
    "header needs cluster ID": (Start("v1.16.2", LOST_WHILE_JOINING), ""),
    "first address exits without nb leader": (Start("v1.16.2", MEMBER, "5,3,4", "", "nb"), ""),
    "first address exits without sb leader": (Start("v1.16.2", MEMBER, "5,3,4", "", "sb"), ""),
    "sb is not written with TLS": (Start("v1.16.2", MEMBER, "5,3,4", "", "sb", TLS), "serve"),
    "sb is not written in v1.11": (Start("v1.11.24", MEMBER, "5,3,4", "", "sb"), "serve"),
    "sb is written with TLS in v1.10": (Start("v1.10.8", MEMBER, "5,3,4", "", "sb", TLS), ""),
    "other address serves without leader": (Start("v1.16.2", MEMBER, "3,4,5", "", "nb"), "serve"),
    "missing keys hide leader": (Start("v1.12.19", MISSING, "5,3,4", env=TLS), "create_cluster serve"),
    "keys are passed before v1.12.5": (Start("v1.12.4", MISSING, "5,3,4", env=TLS), "join_cluster serve"),
    "keys are passed since v1.12.20": (Start("v1.12.20", MISSING, "5,3,4", env=TLS), "join_cluster serve"),
    "empty ENABLE_SSL is off": (Start("v1.12.19", MISSING, "5,3,4", env={"ENABLE_SSL": ""}), "join_cluster serve"),
    "missing keys fail compatibility write": (Start("v1.12.5", MEMBER, env=TLS | COMPATIBILITY), ""),
}


@pytest.mark.parametrize("run", [run_model, run_image])
@pytest.mark.parametrize(("start", "expected"), CASES.values(), ids=CASES)
def test_start_script_matches_release(run: Callable[[Start], list[str]], start: Start, expected: str) -> None:
    assert run(start) == expected.split()
