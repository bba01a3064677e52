"""Every option of ``helm upgrade`` in Helm 3.19 and Helm 4.2, and what ovnswap does with it.

``tests/emulator/test_real_helm_upgrades.py`` compares this table with the help of both programs.
"""

from dataclasses import dataclass
from enum import Enum


class Support(Enum):
    MODELED = "modeled"
    HARMLESS = "harmless"
    """The option does not change what an upgrade of an installed release does to the cluster, or when it returns."""
    NOT_MODELED = "not modeled"


@dataclass(frozen=True, slots=True)
class HelmOption:
    """An option.

    Attributes:
        takes_value: Whether the next word is its value. Other options take a value only after ``=``.
        needs_helm_4: Whether Helm 3 rejects it.
        reason: Why an option that is not modeled can change the result.
    """

    support: Support
    takes_value: bool = False
    needs_helm_4: bool = False
    reason: str = ""


SET_OPTIONS = ("set-json", "set", "set-string", "set-file", "set-literal")
"""The options that set single values. Helm applies them in this order, whatever their order on the command line."""

_MODELED, _HARMLESS, _NOT_MODELED = Support
_REPLACES = "it also resets the fields that the chart does not set, such as a paused rollout"
_POST_RENDERER = HelmOption(_NOT_MODELED, takes_value=True, reason="a post-renderer can change any manifest")

OPTIONS: dict[str, HelmOption] = {
    # The values and the chart.
    **dict.fromkeys((*SET_OPTIONS, "values", "version"), HelmOption(_MODELED, takes_value=True)),
    **dict.fromkeys(("reset-then-reuse-values", "reset-values", "reuse-values"), HelmOption(_MODELED)),
    # Waiting and failing.
    **dict.fromkeys(("atomic", "dry-run", "help", "wait"), HelmOption(_MODELED)),
    "rollback-on-failure": HelmOption(_MODELED, needs_helm_4=True),
    "timeout": HelmOption(_MODELED, takes_value=True),
    # The connection to the cluster. The lab has one cluster and one release. The chart has its own value for the
    # namespace of the workloads.
    **dict.fromkeys(
        (
            *("burst-limit", "kube-apiserver", "kube-as-group", "kube-as-user", "kube-ca-file", "kube-context"),
            *("kube-tls-server-name", "kube-token", "kubeconfig", "namespace", "qps"),
        ),
        HelmOption(_HARMLESS, takes_value=True),
    ),
    "kube-insecure-skip-tls-verify": HelmOption(_HARMLESS),
    # The download and validation of the chart.
    **dict.fromkeys(
        (
            *("ca-file", "cert-file", "key-file", "keyring", "password", "registry-config", "repo", "repository-cache"),
            *("repository-config", "username"),
        ),
        HelmOption(_HARMLESS, takes_value=True),
    ),
    "content-cache": HelmOption(_HARMLESS, takes_value=True, needs_helm_4=True),
    **dict.fromkeys(
        (
            *("dependency-update", "disable-openapi-validation", "enable-dns", "insecure-skip-tls-verify"),
            *("pass-credentials", "plain-http", "skip-schema-validation", "verify"),
        ),
        HelmOption(_HARMLESS),
    ),
    # The output, and the release's own record.
    **dict.fromkeys(("description", "history-max", "labels", "output"), HelmOption(_HARMLESS, takes_value=True)),
    **dict.fromkeys(("color", "colour"), HelmOption(_HARMLESS, takes_value=True, needs_helm_4=True)),
    **dict.fromkeys(("debug", "hide-notes", "hide-secret", "render-subchart-notes"), HelmOption(_HARMLESS)),
    # These apply only to a first installation, or to objects that an upgrade to the same version does not create.
    **dict.fromkeys(
        ("cleanup-on-fail", "create-namespace", "install", "skip-crds", "wait-for-jobs"), HelmOption(_HARMLESS)
    ),
    # The lab behaves as if this were set, because it runs no hooks.
    "no-hooks": HelmOption(_HARMLESS),
    # The lab always overwrites a value that kubectl has changed. command.py decides when Helm 4 does the same.
    "force-conflicts": HelmOption(_MODELED, needs_helm_4=True),
    "server-side": HelmOption(_MODELED, takes_value=True, needs_helm_4=True),
    "devel": HelmOption(_NOT_MODELED, reason="it can select a prerelease of the chart"),
    "force": HelmOption(_NOT_MODELED, reason=_REPLACES),
    "force-replace": HelmOption(_NOT_MODELED, needs_helm_4=True, reason=_REPLACES),
    **dict.fromkeys(("post-renderer", "post-renderer-args"), _POST_RENDERER),
    "take-ownership": HelmOption(_NOT_MODELED, reason="it can replace an installation that Helm did not create"),
}

SHORT_OPTIONS = {"f": "values", "h": "help", "i": "install", "l": "labels", "n": "namespace", "o": "output"}
