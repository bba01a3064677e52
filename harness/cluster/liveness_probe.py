"""The probe that limits how long an ovn-central container may take to load its databases or to join."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from harness.cluster.kube_ovn_releases import parse_release


@dataclass(frozen=True, slots=True, kw_only=True)
class LivenessProbe:
    """The settings of the probe after whose failures the kubelet restarts a starting container. Times are in seconds.

    ``field`` is the probe's key in the container.
    """

    field: str = "livenessProbe"
    initial_delay: int
    period: int
    failure_threshold: int

    @property
    def deadline(self) -> int:
        """The earliest time after its start at which the kubelet restarts a container that fails every probe."""
        return self.initial_delay + (self.failure_threshold - 1) * self.period


def get_default_probe(kube_ovn: str) -> LivenessProbe:
    """Return the probe in the charts of a Kube-OVN release. An unknown release gets the shorter deadline."""
    failure_threshold = 10 if parse_release(kube_ovn) >= (17, 0) else 5
    return LivenessProbe(initial_delay=30, period=15, failure_threshold=failure_threshold)


def shows_probe_settings(container: Mapping[str, Any]) -> bool:
    """Return whether ``container`` has its probes' settings. An older cluster file omits them."""
    return "periodSeconds" in (container.get("readinessProbe") or {})


def read_liveness_probe(container: Mapping[str, Any]) -> LivenessProbe | None:
    """Return the probe that limits the start of ``container``, or None if it shows none.

    A startup probe takes precedence, because the kubelet runs no liveness probe until it has passed.
    """
    for field in ("startupProbe", "livenessProbe"):
        if probe := container.get(field):
            return LivenessProbe(
                field=field,
                initial_delay=int(probe.get("initialDelaySeconds") or 0),
                period=int(probe.get("periodSeconds") or 10),
                failure_threshold=int(probe.get("failureThreshold") or 3),
            )
    return None
