"""Choose how ovn-central is installed in the kind cluster: from the Kube-OVN Helm chart, or from the offline image.

The offline image is ovnswap's own substitute for Kube-OVN, which ``ci/lab.sh`` builds locally.
"""

import dataclasses
import os
import shutil
import subprocess
from pathlib import Path

from harness.errors import BadInput
from harness.executors.kind import lab_script
from harness.executors.kind.lab_script import CHART, INSTALL_VARIABLE, OFFLINE

OFFLINE_VARIABLES = ("LAB_SCRIPTS", "LAB_BASE", "LAB_IPV6", "LAB_NAMESPACE", "LAB_VERSION_COMPATIBILITY")
"""Variables that only the offline image supports."""

CHART_V2 = "kube-ovn-v2"
KERNEL_MODULE = Path("/sys/module/openvswitch")


@dataclasses.dataclass(frozen=True, slots=True)
class KindInstallation:
    """The chosen installation. The fields after ``reason`` are empty for the offline image.

    Attributes:
        install: ``kube-ovn`` for the chart, or ``lab`` for the offline image.
        reason: Why this installation was chosen.
        chart: The chart's name, ``kube-ovn`` or ``kube-ovn-v2``.
        version: The Kube-OVN version.
        source: The path or the repository of the chart.
        image: The local image, or "" for the published image.
        values: The path of the user's values file, or "".
    """

    install: str
    reason: str
    chart: str = ""
    version: str = ""
    source: str = ""
    image: str = ""
    values: str = ""

    def to_data(self) -> dict[str, str]:
        return dataclasses.asdict(self)

    def __str__(self) -> str:
        if self.install == OFFLINE:
            return f"ovnswap's offline image, not real Kube-OVN ({self.reason})"
        image = f"the local image {self.image}" if self.image else "the published image"
        return f"chart {self.chart} {self.version} with {image} ({self.reason})"


def choose_installation(*, is_release_optional: bool = False) -> KindInstallation:
    """Return the installation that the ``LAB_*`` environment variables request.

    If they request none, keep the installation of an existing kind cluster. For a new cluster, use the Helm chart if
    this machine can run it, and the offline image otherwise.

    Raises :class:`BadInput` if the requested installation is unavailable. It is never silently replaced with the other
    kind of installation. Set ``is_release_optional`` if LAB_RELEASE is only a default, and not the user's request.
    """
    is_release_requested = bool(os.environ.get("LAB_RELEASE")) and not is_release_optional
    # With LAB_SCRIPTS, the release describes those scripts, which only run in the offline image.
    requires_release = is_release_requested and not os.environ.get("LAB_SCRIPTS")
    if os.environ.get(INSTALL_VARIABLE) or lab_script.uses_chart() or requires_release:
        return _require_install_mode(os.environ.get(INSTALL_VARIABLE) or CHART, "requested")
    if offline_only := [variable for variable in OFFLINE_VARIABLES if os.environ.get(variable)]:
        return KindInstallation(OFFLINE, f"{offline_only[0]} is set")
    if existing := _read_existing_install():
        return _require_install_mode(existing, f"the existing cluster {lab_script.cluster_name()} was created for it")
    if shutil.which("helm") is None:
        return KindInstallation(OFFLINE, "helm not found")
    if not has_kernel_module():
        return KindInstallation(OFFLINE, "kernel module openvswitch not found")
    try:
        return _build_installation(CHART, "helm, the chart and the kernel module openvswitch are available")
    except lab_script.LabScriptFailed as error:
        return KindInstallation(OFFLINE, error.detail)


def has_kernel_module() -> bool:
    """Check whether the kernel module openvswitch is loaded or could be loaded. The chart loads it if necessary."""
    if KERNEL_MODULE.exists():
        return True
    modprobe = shutil.which("modprobe") or shutil.which("modprobe", path="/usr/sbin:/sbin")
    if modprobe is None:
        return False
    return subprocess.run([modprobe, "--dry-run", "openvswitch"], capture_output=True, check=False).returncode == 0


def _read_existing_install() -> str:
    """Return how ovn-central was installed in a kind cluster kept from an earlier run, or "" if there is none."""
    if os.environ.get("LAB_DIR") and not lab_script.lab_directory().exists():
        lab_script.run("config")  # Every command first adopts the files that an earlier release wrote to LAB_DIR.
    kubeconfig, record = lab_script.lab_directory() / "kubeconfig", lab_script.lab_directory() / "install"
    # `kind delete cluster` removes the context from the kubeconfig, but leaves the file.
    if not kubeconfig.exists() or f"kind-{lab_script.cluster_name()}" not in kubeconfig.read_text(encoding="utf-8"):
        return ""
    return record.read_text(encoding="utf-8").strip() if record.exists() else OFFLINE


def _require_install_mode(install: str, reason: str) -> KindInstallation:
    try:
        return _build_installation(install, reason)
    except lab_script.LabScriptFailed as error:
        raise BadInput(error.detail) from None


def _build_installation(install: str, reason: str) -> KindInstallation:
    lines = lab_script.run("describe", {INSTALL_VARIABLE: install}).splitlines()
    return KindInstallation(install, reason, **dict(line.split("=", 1) for line in lines))
