"""Make the lab's programs available at their usual absolute paths in a sandbox.

A literal path is rewritten in the script's text. That is not possible for a path that is computed at run time, such as
Kubespray's ``{{ bin_dir }}/kubectl``.
"""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path

LOCAL_DIRECTORY = Path("/usr/local/bin")
_CLIENT_DIRECTORIES = (Path("/opt/bin"), Path("/snap/bin"), Path("/var/lib/rancher/rke2/bin"))
"""The directories in which Flatcar, snap and RKE2 install kubectl."""
_MOVED_KUBECTL = "/lab/real/kubectl"


def locate_real_kubectl(host_path: str) -> str:
    """Return the path of the real kubectl in the sandbox. It must not be hidden by the lab's wrapper."""
    return _MOVED_KUBECTL if Path(host_path).parent in (LOCAL_DIRECTORY, *_CLIENT_DIRECTORIES) else host_path


def mount_program_paths(programs: Path, names: Collection[str]) -> list[str]:
    """Return the bubblewrap options that install ``names``, which are programs in the lab's directory ``programs``."""
    options = []
    for directory in _CLIENT_DIRECTORIES:
        for name in ("helm", "kubectl"):
            options += ["--symlink", f"/lab/programs/{name}", str(directory / name)]
    if not LOCAL_DIRECTORY.is_dir() or LOCAL_DIRECTORY.resolve() != LOCAL_DIRECTORY:
        return options
    # bubblewrap cannot add a file to a read-only directory, so rebuild the directory with the host's other programs.
    options += ["--tmpfs", str(LOCAL_DIRECTORY)]
    for path in sorted({*LOCAL_DIRECTORY.iterdir(), *(LOCAL_DIRECTORY / name for name in names)}):
        is_replaced = path.name in names
        if path.exists() and not path.is_symlink():  # It stays a file, because a stub may be mounted on it.
            options += ["--ro-bind-try", str(programs / path.name if is_replaced else path), str(path)]
        else:
            options += ["--symlink", f"/lab/programs/{path.name}" if is_replaced else str(path.readlink()), str(path)]
    return [*options, "--remount-ro", str(LOCAL_DIRECTORY)]
