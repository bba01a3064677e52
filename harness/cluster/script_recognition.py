"""Identify the Kube-OVN release of a cluster from the checksums of its scripts, and from its image tag."""

from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import sha256

from harness.cluster.kube_ovn_releases import controller_fails_after_leader_change, newest_examined, parse_release
from harness.cluster.kube_ovn_scripts import find_releases
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES, UNKNOWN_SCRIPTS, Acceptance

_FINGERPRINT_DIGITS = 12


@dataclass(frozen=True, slots=True)
class ClusterScripts:
    """The scripts that were read in an ovn-central pod.

    Attributes:
        tag: The release in the tag of that pod's image, or "" if the tag has none.
        fingerprint: A short digest of all checksums.
        releases: The examined releases that have these scripts, oldest first. It is empty if the scripts are unknown.
        is_accepted: Whether the user has accepted that a lab does not model these unknown scripts.
    """

    tag: str
    fingerprint: str
    releases: tuple[str, ...]
    is_accepted: bool = False

    @property
    def acceptance(self) -> Acceptance:
        """The value of ``--accept-finding`` for these scripts. It no longer applies when one of them changes."""
        return Acceptance(UNKNOWN_SCRIPTS, self.fingerprint)

    @property
    def is_newer_patch(self) -> bool:
        """Whether the tag is newer than the last examined release of its branch, and has that release's scripts."""
        newest = newest_examined(self.tag)
        (minor, patch), (newest_minor, newest_patch) = parse_release(self.tag), parse_release(newest)
        return minor == newest_minor and patch > newest_patch and newest in self.releases

    @property
    def contradicts_tag(self) -> bool:
        """Whether the scripts are known, but the tag is missing or names a release with other scripts."""
        if not self.releases or self.tag in self.releases:
            return False
        newest = newest_examined(self.tag)
        is_successor = parse_release(self.tag) > parse_release(newest) and newest in self.releases
        return not is_successor

    def select_release(self, stated: str = "") -> str:
        """Return the release whose rules apply to the image. ``stated`` is the release that the user has specified.

        The checksums do not cover the leader checker and kube-ovn-controller, which can differ between releases with
        the same scripts. If the tag does not decide, a release with a known bug in those programs takes precedence.
        """
        if not self.contradicts_tag or _has_known_bug(self.tag):
            return self.tag  # Replacing the scripts in an image does not fix its other programs.
        if stated in self.releases:
            return stated
        same_branch = [name for name in self.releases if parse_release(name)[0] == parse_release(self.tag)[0]]
        affected = [name for name in self.releases if _has_known_bug(name)]
        return (affected or same_branch or self.releases)[-1]

    def describe_releases(self) -> str:
        """Return the releases that have these scripts, such as ``v1.16.0 to v1.16.2``."""
        branches: dict[int, list[str]] = {}
        for name in self.releases:
            branches.setdefault(parse_release(name)[0], []).append(name)
        return " and ".join(" to ".join(dict.fromkeys((names[0], names[-1]))) for names in branches.values())


def serialize_scripts(scripts: ClusterScripts | None) -> dict[str, object] | None:
    """Return the value of ``scripts`` in JSON reports and receipts. It is None if no checksums were read."""
    if scripts is None:
        return None
    return {"fingerprint": scripts.fingerprint, "releases": list(scripts.releases), "accepted": scripts.is_accepted}


def _has_known_bug(release: str) -> bool:
    return release in INTEGRITY_CHECK_RELEASES or controller_fails_after_leader_change(release)


def recognize_scripts(checksums: Mapping[str, str], tag: str) -> ClusterScripts:
    """Look up the ``checksums`` that were read in a pod whose image has the release ``tag``."""
    listing = "".join(f"{checksum}  {name}\n" for name, checksum in sorted(checksums.items()))
    fingerprint = sha256(listing.encode()).hexdigest()[:_FINGERPRINT_DIGITS]
    return ClusterScripts(tag, fingerprint, find_releases(checksums))
