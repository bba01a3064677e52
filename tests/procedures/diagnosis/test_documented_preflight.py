"""Tests for the preflight checks that are added when the documented procedure runs on a real cluster."""

from dataclasses import replace

import pytest

from harness.cluster import Fact
from harness.errors import Refused
from harness.operations.apply import check_release
from harness.procedures import documented
from harness.procedures.diagnosis import plan_checks
from tests.support.diagnosis_cases import POSITIVE_CASES
from tests.support.views import healthy, names_of

A, B, C = names_of(3)


def test_documented_procedure_is_refused_only_for_findings_it_does_not_fix() -> None:
    view, _ = POSITIVE_CASES["inconsistent-data"]()
    with pytest.raises(Refused, match="inconsistent-data: the sb database"):
        check_release(documented.remove(view, B), view)
    view, _ = POSITIVE_CASES["one-database-only"]()
    check_release(documented.remove(view, C), view)
    healthy_view = healthy(3).view()
    check_release(documented.remove(healthy_view, B), healthy_view)


def test_node_with_changed_address_is_not_reported_as_kicked_if_node_ips_is_unknown() -> None:
    """Without NODE_IPS in the input, there is no evidence that the new address was ever allowed to join."""
    view, _ = POSITIVE_CASES["address-changed"]()
    partial_view = replace(view, unknown=frozenset({Fact.NODE_IPS}))
    node = partial_view.node(C)
    assert node is not None
    assert "LEFT" not in {check.id for check in plan_checks.check_new_node(partial_view, node, None)}


def test_documented_procedure_refuses_to_remove_platform_label() -> None:
    view, key = healthy(3).view(), "node-role.kubernetes.io/control-plane"
    nodes = tuple(replace(node, labels={**node.labels, key: ""}) for node in view.nodes)
    platform_view = replace(view, label=(key, ""), nodes=nodes)
    with pytest.raises(Refused, match="platform-label"):
        check_release(documented.remove(platform_view, C), platform_view)
