"""A place in which a script that nobody has read can be run: it sees the lab, and nothing else.

bubblewrap gives it namespaces of its own: its processes, its users, its network, in which only the lab answers, and a
file system of the programs that are installed here, read-only, with everything else in memory. Nothing of the user's
home, environment or network is there. Where that can't be had, nothing is run.
"""

from __future__ import annotations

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

from harness.addons.lab.operator_shell import MADE
from harness.addons.lab.state_dirs import KUBECONFIG, MODULE, PLUGIN, install, launcher, own, python
from harness.errors import BadInput

API, CLOCK = 6443, 6444
"""Ports in the sandbox's own network."""

ENDS_WITHIN = 10.0
"""Seconds that the killed processes of a sandbox get to end."""

MEMORY = 256 * 1024**2
"""Bytes that may be written to each of its directories."""

SHOWN = (
    *("/etc/alternatives", "/etc/group", "/etc/ld.so.cache", "/etc/ld.so.conf", "/etc/ld.so.conf.d", "/etc/localtime"),
    *("/etc/nsswitch.conf", "/etc/passwd", "/etc/ssl/certs", "/etc/ssl/openssl.cnf"),
)
"""What programs need of /etc; the rest of it may hold secrets."""

OUTSIDE = (
    *("aws", "az", "crictl", "ctr", "curl", "docker", "etcdctl", "gcloud", "govc", "halt", "ipmitool", "iptables"),
    *("kubeadm", "nerdctl", "nft", "openstack", "pdsh", "podman", "poweroff", "pssh", "reboot", "scp", "service"),
    *("shutdown", "systemctl", "talosctl", "terraform", "virsh"),
)
"""Programs that act on machines which a lab does not have. Whether they are installed or not, the lab refuses them."""

RUN_ANOTHER = ("env", "flock", "nice", "nohup", "setsid", "stdbuf", "timeout", "xargs")
"""Programs that start the program which their arguments name."""

INSTALL = "apt-get install bubblewrap"
ANSIBLE = {
    "ANSIBLE_CALLBACK_PLUGINS": "/lab/inside/ansible",
    "ANSIBLE_FORKS": "1",
    "ANSIBLE_INVENTORY": "/lab/inventory",
    "ANSIBLE_PIPELINING": "1",
}
"""Settings: one node after the other, each by the program ssh."""


def unavailable() -> str:
    """Why nothing can be run here; "" if it can."""
    if sys.platform != "linux":
        return "it needs Linux"
    if shutil.which("bwrap") is None:
        return f"bubblewrap is not installed: {INSTALL}"
    tried = subprocess.run([*_walls(), "true"], capture_output=True, text=True, env={}, check=False)
    return "" if tried.returncode == 0 else f"bubblewrap can't make one: {tried.stderr.strip()[:200]}"


def require() -> None:
    """Raises :class:`BadInput` where there is no sandbox."""
    why = unavailable()
    if why:
        raise BadInput("there is no sandbox here, and nothing is run without one", why=why, todo=INSTALL)


def _walls() -> list[str]:
    """bubblewrap, and what is the same for every script."""
    found = [shutil.which("bwrap") or "bwrap", "--unshare-all", "--uid", "0", "--gid", "0", "--cap-drop", "ALL"]
    found += ["--die-with-parent", "--new-session", "--hostname", "lab", "--clearenv"]
    found += ["--ro-bind", "/usr", "/usr"]
    for name in ("bin", "lib", "lib32", "lib64", "sbin"):
        if Path("/", name).is_symlink():
            found += ["--symlink", f"usr/{name}", f"/{name}"]
        elif Path("/", name).is_dir():
            found += ["--ro-bind", f"/{name}", f"/{name}"]
    for path in SHOWN:
        found += ["--ro-bind-try", path, path]
    for path in ("/root", "/tmp", "/var", "/run", "/script"):
        found += ["--size", str(MEMORY), "--tmpfs", path]
    return [*found, "--proc", "/proc", "--dev", "/dev", *(word for path in MADE for word in ("--dir", path))]


@dataclass(frozen=True, slots=True)
class Sandbox:
    """A script that is about to run. ``sockets`` are where the lab is to answer: API and clock."""

    process: subprocess.Popen[bytes]
    sockets: tuple[socket.socket, ...]
    channel: socket.socket
    kubectls: set[str] = field(default_factory=set)
    """The ids of the kubectl processes that ran at the last look: they have a clock of their own."""

    def begin(self) -> None:
        """Let it run."""
        self.channel.sendall(b"!")

    def kill(self) -> None:
        """End it now. A killed bubblewrap would take its processes along only a moment later, in which a program may
        get its answer and go on. So its child is killed: the first process of the namespace, which ends after all
        others (pid_namespaces(7)), and bubblewrap after that."""
        if self.process.poll() is None:
            with suppress(OSError, subprocess.TimeoutExpired):
                for child in _read(f"/proc/{self.process.pid}/task/{self.process.pid}/children").split():
                    os.kill(int(child), signal.SIGKILL)
                    self.process.wait(ENDS_WITHIN)
        self.process.kill()
        self.process.wait()


def rest(boxes: Sequence[Sandbox]) -> int | None:
    """How often any thread in these sandboxes has run, if all wait for something now; None if one does not. Who finds
    the same number again knows that none has run meanwhile."""
    turns = 0
    for box in boxes:
        if box.process.poll() is not None:
            return None
        processes = [str(box.process.pid)]
        box.kubectls.clear()
        for process in processes:  # grows
            try:
                for thread in os.listdir(f"/proc/{process}/task"):
                    place = f"/proc/{process}/task/{thread}"
                    name, _, state = _read(f"{place}/stat").rpartition(")")
                    if "(kubectl" in name:
                        box.kubectls.add(process)
                    if state.split()[0] not in "SITZX":
                        return None
                    turns += int(_read(f"{place}/schedstat").split()[2])
                    processes += _read(f"{place}/children").split()
            except OSError:  # it has just ended
                return None
    return turns if boxes else None


@contextmanager
def opened(folder: Path, command: Sequence[str], shown: Sequence[str], output: int) -> Iterator[Sandbox]:
    """``command`` in a sandbox, which ends with the ``with`` block. ``folder`` is the lab's, with a kubeconfig for
    port :data:`API` and Ansible's inventory; ``shown`` are bubblewrap's options for what else is there; ``output`` is
    where it prints."""
    ours, theirs = socket.socketpair()
    with ours, theirs:
        inside = _prepared(folder)
        enter = [python(), "-IS", "/lab/inside/enter.py", str(theirs.fileno()), f"{API},{CLOCK}"]
        words = [*_walls(), *inside, *shown, "--", *enter, *command]
        process = subprocess.Popen(
            words, env={}, pass_fds=[theirs.fileno()], stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
        theirs.close()
        try:
            said, numbers, _, _ = socket.recv_fds(ours, 16, 2)
            if not said:
                raise BadInput("the sandbox did not start", why="see what it printed", todo=INSTALL)
            yield Sandbox(process, tuple(socket.socket(fileno=number) for number in numbers), ours)
        finally:
            process.kill()  # with it go all processes of its namespace
            process.wait()


def _prepared(folder: Path) -> list[str]:
    """Options that show the lab's own files, and the Python that runs here with the package kubernetes."""
    place, programs = folder / "inside", folder / "programs"
    for path in (place, programs, place / "ansible"):
        path.mkdir(exist_ok=True)
    for name in ("enter.py", MODULE, "sitecustomize.py", "lines.sh"):
        (place / name).write_text(own(name), encoding="utf-8")
    (place / "shell.mk").write_text("SHELL = /bin/bash\n", encoding="utf-8")  # make then starts no program by itself
    (place / "ansible" / "ansible_lines.py").write_text(own("ansible_lines.py"), encoding="utf-8")
    texts = {f"long_{name}": launcher(name, "/lab/inside") for name in ("sleep", "ssh")}
    texts["limited_kubectl"] = launcher("limited_kubectl", "/lab/inside")
    shown: list[str] = []
    if ansible := shutil.which("ansible-playbook"):
        ansible = os.path.realpath(ansible)
        shown = environment(Path(ansible))
        settings = [f"{name}={value}" for name, value in ANSIBLE.items()] + ["PYTHONPATH=/lab/inside"] * bool(shown)
        texts["ansible-playbook"] = f'#!/bin/sh\n{" ".join(settings)} exec {shlex.quote(ansible)} "$@"\n'
    plugin = shutil.which(PLUGIN)
    texts |= {
        name: own(name) for name in ("date", "helm", "kubectl", "sleep", "ssh", "sudo", *(() if plugin else (PLUGIN,)))
    }
    texts |= dict.fromkeys(("cp", "ls", "mv", "ovsdb-tool", "rm"), own("typed_here"))
    texts |= dict.fromkeys(("lacking", *OUTSIDE), own("lacking"))
    texts |= dict.fromkeys(filter(shutil.which, RUN_ANOTHER), own("runs_another"))
    texts["sh"] = '#!/bin/bash\nexec /bin/bash "$@"\n'  # only bash tells its lines, and what it does not find
    install(texts, programs)
    kubectl = os.path.realpath(shutil.which("kubectl") or "/usr/bin/kubectl")
    paths = (
        f"/lab/programs:/lab/plugins:{sys.base_prefix}/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
    )
    variables = {
        "BASH_ENV": "/lab/inside/lines.sh",
        "HOME": "/root",
        "KUBECONFIG": "/lab/kubeconfig",
        "KUBECTL_REMOTE_COMMAND_WEBSOCKETS": "true",
        "LANG": "C.UTF-8",
        "MAKEFILES": "/lab/inside/shell.mk",
        "OVNSWAP_LAB_CLOCK": str(CLOCK),
        "OVNSWAP_LAB_KUBECTL": kubectl,
        "PATH": paths,
        "PYTHONPATH": "/lab/inside:/lab/packages",
    }
    found = ["--ro-bind", str(place), "/lab/inside", "--ro-bind", str(programs), "/lab/programs"]
    for name in (KUBECONFIG, "inventory"):
        found += ["--ro-bind", str(folder / name), f"/lab/{name}"]
    for usual in ("/root/.kube/config", "/etc/kubernetes/admin.conf"):
        found += ["--ro-bind", str(folder / KUBECONFIG), usual]
    for needed in dict.fromkeys((sys.base_prefix, kubectl, *shown)):
        if not needed.startswith("/usr/"):
            found += ["--ro-bind", needed, needed]
    if Path(shell := os.path.realpath("/bin/sh")).name == "dash":
        found += ["--ro-bind", str(programs / "sh"), shell]
    if plugin:
        found += ["--ro-bind", os.path.realpath(plugin), "/lab/plugins/kubectl-ko"]
    package = importlib.util.find_spec("kubernetes")
    if package is not None and package.origin is not None:
        found += ["--ro-bind", str(Path(package.origin).parents[1]), "/lab/packages"]
    return found + [word for name, value in variables.items() for word in ("--setenv", name, value)]


def environment(program: Path) -> list[str]:
    """The directories that ``program`` needs if it is in a virtual environment: that one, and Python's."""
    settings = program.parent.parent / "pyvenv.cfg"
    home = re.search(r"^home\s*=\s*(.+)$", settings.read_text(), re.MULTILINE) if settings.is_file() else None
    return [str(settings.parent), str(Path(home[1]).parent)] if home else []


def _read(path: str) -> str:
    """A file of proc(5): this is asked hundreds of times a second."""
    file = os.open(path, os.O_RDONLY)
    try:
        return os.read(file, 4096).decode(errors="replace")
    finally:
        os.close(file)
