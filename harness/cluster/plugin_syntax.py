"""Find ``kubectl ko`` commands whose syntax does not match the plugin of a Kube-OVN release.

Since v1.17.0, the plugin is a Go program with other subcommands (pkg/ko). Earlier releases ship a shell script
(dist/images/kubectl-ko). Neither accepts the other's syntax. The plugin is installed on the operator's machine and can
come from another release than the cluster, so a mismatch is only a warning.
"""

import re

from harness.cluster.kube_ovn_releases import parse_release

_FIRST_GO_PLUGIN = (17, 0)
_DEVELOPMENT_BRANCH = "master"

_SEPARATOR = r"""["',\s]+"""
"""The text between two arguments in a shell command, or in a list of strings in Python or YAML."""
_PLUGIN = rf"(?:\bkubectl-|(?<![\w./-]))ko{_SEPARATOR}"
_DATABASE = r"(?:[ns]b|\$[^\s\"']+|\{\{?\s?\w+\s?\}\}?)"
"""The name of a database, or a variable of a shell, make, Python or Ansible."""
_SCRIPT_COMMAND = re.compile(
    rf"{_PLUGIN}(?:{_DATABASE}{_SEPARATOR}(?:status|dbstatus|kick|backup|restore)"
    r"|(?:ic)?[ns]bctl|vsctl|ofctl|dpctl|appctl|reload|tcpdump|env-check|log)\b"
)
_GO_COMMAND = re.compile(rf"{_PLUGIN}(?:db{_SEPARATOR}(?:health\b|{_DATABASE})|(?:exec|restart|logs|capture)\b)")


def has_go_plugin(kube_ovn: str) -> bool:
    """Check whether the release ships the Go version of the plugin. Return False if the release is unknown."""
    return kube_ovn == _DEVELOPMENT_BRANCH or parse_release(kube_ovn) >= _FIRST_GO_PLUGIN


def describe_plugin_mismatch(text: str, kube_ovn: str) -> str:
    """Return a warning about the first command in ``text`` that the release's plugin rejects, or "" if there is none.

    The text is searched instead of a run, so that the result includes branches that did not run. Comments are skipped.
    """
    if has_go_plugin(kube_ovn):
        rejected, example = _SCRIPT_COMMAND, "db nb status"
    elif parse_release(kube_ovn) != (0, 0):
        rejected, example = _GO_COMMAND, "nb status"
    else:
        return ""
    for number, line in enumerate(text.splitlines(), 1):
        if not line.lstrip().startswith("#") and rejected.search(line):
            return f"{kube_ovn}'s ko plugin rejects line {number}; use kubectl exec, or: ko {example}"
    return ""
