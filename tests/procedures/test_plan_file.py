"""``plan_from_text`` reads the same formats as ``ovnswap apply``."""

import json
from collections.abc import Callable

import pytest
import yaml

from harness import BadInput, plan_from_text
from harness.procedures import guarded
from tests.support.views import healthy


@pytest.mark.parametrize("dump", [json.dumps, lambda data: f"# comment\n---\n{yaml.safe_dump(data, sort_keys=False)}"])
def test_plan_from_text_reads_json_and_yaml(dump: Callable[[object], str]) -> None:
    plan = guarded.remove(healthy(3).view(), "kube-ovn-control-plane2")
    assert plan_from_text(dump(json.loads(json.dumps(plan.as_dict())))) == plan


@pytest.mark.parametrize("text", ["apiVersion: ovnswap/v1\nsteps: [", "apiVersion: ovnswap/v1\nkind: 2026-01-01", "a"])
def test_plan_from_text_raises_bad_input_for_invalid_yaml(text: str) -> None:
    with pytest.raises(BadInput):
        plan_from_text(text, "plan.yaml")
