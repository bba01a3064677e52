"""Decide how long ``helm upgrade`` waits, and when it considers a workload to be ready.

Sources: ``pkg/kube/ready.go`` and ``pkg/action/upgrade.go`` in Helm 3.19, and ``pkg/cmd/flags.go`` in Helm 4.2.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import Enum

from harness.cluster import Workload
from harness.emulator.helm.command import HelmCommand
from harness.emulator.helm.errors import RejectedByHelm, UnsupportedHelmInput

DEFAULT_TIMEOUT = 300.0
POLL_SECONDS = 2.0
_SECONDS_PER_UNIT = {"ns": 1e-9, "us": 1e-6, "\u00b5s": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0}
_DURATION_PART = re.compile(rf"([0-9]{{1,12}}(?:\.[0-9]*)?|\.[0-9]+)({'|'.join(_SECONDS_PER_UNIT)})")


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
