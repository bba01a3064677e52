"""Read the releases and files of a Git checkout of Kube-OVN, without changing it."""

import subprocess
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path

from harness.cluster.kube_ovn_releases import OLDEST_KUBE_OVN, parse_release
from harness.cluster.kube_ovn_scripts import SCRIPT_NAMES

SCRIPT_DIRECTORY = "dist/images"


@dataclass(frozen=True, slots=True)
class Checkout:
    """A clone of kubeovn/kube-ovn that has its tags."""

    path: Path

    def git(self, *arguments: str) -> bytes:
        return subprocess.run(["git", "-C", self.path, *arguments], capture_output=True, check=True).stdout

    def list_releases(self, since: str = OLDEST_KUBE_OVN) -> list[str]:
        """Return the tags of the releases from ``since`` on, oldest first."""
        tags = self.git("tag", "--list", "v1.*").decode().split()
        releases = [tag for tag in tags if parse_release(tag) >= parse_release(since)]
        return sorted(releases, key=parse_release)

    def read_scripts(self, revision: str) -> dict[str, bytes]:
        """Return the content of each of ovn-central's scripts that ``revision`` has, by file name."""
        paths = [f"{SCRIPT_DIRECTORY}/{name}" for name in SCRIPT_NAMES]
        existing = self.git("ls-tree", "--name-only", revision, *paths).decode().split()
        return {Path(path).name: self.git("show", f"{revision}:{path}") for path in existing}

    def compute_checksums(self, revision: str) -> dict[str, str]:
        """Return the SHA-256 checksums of :meth:`read_scripts`."""
        return {name: sha256(content).hexdigest() for name, content in self.read_scripts(revision).items()}
