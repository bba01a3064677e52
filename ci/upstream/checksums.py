"""Write the table of the scripts' checksums that ovnswap ships: ``python -m ci.upstream.checksums CHECKOUT``."""

import json
import sys
from pathlib import Path

from ci.upstream.checkout import Checkout
from harness.cluster.kube_ovn_releases import is_examined
from harness.cluster.kube_ovn_scripts import TABLE_PATH, ScriptVersion


def list_versions(checkout: Checkout, releases: list[str]) -> list[ScriptVersion]:
    """Group ``releases`` by the checksums of their scripts."""
    groups: dict[tuple[tuple[str, str], ...], list[str]] = {}
    for release in releases:
        groups.setdefault(tuple(sorted(checkout.compute_checksums(release).items())), []).append(release)
    return [ScriptVersion(dict(checksums), tuple(group)) for checksums, group in groups.items()]


def write_table(checkout: Checkout) -> None:
    """Write the checksums of the examined releases. Users' clusters with these scripts are then recognized."""
    versions = list_versions(checkout, [release for release in checkout.list_releases() if is_examined(release)])
    rows = [{"releases": " ".join(version.releases), "checksums": version.checksums} for version in versions]
    TABLE_PATH.write_text(json.dumps(rows, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    write_table(Checkout(Path(sys.argv[1])))
