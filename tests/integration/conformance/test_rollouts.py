"""Tests that fake_kube reproduces the rollouts of a real controller manager and scheduler while nodes fail."""

from __future__ import annotations

from unittest import mock

import pytest

from fake_kube.daemonset import DaemonSetController
from tests.support.conformance.kube.rollouts.cases import CASES
from tests.support.conformance.kube.rollouts.generator import FAMILIES, generate_script
from tests.support.conformance.kube.rollouts.history import Script
from tests.support.conformance.kube.rollouts.model import find_difference, simulate
from tests.support.conformance.kube.rollouts.real import start_control_plane
from tests.support.lab.real_kubernetes import needs_real_kubernetes

VERSION = (1, 34)
NIGHTLY = pytest.mark.needs_old_api_servers


@needs_real_kubernetes
@pytest.mark.parametrize(
    ("older", "count", "length"),
    [
        pytest.param("", 24, 18, id="sample", marks=pytest.mark.needs_api_server),
        *(pytest.param(older, 48, 26, id=older or "newest", marks=NIGHTLY) for older in ("", "1.31", "1.25", "1.23")),
    ],
)
def test_model_reproduces_real_rollouts(older: str, count: int, length: int, ovn_seed: int) -> None:
    with start_control_plane(older) as plane:
        generated = [generate_script(ovn_seed + index, length, plane.version) for index in range(count)]
        histories = plane.run([*CASES, *generated])
    differences = [str(found) for history in histories if (found := find_difference(history, plane.version))]
    assert not differences, "\n\n".join(differences)


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_case_passes_on_model(case: Script) -> None:
    assert simulate(case, VERSION).steps


@pytest.mark.parametrize("seed", range(len(FAMILIES)))
def test_comparison_accepts_other_valid_choices(seed: int) -> None:
    script = generate_script(seed, 8, VERSION)
    assert find_difference(simulate(script, VERSION, choices=(1,)), VERSION) is None


def test_comparison_reports_step_with_wrong_status() -> None:
    history = simulate(CASES[0], VERSION)
    history.steps[3][1].status["numberReady"] += 1
    difference = find_difference(history, VERSION)
    assert difference is not None
    assert difference.index == 3


def test_comparison_reports_model_that_does_not_surge() -> None:
    history = simulate(CASES[0], VERSION)
    with mock.patch.object(DaemonSetController, "_surge_new_pods"):
        difference = find_difference(history, VERSION)
    assert difference is not None
    assert history.steps[difference.index][0].name == "set_template"


def test_generated_scripts_include_every_node_event() -> None:
    histories = [simulate(generate_script(seed, 30, VERSION), VERSION) for seed in range(len(FAMILIES))]
    names = {action.name for history in histories for action, _ in history.steps}
    assert names >= {"lose_node", "recover_node", "cordon", "unlabel", "delete_node", "register_node"}
