"""Let ``rehearse`` and ``gate`` use the simulator's C extensions, from a compiled wheel or from ``make compiled``.

The extensions are kept in their own directory instead of next to the sources, so a normal import never loads them.
Compiled classes cannot be subclassed in Python, and reject values that do not match their annotations. The library,
the pytest plugin and every command that contacts a real cluster therefore run as plain Python in all builds.

A command and its workers must either all use the extensions or all use plain Python. A plain class cannot unpickle the
data of a compiled class.
"""

import os
import re
import sys
from collections.abc import Iterable, Sequence
from importlib.machinery import EXTENSION_SUFFIXES, ModuleSpec
from importlib.util import spec_from_file_location
from pathlib import Path

ROOT = Path(__file__).parents[2]
BUILD_DIRECTORY = ROOT / ".make" / "compiled"
"""The directory in which ``make compiled`` builds the extensions."""
WHEEL_FOLDER = "harness/_compiled"
"""The directory of the extensions in a compiled wheel, relative to :data:`ROOT`."""
PACKAGES = ("fake_raft", "fake_kube", "harness")
COMPLETION_MARKER = "made-by.py"
"""The file that ``bench/compile.py`` writes last. If it exists, the build is complete."""
CHECKSUMS = "sources.sha256"
"""The file in :data:`WHEEL_FOLDER` that identifies the sources from which the extensions were built."""
COMPILED_VARIABLE = "OVNSWAP_COMPILED"
"""The environment variable that tells workers whether to use the C extensions (1) or plain Python (0)."""

_REMOTE_OPTION = re.compile(r"--dask|--backend[ =](?!sim)")
_PYTHON_PROCEDURE = re.compile(r"(?:^|[ =])(?!(?:guarded|documented):)[^\W\d][\w.]*:[^\W\d]\w*(?: |$)")


def is_fresh(folder: Path) -> bool:
    """Check whether the build in ``folder`` is complete and its copies of the sources match the current sources."""
    sources = (path.relative_to(ROOT) for package in PACKAGES for path in (ROOT / package).rglob("*.py"))
    return (folder / COMPLETION_MARKER).exists() and all(
        (folder / path).exists() and (folder / path).read_bytes() == (ROOT / path).read_bytes() for path in sources
    )


def format_checksums(sources: Iterable[str]) -> str:
    """Return the checksums of ``sources``, which are relative to :data:`ROOT`, in the format of ``sha256sum``."""
    from hashlib import sha256  # Loading OpenSSL would slow down every import of the package.

    return "".join(f"{sha256((ROOT / path).read_bytes()).hexdigest()}  {path}\n" for path in sources)


def find_extensions() -> Path | None:
    """Return the directory of the extensions that match the current sources, or None if there is none.

    If an installed source file was patched, the wheel's extensions are ignored, so that the patch takes effect.
    """
    try:
        recorded = (ROOT / WHEEL_FOLDER / CHECKSUMS).read_text(encoding="utf-8")
        current = format_checksums(line.partition("  ")[2] for line in recorded.splitlines())
    except OSError:
        return BUILD_DIRECTORY if is_fresh(BUILD_DIRECTORY) else None
    return ROOT / WHEEL_FOLDER if recorded and current == recorded else None


def is_available() -> bool:
    """Return whether ``rehearse`` and ``gate`` would use the extensions for a built-in procedure in the simulator."""
    return os.environ.get(COMPILED_VARIABLE, "1") == "1" and find_extensions() is not None


def is_loaded(module: str) -> bool:
    """Return whether this process has loaded ``module`` from a C extension."""
    return str(getattr(sys.modules.get(module), "__file__", "")).endswith(EXTENSION_SUFFIXES[0])


def enable_for_command(argv: Sequence[str]) -> None:
    """Choose between the C extensions and plain Python for ``argv``. Call this before importing the simulator.

    Only ``rehearse`` and ``gate`` in the local simulator use the extensions. Dask workers may not have them, and the
    executor for real clusters would have to inherit from a compiled class. A user's Python procedure may also define
    such a subclass, so it runs with the extensions only if :data:`COMPILED_VARIABLE` is 1.
    """
    arguments = " ".join([*argv, *_options_from_environment()])
    command = next((word for word in argv if word != "--debug"), "")
    if command not in ("rehearse", "gate") or _REMOTE_OPTION.search(arguments):
        if Extensions in sys.meta_path:
            sys.meta_path.remove(Extensions)
            os.environ[COMPILED_VARIABLE] = "0"
    elif (
        COMPILED_VARIABLE not in os.environ
        and not _PYTHON_PROCEDURE.search(arguments)
        and find_extensions() is not None
    ):
        os.environ[COMPILED_VARIABLE] = "1"
        install()


def _options_from_environment() -> list[str]:
    """Return the options that are set by variables such as OVNSWAP_BACKEND or OVNSWAP_REHEARSE_ADD_PROCEDURE."""
    variables = ((name, value) for name, value in os.environ.items() if name.startswith("OVNSWAP_") and value)
    return [f"--{name.rpartition('_')[2].lower()}={value}" for name, value in variables]


def install() -> None:
    """Make later imports prefer the simulator's C extensions, if they are enabled and up to date."""
    if os.environ.get(COMPILED_VARIABLE) == "1" and (folder := find_extensions()) is not None:
        Extensions.folder = folder
        sys.meta_path.insert(0, Extensions)


class Extensions:
    """An import finder that loads a module's C extension from ``folder`` if one was built for this Python version.

    Other modules are loaded from their source files.
    """

    folder = BUILD_DIRECTORY

    @classmethod
    def find_spec(cls, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        file = cls.folder / f"{name.replace('.', '/')}{EXTENSION_SUFFIXES[0]}"
        return spec_from_file_location(name, file) if file.exists() else None
