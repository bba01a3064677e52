"""Read the releases and files of a Git checkout of Kube-OVN, without changing it."""

import subprocess
from dataclasses import dataclass
from functools import cache
from hashlib import sha256
from pathlib import Path

from harness.cluster.kube_ovn_releases import NEWEST_KUBE_OVN, OLDEST_KUBE_OVN, parse_release
from harness.cluster.kube_ovn_scripts import SCRIPT_NAMES

SCRIPT_DIRECTORY = "dist/images"
REVIEWED_PATHS = (
    "cmd/ovn_leader_checker",
    "pkg/ovn_leader_checker",
    f"{SCRIPT_DIRECTORY}/start-ovn-component.sh",
    f"{SCRIPT_DIRECTORY}/ovn-db-runtime.sh",
)
"""The files that are read instead of run: the leader checker, and the scripts of master's four containers."""


@dataclass(frozen=True, slots=True)
class Checkout:
    """A clone of kubeovn/kube-ovn that has its tags."""

    path: Path

    def git(self, *arguments: str) -> bytes:
        return subprocess.run(["git", "-C", self.path, *arguments], capture_output=True, check=True).stdout

    def is_repository(self) -> bool:
        return subprocess.run(["git", "-C", self.path, "rev-parse"], capture_output=True, check=False).returncode == 0

    def list_releases(self, since: str = OLDEST_KUBE_OVN) -> list[str]:
        """Return the tags of the releases from ``since`` on, oldest first."""
        tags = self.git("tag", "--list", "v1.*").decode().split()
        releases = [tag for tag in tags if parse_release(tag) >= parse_release(since)]
        return sorted(releases, key=parse_release)

    def list_newest_releases(self) -> list[str]:
        """Return the newest tag of each maintained branch, including branches that ovnswap does not know yet."""
        by_branch = {parse_release(tag)[0]: tag for tag in self.list_releases(since=NEWEST_KUBE_OVN[0])}
        return list(by_branch.values())

    def read_scripts(self, revision: str) -> dict[str, bytes]:
        """Return the content of each of ovn-central's scripts that ``revision`` has, by file name."""
        files = self._read_files(revision, *(f"{SCRIPT_DIRECTORY}/{name}" for name in SCRIPT_NAMES))
        return {Path(path).name: content for path, content in files.items()}

    def compute_checksums(self, revision: str) -> dict[str, str]:
        """Return the SHA-256 checksums of :meth:`read_scripts`."""
        return {name: sha256(content).hexdigest() for name, content in self.read_scripts(revision).items()}

    def compute_reviewed_checksums(self, revision: str) -> dict[str, str]:
        """Return the SHA-256 checksum of each file in :data:`REVIEWED_PATHS`, by path. Tests are left out."""
        files = self._read_files(revision, *REVIEWED_PATHS)
        return {path: sha256(content).hexdigest() for path, content in files.items() if not path.endswith("_test.go")}

    def _read_files(self, revision: str, *paths: str) -> dict[str, bytes]:
        rows = [line.split() for line in self.git("ls-tree", "-r", revision, *paths).decode().splitlines()]
        return {path: _read_blob(self, blob) for _, _, blob, path in rows}


@cache
def _read_blob(checkout: Checkout, blob: str) -> bytes:
    return checkout.git("cat-file", "blob", blob)
