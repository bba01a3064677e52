"""The output of sha256sum for the scripts of a Kube-OVN image."""

from collections.abc import Mapping

from harness.cluster.kube_ovn_scripts import SCRIPT_PATHS


def format_checksums(checksums: Mapping[str, str]) -> str:
    """Return the output and the errors of GNU sha256sum for an image with ``checksums``."""
    return "".join(
        f"{checksums[name]}  {path}\n" if name in checksums else f"sha256sum: {path}: No such file or directory\n"
        for path, name in SCRIPT_PATHS.items()
    )
