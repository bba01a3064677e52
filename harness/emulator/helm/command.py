"""Parse the command line of ``helm upgrade``. ``options.py`` lists its options.

The options decide how long Helm waits, and when it considers a workload to be ready. Sources: ``pkg/kube/ready.go`` and
``pkg/action/upgrade.go`` in Helm 3.19, and ``pkg/cmd/flags.go`` in Helm 4.2.

They also decide whether an upgrade overwrites the fields that kubectl or ovnswap has changed, as the lab always does.
Helm 3 overwrites them. Helm 4 does too for a release that Helm 3 installed, but uses server-side apply for a release of
its own, and then fails with a conflict. The lab knows neither who installed the release nor who owns a field. Source:
``pkg/kube/client.go`` in Helm 4.2.
"""

import csv
import re
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum

from harness.cluster import Workload
from harness.emulator.helm.options import OPTIONS, SHORT_OPTIONS, Support

_OFF = ("0", "f", "false", "none", "hookonly")
_BOOLEANS = ("0", "1", "f", "F", "false", "FALSE", "False", "t", "T", "true", "TRUE", "True")
"""The values that Go's ``strconv.ParseBool`` accepts."""
WAIT_STRATEGIES = ("watcher", "legacy", "hookOnly")
"""The values of ``--wait`` that only Helm 4 accepts."""
_SWITCH_VALUES = {"wait": (*_BOOLEANS, *WAIT_STRATEGIES), "dry-run": ("none", "client", "server", "true", "false")}

DEFAULT_TIMEOUT = 300.0
POLL_SECONDS = 2.0
_SECONDS_PER_UNIT = {"ns": 1e-9, "us": 1e-6, "\u00b5s": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0}
_DURATION_PART = re.compile(rf"([0-9]{{1,12}}(?:\.[0-9]*)?|\.[0-9]+)({'|'.join(_SECONDS_PER_UNIT)})")


class HelmError(Exception):
    """A Helm command has no known effect. The message has the form ``problem (cause) -> fix``."""

    def __init__(self, problem: str, cause: str, fix: str) -> None:
        super().__init__(f"{problem} ({cause}) -> {fix}")
        self.problem, self.cause, self.fix = problem, cause, fix


class RejectedByHelm(HelmError):
    """Helm would exit with an error, without changing the cluster."""


class UnsupportedHelmInput(HelmError):
    """Helm may accept the command, but ovnswap cannot determine its effect."""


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


class Strategy(Enum):
    NONE = "none"
    LEGACY = "legacy"
    """Helm 3's rule, which tolerates ``maxUnavailable`` pods that are not Ready yet."""
    WATCHER = "watcher"
    """Helm 4's default rule, which waits for the whole rollout."""


@dataclass(frozen=True, slots=True)
class Wait:
    """The waiting strategy of an upgrade, and whether it restores the previous revision after ``timeout`` seconds."""

    strategy: Strategy
    timeout: float
    rolls_back: bool

    def is_ready(self, workload: Workload, updated_ready_pods: int) -> bool:
        """Check whether Helm accepts ``workload``, which has this many Ready pods with the current template."""
        if self.strategy is Strategy.WATCHER:
            counts = {workload.current, workload.updated, workload.ready, workload.available}
            return workload.is_status_current and counts == {workload.replicas}
        if workload.paused:
            return True
        if not workload.is_status_current:
            return False
        # A Deployment can tolerate all of its pods being unavailable, as kube-ovn-controller does.
        required = workload.replicas - (workload.max_unavailable if workload.strategy == "RollingUpdate" else 0)
        if workload.kind == "Deployment":
            return updated_ready_pods >= required
        if workload.strategy != "RollingUpdate":
            return True
        return workload.updated == workload.replicas and workload.ready >= required


def read_wait(command: HelmCommand) -> Wait:
    """Return how ``command`` waits. If both Helm 3 and Helm 4 accept it, assume Helm 3, which returns earlier."""
    rolls_back = command.is_enabled("atomic") or command.is_enabled("rollback-on-failure")
    if not (rolls_back or command.is_enabled("wait")):
        strategy = Strategy.NONE
    elif command.needs_helm_4 and command.get_all("wait")[-1:] != ["legacy"]:
        strategy = Strategy.WATCHER
    else:
        strategy = Strategy.LEGACY
    timeouts = [_parse_duration(text) for text in command.get_all("timeout")]
    timeout = timeouts[-1] if timeouts else DEFAULT_TIMEOUT
    if timeout <= 0 and strategy is not Strategy.NONE:
        cause = "Helm 3 and Helm 4 treat it differently"
        raise UnsupportedHelmInput("a --timeout of 0 or less is not simulated", cause, "pass a duration such as 10m")
    return Wait(strategy, timeout, rolls_back)


def _parse_duration(text: str) -> float:
    """Return the seconds of a duration in Go's syntax, such as ``1h30m``."""
    unsigned = text[1:] if text.startswith(("+", "-")) else text
    if unsigned != "0" and (not unsigned or _DURATION_PART.sub("", unsigned)):
        raise RejectedByHelm(f"invalid option --timeout {text}", "invalid duration", "add a unit, as in 600s or 10m")
    seconds = sum(float(number) * _SECONDS_PER_UNIT[unit] for number, unit in _DURATION_PART.findall(unsigned))
    return -seconds if text.startswith("-") else seconds


class FieldConflicts(Enum):
    OVERWRITTEN = "overwritten"
    """Helm overwrites the fields of every release."""
    OVERWRITTEN_OR_REJECTED = "overwritten or rejected"
    """Helm overwrites the fields if the release uses server-side apply. Otherwise, it rejects the command."""
    POSSIBLE = "possible"
    """Helm fails if the release uses server-side apply, and the upgrade changes a field of another manager."""


def read_field_conflicts(command: HelmCommand) -> FieldConflicts:
    """Return how ``command`` handles conflicts. Raise :class:`UnsupportedHelmInput` if it differs from the lab."""
    is_forced = command.is_enabled("force-conflicts")
    modes = command.get_all("server-side")
    if not modes:
        return FieldConflicts.OVERWRITTEN_OR_REJECTED if is_forced else FieldConflicts.POSSIBLE
    mode = modes[-1]
    if mode == "false" and not is_forced:
        return FieldConflicts.OVERWRITTEN
    if mode == "true" and is_forced:
        return FieldConflicts.OVERWRITTEN
    if mode == "false":
        cause, fix = "Helm 4 cannot force conflicts without server-side apply", "remove --force-conflicts"
        raise UnsupportedHelmInput("--server-side=false with --force-conflicts is not simulated", cause, fix)
    cause = "the result depends on who owns each field"
    fix = "remove the option, or test this upgrade on a real cluster"
    raise UnsupportedHelmInput(f"--server-side={mode} is not simulated", cause, fix)
