"""Tests for reordering and deserializing steps, and for the steps that restore a backup."""

import pytest

from harness.cluster import CENTRAL, Database
from harness.procedures import steps
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from harness.procedures.steps.projection import explain_swappable

NB = Database.NB
READ_ONLY, INDEPENDENT = "both steps are read-only", "neither writes what the other reads or writes"


@pytest.mark.parametrize(
    ("first", "second", "why"),
    [
        (steps.ListPods(), steps.ShowStatus(NB), READ_ONLY),
        (steps.ConfirmJoined(NB, "10.0.0.9"), steps.Sleep(1), READ_ONLY),
        (steps.ConfirmJoined(NB, "10.0.0.9"), steps.ConfirmKicked(NB, "10.0.0.9"), ""),
        (steps.Unlabel("a", "role"), steps.Unlabel("b", "role"), INDEPENDENT),
        (steps.Unlabel("a", "role"), steps.Label("a", "role", ""), ""),
        (steps.Unlabel("a", "role"), steps.Scale(CENTRAL, 2), ""),
        (steps.DeletePods("ovs"), steps.Scale(CENTRAL, 2), INDEPENDENT),
        (steps.DeletePods("ovs"), steps.SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", ()), ""),
        (steps.PauseRollout(CENTRAL), steps.SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", ()), INDEPENDENT),
        (steps.PauseRollout(CENTRAL), steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", ()), ""),
    ],
)
def test_steps_can_be_reordered_only_if_independent(first, second, why):
    assert explain_swappable(first, second) == explain_swappable(second, first) == why


@pytest.mark.parametrize("name", [["Scale"], "Goal", "Removal", "_Status"])
def test_from_dict_rejects_names_that_are_not_concrete_steps(name):
    assert "Scale" in STEP_CLASSES_BY_NAME
    with pytest.raises(ValueError, match="unknown step"):
        steps.from_dict({"step": name})
