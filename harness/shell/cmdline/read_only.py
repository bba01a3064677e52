"""Recognize commands that are not procedure steps, such as those that only print or inspect unrelated state."""

from __future__ import annotations

import re

from harness.shell.cmdline.normalize import normalize_command
from harness.shell.cmdline.other_workloads import find_other_workloads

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
