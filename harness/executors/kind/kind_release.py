"""Provide a release of kind that can run the lab.

A pinned release is downloaded with pytest-kind, and its checksum is verified before it is ever run.

kind's default node image must be new enough for Kube-OVN's chart. Helm rejects an old Kubernetes release too, but only
after the cluster has been created.
"""

import hashlib
import os
import platform
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import platformdirs

from harness.cluster.kube_ovn_releases import parse_release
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


class _Requirement(NamedTuple):
    kube_ovn: str
    kubernetes: str
    """The ``kubeVersion`` in the charts of this and later Kube-OVN releases."""
    kind: tuple[int, int]
    """The first release of kind whose default node image has that Kubernetes release."""


_REQUIREMENTS = (
    _Requirement(kube_ovn="v1.14.0", kubernetes="1.29", kind=(0, 21)),
    _Requirement(kube_ovn="v1.12.12", kubernetes="1.23", kind=(0, 12)),
)


def check_kind_version(kind: Path, chart_version: str, report: Callable[[str], None]) -> None:
    """Raise :class:`BadInput` if ``kind`` would create a cluster in which the chart cannot be installed."""
    release = parse_release(chart_version)
    required = next((entry for entry in _REQUIREMENTS if release >= parse_release(entry.kube_ovn)), None)
    if required is None:
        return
    requirement = f"the chart of Kube-OVN {chart_version} requires Kubernetes {required.kubernetes} or later"
    output = subprocess.run([kind, "version"], capture_output=True, text=True, check=False).stdout
    version = re.match(r"kind v(\d+)\.(\d+)\S*", output)
    if version is None:
        report(f"warning: cannot read the version of {kind}; {requirement}")
    elif (int(version[1]), int(version[2])) < required.kind:
        major, minor = required.kind
        raise BadInput(
            f"{version[0]} is too old",
            why=requirement,
            todo=f"upgrade to kind v{major}.{minor} or later, or select a newer node image with LAB_NODE_IMAGE",
        )
