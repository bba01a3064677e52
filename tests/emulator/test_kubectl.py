"""Tests for running the real kubectl against a lab."""

import pytest

from tests.support.lab.kubectl_commands import GROUPS
from tests.support.lab.session import Lab, needs_kubectl

pytestmark = pytest.mark.slow


@needs_kubectl
@pytest.mark.sampled("kubectl in a lab", 7)
@pytest.mark.parametrize("group", GROUPS)
def test_kubectl_commands_give_expected_output(lab: Lab, group: str) -> None:
    for line in GROUPS[group]:
        result = lab.type(f"cd {lab.folder} && {line.command}")
        assert (result.returncode, line.expected in result.stdout + result.stderr) == (line.code, True), (line, result)
