"""The pytest options of the kind backend.

They are passed on as ``LAB_*`` environment variables, which ``ci/lab.sh`` and xdist workers inherit.
"""

import os
import shutil

import pytest

CHART_OPTIONS = {
    "--ovn-chart": "LAB_CHART",
    "--ovn-chart-version": "LAB_RELEASE",
    "--ovn-chart-values": "LAB_VALUES",
    "--ovn-chart-image": "LAB_IMAGE",
}
"""The pytest options that select the Kube-OVN Helm chart, and the environment variable that each one sets."""


def add_options(group: pytest.OptionGroup) -> None:
    add = group.addoption
    add(
        "--ovn-install",
        choices=("lab", "kube-ovn"),
        help="kind: install the Kube-OVN chart (kube-ovn) or ovnswap's offline image (lab). Default: the chart if "
        "helm, the chart and the kernel module openvswitch are available. Each --ovn-chart option implies kube-ovn",
    )
    add("--ovn-chart", metavar="v1|v2|PATH", help="kind: the published chart v1 (default) or v2, or a local chart")
    add("--ovn-chart-version", metavar="VERSION", help="kind: the Kube-OVN version, such as v1.16.2")
    add("--ovn-chart-values", metavar="FILE", help="kind: a values file for the chart")
    add("--ovn-chart-image", metavar="IMAGE", help="kind: use this Kube-OVN image from the local Docker")


def export_options(config: pytest.Config) -> None:
    """Export the kind-related pytest options as ``LAB_*`` environment variables until pytest exits.

    Raise UsageError if the options conflict.
    """
    chart_options = [option for option in CHART_OPTIONS if config.getoption(option)]
    install = config.getoption("--ovn-install")
    if chart_options and install == "lab":
        raise pytest.UsageError(f"{chart_options[0]} requires the chart -> remove it, or remove --ovn-install lab")
    variables = {CHART_OPTIONS[option]: config.getoption(option) for option in chart_options}
    if install or chart_options:
        variables["LAB_INSTALL"] = install or "kube-ovn"
    if kind := config.getoption("kind_bin", None):
        variables["LAB_KIND"] = os.path.abspath(shutil.which(kind) or kind)
    for variable, value in variables.items():
        # Make paths absolute, because a test may change the working directory before ci/lab.sh runs.
        is_path = variable == "LAB_VALUES" or (variable == "LAB_CHART" and value not in ("v1", "v2"))
        set_variable(config, variable, os.path.abspath(value) if is_path else value)


def set_variable(config: pytest.Config, variable: str, value: str) -> None:
    patch = pytest.MonkeyPatch()
    patch.setenv(variable, value)
    config.add_cleanup(patch.undo)


def replay_options(config: pytest.Config) -> list[str]:
    """Return the pytest options of this session that select how ovn-central is installed, for a replay command."""
    return [f"{option}={value}" for option in ("--ovn-install", *CHART_OPTIONS) if (value := config.getoption(option))]
