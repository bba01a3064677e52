"""Download a pinned kind release with pytest-kind, and verify its checksum before it is ever run."""

from __future__ import annotations

import hashlib
import os
import platform
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

import platformdirs

from harness.errors import BadInput

VERSION = "v0.33.0"

CHECKSUMS = {
    "amd64": "aee6151561422756b764a4ae28e7f44cda5af5a9eead3cc9985112b1de8d8e0d",
    "arm64": "20022bee6cfcd5086cb7234d218e3454e6090022f2a8f55d1fa7fcf42c3867a2",
}
"""The SHA-256 of each Linux binary. The release publishes them as ``kind-linux-ARCHITECTURE.sha256sum``."""

ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}

URL_VARIABLE = "KIND_DOWNLOAD_URL"
"""pytest-kind's variable for the URL of the binary. Users can set it to a mirror of the same release."""

DOWNLOAD_TIMEOUT = 300.0

INSTALL_ADVICE = "install kind (https://kind.sigs.k8s.io/docs/user/quick-start/#installation)"

_DOWNLOAD_PROGRAM = """
import pathlib, sys
from pytest_kind import KindCluster
try:
    KindCluster("download", kind_path=pathlib.Path(sys.argv[1])).ensure_kind()
except OSError as error:
    sys.exit(str(error))
"""


def ensure_pinned_kind(report: Callable[[str], None]) -> Path:
    """Return the path of the pinned kind binary in the user's cache. Download it if it is missing or damaged.

    Raises :class:`BadInput` if there is no release for this architecture, the download fails or its checksum is wrong.
    """
    architecture = ARCHITECTURES.get(platform.machine())
    if architecture is None:
        why = f"there is no release to download for {platform.machine()}"
        raise BadInput("kind not found", why=why, todo=INSTALL_ADVICE)
    path = platformdirs.user_cache_path("ovnswap") / "bin" / f"kind-{VERSION}-linux-{architecture}"
    default_url = f"https://github.com/kubernetes-sigs/kind/releases/download/{VERSION}/kind-linux-{architecture}"
    try:
        if not path.is_file() or _compute_checksum(path) != CHECKSUMS[architecture]:
            report(f"kind not found; downloading {VERSION} to {path}")
            _install(os.environ.get(URL_VARIABLE) or default_url, CHECKSUMS[architecture], path)
    except OSError as error:
        todo = f"set XDG_CACHE_HOME to a writable directory, or {INSTALL_ADVICE}"
        raise BadInput(f"cannot write {path}", why=error.strerror or "", todo=todo) from None
    return path


def _install(url: str, expected_checksum: str, path: Path) -> None:
    """Download to a temporary directory, so that ``path`` never holds an incomplete or unverified file."""
    path.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=path.parent) as directory:
        downloaded = Path(directory, "kind")
        _fetch(url, downloaded)
        checksum = _compute_checksum(downloaded)
        if checksum != expected_checksum:
            raise BadInput(
                f"the kind binary from {url} has the wrong checksum",
                why=f"its SHA-256 is {checksum}, but that of {VERSION} is {expected_checksum}",
                todo=f"check your proxy and {URL_VARIABLE}, or {INSTALL_ADVICE}",
            )
        downloaded.replace(path)


def _fetch(url: str, path: Path) -> None:
    """Run pytest-kind's download in a child process, because it has no timeout and writes to the working directory."""
    todo = f"set {URL_VARIABLE} to a mirror of {VERSION}, or {INSTALL_ADVICE}"
    try:
        process = subprocess.run(
            [sys.executable, "-c", _DOWNLOAD_PROGRAM, str(path)],
            cwd=path.parent,
            env={**os.environ, URL_VARIABLE: url},
            capture_output=True,
            text=True,
            timeout=DOWNLOAD_TIMEOUT,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise BadInput(f"the download of {url} timed out after {DOWNLOAD_TIMEOUT:g} s", todo=todo) from None
    if process.returncode != 0:
        raise BadInput(f"failed to download {url}", why=process.stderr.strip().rpartition("\n")[2], todo=todo)


def _compute_checksum(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()
