"""Normalize a command by removing wrappers, the program's path, and kubectl options that do not affect its meaning.

The syntax of the Go version of ``kubectl ko`` is translated into that of the shell script that it replaces. The rest of
ovnswap then needs to know only one form of each command. The source is the migration table in Kube-OVN's documentation
of the plugin, and its pkg/ko/database.go.
"""

import re
from itertools import takewhile

from harness.util.kubectl_arguments import parse_kubectl_arguments

KUBECTL_PROVIDERS = "k3s", "rke2", "microk8s", "minikube"
"""The programs that provide kubectl as a subcommand."""
_WRAPPER_PROGRAMS = ("sudo", "time", "nice", "nohup", "exec", "env", "builtin", "timeout", "watch")
_PROGRAM_NAMES = "kubectl|helm|ov[sn]-appctl|ovsdb-(?:tool|client)|rm|mv|cp|docker|crictl|talosctl"
_PROGRAM_PATH_PATTERN = re.compile(rf"(?:\./|/|~/)(?:[\w.-]+/)*({_PROGRAM_NAMES})(?:\.exe)?")
"""A pattern for a recognized program that is called by its path."""
_IRRELEVANT_OPTIONS = frozenset(
    ("as", "cluster", "context", "current-replicas", "kubeconfig", "overwrite", "request-timeout", "server", "user")
)
"""The options that do not affect what a command changes, such as those that select the user or cluster."""
_EXEC_OPTIONS = frozenset(("container", "stdin", "tty"))

_RENAMED_COMMANDS = {"restart": "reload", "logs": "log", "capture": "tcpdump"}
_DATABASE_TOOLS = ("nbctl", "sbctl", "ic-nbctl", "ic-sbctl")
_NODE_TOOLS = ("vsctl", "ofctl", "dpctl", "appctl")
_IGNORED_OPTIONS = ("--timeout", "--discovery-timeout", "--output")
"""Options that take a value and do not affect what a command changes."""
_NAMESPACE_OPTION = "--kube-ovn-namespace"


def strip_wrappers(argv: list[str]) -> list[str]:
    """Strip wrappers such as ``sudo`` and ``timeout 60`` and the program's path, and resolve kubectl aliases."""
    while argv and (argv[0] in _WRAPPER_PROGRAMS or (argv[0] == "command" and argv[1:2] and argv[1][:1] != "-")):
        first, *argv = argv
        while argv and (argv[0].startswith("-") or (first == "env" and "=" in argv[0])):
            argv = argv[2:] if (argv[0] in ("-u", "-n") and first != "sudo") or argv[0] == "-u" else argv[1:]
        if first == "timeout":
            argv = argv[1:]
    if argv and (program := _PROGRAM_PATH_PATTERN.fullmatch(argv[0])):
        argv = [program[1], *argv[1:]]
    if argv[:1] == ["oc"] or (argv[:1] == ["k"] and len(argv) > 1):
        argv = ["kubectl", *argv[1:]]
    if argv[:1] != [] and argv[0] in KUBECTL_PROVIDERS and argv[1:2] == ["kubectl"]:
        argv = ["kubectl", *argv[3 if argv[2:3] == ["--"] else 2 :]]
    return argv


def normalize_command(argv: list[str]) -> list[str]:
    """Normalize a command as :func:`split_namespace` does, and discard the namespace."""
    return split_namespace(argv)[0]


def split_namespace(argv: list[str]) -> tuple[list[str], str | None]:
    """Return a normalized kubectl command and its namespace. Other commands are returned unchanged.

    The namespace option and irrelevant options are removed, and ``--replicas`` and the container of ``set env`` are
    moved to the end. The arguments of ``kubectl ko`` are translated to the plugin's original syntax.
    """
    if argv[:1] != ["kubectl"]:
        return list(argv), None
    unimportant = _IRRELEVANT_OPTIONS | _EXEC_OPTIONS if "exec" in argv else _IRRELEVANT_OPTIONS
    kept, trailing, namespace = ["kubectl"], [], None
    for part in parse_kubectl_arguments(argv[1:]):
        if isinstance(part, str):
            kept.append(part)
        elif part.name == "namespace":
            namespace = part.value
        elif part.name == "replicas":
            trailing.append(f"--replicas={part.value}")
        elif part.name == "containers":
            trailing.append(f"--containers={part.value}")
        elif part.name not in unimportant:
            kept += part.typed
    if kept[1:2] == ["ko"]:
        arguments, plugin_namespace = _translate_plugin_arguments(kept[2:])
        kept, namespace = ["kubectl", "ko", *arguments], plugin_namespace or namespace
    return [*kept, *trailing], namespace


_RESOURCE_KIND_PATTERN = r"(?:deploy|deployments?|ds|daemonsets?|pods?|po|nodes?|no)(?:\.apps)?"
_MUTATING_COMMAND = re.compile(
    rf"kubectl(?: -\S+(?: \S+)?)* (?:set env|rollout \w+|label|delete) .*?\b{_RESOURCE_KIND_PATTERN}[/ ]"
)


def split_by_target(argv: list[str]) -> list[list[str]]:
    """Split a command with several targets, such as ``kubectl label node A B KEY=VALUE``, into one per target."""
    if not _MUTATING_COMMAND.match(" ".join(argv)):
        return [argv]
    targets = [at for at, word in enumerate(argv) if re.fullmatch(rf"{_RESOURCE_KIND_PATTERN}/[^/\s]+", word)]
    kind = next((at for at, word in enumerate(argv) if re.fullmatch(_RESOURCE_KIND_PATTERN, word)), None)
    if not targets and kind is not None:
        # The names follow the kind and end at the first option or label.
        targets = [*takewhile(lambda at: not re.search(r"\A-|=|-\Z", argv[at]), range(kind + 1, len(argv)))]
    if len(targets) < 2:
        return [argv]
    return [[word for at, word in enumerate(argv) if at == target or at not in targets] for target in targets]


def _translate_plugin_arguments(arguments: list[str]) -> tuple[list[str], str | None]:
    """Return the arguments that follow ``kubectl ko`` in the script's syntax, and the namespace that they select.

    Arguments that already have that syntax, or that have no equivalent in it, are returned unchanged.
    """
    end = arguments.index("--") if "--" in arguments else len(arguments)
    words, values = _extract_options(arguments[:end])
    remote, namespace = arguments[end + 1 :], values.get(_NAMESPACE_OPTION)
    match words:
        case ["db", "health"]:
            return ["nb", "dbstatus"], namespace
        case ["db", "nb" | "sb", *rest] if not {"--dry-run", "--dry-run=true"}.intersection(rest):
            return words[1:], namespace
        case ["exec", tool] if tool in _DATABASE_TOOLS:
            return [tool.replace("-", ""), *remote], namespace
        case ["exec", tool] if tool in _NODE_TOOLS and "--node" in values:
            return [tool, values["--node"], *remote], namespace
        case [command, *rest] if command in _RENAMED_COMMANDS:
            return [_RENAMED_COMMANDS[command], *rest, *remote], namespace
    return arguments, None


def _extract_options(arguments: list[str]) -> tuple[list[str], dict[str, str]]:
    """Separate the plugin's own options, with their values, from the other arguments."""
    words, values, rest = [], {}, iter(arguments)
    for word in rest:
        name, equals, value = word.partition("=")
        if name in (*_IGNORED_OPTIONS, _NAMESPACE_OPTION, "--node"):
            values[name] = value if equals else next(rest, "")
        else:
            words.append(word)
    return words, values
