"""No emulated program changes the lab with an unknown option, or with one that makes the real program do nothing.

The programs are discovered from the shells, so a new program fails here until it is listed in one of the tables.
"""

import shlex
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

from ci.pinned import V1_17_6
from fake_kube.objects import uid
from harness import ClusterSpec, create_cluster
from harness.cluster import CENTRAL, DATABASES, Database
from harness.emulator.change_log import ChangeLog
from harness.emulator.clock import ScriptClock
from harness.emulator.nodes.backends import prepare
from harness.emulator.nodes.containers import NODE_SHELL_NAMESPACE
from harness.emulator.operator_shell import OperatorShell, run_to_completion
from harness.runbooks.execution.result import INTERPRETED, SANDBOX
from harness.runbooks.execution.script_run import run_script
from harness.shell.errors import Unknown
from harness.shell.filesystem import as_bytes
from harness.shell.interpreter import Ended, Input, Streams
from tests.support.gate_programs import in_a_sandbox
from tests.support.lab.session import needs_kubectl

pytestmark = pytest.mark.slow

PLACES = ("operator", "node", "container")
UNKNOWN = "--no-such-option"
GNU = "--help --version"
NB_SOCKET = "-t /var/run/ovn/ovnnb_db.ctl"
SET_OPTION = shlex.quote(
    '["OVN_Northbound",{"op":"mutate","table":"NB_Global","mutations":[["external_ids","insert",["map",[["a","b"]]]]]}]'
)


class Sample(NamedTuple):
    """A command that changes the lab, with ``@`` in the place of an option.

    ``inert_options`` are options with which the real program changes nothing, according to its manual.
    """

    command: str
    inert_options: str = "--help"


CHANGING = {
    **{name: [Sample(f"{name} @ -c 'rm old'", "--help -n")] for name in ("sh", "bash", "dash")},
    **{name: [Sample(f"{name} @ rm old", GNU)] for name in ("env", "nice", "nohup")},
    **{name: [Sample(f"{name} @ rm old")] for name in ("eval", "exec", "time")},
    **{name: [Sample(f"{name} @ /tmp/work/script")] for name in ("source", ".")},
    **{name: [Sample(f"{name} @ old other", f"{GNU} -n -i")] for name in ("cp", "mv")},
    **{name: [Sample(f"{name} @", "--help -w")] for name in ("reboot", "poweroff", "halt")},
    **{
        name: [
            Sample(f"{name} @ {NB_SOCKET} cluster/kick OVN_Northbound $SERVER", GNU),
            Sample(f"{name} {NB_SOCKET} exit @"),
        ]
        for name in ("ovn-appctl", "ovs-appctl")
    },
    "builtin": [Sample("builtin @ eval rm old")],
    "command": [Sample("command @ rm old", "--help -v -V")],
    "crictl": [Sample("crictl @ stop $CONTAINER", GNU)],
    "find": [Sample("find . @ -name old -exec rm {} +", GNU)],
    "flock": [Sample("flock @ /tmp/lock rm old", GNU)],
    "gunzip": [Sample("gunzip @ packed.gz", f"{GNU} -l -c -t")],
    "helm": [Sample("helm upgrade kube-ovn kubeovn/kube-ovn --set MASTER_NODES=$ADDRESS @", "--help --dry-run")],
    "init": [Sample("init @ 6")],
    "install": [Sample("install @ old new", GNU)],
    "kubectl": [
        Sample("kubectl -n kube-system delete pod $POD --wait=false @", "--help --dry-run=client"),
        Sample("kubectl -n kube-system exec @ $POD -- rm /tmp/work/old"),
        Sample("kubectl ko nb kick $SERVER @"),
    ],
    "kubectl-ko": [
        Sample("kubectl-ko nb kick $SERVER @"),
        Sample("kubectl-ko nb backup @"),
        Sample("kubectl-ko nb restore @"),
    ],
    "ln": [Sample("ln @ old new", GNU)],
    "mkdir": [Sample("mkdir @ new", GNU)],
    "mktemp": [Sample("mktemp @ -d", f"{GNU} -u --dry-run")],
    "ovn-sbctl": [Sample("ovn-sbctl @ --no-leader-only chassis-del $CHASSIS", f"{GNU} --dry-run")],
    "ovs-vsctl": [Sample("ovs-vsctl @ set open_vswitch . external_ids:ovn-remote=tcp:a:1", f"{GNU} --dry-run")],
    "ovsdb-client": [Sample(f"ovsdb-client @ transact unix:/var/run/ovn/ovnnb_db.sock {SET_OPTION}", GNU)],
    "ovsdb-server": [Sample("ovsdb-server @ --detach --pidfile=pid --unixctl=ctl single.db", GNU)],
    "ovsdb-tool": [Sample("ovsdb-tool @ cluster-to-standalone new $DIRECTORY/ovnnb_db.db", GNU)],
    "rm": [Sample("rm @ old", f"{GNU} -i")],
    "sed": [Sample("sed @ -i s/old/new/ old", GNU)],
    "set": [Sample("set -e @; rm old", "-n")],
    "shutdown": [Sample("shutdown @ -r now", "--help -k --show")],
    "ssh": [Sample("ssh @ $NODE rm /tmp/work/old", "-G -N -V"), Sample("ssh $NODE @ rm /tmp/work/old", "-G")],
    "sudo": [Sample("sudo @ rm old", f"{GNU} -l -v")],
    "systemctl": [Sample("systemctl @ reboot", f"{GNU} --dry-run"), Sample("systemctl @ stop kubelet")],
    "talosctl": [Sample("talosctl reboot @ --wait=false -n $ADDRESS")],
    "tar": [Sample("tar @ -cf new old", GNU)],
    "tee": [Sample("echo new | tee @ old", GNU)],
    "timeout": [Sample("timeout @ 5 rm old", GNU)],
    "touch": [Sample("touch @ new", f"{GNU} -c")],
    "trap": [Sample("(trap @ 'rm old' EXIT)", "--help -l -p")],
    "truncate": [Sample("truncate @ -s 1 old", GNU)],
    "xargs": [Sample("echo old | xargs @ rm", GNU)],
}
READ_ONLY = {
    **dict.fromkeys(("cat", "head", "tail", "wc", "sort", "uniq", "paste", "base64", "md5sum", "sha256sum"), "old"),
    **dict.fromkeys(("ls", "df", "du", "basename", "dirname", "realpath", "sync", "logger"), "old"),
    **dict.fromkeys(("grep", "egrep", "fgrep"), "old old"),
    **dict.fromkeys(("chmod", "chown"), "0 old"),
    **dict.fromkeys(("clear", "date", "hostname", "pwd", "whoami", "mapfile", "readarray", "read", "shift"), ""),
    **dict.fromkeys(("type", "which"), "ls"),
    **dict.fromkeys(("seq", "sleep", "umask"), "1"),
    "awk": "1 old",
    "cd": "/tmp",
    "cut": "-c 1 old",
    "gzip": "-c old",
    "id": "-u",
    "ip": "addr show",
    "jq": ".",
    "ovn-nbctl": "--no-leader-only show",
    "printf": "text",
    "readlink": "-f old",
    "stat": "-c %u:%g old",
    "tr": "a b",
}
"""Valid arguments for each program that cannot change the lab."""
WITHOUT_OPTIONS = {":", "[", "break", "continue", "echo", "exit", "false", "return", "test", "true"}
"""Builtins that treat an unknown option as an operand."""
REAL_PARSER = {"ovnswap"}
"""Programs whose arguments are parsed by the real program's code."""


class Lab:
    """A lab with the same files in /tmp/work on the operator's machine, on a node and in a container."""

    def __init__(self, cluster) -> None:
        prepare(cluster, 30.0)
        self.cluster = cluster
        self.node = node = cluster.spec.node_names()[0]
        self.operator = OperatorShell(ChangeLog(cluster, ScriptClock(cluster)), {}, [node], "kube-system")
        pod = next(pod.name for pod in cluster.kube.pods_of(CENTRAL) if pod.node == node)
        self.shells = {
            "operator": self.operator.shell,
            "node": self.operator.shell_in(NODE_SHELL_NAMESPACE, node)[1],
            "container": self.operator.shell_in("kube-system", pod)[1],
        }
        self.variables = {
            "ADDRESS": cluster.spec.addresses()[0],
            "CHASSIS": uid("chassis", node),
            "CONTAINER": uid("container", pod).replace("-", "")[:13],
            "NODE": node,
            "POD": pod,
            "SERVER": next(
                status.server_id[:4] for _, status in cluster.view().statuses(Database.NB) if not status.is_leader
            ),
        }
        for place in PLACES:
            self.run(place, "mkdir -p /tmp/work; cd /tmp/work; echo old >old; echo other >other; echo rm old >script")
            self.run(place, "gzip -c old >packed.gz")
        for place in ("node", "container"):
            self.run(place, "ovsdb-tool cluster-to-standalone copy $DIRECTORY/ovnnb_db.db")
            self.run(place, "ovsdb-tool create-cluster single.db copy tcp:127.0.0.1:6643")

    def run(self, place: str, command: str) -> bool:
        """Run ``command``, and return whether the lab supports it."""
        shell, output = self.shells[place], bytearray()
        directory = "/etc/ovn" if place == "container" else self.cluster.spec.directory
        shell.variables |= {**self.variables, "DIRECTORY": directory}
        self.operator.containers.unknown.clear()
        try:
            run_to_completion(shell.include(command, Streams(output.extend, output.extend, Input())))
        except Unknown:
            return False
        except Ended:
            pass
        return not self.operator.containers.unknown

    def read_state(self) -> dict[str, object]:
        kube, machines = self.cluster.kube, self.cluster.machines
        servers = [machine.server(database) for machine in machines for database in DATABASES]
        chassis = bytearray()
        show = ["ovn-sbctl", "--no-leader-only", "show"]
        run_to_completion(self.shells["node"].call(show, Streams(chassis.extend, chassis.extend, Input())))
        return {
            "files": {place: dict(_read_files(shell.files, "/tmp")) for place, shell in self.shells.items()},
            "nodes": [(machine.powered, kube.is_kubelet_stopped(machine.name)) for machine in machines],
            "pods": [(name, pod.running, pod.ovn_remote) for name, pod in kube.pods.items()],
            "servers": [server and (sorted(server.disk.configuration()), server.rows()) for server in servers],
            "chassis": chassis,
        }

    def is_changed_by(self, place: str, command: str) -> bool:
        before = self.read_state()
        self.run(place, command)
        for _ in range(3):  # Check repeatedly, because the kubelet restarts a stopped container.
            if self.read_state() != before:
                return True
            self.cluster.sleep(1.0)
        return False


def _read_files(files, folder: str) -> Iterator[tuple[str, object]]:
    for path in (f"{folder}/{name}" for name in files.names(folder)):
        if files.is_folder(path):
            yield path, None
            yield from _read_files(files, path)
        else:
            yield path, as_bytes(files.read(path))


@contextmanager
def open_lab() -> Iterator[Lab]:
    with closing(create_cluster("sim", ClusterSpec(versions=V1_17_6))) as cluster:
        yield Lab(cluster)


def list_programs() -> list[tuple[str, str]]:
    with open_lab() as lab:
        return [(place, name) for place, shell in lab.shells.items() for name in sorted(shell.programs)]


@pytest.mark.essential
@pytest.mark.parametrize("place", PLACES)
def test_program_changes_nothing_when_given_unknown_or_inert_option(place: str) -> None:
    names = [name for location, name in list_programs() if location == place]
    assert {"rm", "sudo"} <= {*names}
    assert {*names} - {*CHANGING, *READ_ONLY, *WITHOUT_OPTIONS, *REAL_PARSER} == set(), "add a sample for each program"
    problems = []
    for name in names:
        for sample in CHANGING.get(name, ()):
            problems += _check_sample(place, sample)
    with open_lab() as lab:
        for name in (name for name in names if name in READ_ONLY):
            before = lab.read_state()
            if not lab.run(place, f"{name} {READ_ONLY[name]}") or lab.read_state() != before:
                problems.append(f"not a supported read-only command: {name} {READ_ONLY[name]}")
            if lab.run(place, command := f"{name} {UNKNOWN} {READ_ONLY[name]}"):
                problems.append(f"accepted: {command}")
    assert problems == []


def _check_sample(place: str, sample: Sample) -> Iterator[str]:
    """Yield a problem for each option with which ``sample`` changes the lab, and if it changes nothing without one."""
    for option in (UNKNOWN, *sample.inert_options.split(), ""):
        command = sample.command.replace("@", option)
        with open_lab() as lab:
            is_changed = lab.is_changed_by(place, command)
        if option and is_changed:
            yield f"changed the lab: {command}"
        elif not option and not is_changed:
            yield f"control changed nothing: {command}"


@pytest.mark.parametrize(
    "command",
    [
        "rm -vf --one-file-system old",
        "cp -av old new",
        "mv --force -n old new",
        "sudo -nEH -u root -- env -u A B=c nice -n 5 flock -xw 9 /tmp/lock -c 'rm old'",
        "bash --norc -euo pipefail -c 'rm old'",
        f"ovs-appctl --timeout 5 -vconsole:off {NB_SOCKET} exit",
        "ovn-sbctl --timeout 5 --no-leader-only -- --if-exists chassis-del $CHASSIS",
    ],
)
def test_command_changes_lab_when_its_options_are_harmless(command: str) -> None:
    with open_lab() as lab:
        assert lab.is_changed_by("container", command)


NODE = ClusterSpec(versions=V1_17_6).node_names()[0]
ACCEPTED_WRAPPERS = (
    f"ssh -qtt -i key -p 22 -l root -o BatchMode=yes {NODE}",
    f"ssh -nT root@{NODE} -oConnectTimeout=3 --",
    "sudo -nEH -u root",
    "sudo --user root --preserve-env=PATH -i A=b",
    "sudo -v && sudo -S -p password --",
)
DECLINED_WRAPPERS = (
    *(f"ssh {option} {NODE}" for option in ("-G", "-qN", "-f", "-V", "--help", "-o 'SessionType none'")),
    f"ssh {NODE} -G",
    *(f"sudo {option}" for option in ("-l", "-v", "-nb", "-e", "--help", "--list")),
    "sleep --help &&",
    "kubectl ko nb backup --help &&",
)


@pytest.mark.parametrize("execution_method", [INTERPRETED, pytest.param(SANDBOX, marks=[in_a_sandbox, needs_kubectl])])
def test_wrapper_runs_command_when_its_options_are_harmless(tmp_path: Path, execution_method: str) -> None:
    lines = [f"{wrapper} echo ran{number}" for number, wrapper in enumerate(ACCEPTED_WRAPPERS)]
    (tmp_path / "a.sh").write_text("\n".join([*lines, "echo 'echo piped' | sudo -s", ""]), encoding="utf-8")
    run = run_script(tmp_path / "a.sh", ClusterSpec(versions=V1_17_6), execution_method=execution_method)
    assert run.output.split() == [*(f"ran{number}" for number in range(len(lines))), "piped"]
    assert not run.refused


@pytest.mark.parametrize("wrapper", DECLINED_WRAPPERS)
def test_interpreter_declines_wrapper_with_unsupported_option(wrapper: str) -> None:
    with open_lab() as lab:
        assert not lab.run("operator", f"{wrapper} echo ran")


@in_a_sandbox
@needs_kubectl
def test_sandbox_declines_wrapper_with_unsupported_option(tmp_path: Path) -> None:
    lines = [f"{wrapper} echo executed" for wrapper in DECLINED_WRAPPERS]
    (tmp_path / "a.sh").write_text("\n".join([*lines, ":"]), encoding="utf-8")
    run = run_script(tmp_path / "a.sh", ClusterSpec(versions=V1_17_6), execution_method=SANDBOX)
    assert "executed" not in run.output
    assert {entry.line for entry in run.refused} == {*range(1, len(lines) + 1)}
