"""Determine which parts of a cluster a command may have changed, which makes earlier output about them stale."""

import posixpath
import re
import shlex
from collections.abc import Callable

from harness.shell.cmdline import bash_grammar
from harness.shell.cmdline.effects import is_irrelevant_command
from harness.shell.cmdline.normalize import normalize_command, split_namespace, strip_wrappers

type Parts = frozenset[str]
"""A set of the parts of a cluster that pasted output can describe.

The parts are the databases ``nb`` and ``sb``, the pod list (:data:`PODS`) and the node list (:data:`NODES`).
"""
NODES, PODS = "the nodes", "the pods"
NOTHING: Parts = frozenset()
BOTH = frozenset({"nb", "sb"})
SERVERS = BOTH | {PODS}
"""The parts that change when an ovn-central pod stops or starts."""
ALL = SERVERS | {NODES}

_OVN_NAME = re.compile(r"\bov[ns](?:[ns]b|db)?(?![a-z])|kube-ovn|openvswitch|/origin\b|kubectl-ko")
"""Names that are specific to Kube-OVN, OVN or OVS."""
_CENTRAL_REFERENCE_PATTERN = re.compile(r"central|\bovn-[ns]b|kube-ovn-tls|--all\b|(?<![\w-])\$\w|\$[({]|<\w+>|\{\}")
"""Matches command arguments that may refer to ovn-central's pods, including shell variables and placeholders."""
_READ_ONLY_ARGUMENT = re.compile(
    r"-h|-V|-[nv]*[LS][nv]*|--?(?:help|version|list|dry-run(?:=.*)?|check|status)|(?:get|list|describe)(?:-[a-z-]+)?|"
    r"ls|show|status|diff|info|version|logs?|history|plan|ps|inspect|images|top|search|is-\w+|health|view|print|test|"
    r"ping|neigh|route"
)
"""An argument that indicates a read-only command."""
_MUTATING_ARGUMENT = re.compile(
    r"(?i)-{0,2}(?:\w+\.)?(?:re-?(?:boot|set|start|build|move|place|store|size|init)|stop|start|terminate|del|add|"
    r"deallocate|destroy|migrate|halt|power|shut|suspend|kill|kick|upgrade|(?:un)?install|apply|sync|roll|scale|set(?=-))"
    r"(?:ete|off|down|back)?(?-i:(?![a-z]))[\w-]*"
)
"""An argument that indicates a change, such as ``delete``, ``del-master``, ``RebootInstance`` or ``vm.power``."""
_PROSE_WORD_PATTERN = re.compile(r"(?i)the|an?|to|is|was|we|i|of|and|now|then|[^ -~].*")


def changed_parts(command: str) -> Parts:
    """Return the parts of the cluster that ``command`` may have changed, including in loops, pipes and ``$(...)``."""
    parts, nodes = NOTHING, [bash_grammar.parse(command).root_node]
    while nodes:
        node = nodes.pop()
        nodes += node.children
        if node.type == "command":
            words = [
                bash_grammar.node_source(child) for child in node.named_children if child.type != "variable_assignment"
            ]
            parts |= _simple_command_effects(
                [re.sub(r"^(['\"])(.*)\1$", r"\2", word, flags=re.DOTALL) for word in words]
            )
        elif node.type == "file_redirect" and re.search(
            r">.*(?:/etc/\S*ovn/|_db\.db$|sysrq)", bash_grammar.node_source(node)
        ):
            parts |= mentioned_databases(bash_grammar.node_source(node))
    return ALL if re.search(r"\|\s*(?:sudo )?(?:ba)?sh\b", command) else parts


def mentioned_databases(text: str) -> Parts:
    """Return the databases that ``text`` mentions, or both if it mentions neither."""
    return frozenset(name for name, form in _DATABASE_NAME_PATTERNS if form.search(text)) or BOTH


_DATABASE_NAME_PATTERNS = (
    ("nb", re.compile(r"\bnb\b|ovn-?nb|north", re.IGNORECASE)),
    ("sb", re.compile(r"\bsb\b|ovn-?sb|south", re.IGNORECASE)),
)


def _simple_command_effects(argv: list[str]) -> Parts:
    argv = strip_wrappers(_normalize_program(strip_wrappers(argv)))
    if not argv or (inner := _nested_command(argv)) is None:
        return NOTHING
    if inner:
        return changed_parts(inner)
    program, *rest = argv
    if program == "kubectl":
        return _kubectl_effects(argv)
    if is_irrelevant_command(argv) or (
        program != "rm" and any(_READ_ONLY_ARGUMENT.fullmatch(word) for word in rest[:3])
    ):
        return NOTHING
    return next(changed for form, changed in _EFFECTS_BY_PROGRAM if form.fullmatch(program))(*argv)


def _normalize_program(argv: list[str]) -> list[str]:
    """Return ``argv`` with a program path or alias replaced by the program's standard name."""
    program, *rest = argv or [""]
    name = posixpath.basename(program.lstrip("\\")).removesuffix(".exe")
    if name in ("ko", "kubectl-ko"):
        return ["kubectl", "ko", *rest]
    if re.fullmatch(r"k[a-z]?|kube(?:ctl|color)|\$\{?\w+\}?", name) and name != "kk":
        return ["kubectl", *rest]
    if name == "sshpass":
        return rest[2:]
    return [name, *rest] if program.startswith(("\\", "/bin/", "/sbin/", "/usr/bin/", "/usr/sbin/")) else argv


_SHELL_PROGRAMS = re.compile(r"(?:ba|z|k)?sh")
_CONTAINER_PROGRAMS = re.compile(r"docker|podman|nerdctl|crictl|ctr")


def _nested_command(argv: list[str]) -> str | None:
    """Return the nested command that ``argv`` runs in a pod, on another host or in a shell.

    Return "" if there is no nested command, and None if the command only opens an interactive shell.
    """
    program, *rest = argv
    if program == "kubectl" and normalize_command(argv)[1:2] == ["ko"]:
        # Only the plugin's generic form, "ko exec POD -- COMMAND", still has "exec" after normalization.
        return shlex.join(rest[rest.index("--") + 1 :]) if {"exec", "--"} <= {*normalize_command(argv)} else ""
    if program == "kubectl" and "exec" in rest:
        inner = normalize_command(argv)[3:]
        return shlex.join(inner[inner[:1] == ["--"] :]) or None
    if program == "ssh":
        return " ".join(_without_options(rest, "bcEeFiJLlmOopRSWw")[1:]) or None
    if _SHELL_PROGRAMS.fullmatch(program) and "-c" in rest[:-1]:
        return rest[rest.index("-c") + 1]
    if program == "xargs":
        return " ".join([*_without_options(rest, "ILnPd"), "$NAMES"])
    if _CONTAINER_PROGRAMS.fullmatch(program) and rest[:1] == ["exec"]:
        return " ".join(_without_options(rest[1:], "euw")[1:]) or None
    if program == "chroot" or (program in ("kubectl", "nsenter") and "--" in rest):
        return shlex.join(rest[1 if program == "chroot" else rest.index("--") + 1 :]) or None
    return ""


def _without_options(argv: list[str], options_with_value: str) -> list[str]:
    """Strip the leading options from ``argv``. ``options_with_value`` lists the option letters that take a value."""
    while argv and argv[0].startswith("-"):
        argv = argv[2 if len(argv[0]) == 2 and argv[0][1] in options_with_value else 1 :]
    return argv


_NODE_VERBS = ("cordon", "uncordon", "drain", "taint")
_OBJECT_VERBS = (
    *("annotate", "apply", "autoscale", "cp", "create", "delete", "edit", "label", "patch", "replace", "rollout"),
    *("scale", "set"),
)


_MACHINE_KIND_PATTERN = re.compile(
    r"(?i) (?:\w*machines?|\w*controlplanes?|kcp|baremetalhosts?|bmh|vmi?)(?:\.\S+)?[ /]"
)
"""Cluster API, Metal3 and KubeVirt kinds whose controllers create and delete machines."""


def _kubectl_effects(arguments: list[str]) -> Parts:
    (_, *words), namespace = split_namespace(arguments)
    words = words[words[:1] == ["adm"] :]  # Treat OpenShift's `oc adm drain` like `kubectl drain`.
    text, verb = " ".join(words), words[0] if words else ""
    if verb == "ko":
        done = SERVERS if re.match(r"ko (?:[ns]b restore|reload|perf recovery)\b", text) else NOTHING
        return mentioned_databases(text) if re.match(r"ko [ns]b kick", text) else done
    if re.search(r"--dry-run(?!=none)|--list\b|^rollout (?:status|history)\b", text):
        return NOTHING
    if verb in _NODE_VERBS or (verb in _OBJECT_VERBS and re.search(r" (?:nodes?|no)[ /]", text)):
        return ALL if verb in ("drain", "delete") else frozenset({NODES})
    if verb not in _OBJECT_VERBS or (verb == "cp" and ":" not in words[-1]):
        return NOTHING
    if _MACHINE_KIND_PATTERN.search(text):
        return ALL
    is_ovn_namespace = re.search(r"kube-system|ovn|\$", namespace or "") is not None
    if (file := re.search(r" (?:-[fk] ?|--(?:filename|kustomize)[ =])(\S+)", text)) is not None:
        may_affect_ovn = re.search(r"^[-./]+$|\$|central|cni|backup|bak", file[1]) or verb == "replace"
        return ALL if is_ovn_namespace or may_affect_ovn or _OVN_NAME.search(text) else NOTHING
    unnamed = re.search(r" (?:-l|--selector)[ =]?(?!(?:k8s-)?app=)|--field-selector|restart deploy\w*$", text)
    is_namespace = re.match(r"delete (?:ns|namespaces?)[ /]kube-(?:ovn|system)", text)
    return (
        SERVERS
        if _CENTRAL_REFERENCE_PATTERN.search(text) or (is_ovn_namespace and unnamed) or is_namespace
        else NOTHING
    )


def _appctl_effects(program: str, *rest: str) -> Parts:
    changes = r"(?:cluster|ovsdb-server)/(?!status|[cs]id|get-|list-|perf-)\S+|exit"
    return mentioned_databases(" ".join(rest)) if any(re.fullmatch(changes, word) for word in rest) else NOTHING


def _ovsdb_tool_effects(program: str, *rest: str) -> Parts:
    """Return the databases that an ``ovsdb-tool`` or ``ovsdb-client`` command may have changed.

    ``cluster-to-standalone`` only makes a backup, so it changes nothing unless its output file is below ``/etc/``.
    """
    is_backup = rest[:1] == ("cluster-to-standalone",) and "/etc/" not in " ".join(rest[1:2])
    return NOTHING if is_backup else mentioned_databases(" ".join(rest))


def _file_command_effects(program: str, *rest: str) -> Parts:
    if program == "sed" and not any(word.startswith(("-i", "--in-place")) for word in rest):
        return NOTHING
    copies = program in ("cp", "scp", "rsync", "ln", "install")
    changed = " ".join(rest[-1:] if copies else rest)
    return (
        mentioned_databases(changed)
        if _OVN_NAME.search(changed) or re.search(r"(?:^| )/?\*|\$|/dev/", changed)
        else NOTHING
    )


def _service_effects(program: str, *rest: str) -> Parts:
    needed = r"kubelet|containerd|docker|cri-?o|openvswitch|ov[ns]\b|network|firewall|tables|k3s|rke2|reboot|off|halt"
    return ALL if re.search(needed, " ".join(rest)) else NOTHING


def _process_effects(program: str, *rest: str) -> Parts:
    """Return the parts of the cluster that a command such as ``kill`` or ``docker rm`` may have changed.

    The servers count as changed if the command names OVN or a control plane node. They also do if it has a process ID,
    a container ID or a variable, because that could refer to a database server.
    """
    text = " ".join(rest)
    target_pattern = r"ov[ns]|control-plane|\b(?=[a-f]*\d)[0-9a-f]{3,}\b|\$|(?<![%-])\b\d+\b| -f?af?\b|--all"
    return SERVERS if rest[:1] not in (("run",), ("build",)) and re.search(target_pattern, text) else NOTHING


def _helm_effects(program: str, *rest: str) -> Parts:
    return ALL if re.search(rf"{_OVN_NAME.pattern}|kube-system", " ".join(rest)) else NOTHING


def _script_effects(program: str, *rest: str) -> Parts:
    """Assume that a script changed everything, unless it only sets up the shell environment."""
    sets_up_shell = program in ("source", ".") and re.search(
        r"rc$|profile|completion|activate$|\.?env$", " ".join(rest)
    )
    return ALL if (rest or "/" in program or "." in program) and not sets_up_shell else NOTHING


def _unknown_program_effects(program: str, *rest: str) -> Parts:
    """Return the parts of the cluster that an unknown program may have changed, which is either all or none.

    It may have changed all of them if an argument is an action such as ``delete``, or names an ovn-central pod or its
    files. A line that reads like a sentence changes nothing, because text after ``#`` may be a comment and not a
    prompt.
    """
    if not re.fullmatch(r"[A-Za-z][\w.-]*", program, re.ASCII) or any(
        map(_PROSE_WORD_PATTERN.fullmatch, (program, *rest))
    ):
        return NOTHING
    acts = any(
        _MUTATING_ARGUMENT.fullmatch(word) or re.search(r"^ovn-central-|^/etc/origin|_[ns]b_ovsdb$", word)
        for word in rest
    )
    return ALL if acts else NOTHING


_SCRIPT_PROGRAMS = (
    rf"(?:\.{{0,2}}/|~/)\S+|\S+\.(?:sh|bash|py|pl)|{_SHELL_PROGRAMS.pattern}|source|\.|python\S*|perl|ruby|ansible\S*|make|"
    r"terraform|salt|puppet|pssh|pdsh|argocd|flux"
)
_FILE_PROGRAMS = (
    r"rm|mv|cp|scp|rsync|dd|truncate|shred|unlink|ln|chmod|chown|install|tar|tee|sed|find|mkfs\S*|wipefs|u?mount"
)
_NETWORK_PROGRAMS = r"ip6?tables(?:-(?!save)\w+)?|nft|ufw|firewall-cmd|ip|ifconfig|nmcli|tc|ethtool|date"
_HARMLESS_PROGRAMS = r"git|pip3?|npm|brew|go|tmux|screen|stern|kubetail|export|ov[sn]-(?:[ns]b|vs|of|dp)ctl"
_EFFECTS_BY_PROGRAM: tuple[tuple[re.Pattern[str], Callable[..., Parts]], ...] = tuple(
    (re.compile(form, re.DOTALL), changed)
    for form, changed in (
        (r"ov[sn]-appctl", _appctl_effects),
        (r"ovsdb-(?:tool|client)", _ovsdb_tool_effects),
        (_FILE_PROGRAMS, _file_command_effects),
        (
            _NETWORK_PROGRAMS,
            lambda *words: BOTH if words[2:] or re.search(r"able$|reload$|reset$", words[-1]) else NOTHING,
        ),
        (r"systemctl|service|apt(?:-get)?", _service_effects),
        (
            r"reboot|shutdown|poweroff|halt|ifdown|init|telinit|virsh|ipmitool|talosctl|kubeadm|rke2?|k3s",
            lambda *words: ALL,
        ),
        (r"yum|dnf", lambda *words: ALL if {"update", "upgrade"}.intersection(words) else _service_effects(*words)),
        (rf"{_CONTAINER_PROGRAMS.pattern}|p?kill|killall", _process_effects),
        (r"helm", _helm_effects),
        (r"ovnswap", lambda *words: ALL if {"apply", "guide", "resume", "abort"}.intersection(words) else NOTHING),
        (_SCRIPT_PROGRAMS, _script_effects),
        (_HARMLESS_PROGRAMS, lambda *words: NOTHING),
        (r".*", _unknown_program_effects),
    )
)
"""Program name patterns, each with a function that returns the changed parts. The first match is used."""
