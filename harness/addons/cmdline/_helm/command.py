"""Parse the command line of ``helm upgrade``, with the options of Helm 3.19 and Helm 4.2."""

from __future__ import annotations

import csv
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from harness.addons.cmdline._helm.errors import RejectedByHelm

SET_OPTIONS = ("set-json", "set", "set-string", "set-file", "set-literal")
"""The options that set single values. Helm applies them in this order, whatever their order on the command line."""
_OPTIONS_WITH_VALUE = (
    *SET_OPTIONS,
    *("burst-limit", "ca-file", "cert-file", "color", "colour", "content-cache", "description", "history-max"),
    *("key-file", "keyring", "kube-apiserver", "kube-as-group", "kube-as-user", "kube-ca-file", "kube-context"),
    *("kube-tls-server-name", "kube-token", "kubeconfig", "labels", "namespace", "output", "password", "post-renderer"),
    *("post-renderer-args", "qps", "registry-config", "repo", "repository-cache", "repository-config", "server-side"),
    *("timeout", "username", "values", "version"),
)
_SWITCHES = (
    *("atomic", "cleanup-on-fail", "create-namespace", "debug", "dependency-update", "devel", "dry-run", "enable-dns"),
    *("disable-openapi-validation", "force", "force-conflicts", "force-replace", "help", "hide-notes", "hide-secret"),
    *("insecure-skip-tls-verify", "install", "kube-insecure-skip-tls-verify", "no-hooks", "pass-credentials"),
    *("plain-http", "render-subchart-notes", "reset-then-reuse-values", "reset-values", "reuse-values", "skip-crds"),
    *("rollback-on-failure", "skip-schema-validation", "take-ownership", "verify", "wait", "wait-for-jobs"),
)
"""The options that take a value only after ``=``."""
_SHORT_OPTIONS = {"f": "values", "h": "help", "i": "install", "l": "labels", "n": "namespace", "o": "output"}
_OFF = ("0", "f", "false", "none")


@dataclass(frozen=True, slots=True)
class HelmCommand:
    """A parsed Helm command. ``options`` holds the long name and the value of each option, in their original order."""

    operands: tuple[str, ...]
    options: tuple[tuple[str, str], ...]

    def get_all(self, name: str) -> list[str]:
        """Return the value of each occurrence of the option ``name``."""
        return [value for option, value in self.options if option == name]

    def is_enabled(self, switch: str) -> bool:
        values = self.get_all(switch)
        return bool(values) and values[-1].lower() not in _OFF

    def list_values_files(self) -> list[str]:
        """Return the names of the values files. Helm reads each ``--values`` argument as one line of CSV."""
        try:
            return [name for value in self.get_all("values") for name in next(csv.reader([value], strict=True))]
        except csv.Error as error:
            raise RejectedByHelm("invalid argument for --values", str(error), "separate files with commas") from None

    def list_unknown_options(self) -> list[str]:
        return [name for name, _ in self.options if name not in (*_OPTIONS_WITH_VALUE, *_SWITCHES)]

    @property
    def chart(self) -> str:
        """The name, path or URL of the chart of an upgrade, or "" if it is missing."""
        return "".join(self.operands[2:3])

    @property
    def upgrades_kube_ovn(self) -> bool:
        return self.operands[:1] == ("upgrade",) and any("ovn" in operand for operand in self.operands[1:])

    @property
    def has_values_file(self) -> bool:
        """Whether the command names a values file, or the directory of a chart, which contains one."""
        return bool(self.get_all("values")) or self.chart.startswith((".", "/"))

    @property
    def is_read_only(self) -> bool:
        return self.is_enabled("dry-run") or self.is_enabled("help")

    def reuses_stored_values(self, *, has_values: bool) -> bool:
        """Return whether Helm keeps the values of the installed release. It also does so if the command has none."""
        if self.is_enabled("reset-values"):
            return False
        return self.is_enabled("reuse-values") or self.is_enabled("reset-then-reuse-values") or not has_values


def parse_helm_command(arguments: Sequence[str]) -> HelmCommand:
    """Parse the arguments of ``helm``. Raise :class:`RejectedByHelm` if an option lacks its value."""
    operands, options, remaining = list[str](), list[tuple[str, str]](), deque(arguments)
    while remaining:
        word = remaining.popleft()
        if word == "--":
            operands += remaining
            break
        if word == "-" or not word.startswith("-"):
            operands.append(word)
            continue
        for name, value in _split_option(word):
            if value is not None:
                options.append((name, value))
            elif name not in _OPTIONS_WITH_VALUE:
                options.append((name, "true"))
            elif remaining:
                options.append((name, remaining.popleft()))
            else:
                raise RejectedByHelm(f"invalid option {word}", "flag needs an argument", "add its value")
    return HelmCommand(tuple(operands), tuple(options))


def _split_option(word: str) -> Iterator[tuple[str, str | None]]:
    """Yield the options in a word such as ``--set=a=b`` or ``-ifvalues.yaml``, each with its attached value or None."""
    if word.startswith("--"):
        name, equals, value = word[2:].partition("=")
        yield name, value if equals else None
        return
    for at, letter in enumerate(word[1:], 2):
        name, rest = _SHORT_OPTIONS.get(letter, letter), word[at:]
        if rest and (name in _OPTIONS_WITH_VALUE or rest.startswith("=")):
            yield name, rest.removeprefix("=")
            return
        yield name, None
