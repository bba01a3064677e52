"""Detect commands that the lab does not support, and assess whether they affect the result of a script's run."""

import re
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from fake_kube.resources import Resource
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.sandbox.bubblewrap import WRAPPER_PROGRAMS
from harness.shell.cmdline import bash_grammar
from harness.util.kubectl_arguments import Option, parse_kubectl_arguments

if TYPE_CHECKING:
    from tree_sitter import Node

_KUBECTL_OPTIONS_PATTERN = r"((-[^\s=]+=\S*|-[^\s=]+ \S+|-A) )*"
_READ_ONLY_PATTERN = re.compile(
    rf"(?:(?:{'|'.join(WRAPPER_PROGRAMS)})(?: -\S+| \d\S*| \w+=\S*)* )*(?:GET |kubectl {_KUBECTL_OPTIONS_PATTERN}"
    r"(get|describe|logs|events?|top|explain|version|auth|diff|cluster-info|api-\S+|rollout (status|history)|wait"
    r"|ko (diagnose|trace|tcpdump|log|env-check))(?![\w-])"
    r"|(systemctl|service) (status|is-\S+|show|cat|list-\S+)(?![\w-])"
    r"|(crictl|ctr|docker|nerdctl|podman) (ps|pods|images|inspect\S*|logs|stats|info|version)(?![\w-])"
    r"|ov[sn]-\w*ctl( -t \S+| --?\S+)* (\S+/)?(show|get|list|find|status|version|\S+-list)(?![\w-])(?!.* -- )"
    r"|ip( -\S+)* (a|addr|address|l|link|r|route)( show\b.*|:|$)"
    r"|(ls|cat|df|du|ps|free|uname|hostname|head|tail|wc|stat|id|uptime|dmesg|ss|netstat|ping|dig|nslookup"
    r"|journalctl|pgrep|pidof)[ :]"
    r"|helm (list|ls|status|get|history|search|show|template|diff)\b"
    r"|curl (?!(?i:.*(reset|reboot|restart|power|shutdown|stop|terminate|delete|patch|put\b))))"
)
"""Commands that do not change the cluster. This includes curl requests such as chat notifications."""
_VERB_WITH_KIND_PATTERN = ("annotate", "delete", "describe", "edit", "get", "label", "patch", "scale", "wait")
_OTHER_VERBS = (
    *("api-resources", "api-versions", "apply", "auth", "cluster-info", "config", "cordon", "cp", "create", "diff"),
    *("drain", "events", "exec", "explain", "ko", "kustomize", "logs", "plugin", "replace", "rollout", "set", "taint"),
    *("autoscale", "completion", "debug", "expose", "run", "top", "uncordon", "version"),
)
"""Other kubectl subcommands that the lab either supports or rejects through its API server."""


@dataclass(frozen=True, slots=True)
class UnsupportedCommand:
    """A command of a program that the lab does not support.

    Attributes:
        what: A description of the command.
        line: The command's line number, or 0 if it is unknown.
        changes: Whether the command would have changed the cluster.
        decides: Whether the program may depend on the command's output or exit code.
    """

    what: str
    line: int
    changes: bool
    decides: bool
    file: str = ""
    """The file that contains ``line``, if it is a file that the program calls."""
    is_skipped_workload: bool = False
    """Whether the command creates or changes a workload whose own command the lab does not run."""

    def as_dict(self) -> dict[str, object]:
        """Return the form for JSON output."""
        return {
            "what": self.what,
            "line": self.line,
            "changes": self.changes,
            "decides": self.decides,
            "file": self.file,
        }


def unsupported_reason(argv: Sequence[str], resources: Iterable[Resource]) -> str:
    """Return why kubectl with the arguments ``argv`` cannot work in the lab, or "" if it may work.

    ``resources`` are the resource types that the lab serves.
    """
    verb, operand, *_ = [
        *(part for part in parse_kubectl_arguments(argv) if isinstance(part, str)),
        "",
        "",
    ]
    if verb not in ("", *_VERB_WITH_KIND_PATTERN, *_OTHER_VERBS):
        return f"kubectl {shlex.join(argv)}: not supported by the lab"
    if any(_is_remote_manifest(part) for part in parse_kubectl_arguments(argv)):
        return f"kubectl {shlex.join(argv)}: the lab cannot download manifests"
    names = {"", "all"}.union(*((resource.name, resource.kind.lower(), *resource.short) for resource in resources))
    kinds = operand.partition("/")[0].split(",") if verb in _VERB_WITH_KIND_PATTERN and "=" not in operand else []
    unknown_kind = next((kind for kind in kinds if kind.partition(".")[0].lower() not in names), "")
    return (
        f'kubectl {shlex.join(argv)}: the server doesn\'t have a resource type "{unknown_kind}"' if unknown_kind else ""
    )


def _is_remote_manifest(argument: str | Option) -> bool:
    if isinstance(argument, str) or argument.name not in ("filename", "kustomize"):
        return False
    return "://" in argument.value or argument.value.startswith(("github.com/", "git@"))


def assess_unsupported(request: RecordedRequest, script: Sequence[str], *, shell: bool) -> UnsupportedCommand:
    """Assess whether the unsupported request ``request`` is a change, and whether the script may use its result.

    ``shell`` indicates that ``script`` is a shell script.
    """
    line = next(iter(request.lines), 0)
    nodes, commands = [bash_grammar.parse("\n".join(script)).root_node] if shell else [], []
    while nodes:
        node = nodes.pop()
        if node.start_point.row < line <= node.end_point.row + 1:
            nodes += node.children
            commands += [node] * (node.type == "command")
    return UnsupportedCommand(
        request.what,
        line,
        _READ_ONLY_PATTERN.match(request.what) is None,
        not commands or any(map(_is_result_used, commands)),
    )


_GROUPING_NODES = ("do_group", "compound_statement", "subshell", "else_clause", "case_item")
_DISPLAY_FILTERS = re.compile(r"(grep|egrep|head|tail|sort|column|cut|wc|jq|cat)\b")


def _is_result_used(node: Node) -> bool:
    """Return whether the script may use the output or exit code of a statement, instead of only displaying it."""
    parent, after = node.parent, node.next_named_sibling
    while after is not None and after.type == "comment":
        after = after.next_named_sibling
    following = bash_grammar.node_source(after) if after is not None else ""
    if parent is None or re.search(r"\$\{?(\?|PIPESTATUS)", following.partition("\n")[0]):
        return parent is not None
    match parent.type:
        case "list" if after is not None:
            return following not in ("true", ":")
        case "pipeline" if after is not None:
            return _DISPLAY_FILTERS.match(following) is None
        case "redirected_statement":
            targets = (
                redirect.child_by_field_name("destination") for redirect in parent.children_by_field_name("redirect")
            )
            is_kept = any(
                target and bash_grammar.node_source(target) not in ("/dev/null", "1", "2") for target in targets
            )
            return is_kept or _is_result_used(parent)
        case "if_statement" | "while_statement" | "for_statement" | "case_statement":
            return node in parent.children_by_field_name("condition") or _is_result_used(parent)
        case "program" | "list" | "pipeline":
            return _is_result_used(parent)
        case kind:
            return kind not in _GROUPING_NODES or _is_result_used(parent)
