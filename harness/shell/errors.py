"""The requests that the lab does not support, and the error that makes a script run in the sandbox instead."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class MissingProgram:
    """A call of a program that does not exist in the lab, on its nodes or in its containers."""

    name: str
    arguments: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{' '.join((self.name, *self.arguments))}: program not available"


@dataclass(frozen=True, slots=True)
class SkippedWorkload:
    """A workload with a command that may change the cluster. The lab does not run the commands of pods."""

    description: str

    def __str__(self) -> str:
        return self.description


@dataclass(frozen=True, slots=True)
class KnownHarm:
    """A change that is not simulated, but is known to cost quorum."""

    problem: str
    why: str
    fix: str
    setting: str = "TLS setting"
    """The property of the cluster that the upgrade has to keep."""

    def __str__(self) -> str:
        return f"{self.problem} ({self.why}) -> {self.fix}"


type UnsupportedRequest = str | MissingProgram | SkippedWorkload | KnownHarm
"""A request that the lab does not support. It is only a description unless the gate treats it specially."""


class Unknown(Exception):
    """A feature that the lab's shell or one of its programs does not support."""
