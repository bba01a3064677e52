"""Run commands in the lab's containers and on its nodes."""

import posixpath
from collections.abc import Callable, Mapping
from functools import partial

from fake_kube import api_errors
from fake_kube.objects import Object, uid
from harness.cluster import CENTRAL
from harness.cluster.kube_ovn_releases import release_of_image
from harness.emulator.clock import LabClock
from harness.emulator.nodes.backends import SimulatedNodes, create_nodes
from harness.emulator.nodes.helm import HelmRelease
from harness.emulator.nodes.image_scripts import run_sha256sum
from harness.emulator.nodes.power import NodePower
from harness.emulator.nodes.system_tools import system_programs
from harness.emulator.protocols import LabCluster
from harness.shell.coreutils import standard_programs
from harness.shell.errors import MissingProgram, Unknown, UnsupportedRequest
from harness.shell.filesystem import FileTree, Mount, ProcessFiles
from harness.shell.interpreter import Shell, ShellProgram, Streams

NODE_SHELL_NAMESPACE = "ovnswap-nodes"
"""A hidden namespace whose pods represent the nodes. The lab's ssh program runs an exec into ``[USER@]NODE``."""
REBOOT_REQUIRED_FILE = "/run/reboot-required"
"""The file with which Debian and Ubuntu request a reboot. Each node has it until it reboots."""
_BOOT_ID_FILE = "/proc/sys/kernel/random/boot_id"
_LOG_DIRECTORY = "/var/log/ovn"
_NODE_LOGS, _CENTRAL_LOGS = ("ovn-controller.log",), ("ovsdb-server-nb.log", "ovsdb-server-sb.log")


type CallSite = tuple[str, tuple[int, ...], tuple[str, ...]]
"""A script command with the line numbers and files of its call stack, innermost first."""


class NotRunning(Exception):
    """The target container or node is unavailable. The message imitates that of the kubelet or ssh."""


def _create_logs(files: FileTree, names: tuple[str, ...]) -> None:
    """Create empty log files, whose names show what has run on the node."""
    files.make_folder(_LOG_DIRECTORY)
    for path in (f"{_LOG_DIRECTORY}/{name}" for name in names):
        if not files.is_file(path):
            files.write(path, b"")


class Containers:
    """The shells and files of all nodes and containers. A container's own files are lost when it restarts.

    ``unknown`` records the requests that the lab does not support. It maps the description of each request to the
    script commands that sent it, each with the simulated time of its first call. The callback ``called`` returns the
    script command that is currently running.
    """

    def __init__(
        self,
        cluster: LabCluster,
        times: LabClock,
        called: Callable[[], CallSite] = lambda: ("", (), ()),
        *,
        power: NodePower | None = None,
    ) -> None:
        self.unknown: dict[UnsupportedRequest, dict[CallSite, float]] = {}
        self.stubs: Mapping[str, ShellProgram] = {}
        """The stubbed programs, which exist on every node and in every container."""
        self._current_call = called
        self._cluster = cluster
        self._clock = times
        self._power = power or NodePower(cluster)
        self.nodes = create_nodes(cluster)
        self._container_files: dict[tuple[str, int], FileTree] = {}
        self._boot_ids: dict[str, str] = {}
        self.helm_release = HelmRelease(cluster, times.sleep)

    def container_shell(self, pod: Object, container: str) -> Shell:
        """Return a shell in a container of ``pod``. Raise :class:`NotRunning` if the container is unavailable."""
        name, spec = pod["metadata"]["name"], pod["spec"]
        selected = next((candidate for candidate in spec["containers"] if container in ("", candidate["name"])), None)
        if selected is None:
            raise api_errors.bad_request(f"container {container} is not valid for pod {name}")
        state: Object = next(
            (s for s in pod["status"].get("containerStatuses") or [] if s["name"] == selected["name"]), {}
        )
        machine = self._cluster.machines.find_by_name(spec.get("nodeName") or "")
        if machine is None or "running" not in state.get("state", {}):
            raise NotRunning(f'unable to upgrade connection: container not found ("{selected["name"]}")')
        if not machine.powered:
            raise NotRunning(f"error dialing backend: dial tcp {machine.address}:10250: i/o timeout")
        if error := self._cluster.kube.find_kubelet_error(machine.name):
            raise NotRunning(error)
        volumes = {volume["name"]: (volume.get("hostPath") or {}).get("path") for volume in spec.get("volumes") or []}
        node = self.nodes.files(machine.name)
        _create_logs(node, _NODE_LOGS + _CENTRAL_LOGS if machine.has_run_central else _NODE_LOGS)
        mounts = [
            Mount(mount["mountPath"], node, path)
            for mount in selected.get("volumeMounts") or []
            if (path := volumes.get(mount["name"])) is not None
        ]
        if spec.get("hostPID"):  # Process 1 is then the node's init process.
            mounts.append(Mount("/proc/1/root", node, "/"))
        if (instance := (name, state.get("restartCount", 0))) not in self._container_files:
            self._container_files[instance] = self.nodes.new_files()
        variables = {
            variable["name"]: variable.get("value", "")
            for variable in selected.get("env") or []
            if "valueFrom" not in variable
        }
        variables |= {"POD_IP": pod["status"].get("podIP", ""), "POD_NAME": name}
        programs: dict[str, ShellProgram] = {}
        if selected["name"] == CENTRAL:
            release = release_of_image(selected.get("image", "")) or self._cluster.spec.versions.kube_ovn
            programs["sha256sum"] = partial(run_sha256sum, release)
        files = ProcessFiles(self._container_files[instance], mounts)
        return self._create_shell(machine.name, files, variables, programs)

    def report_inconsistent_data(self, node: str) -> None:
        """Make the servers on ``node`` report inconsistent data in their storage status. Their data does not change."""
        assert isinstance(self.nodes, SimulatedNodes), "only simulated servers can report a false status"
        self.nodes.report_inconsistent_data(node)

    def log_lines(self, pod: str) -> list[str]:
        """Return the output of an ovn-central container's start script. Other containers have no logs."""
        container = self._cluster.machines.containers.get(pod)
        return list(container.log_lines) if container is not None else []

    def log_in(self, destination: str) -> str:
        """Return the node of ssh's ``[USER@]NODE``. Raise :class:`NotRunning` if the node rejects the user.

        The default user is root, because the lab runs scripts as root.
        """
        user, _, node = destination.rpartition("@")
        machine = self._cluster.machines.find_by_name(node) or self._cluster.machines.find_by_address(node)
        if machine is not None and not self._power.can_log_in(machine.name, user or "root"):
            raise NotRunning("System is going down. Unprivileged users are not permitted to log in anymore.")
        return node

    def node_shell(self, node: str) -> Shell:
        """Return a shell on a node. Raise :class:`NotRunning` with ssh's message if the node is unknown or down."""
        machine = self._cluster.machines.find_by_name(node) or self._cluster.machines.find_by_address(node)
        if machine is None:
            self.record_unsupported(f"ssh {node}: node not found in the lab")
            raise NotRunning(f"ssh: Could not resolve hostname {node}: Name or service not known")
        if not machine.powered:
            raise NotRunning(f"ssh: connect to host {node} port 22: No route to host")
        files = ProcessFiles(self.node_files(machine.name))
        files.cwd = "/root"
        programs = {**system_programs(self._cluster, machine.name, self._power), "helm": self.helm_release.run_helm}
        return self._create_shell(machine.name, files, {}, programs)

    def node_files(self, node: str) -> FileTree:
        """Return the files of ``node``, after updating those that change when it boots."""
        files, previous = self.nodes.files(node), self._boot_ids.get(node)
        with self._cluster.guard():
            item = self._cluster.kube.store.find("Node", "", node)
        # A machine keeps running if its Node is deleted.
        reported = (item or {}).get("status", {}).get("nodeInfo", {}).get("bootID")
        boot_id = self._boot_ids[node] = reported or previous or uid("boot", node)
        if boot_id == previous:
            return files
        files.make_folder(posixpath.dirname(_BOOT_ID_FILE))
        files.write(_BOOT_ID_FILE, f"{boot_id}\n".encode())
        if previous is None:
            files.write(REBOOT_REQUIRED_FILE, b"*** System restart required ***\n")
        else:
            files.remove(REBOOT_REQUIRED_FILE)
        return files

    def _create_shell(
        self,
        node: str,
        files: ProcessFiles,
        variables: dict[str, str],
        extra_programs: Mapping[str, ShellProgram] | None = None,
    ) -> Shell:
        programs = standard_programs(self._clock.sleep, node, lambda: self._clock.stamp(self._cluster.kube.now()))
        programs |= self.nodes.programs(node, self._clock.sleep)
        return Shell({**self.stubs, **programs, **(extra_programs or {})}, files, variables, self.record_unsupported)

    def record_unsupported(self, request: UnsupportedRequest, line: int = 0) -> None:
        """Record a request that the lab does not support.

        Pass the script's current ``line`` if the request may come from a command that the change log does not record.
        """
        text, lines, files = self._current_call()
        call = (text, (line,), ()) if line and line not in lines else (text, lines, files)
        self.unknown.setdefault(request, {}).setdefault(call, self._cluster.now())

    async def run(self, shell: Shell, argv: list[str], streams: Streams) -> int | None:
        """Run a program without shell parsing. Return its exit code, or None if the program is not found."""
        if posixpath.basename(argv[0]) not in shell.programs and not shell.place:
            self.record_unsupported(MissingProgram(argv[0], tuple(argv[1:])))
            return None
        try:
            return await shell.call(argv, streams)
        except Unknown as unknown:
            self.record_unsupported(str(unknown))
            streams.err(f"{unknown}\n".encode())
            return 2
