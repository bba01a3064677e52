"""A command without what changes nothing of its meaning: who runs it, its path, and options of kubectl."""

from __future__ import annotations

import re
from itertools import takewhile

from harness.addons.cmdline.kubectl_options import parts

KUBECTL = "k3s", "rke2", "microk8s", "minikube"
"""Programs that have a kubectl in them."""
_RUNS = ("sudo", "time", "nice", "nohup", "exec", "env", "builtin", "timeout", "watch")
_NAMES = "kubectl|helm|ov[sn]-appctl|ovsdb-(?:tool|client)|rm|mv|cp|docker|crictl"
_PROGRAM = re.compile(rf"(?:\./|/|~/)(?:[\w.-]+/)*({_NAMES})(?:\.exe)?")
"""One of those that are understood, with its path."""
_CHANGE_NOTHING = frozenset(
    ("as", "cluster", "context", "current-replicas", "kubeconfig", "overwrite", "request-timeout", "server", "user")
)
"""Options that say who asks, or which cluster."""
_OF_EXEC = frozenset(("container", "stdin", "tty"))


def bare(words: list[str]) -> list[str]:
    """Without ``sudo``, ``timeout 60`` and others that run the command behind them, and without its path."""
    while words and (words[0] in _RUNS or (words[0] == "command" and words[1:2] and words[1][:1] != "-")):
        first, *words = words
        while words and (words[0].startswith("-") or (first == "env" and "=" in words[0])):
            words = words[2:] if (words[0] in ("-u", "-n") and first != "sudo") or words[0] == "-u" else words[1:]
        if first == "timeout":
            words = words[1:]
    if words and (program := _PROGRAM.fullmatch(words[0])):
        words = [program[1], *words[1:]]
    if words[:1] == ["oc"] or (words[:1] == ["k"] and len(words) > 1):
        words = ["kubectl", *words[1:]]
    if words[:1] != [] and words[0] in KUBECTL and words[1:2] == ["kubectl"]:
        words = ["kubectl", *words[3 if words[2:3] == ["--"] else 2 :]]
    return words


def plain(words: list[str]) -> list[str]:
    """See :func:`with_namespace`."""
    return with_namespace(words)[0]


def with_namespace(words: list[str]) -> tuple[list[str], str | None]:
    """The words without ``-n``, and its value; ``--replicas`` comes last, and options that change nothing go."""
    if words[:1] != ["kubectl"]:
        return list(words), None
    unimportant = _CHANGE_NOTHING | _OF_EXEC if "exec" in words else _CHANGE_NOTHING
    kept, late, namespace = ["kubectl"], [], None
    for part in parts(words[1:]):
        if isinstance(part, str):
            kept.append(part)
        elif part.name == "namespace":
            namespace = part.value
        elif part.name == "replicas":
            late.append(f"--replicas={part.value}")
        elif part.name not in unimportant:
            kept += part.typed
    return [*kept, *late], namespace


_KIND = r"(?:deploy|deployments?|ds|daemonsets?|pods?|po|nodes?|no)(?:\.apps)?"
_CHANGED = re.compile(rf"kubectl(?: -\S+(?: \S+)?)* (?:set env|rollout \w+|label|delete) .*?\b{_KIND}[/ ]")


def each_target(words: list[str]) -> list[list[str]]:
    """``kubectl label node A B KEY=VALUE`` as one command for A and one for B; any other command as it is."""
    if not _CHANGED.match(" ".join(words)):
        return [words]
    targets = [at for at, word in enumerate(words) if re.fullmatch(rf"{_KIND}/[^/\s]+", word)]
    kind = next((at for at, word in enumerate(words) if re.fullmatch(_KIND, word)), None)
    if not targets and kind is not None:
        # Names follow the kind, up to an option or a label.
        targets = [*takewhile(lambda at: not re.search(r"\A-|=|-\Z", words[at]), range(kind + 1, len(words)))]
    if len(targets) < 2:
        return [words]
    return [[word for at, word in enumerate(words) if at == one or at not in targets] for one in targets]
