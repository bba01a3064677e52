"""The errors that reading a Helm command can raise."""

from __future__ import annotations


class HelmError(Exception):
    """A Helm command has no known effect. The message has the form ``problem (cause) -> fix``."""

    def __init__(self, problem: str, cause: str, fix: str) -> None:
        super().__init__(f"{problem} ({cause}) -> {fix}")
        self.problem, self.cause, self.fix = problem, cause, fix


class RejectedByHelm(HelmError):
    """Helm would exit with an error, without changing the cluster."""


class UnsupportedHelmInput(HelmError):
    """Helm may accept the command, but ovnswap cannot determine its effect."""
