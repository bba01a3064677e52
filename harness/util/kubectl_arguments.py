"""Parse the arguments of kubectl. The options follow ``kubectl options`` and ``-h`` in kubectl 1.32."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

_KUBECTL_SHORT_OPTIONS = {
    "A": "all-namespaces", "L": "label-columns", "R": "recursive", "c": "container", "e": "env", "f": "filename",
    "i": "stdin", "k": "kustomize", "l": "selector", "n": "namespace", "o": "output", "p": "patch", "q": "quiet",
    "s": "server", "t": "tty", "v": "v", "w": "watch"
}  # fmt: skip
_OPTIONS_WITH_VALUE = frozenset(
    (
        *("annotations", "as", "as-group", "as-uid", "cache-dir", "certificate-authority", "chunk-size", "cluster"),
        *("client-certificate", "client-key", "container", "containers", "context", "copy-to", "current-replicas"),
        *("custom", "env", "field-manager", "field-selector", "filename", "for", "from", "grace-period", "image"),
        *("image-pull-policy", "keys", "kubeconfig", "kustomize", "label-columns", "labels", "limit-bytes"),
        *("log-flush-frequency", "max-log-requests", "namespace", "output", "override-type", "overrides", "password"),
        *("patch", "patch-file", "pod-running-timeout", "pod-selector", "port", "prefix", "profile", "profile-output"),
        *("prune-allowlist", "raw", "replicas", "request-timeout", "resource-version", "restart", "retries"),
        *("revision", "selector", "server", "set-image", "since", "since-time", "skip-wait-for-delete-timeout"),
        *("sort-by", "subresource", "tail", "target", "template", "timeout", "tls-server-name", "to-revision"),
        *("token", "type", "user", "username", "v", "vmodule"),
    )
)
_LOGS_SHORT_OPTIONS = {"f": "follow", "p": "previous"}
_SET_SHORT_OPTIONS = {"c": "containers"}


class Option(NamedTuple):
    """A parsed option.

    ``name`` is its long name, and ``value`` is "" if it has none. ``typed`` holds the command-line arguments from which
    it was parsed, such as ``("-n", "kube-system")``.
    """

    name: str
    value: str
    typed: tuple[str, ...]


def parse_kubectl_arguments(argv: Sequence[str]) -> Iterator[str | Option]:
    """Yield the options and positional arguments that follow ``kubectl``, in order.

    Everything after ``--`` or ``exec POD`` belongs to another command and is yielded unparsed.
    """
    rest = iter(argv)
    names: list[str] = []
    short_options = _KUBECTL_SHORT_OPTIONS
    if "logs" in argv:
        short_options = short_options | _LOGS_SHORT_OPTIONS
    if "set" in argv and "exec" not in argv:
        short_options = short_options | _SET_SHORT_OPTIONS
    for word in rest:
        if word == "--" or (names[:1] == ["exec"] and len(names) == 2 and word[:1] != "-"):
            yield from (word, *rest)
        elif word.startswith("--"):
            name, equals, value = word[2:].partition("=")
            yield _parse_option(name, equals + value, word, rest)
        elif word.startswith("-") and word != "-":
            for at, letter in enumerate(word[1:], 1):  # Handle -n NAME, -nNAME, -n=NAME and combined flags like -it.
                name, value = short_options.get(letter, letter), word[at + 1 :]
                if name in _OPTIONS_WITH_VALUE:
                    yield _parse_option(name, f"={value.removeprefix('=')}" if value else "", f"-{word[at:]}", rest)
                    break
                yield Option(name, "", (f"-{letter}",))
        else:
            names.append(word)
            yield word


def _parse_option(name: str, inline_value: str, word: str, rest: Iterator[str]) -> Option:
    """Build an option, consuming the next argument if it needs a value. ``inline_value`` is any inline ``=VALUE``."""
    following = next(rest, None) if name in _OPTIONS_WITH_VALUE and not inline_value else None
    return Option(name, inline_value[1:], (word,)) if following is None else Option(name, following, (word, following))
