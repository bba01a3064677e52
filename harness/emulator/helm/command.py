"""Parse the command line of ``helm upgrade``. ``options.py`` lists its options."""

from __future__ import annotations

import csv
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from harness.emulator.helm.errors import RejectedByHelm, UnsupportedHelmInput
from harness.emulator.helm.options import OPTIONS, SHORT_OPTIONS, Support

_OFF = ("0", "f", "false", "none", "hookonly")
_BOOLEANS = ("0", "1", "f", "F", "false", "FALSE", "False", "t", "T", "true", "TRUE", "True")
"""The values that Go's ``strconv.ParseBool`` accepts."""
WAIT_STRATEGIES = ("watcher", "legacy", "hookOnly")
"""The values of ``--wait`` that only Helm 4 accepts."""
_SWITCH_VALUES = {"wait": (*_BOOLEANS, *WAIT_STRATEGIES), "dry-run": ("none", "client", "server", "true", "false")}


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
        return [name for name, _ in self.options if name not in OPTIONS]

    def check_options(self) -> None:
        """Raise :class:`HelmError` unless every option is valid, and is either modeled or harmless."""
        for name in self.list_unknown_options():
            cause, fix = "Helm 3.19 and 4.2 lack it", "correct or remove it"
            raise UnsupportedHelmInput(f"unknown Helm option '{name}'", cause, fix)
        for name, value in self.options:
            option = OPTIONS[name]
            if not option.takes_value and value not in (allowed := _SWITCH_VALUES.get(name, _BOOLEANS)):
                fix = f"omit the value, or use one of {', '.join(word for word in allowed if word.islower())}"
                raise RejectedByHelm(f"invalid option --{name}={value}", "invalid argument", fix)
            if option.support is Support.NOT_MODELED and (option.takes_value or self.is_enabled(name)):
                fix = "remove the option, or test this upgrade on a real cluster"
                raise UnsupportedHelmInput(f"--{name} is not simulated", option.reason, fix)

    @property
    def needs_helm_4(self) -> bool:
        """Whether Helm 3 would reject the command."""
        if any(name in OPTIONS and OPTIONS[name].needs_helm_4 for name, _ in self.options):
            return True
        has_json_object = any(text.lstrip().startswith("{") for text in self.get_all("set-json"))
        return has_json_object or any(value in WAIT_STRATEGIES for value in self.get_all("wait"))

    @property
    def chart(self) -> str:
        """The name, path or URL of the chart of an upgrade, or "" if it is missing."""
        return "".join(self.operands[2:3])

    @property
    def upgrades_kube_ovn(self) -> bool:
        """Whether the command may upgrade Kube-OVN. Only the chart's name or its Chart.yaml can confirm that."""
        return self.operands[:1] == ("upgrade",) and any("ovn" in operand for operand in self.operands[1:])

    @property
    def has_chart_path(self) -> bool:
        return self.chart.startswith((".", "/"))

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
            elif not _takes_value(name):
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
        name, rest = SHORT_OPTIONS.get(letter, letter), word[at:]
        if rest and (_takes_value(name) or rest.startswith("=")):
            yield name, rest.removeprefix("=")
            return
        yield name, None


def _takes_value(name: str) -> bool:
    return name in OPTIONS and OPTIONS[name].takes_value
