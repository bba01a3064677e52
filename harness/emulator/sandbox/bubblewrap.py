"""Run an untrusted script in a sandbox that can reach only the lab.

bubblewrap gives the script its own process, user, network and mount namespaces. Only the lab is reachable on that
network. The host's installed programs are mounted read-only, and all writable directories are in memory. The user's
home directory, environment and network are not accessible. If no sandbox can be created, the script does not run.
"""

import importlib.util
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from harness.emulator.operator_shell import STANDARD_DIRECTORIES
from harness.emulator.running_labs import (
    KUBECONFIG,
    KUBECTL_PLUGIN,
    PROGRAMS_MODULE,
    base_python_path,
    build_launcher_script,
    install_programs,
    read_bundled_file,
)
from harness.emulator.sandbox.program_paths import locate_real_kubectl, mount_program_paths
from harness.errors import BadInput

API_PORT, CLOCK_PORT = 6443, 6444
"""The ports of the API server and the clock in the sandbox's network namespace."""

EXIT_TIMEOUT = 10.0
"""The timeout for the sandbox's processes to exit after they are killed, in seconds."""

TMPFS_SIZE = 256 * 1024**2
"""The size limit of each tmpfs directory, in bytes."""

VISIBLE_PATHS = (
    *("/etc/alternatives", "/etc/group", "/etc/ld.so.cache", "/etc/ld.so.conf", "/etc/ld.so.conf.d", "/etc/localtime"),
    *("/etc/nsswitch.conf", "/etc/passwd", "/etc/ssl/certs", "/etc/ssl/openssl.cnf"),
)
"""The paths in /etc that programs need. The rest of /etc is hidden because it may contain secrets."""

EXTERNAL_PROGRAMS = (
    *("aws", "az", "crictl", "ctr", "curl", "docker", "etcdctl", "gcloud", "govc", "halt", "ipmitool", "iptables"),
    *("kubeadm", "nerdctl", "nft", "openstack", "pdsh", "podman", "poweroff", "pssh", "reboot", "scp", "service"),
    *("init", "shutdown", "systemctl", "talosctl", "terraform", "virsh"),
)
"""Programs that act on infrastructure that the lab does not model. The lab rejects them even if they are installed."""

WRAPPER_PROGRAMS = ("env", "flock", "nice", "nohup", "setsid", "stdbuf", "timeout", "xargs")
"""Wrapper programs that run the command given in their arguments."""

INSTALL_COMMAND = "apt-get install bubblewrap"
ANSIBLE_ENVIRONMENT = {
    "ANSIBLE_CALLBACK_PLUGINS": "/lab/inside/ansible",
    "ANSIBLE_FORKS": "${ANSIBLE_FORKS:-1}",
    "ANSIBLE_INVENTORY": "/lab/inventory",
    "ANSIBLE_PIPELINING": "1",
    "ANSIBLE_TRANSFORM_INVALID_GROUP_CHARS": "ignore",
}
"""Ansible settings that run tasks through the ssh program, by default on one node at a time so that runs repeat."""


def unavailable_reason() -> str:
    """Return the reason why no sandbox can be created on this machine, or "" if one can."""
    if sys.platform != "linux":
        return "the sandbox requires Linux"
    if shutil.which("bwrap") is None:
        return f"bubblewrap is not installed: {INSTALL_COMMAND}"
    process = subprocess.run([*_base_command(), "true"], capture_output=True, text=True, env={}, check=False)
    return "" if process.returncode == 0 else f"bubblewrap failed to create a sandbox: {process.stderr.strip()[:200]}"


def require_sandbox() -> None:
    """Raise :class:`BadInput` if no sandbox can be created."""
    why = unavailable_reason()
    if why:
        raise BadInput("a sandbox is required to run programs, but none is available", why=why, todo=INSTALL_COMMAND)


def _base_command() -> list[str]:
    """Return the bubblewrap command with the options that all sandboxes share."""
    argv = [shutil.which("bwrap") or "bwrap", "--unshare-all", "--uid", "0", "--gid", "0", "--cap-drop", "ALL"]
    argv += ["--die-with-parent", "--new-session", "--hostname", "lab", "--clearenv"]
    # bubblewrap's own root directory is a tmpfs without a size limit, so a program could fill the memory.
    argv += ["--size", str(TMPFS_SIZE), "--tmpfs", "/", "--ro-bind", "/usr", "/usr"]
    for name in ("bin", "lib", "lib32", "lib64", "sbin"):
        if Path("/", name).is_symlink():
            argv += ["--symlink", f"usr/{name}", f"/{name}"]
        elif Path("/", name).is_dir():
            argv += ["--ro-bind", f"/{name}", f"/{name}"]
    for path in VISIBLE_PATHS:
        argv += ["--ro-bind-try", path, path]
    for path in ("/root", "/tmp", "/var", "/run", "/script"):
        argv += ["--size", str(TMPFS_SIZE), "--tmpfs", path]
    return [
        *argv,
        "--proc",
        "/proc",
        *("--dev", "/dev", "--size", str(TMPFS_SIZE), "--tmpfs", "/dev/shm", "--remount-ro", "/dev"),
        *(word for path in STANDARD_DIRECTORIES for word in ("--dir", path)),
    ]


@dataclass(frozen=True, slots=True)
class Sandbox:
    """A sandbox whose script is ready to start. The lab must serve the API and the clock on ``sockets``."""

    process: subprocess.Popen[bytes]
    sockets: tuple[socket.socket, ...]
    channel: socket.socket
    kubectl_pids: set[str] = field(default_factory=set)
    """The IDs of the kubectl processes found by the last poll. kubectl does not use the cluster's clock."""

    def start_script(self) -> None:
        """Start the script."""
        self.channel.sendall(b"!")

    def kill(self) -> None:
        """Kill all processes in the sandbox immediately.

        Killing bubblewrap first would leave a short window in which a program could receive a response and continue.
        Instead, kill its child, which is the init process of the PID namespace and exits after all others
        (pid_namespaces(7)). Then kill bubblewrap.
        """
        if self.process.poll() is None:
            with suppress(OSError, subprocess.TimeoutExpired):
                for child in _read(f"/proc/{self.process.pid}/task/{self.process.pid}/children").split():
                    os.kill(int(child), signal.SIGKILL)
                    self.process.wait(EXIT_TIMEOUT)
        self.process.kill()
        self.process.wait()


def idle_schedule_count(sandboxes: Sequence[Sandbox]) -> int | None:
    """Return how often the kernel has scheduled the sandboxes' threads in total, or None if any thread is running.

    If two calls return the same number, no thread ran between them.
    """
    schedule_count = 0
    for sandbox in sandboxes:
        if sandbox.process.poll() is not None:
            return None
        processes = [str(sandbox.process.pid)]
        sandbox.kubectl_pids.clear()
        for process in processes:  # Walk the process tree: child processes are appended to the list during the loop.
            try:
                for thread in os.listdir(f"/proc/{process}/task"):
                    task_path = f"/proc/{process}/task/{thread}"
                    name, _, state = _read(f"{task_path}/stat").rpartition(")")
                    if "(kubectl" in name:
                        sandbox.kubectl_pids.add(process)
                    if state.split()[0] not in "SITZX":
                        return None
                    schedule_count += int(_read(f"{task_path}/schedstat").split()[2])
                    processes += _read(f"{task_path}/children").split()
            except OSError:  # The process has just exited.
                return None
    return schedule_count if sandboxes else None


@contextmanager
def open_sandbox(folder: Path, command: Sequence[str], visible_paths: Sequence[str], output: int) -> Iterator[Sandbox]:
    """Create a sandbox for ``command``, and kill it at the end of the ``with`` block.

    Args:
        folder: The lab's directory, with a kubeconfig for port :data:`API_PORT` and an Ansible inventory.
        visible_paths: Additional bubblewrap options, such as mounts.
        output: The file descriptor for stdout and stderr.
    """
    parent_end, child_end = socket.socketpair()
    with parent_end, child_end:
        inside = _prepare_mounts(folder)
        enter = [base_python_path(), "-IS", "/lab/inside/enter.py", str(child_end.fileno()), f"{API_PORT},{CLOCK_PORT}"]
        argv = [*_base_command(), *inside, *visible_paths, "--", *enter, *command]
        process = subprocess.Popen(
            argv,
            env={},
            pass_fds=[child_end.fileno()],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            # A signal to our process group must not end the script, because that run would count as a failure.
            start_new_session=True,
        )
        child_end.close()
        try:
            message, descriptors, _, _ = socket.recv_fds(parent_end, 16, 2)
            if not message:
                raise BadInput("the sandbox failed to start", why="see its output for the cause", todo=INSTALL_COMMAND)
            yield Sandbox(process, tuple(socket.socket(fileno=number) for number in descriptors), parent_end)
        finally:
            process.kill()  # This also kills all processes in its namespace.
            process.wait()


def _prepare_mounts(folder: Path) -> list[str]:
    """Write the lab's helper files, and return options that mount them, Python and the kubernetes package."""
    helpers, programs = folder / "inside", folder / "programs"
    for path in (helpers, programs, helpers / "ansible"):
        path.mkdir(exist_ok=True)
    for name in ("enter.py", PROGRAMS_MODULE, "sitecustomize.py", "lines.sh"):
        (helpers / name).write_text(read_bundled_file(name), encoding="utf-8")
    # Force make to run every command through the shell.
    (helpers / "shell.mk").write_text("SHELL = /bin/bash\n", encoding="utf-8")
    (helpers / "ansible" / "ansible_lines.py").write_text(read_bundled_file("ansible_lines.py"), encoding="utf-8")
    texts = {f"long_{name}": build_launcher_script(name, "/lab/inside") for name in ("sleep", "ssh")}
    texts["limited_kubectl"] = build_launcher_script("limited_kubectl", "/lab/inside")
    venv_paths: list[str] = []
    if ansible := shutil.which("ansible-playbook"):
        ansible = os.path.realpath(ansible)
        venv_paths = virtualenv_paths(Path(ansible))
        settings = [f"{name}={value}" for name, value in ANSIBLE_ENVIRONMENT.items()] + [
            "PYTHONPATH=/lab/inside"
        ] * bool(venv_paths)
        texts["ansible-playbook"] = f'#!/bin/sh\n{" ".join(settings)} exec {shlex.quote(ansible)} "$@"\n'
    plugin = shutil.which(KUBECTL_PLUGIN)
    texts |= {
        name: read_bundled_file(name)
        for name in ("date", "helm", "kubectl", "sleep", "ssh", "sudo", *(() if plugin else (KUBECTL_PLUGIN,)))
    }
    texts |= dict.fromkeys(("cp", "install", "ls", "mv", "ovsdb-tool", "rm"), read_bundled_file("typed_here"))
    texts |= dict.fromkeys(("lacking", *EXTERNAL_PROGRAMS), read_bundled_file("lacking"))
    texts["talosctl"] = read_bundled_file("talosctl")  # It rejects everything except a reboot.
    texts |= dict.fromkeys(filter(shutil.which, WRAPPER_PROGRAMS), read_bundled_file("runs_another"))
    texts["ovnswap"] = '#!/bin/bash\nexec kubectl ovnswap "$@"\n'
    texts["sh"] = '#!/bin/bash\nexec /bin/bash "$@"\n'  # Only bash reports line numbers and missing commands.
    install_programs(texts, programs)
    kubectl = os.path.realpath(shutil.which("kubectl") or "/usr/bin/kubectl")
    paths = (
        f"/lab/programs:/lab/plugins:{sys.base_prefix}/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
    )
    variables = {
        "BASH_ENV": "/lab/inside/lines.sh",
        "HOME": "/root",
        "KUBECONFIG": "/lab/kubeconfig",
        "KUBECTL_REMOTE_COMMAND_WEBSOCKETS": "false",  # See harness.emulator.workspace.build_environment.
        "LANG": "C.UTF-8",
        "MAKEFILES": "/lab/inside/shell.mk",
        "OVNSWAP_LAB_CLOCK": str(CLOCK_PORT),
        "OVNSWAP_LAB_KUBECTL": locate_real_kubectl(kubectl),
        "PATH": paths,
        "PYTHONPATH": "/lab/inside:/lab/packages",
    }
    options = ["--ro-bind", str(helpers), "/lab/inside", "--ro-bind", str(programs), "/lab/programs"]
    for name in (KUBECONFIG, "inventory"):
        options += ["--ro-bind", str(folder / name), f"/lab/{name}"]
    for default_path in ("/root/.kube/config", "/etc/kubernetes/admin.conf"):
        options += ["--ro-bind", str(folder / KUBECONFIG), default_path]
    options += mount_program_paths(programs, ("helm", "kubectl", "ovnswap", "ssh", *EXTERNAL_PROGRAMS))
    for needed in dict.fromkeys((sys.base_prefix, kubectl, *venv_paths)):
        target = locate_real_kubectl(kubectl) if needed == kubectl else needed
        if not Path(target).is_relative_to("/usr"):
            options += ["--ro-bind", needed, target]
    if Path(shell := os.path.realpath("/bin/sh")).name == "dash":
        options += ["--ro-bind", str(programs / "sh"), shell]
    if plugin:
        options += ["--ro-bind", os.path.realpath(plugin), "/lab/plugins/kubectl-ko"]
    package = importlib.util.find_spec("kubernetes")
    if package is not None and package.origin is not None:
        options += ["--ro-bind", str(Path(package.origin).parents[1]), "/lab/packages"]
    return options + [word for name, value in variables.items() for word in ("--setenv", name, value)]


def virtualenv_paths(program: Path) -> list[str]:
    """Return the virtual environment of ``program`` and its base Python directory, or [] if it has none."""
    settings = program.parent.parent / "pyvenv.cfg"
    home = re.search(r"^home\s*=\s*(.+)$", settings.read_text(), re.MULTILINE) if settings.is_file() else None
    return [str(settings.parent), str(Path(home[1]).parent)] if home else []


def _read(path: str) -> str:
    """Read a proc(5) file with low-level I/O, because this runs hundreds of times per second."""
    file = os.open(path, os.O_RDONLY)
    try:
        return os.read(file, 4096).decode(errors="replace")
    finally:
        os.close(file)
