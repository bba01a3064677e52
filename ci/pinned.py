"""Fixed releases and fault lists for tests and records, so that a new default does not change what they test.

Never change these values. If a test needs another release or fault, name it in that test or add a constant.
"""

from collections.abc import Mapping

from harness.cluster import Versions

V1_13_15 = Versions(kubernetes=(1, 20), kube_ovn="v1.13.15", ovs="3.3.5")
"""The last Kube-OVN release without header files, with the OVS that it ships."""
V1_13_OVS_3_1 = Versions(kubernetes=(1, 20), kube_ovn="v1.13.15", ovs="3.1")
"""The same release with the OVS of Debian 12, on which the tests with real servers run."""
V1_16_2 = Versions(kubernetes=(1, 36), kube_ovn="v1.16.2", ovs="3.5.4")
"""Kube-OVN v1.16.2 with the OVS that it ships. Its leader checker can end a container after a leadership transfer."""
V1_15_39 = Versions(kubernetes=(1, 36), kube_ovn="v1.15.39", ovs="3.5.4")
"""Kube-OVN v1.15.39. Its probes check the files, and one live peer is enough to rebuild a damaged file."""
V1_16_24 = Versions(kubernetes=(1, 36), kube_ovn="v1.16.24", ovs="3.5.4")
"""Kube-OVN v1.16.24. It rebuilds a damaged file only with a live quorum."""
V1_17_6 = Versions(kubernetes=(1, 36), kube_ovn="v1.17.6", ovs="3.7.1")
"""Kube-OVN v1.17.6 with the OVS that it ships. Use it for every test that does not concern another release."""

FAULTS_OF_0_1 = (
    *("crash", "stop", "restart", "node-loss", "partition", "one-way", "nb-only", "sb-only", "bridge", "delay", "loss"),
    *("reorder", "pause", "slow-start", "says-ready", "says-unready", "wipe", "stale-disk", "lost-fsync", "disk-full"),
    *("slow-disk", "operator-dies", "operator-pauses", "lost-answer", "lost-exec", "stale-view", "second-operator"),
    *("other-operator", "auto-kick", "reset", "helm", "reinstall"),
)
"""The default faults of ovnswap 0.1.0."""
FAULTS_OF_0_6 = (*FAULTS_OF_0_1, "template", "foreign-pause", "foreign-resume", "lost-lock", "slow-answers", "clock")
"""The default faults of ovnswap 0.2.0 to 0.6.0."""


def parse_versions(options: Mapping[str, str]) -> Versions:
    """Return the versions that a record stores in the form of :meth:`Versions.options`."""
    major, minor = map(int, options["--kubernetes"].split("."))
    return Versions(kubernetes=(major, minor), kube_ovn=options["--kube-ovn"], ovs=options["--ovs"])
