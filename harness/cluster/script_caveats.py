"""Describe how far the model applies to a cluster whose scripts were read. Findings and verdicts share the wording."""

from collections.abc import Iterable

from harness.cluster import Versions
from harness.cluster.running_releases import find_modeled_release, is_recognized_patch
from harness.cluster.script_recognition import ClusterScripts

UNKNOWN_SCRIPTS_PROBLEM = "ovn-central's scripts match no examined Kube-OVN release"


def find_unaccepted_scripts(versions: Iterable[Versions]) -> ClusterScripts | None:
    """Return the unknown scripts that keep a rehearsal on ``versions`` from passing, or None."""
    candidates = (entry.scripts for entry in versions if entry.scripts is not None)
    return next((scripts for scripts in candidates if not scripts.releases and not scripts.is_accepted), None)


def describe_unaccepted(scripts: ClusterScripts) -> str:
    return f"{UNKNOWN_SCRIPTS_PROBLEM}; to accept that, add {scripts.acceptance.option}"


def describe_uncompared_checker(versions: Versions) -> str:
    """Return a sentence if only the scripts identify the release, so that its leader checker is unknown, or else ""."""
    scripts = versions.scripts
    if is_recognized_patch(versions):
        subject = f"Kube-OVN {versions.kube_ovn} has the scripts of {find_modeled_release(versions.kube_ovn)}"
    elif scripts is not None and scripts.contradicts_tag:
        image = f"image {scripts.tag}" if scripts.tag else "image"
        subject = f"ovn-central's {image} has the scripts of Kube-OVN {scripts.describe_releases()}"
    else:
        return ""
    return f"{subject}, but its leader checker was not compared with ovnswap's model"
