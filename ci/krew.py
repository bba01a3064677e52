"""Build the kubectl plugin archive and its krew manifest next to the wheel: ``krew.py WHEEL URL``.

URL is the address at which the archive will be published. To test both files before publishing, run ``kubectl krew
install --manifest=ovnswap.yaml --archive=kubectl-ovnswap.tar.gz``.
"""

import hashlib
import sys
import tarfile
from pathlib import Path

import yaml

ROOT = Path(__file__).parents[1]
LAUNCHER = ROOT / "ci" / "kubectl-ovnswap"
ARCHIVE = "kubectl-ovnswap.tar.gz"
MANIFEST = "ovnswap.yaml"


def main(wheel: Path, url: str) -> None:
    archive = wheel.with_name(ARCHIVE)
    with tarfile.open(archive, "w:gz") as tar:
        for path in (LAUNCHER, wheel, ROOT / "LICENSE"):
            tar.add(path, path.name)
    digest = hashlib.sha256(archive.read_bytes()).hexdigest()
    text = yaml.safe_dump(manifest(wheel.name.split("-")[1], url, digest), sort_keys=False)
    wheel.with_name(MANIFEST).write_text(text, encoding="utf-8")


def manifest(version: str, url: str, digest: str) -> dict[str, object]:
    """Return the plugin manifest (krew.sigs.k8s.io/docs/developer-guide/plugin-manifest)."""
    systems = {"matchExpressions": [{"key": "os", "operator": "In", "values": ["darwin", "linux"]}]}
    return {
        "apiVersion": "krew.googlecontainertools.github.com/v1alpha2",
        "kind": "Plugin",
        "metadata": {"name": "ovnswap"},
        "spec": {
            "version": f"v{version}",
            "shortDescription": "Replace an ovn-central node of Kube-OVN",
            "description": "Diagnose Kube-OVN's databases, and plan and apply the replacement of a node.\n",
            "caveats": "Requires Python 3.15 or newer. The first run installs the other dependencies.\n",
            "platforms": [{"selector": systems, "uri": url, "sha256": digest, "bin": "kubectl-ovnswap"}],
        },
    }


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(Path(sys.argv[1]), sys.argv[2])
