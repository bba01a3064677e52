"""Install the lab's programs and stubs in a sandbox, so that a script can call them by name or by path.

A literal path is rewritten in the script's text. That is not possible for a path that is computed at run time, such as
Kubespray's ``{{ bin_dir }}/kubectl``.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path

from harness.emulator.running_labs import install_programs
from harness.emulator.script_paths import choose_script_directory, join_path
from harness.emulator.stubs import Stub

LOCAL_DIRECTORY = Path("/usr/local/bin")
_CLIENT_DIRECTORIES = (Path("/opt/bin"), Path("/snap/bin"), Path("/var/lib/rancher/rke2/bin"))
"""The directories in which Flatcar, snap and RKE2 install kubectl."""
_MOVED_KUBECTL = "/lab/real/kubectl"

_PROGRAM_DIRECTORIES = ("/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin")
_DIRECTORY_PATTERN = (
    r"""(?<![\w./:})$!-])(?<![\w})]["'])(?!/(?:etc|run|tmp|var)/)(?:~|\.\.?|\$\w+|\$\{\w+\})?/(?:[\w.-]+/)*"""
)
"""The directory of a program. It excludes URLs, and the places for a log or configuration file of the same name."""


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


def rewrite_stub_paths(text: str, stubs: Sequence[Stub]) -> str:
    """Return the script ``text`` with each path of a stubbed program replaced by the path of its stub."""
    for stub in stubs:
        text = re.sub(rf"{_DIRECTORY_PATTERN}{re.escape(stub.name)}(?![\w./+-])", f"/lab/programs/{stub.name}", text)
    return text


def mount_stubs(stubs: Sequence[Stub], folder: Path, visible_paths: Mapping[str, Path]) -> list[str]:
    """Write the stubs to the lab's directory ``folder``, and return the bubblewrap options that mount them.

    ``visible_paths`` has the files and directories in /script. Pass these options after the ones that mount those.
    """
    sources, programs = folder / "stubs", folder / "programs"
    sources.mkdir(exist_ok=True)
    programs.mkdir(exist_ok=True)
    options = []
    for stub in stubs:
        install_programs({stub.name: stub.build_source(for_sandbox=True)}, sources)
        (programs / stub.name).touch()  # bubblewrap cannot create a mount point in a read-only directory.
        for target in dict.fromkeys(_list_mount_points(stub.name, visible_paths)):
            options += ["--ro-bind", str(sources / stub.name), target]
    return options


def _list_mount_points(name: str, visible_paths: Mapping[str, Path]) -> Iterator[str]:
    """Yield the stub's own path and those of the real program, which a script may compute at run time."""
    yield f"/lab/programs/{name}"
    home = choose_script_directory(visible_paths)
    if not any(Path(relative).parts[0] == name for relative in visible_paths):
        yield join_path(home, name)
    for relative, source in visible_paths.items():
        if source.is_dir():
            files = (file for file in source.rglob(name) if file.is_file() and not file.is_symlink())
            yield from (join_path(home, f"{relative}/{file.relative_to(source)}") for file in files)
        elif Path(relative).name == name:
            yield join_path(home, relative)
    for directory in _PROGRAM_DIRECTORIES:
        installed = Path(directory, name).resolve()
        # A link to a file with an unrelated name, such as busybox, shares that file with other programs.
        if installed.is_file() and name in installed.name and installed.parts[1] in ("usr", "bin", "sbin"):
            yield str(installed)
