"""Create and delete the kind cluster for a pytest session or for ``ovnswap rehearse``."""

import os
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from filelock import FileLock, Timeout

from harness.cluster.faults import FaultKind
from harness.errors import BadInput, OvnswapError
from harness.executors.kind import host, kind_release, lab_script, requirements
from harness.executors.kind.kind_release import check_kind_version

CONTROL_PLANES_VARIABLE = "LAB_CONTROL_PLANES"

REDUNDANT_CONTROL_PLANES = 3
"""The number of control planes with which etcd keeps its quorum when a node fails."""

NODE_STOPPING_FAULTS = frozenset({FaultKind.NODE_DOWN, FaultKind.PAUSE})
"""The faults that stop every process of a kind node, including its API server and etcd."""

type Reporter = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class ClusterSettings:
    """The settings of :func:`provide`.

    Attributes:
        keep: Whether to keep a newly created cluster. A cluster that already existed is always kept.
        chart_version: The Kube-OVN release whose chart will be installed, or "" for the offline image.
        show_output: Creates the context in which kind prints its own progress.
        protect_cleanup: Creates the context in which the cluster is deleted.
    """

    keep: bool = False
    chart_version: str = ""
    kubeconfig: str | None = None
    kubectl: str | None = None
    show_output: Callable[[], AbstractContextManager[None]] = nullcontext
    protect_cleanup: Callable[[], AbstractContextManager[None]] = nullcontext


@contextmanager
def set_variables(variables: Mapping[str, str]) -> Iterator[None]:
    """Set environment variables for ``ci/lab.sh`` within this block."""
    previous = {name: os.environ.get(name) for name in variables}
    os.environ.update(variables)
    try:
        yield
    finally:
        for name, value in previous.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value


def choose_control_planes(report: Reporter) -> int:
    """Return the number of control planes of the existing cluster, or else the number to create.

    Raises :class:`BadInput` if LAB_CONTROL_PLANES is invalid, or if the inotify limits are too low for any cluster.
    """
    requested = os.environ.get(CONTROL_PLANES_VARIABLE, "")
    if requested and not (requested.isdecimal() and int(requested) >= 1):
        raise BadInput(f"invalid {CONTROL_PLANES_VARIABLE} {requested}", todo="use 1 or 3")
    if existing := _count_existing_control_planes():
        return existing
    count = int(requested or REDUNDANT_CONTROL_PLANES)
    if host.are_checks_skipped():
        return count
    limits = host.read_inotify_limits()
    if limits is None:
        report(f"warning: cannot read the inotify limits; if a node fails to start, run: {host.RAISE_LIMITS_COMMAND}")
        return count
    if not limits.allows_one_control_plane:
        raise BadInput("the inotify limits are too low for kind", why=str(limits), todo=host.RAISE_LIMITS_COMMAND)
    if count == 1 or limits.allows_three_control_planes:
        return count
    problem = f"the inotify limits ({limits}) are too low for {count} control planes"
    if requested:
        report(f"warning: {problem}; if a node fails to start, run: {host.RAISE_LIMITS_COMMAND}")
        return count
    report(f"using one control plane, because {problem}; to raise them, run: {host.RAISE_LIMITS_COMMAND}")
    return 1


def _count_existing_control_planes() -> int:
    kind = _find_kind()
    name = lab_script.cluster_name()
    if kind is None or name not in _query_kind(kind, "clusters"):
        return 0
    return sum(node.startswith(f"{name}-control-plane") for node in _query_kind(kind, "nodes", "--name", name))


def _find_kind() -> Path | None:
    """Return the kind binary that ``ci/lab.sh`` uses, or None if there is none yet."""
    if installed := shutil.which(requirements.kind_binary()):
        return Path(installed)
    link = lab_script.lab_directory() / "kind"
    return link.resolve() if link.exists() and not os.environ.get("LAB_KIND") else None


def _download_kind_if_missing(report: Reporter) -> None:
    if shutil.which(requirements.kind_binary()):
        return
    if chosen := os.environ.get("LAB_KIND"):
        raise BadInput(f"{chosen} not found", todo="correct --kind-bin or LAB_KIND, or unset it to download kind")
    if lab_script.run("kubernetes").strip():
        return  # Images that are built from packages only work with Debian's kind, which ci/lab.sh installs.
    binary = kind_release.ensure_pinned_kind(report)
    link = lab_script.lab_directory() / "kind"  # With this link, `ci/lab.sh down` also finds the binary.
    link.parent.mkdir(parents=True, exist_ok=True)
    link.unlink(missing_ok=True)
    link.symlink_to(binary)


def _query_kind(kind: Path, *arguments: str) -> list[str]:
    """Return the lines that ``kind get`` prints."""
    todo = "check that kind and Docker work"
    try:
        process = subprocess.run([kind, "get", *arguments], capture_output=True, text=True, check=False)
    except OSError as error:
        raise BadInput(f"failed to run {kind}", why=error.strerror or "", todo=todo) from None
    if process.returncode != 0:
        raise BadInput(f"{kind} get {arguments[0]} failed", why=process.stderr.strip(), todo=todo)
    return process.stdout.splitlines()


@contextmanager
def provide(settings: ClusterSettings, control_planes: int, report: Reporter) -> Iterator[Any]:
    """Create the cluster with pytest-kind, and yield its ``KindCluster``. Delete it unless it is to be kept.

    LAB_INSTALL must already name the installation. Raises :class:`OvnswapError` if the cluster cannot be created.
    """
    from harness.executors.kind import executor  # Imported lazily because it needs the optional packages.

    name, directory = lab_script.cluster_name(), lab_script.lab_directory()
    with ExitStack() as stack:
        stack.enter_context(_lock_cluster(name, report))
        stack.enter_context(lab_script.report_progress(report))
        if control_planes < REDUNDANT_CONTROL_PLANES:  # Otherwise, keep the script's default, which depends on IPv6.
            stack.enter_context(set_variables({CONTROL_PLANES_VARIABLE: str(control_planes)}))
        _download_kind_if_missing(report)
        image = lab_script.run("prepare").strip() or None
        kind = _find_kind()
        if kind is None:  # Fail here, because pytest-kind would otherwise download an old, unverified binary.
            raise BadInput("kind not found", todo=f"add it to PATH, or {kind_release.INSTALL_ADVICE}")
        kubeconfig = Path(settings.kubeconfig or directory / "kubeconfig").absolute()
        kubectl = Path(settings.kubectl or shutil.which("kubectl") or directory / "kubectl")
        cluster = executor.make_kind_cluster(kubeconfig, image, kind, kubectl)
        existed = name in _query_kind(kind, "clusters")
        if settings.chart_version and image is None and not existed and not host.are_checks_skipped():
            check_kind_version(kind, settings.chart_version, report)
        try:
            report(f"reusing cluster {name}" if existed else f"creating cluster {name}")
            with settings.show_output():
                _create(cluster, directory / "kind.yaml")
            if not existed and not host.are_checks_skipped():
                host.check_node_is_reachable(f"{name}-control-plane", requirements.DOCKER_TIMEOUT)
            yield cluster
        finally:
            program = "kind" if shutil.which("kind") else str(kind)
            delete_command = shlex.join([program, "delete", "cluster", "--name", name])
            if existed or settings.keep:
                report(f"keeping cluster {name}; to delete it, run: {delete_command}")
            else:
                with settings.protect_cleanup():
                    report(f"deleting cluster {name}")
                    _delete(cluster, delete_command)
                    _remove_files(directory)


@contextmanager
def _lock_cluster(name: str, report: Reporter) -> Iterator[None]:
    """Lock by cluster name, because runs in other projects would reset the same cluster."""
    lock = FileLock(Path(tempfile.gettempdir(), f"{name}.tests.lock"))
    with suppress(Timeout):
        lock.acquire(timeout=0)
    if not lock.is_locked:
        report(f"waiting for another run that is using cluster {name}")
        lock.acquire()
    try:
        yield
    finally:
        lock.release()


def _create(cluster: Any, config_file: Path) -> None:
    try:
        cluster.create(config_file=config_file)
    except subprocess.CalledProcessError:
        todo = "see kind's output above, and https://kind.sigs.k8s.io/docs/user/known-issues/"
        raise OvnswapError("kind failed to create the cluster", todo=todo) from None


def _delete(cluster: Any, delete_command: str) -> None:
    try:
        cluster.delete()
    except subprocess.CalledProcessError:
        raise OvnswapError("kind failed to delete the cluster", todo=delete_command) from None


def _remove_files(directory: Path) -> None:
    """Empty the lab's own ``directory``, except for the log, to which error messages refer."""
    for name in ("kubeconfig", "kubectl"):  # ci/lab.sh links to these files from LAB_DIR.
        link = directory.parent / name
        if link.is_symlink() and link.readlink() == Path(directory.name, name):
            link.unlink()
    for path in directory.iterdir():
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        elif path.name != "log":
            path.unlink()
