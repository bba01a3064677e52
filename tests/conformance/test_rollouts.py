"""Tests that fake_kube reproduces the rollouts of a real controller manager and scheduler while nodes fail."""

import json
from unittest import mock

import pytest

from fake_kube.daemonset import DaemonSetController
from tests.support.conformance.kube.rollouts.cases import CASES
from tests.support.conformance.kube.rollouts.generator import FAMILIES, dump_script, generate_script, load_script
from tests.support.conformance.kube.rollouts.history import Script
from tests.support.conformance.kube.rollouts.model import find_difference, simulate
from tests.support.conformance.kube.rollouts.real import start_control_plane
from tests.support.lab.real_kubernetes import needs_real_kubernetes

pytestmark = pytest.mark.slow

VERSION = (1, 34)


def compare_with_real_rollouts(search, older: str, *, count: int, length: int) -> None:
    """Compare the fixed cases, and the ``count`` scripts of a state. They share the slow start of a control plane."""
    with start_control_plane(older) as plane:
        if search.is_stored:
            scripts = [load_script(stored) for stored in search.keep("scripts", list)]
        else:
            scripts = [generate_script(search.seed * count + index, length, plane.version) for index in range(count)]
        histories = plane.run([*CASES, *scripts])
    generated = histories[len(CASES) :]
    # The actions of a new script depend on the controllers, so they are known only after the run.
    search.keep("scripts", lambda: [dump_script(history) for history in generated])
    differences = [str(found) for history in histories if (found := find_difference(history, plane.version))]
    assert not differences, "\n\n".join(differences)


@needs_real_kubernetes
@pytest.mark.needs_api_server
@pytest.mark.search("rollouts", sample=1, new=1)
def test_model_reproduces_real_rollouts(search) -> None:
    compare_with_real_rollouts(search, "", count=24, length=18)


@needs_real_kubernetes
@pytest.mark.needs_old_api_servers
@pytest.mark.search("long-rollouts", sample=0, new=4)
def test_model_reproduces_long_rollouts_of_each_release(search) -> None:
    release = search.cycle("release", ["newest", "1.31", "1.25", "1.23"])
    compare_with_real_rollouts(search, "" if release == "newest" else release, count=48, length=26)


@pytest.mark.parametrize("seed", range(len(FAMILIES)))
def test_stored_script_repeats_its_history(seed: int) -> None:
    history = simulate(generate_script(seed, 18, VERSION), VERSION)
    stored = json.loads(json.dumps(dump_script(history)))
    assert simulate(load_script(stored), VERSION) == history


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
