"""The Helm options in a plan's note can be copied into a shell."""

from __future__ import annotations

import re
import shlex

from harness.cluster import CENTRAL, gitops
from harness.report.wrapping import wrap_text
from tests.support.views import healthy


def test_set_options_have_helm_syntax_and_survive_line_wrapping() -> None:
    central = healthy(3, 1).put_workload(CENTRAL, managed_by=gitops.HELM).view().workload(CENTRAL)
    lines = wrap_text(gitops.revert_prevention_advice(central, "10.0.0.1,10.0.0.2,fd00::3"), width=30)
    options = [shlex.split(option) for line in lines for option in re.findall(r"--set\S*", line)]
    assert options == [
        [r"--set=MASTER_NODES=10.0.0.1\,10.0.0.2\,fd00::3"],
        ["--set=masterNodes={10.0.0.1,10.0.0.2,fd00::3}"],
    ]
