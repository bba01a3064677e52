"""Recognize the commands that cannot affect the Raft members, and those that change the version of Kube-OVN.

A command is not a procedure step if it only prints, inspects unrelated state, or acts on another application.

The lab cannot simulate a change of the version. It runs the start script and the servers of one release from beginning
to end, whatever its pods' images are.
"""

import re
from collections.abc import Sequence
from typing import NamedTuple

from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES
from harness.shell.cmdline.normalize import normalize_command
from harness.util.kubectl_arguments import parse_kubectl_arguments

_HARMLESS_PROGRAMS = frozenset(
    (
        *("echo", "printf", "set", "shopt", "clear", "date", "cd", "pwd", "hostname", "whoami", "id", ":", "true", "["),
        *("test", "ls", "cat", "head", "tail", "less", "more", "stat", "du", "df", "uptime", "seq", "basename", "find"),
        *("dirname", "mktemp", "logger", "umask", "which", "type", "history", "command", "grep", "awk", "sort", "wc"),
        *("cut", "ping", "ps", "alias", "mkdir", "chmod", "file", "diff", "md5sum", "sha256sum", "journalctl", "dmesg"),
        *("cmp", "rmdir", "ip", "ss", "netstat", "tcpdump", "vi", "vim", "nano", "man", "tar", "gzip"),
    )
)
_FILTER_PROGRAMS = frozenset(
    (
        *("grep", "egrep", "fgrep", "awk", "sed", "head", "tail", "cut", "tr", "sort", "uniq", "wc", "jq", "yq", "cat"),
        *("less", "more", "column", "tee", "paste", "nl"),
    )
)
_SIDE_EFFECT_PATTERN = re.compile(
    r"date .*-s|hostname [^-]|awk .*system *\(|find .*-(?:delete|exec)|tar (?:\w*x|(?:.* )?-\w*x|.*--extract)|"
    r"ip (?:.* )?(?:set|add|del|delete|flush|replace|change)\b|sed .*-i|"
    r"(?:chmod|gzip|tee|vim?|nano) .*(?:/ovn\b|/etc/kubernetes)"
)
"""Matches the invocations of otherwise harmless programs that change something, such as ``sed -i``."""
_KUBECTL_PATTERNS = (
    r"(?:get(?! (?:pods?|po)\b)|describe|logs|top|version|cluster-info|api-resources|api-versions|explain|events)\b.*",
    r"(?:diff|plugin|auth can-i|rollout history|config \S+)\b.*",
    r"cp \S+:\S+ \S+",
    r"(?:.* )?--dry-run(?:=(?:client|server|true))?(?: .*)?",
    r"wait (?!.*Ready=false).*--for[= ](?:delete|(?:condition=)?(?:Ready|Available|Initialized))\b.*",
    r"rollout status (?!.*(?:ovn-central|ovs-ovn|kube-ovn-controller|<)).*",  # Waiting for an unrelated workload.
    # These Kube-OVN workloads have no address list, so restarting them does not affect a membership change.
    r"(?:scale|rollout restart) \S+[ /]kube-ovn-(?:cni|monitor|pinger)\b(?!.*ov[ns]).*",
    r"delete (?:pods?|po) (?:-l ?|--selector[= ])app=kube-ovn-(?:cni|monitor|pinger)(?: --\S+)*",
    r"taint (?:nodes?|no)\b.*",  # Taints have no effect, because ovn-central's pods tolerate all of them.
    # Deleting a single pod of another application, or a single ovs-ovn or kube-ovn pod.
    r"delete (?:pods?|po)[/ ](?![<*-]|(?!(?:ovs|kube)-ovn-)\S*ovn)\S+.*",
    r"ko (?:[ns]bctl (?:show|list|get|find|l\w*-list)|vsctl \S+ (?:show|list|get|find)|(?:nb|sb) dbstatus)\b.*",
    r"ko (?:ofctl|dpctl|tcpdump|trace|diagnose|log|version|network inspect|appctl \S+ vlog/list)\b.*",
    r"exec \S+ -- (?:ls|cat|ps|df|du|stat|date|hostname|env|ip|ss|netstat|tail|head|grep|ping|find|echo|pwd)\b.*",
    r"exec \S+ -- ov[sn]-appctl .*(?:ovsdb-server/(?:get|list)-\S+|(?:memory|coverage)/show|version|cluster/[cs]id).*",
    r"exec \S+ -- ovn-trace\b.*",
)
_DATABASE_PATTERNS = (
    r"ovsdb-tool (?:check-cluster|show-log|db-\S+|schema-\S+|query|compare-versions)\b.*",
    r"ovsdb-client (?:-\S+ )*(?:dump|query|list-\S+|get-\S+|backup|monitor|wait)\b.*",
)
_OTHER_PATTERNS = (
    r"helm (?:list|ls|status|get|history|repo|search|show|template|version|pull|env|diff)\b.*",
    r"(?:docker|podman|nerdctl|crictl|ctr)(?: -n \S+)?(?: image| container)? (?:ps|ls|images?|pull|logs|inspect)\b.*",
    r"(?:systemctl|service) (?:status|is-active|is-enabled|show|list-units|cat)\b.*",
    r"talosctl (?:-[^\s=]+[= ]\S+ )*(?:get|version|dmesg|logs|list|ls|read|containers|processes)(?: .*)?",
    r"ovnswap (?:status|plan|lint|gate|rehearse|explain|collect)\b.*",
    r"wget .*|curl (?!.*(?:-X|--request|-d|--data|-T|--upload-file)\b).*",
    r"sysctl -[an]\b.*|etcdctl .*(?:snapshot save|endpoint|member list|get)\b.*",
)
_IRRELEVANT_COMMAND = re.compile(
    "|".join(
        (
            *(f"kubectl {pattern}" for pattern in _KUBECTL_PATTERNS),
            *(f"(?:kubectl exec \\S+ -- )?{pattern}" for pattern in _DATABASE_PATTERNS),
            *_OTHER_PATTERNS,
        )
    )
)

_VERBS = ("annotate", "delete", "label", "patch", "scale", "wait")
_VERBS_WITH_SUBCOMMAND = {
    "rollout": ("pause", "restart", "resume", "status", "undo"),
    "set": ("env", "image", "resources"),
}
_KIND = re.compile(r"(?:deploy(?:ments?)?|ds|daemonsets?|sts|statefulsets?|po(?:ds?)?)(?:\.apps)?")
_NAME = re.compile(r"[a-z][a-z0-9.-]*")
_GENERATED_POD_NAME = re.compile(r"[a-z][a-z0-9.-]*-(?:[a-z0-9]{5}|\d+)")
"""A pod name that a controller would generate. Other words are more likely a script's mistake than another pod."""
_APP_SELECTOR = re.compile(r"(?:app|k8s-app|app\.kubernetes\.io/name)==?([a-z][a-z0-9.-]*)")
_KUBE_OVN_NAME = re.compile(r"ovn|ovs|central")
"""A part of every Kube-OVN workload's name. It also matches most misspelled names, which must still be reported."""
_ADDRESS_LIST = re.compile(r"NODE_IPS|OVN_DB_IPS")

_RELEASE = re.compile(r"(?<![\d.])1\.\d+\.\d+(?!\.?\d)")


def is_irrelevant_command(argv: list[str]) -> bool:
    """Return whether a command is irrelevant to the procedure, for example because it only prints information."""
    text = " ".join(normalize_command(argv))
    if _SIDE_EFFECT_PATTERN.match(text):
        return False
    if argv[0] == "kubectl" and find_other_workloads(argv[1:]) is not None:
        return True
    return argv[0] in _HARMLESS_PROGRAMS or _IRRELEVANT_COMMAND.fullmatch(text) is not None


def is_filter(argv: list[str]) -> bool:
    """Return whether a command in a pipeline only filters its input."""
    return argv[:1] != [] and argv[0] in _FILTER_PROGRAMS and _SIDE_EFFECT_PATTERN.match(" ".join(argv)) is None


class OtherWorkloads(NamedTuple):
    """The targets of a command. ``names`` has the names of the objects, or the app label that selects them."""

    namespace: str
    names: tuple[str, ...]


def find_other_workloads(arguments: Sequence[str]) -> OtherWorkloads | None:
    """Return the targets of a kubectl command that changes or waits for only other applications' workloads or pods.

    Return None for any other command, and if the targets cannot be determined from ``arguments``.
    """
    parts = list(parse_kubectl_arguments(arguments))
    options = {part.name: part.value for part in parts if not isinstance(part, str)}
    verb, *operands = [part for part in parts if isinstance(part, str)] or [""]
    if operands and operands[0] in _VERBS_WITH_SUBCOMMAND.get(verb, ()):
        del operands[0]
    elif verb not in _VERBS:
        return None
    if options.keys() & {"all", "filename", "kustomize"} or _ADDRESS_LIST.search(" ".join(arguments)):
        return None
    operands = [word for word in operands if "=" not in word and not word.endswith("-")]
    if "selector" in options:
        selector = _APP_SELECTOR.fullmatch(options["selector"])
        names = [selector[1]] if selector and len(operands) == 1 and _KIND.fullmatch(operands[0]) else []
    else:
        names = _parse_object_names(operands)
    if not names or any(map(_KUBE_OVN_NAME.search, names)):
        return None
    return OtherWorkloads(options.get("namespace", ""), tuple(names))


def _parse_object_names(operands: Sequence[str]) -> list[str]:
    """Return the names in ``KIND NAME...`` or ``KIND/NAME...``, or [] unless all of them are workloads or pods."""
    if operands and "/" not in operands[0]:
        operands = [f"{operands[0]}/{name}" for name in operands[1:]]
    names = list[str]()
    for operand in operands:
        kind, _, name = operand.partition("/")
        name_pattern = _GENERATED_POD_NAME if kind.startswith("po") else _NAME
        if not (_KIND.fullmatch(kind) and name_pattern.fullmatch(name)):
            return []
        names.append(name)
    return names


def find_release(text: str) -> str:
    """Return the Kube-OVN release in a version, an image or a chart's file name, or "" if it has none."""
    match = _RELEASE.search(text)
    return f"v{match[0]}" if match else ""


def describe_chart_change(versions: Sequence[str], current_release: str) -> str:
    """Describe the first of ``versions`` that is not ``current_release``, or return "" if they all are."""
    for version in versions:
        release = find_release(version)
        if not release or release != current_release:
            advice = f". If your cluster already runs {release}, pass --kube-ovn {release}" if release else ""
            return describe_version_change("the Kube-OVN chart or its image", version) + advice
    return ""


def describe_version_change(target: str, version: str) -> str:
    """Explain that changing ``target`` to the image or chart version ``version`` is not simulated."""
    description = f"changing {target} to {version} is a version change, which is not simulated"
    release = find_release(version)
    if release in INTEGRITY_CHECK_RELEASES:
        return f"{description}. In {release}, a leader deletes its database if NODE_IPS lists more servers than it has"
    return description
