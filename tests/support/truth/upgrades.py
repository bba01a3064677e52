"""Releases with known bugs and unfinished upgrades, for the advice tests."""

import random

from tests.support.truth.console import run_command
from tests.support.truth.environment import CliEnvironment
from tests.support.truth.faults import FaultInjector

REPOSITORY = "docker.io/kubeovn/kube-ovn"
NEXT_RELEASE = {"v1.15.10": "v1.15.24", "v1.16.1": "v1.16.2", "v1.14.25": "v1.14.41"}


def upgraded(environment: CliEnvironment, _node: str, _rng: random.Random) -> str:
    """Change the image of ovn-central as ``helm upgrade`` does. After a fault, the rollout is usually stuck."""
    lab = environment.lab
    release = NEXT_RELEASE[lab.spec.versions.kube_ovn]
    command = f"kubectl -n {lab.spec.namespace} set image deployment/ovn-central ovn-central={REPOSITORY}:{release}"
    result = run_command(lab, command)
    assert result.code == 0, result.out
    lab.sleep(120.0)
    return f"the template of ovn-central was upgraded to {release}"


def with_upgrade(state: str, rng: random.Random) -> str:
    """Return ``state`` on another release. An upgrade follows the faults in half of the affected clusters."""
    size, *faults = state.split()
    release = rng.choice(list(NEXT_RELEASE))
    upgrade = ["upgraded"] if release == "v1.14.25" or rng.random() < 0.5 else []
    return " ".join([f"{size.partition('@')[0]}@{release}", *faults, *upgrade])


UPGRADES: dict[str, FaultInjector] = {"upgraded": upgraded}
