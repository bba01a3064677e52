"""Damaged input must not lead to advice that discards a copy which the complete input keeps."""

from __future__ import annotations

import re

import pytest

from tests.support.pasted.damaged_outages import (
    INPUTS_PER_OUTAGE,
    KINDS,
    collect_outage,
    create_input,
    find_harmful_commands,
    follow_advice,
)
from tests.support.pasted.node_output import add_checksum
from tests.support.truth.seeds import shift_number

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("kind", KINDS)
def test_damaged_lines_never_cause_loss_of_further_rows(kind: str, pytestconfig: pytest.Config) -> None:
    outage_number = shift_number(0, pytestconfig) * len(KINDS) + KINDS.index(kind)
    first = outage_number * INPUTS_PER_OUTAGE
    assert [seed for seed in range(first, first + 6) if find_harmful_commands(*create_input(seed))] == []


@pytest.mark.parametrize("kind", ["newer copy", "last sb", "former member"])
def test_checker_reports_loss_if_input_hides_best_copy_behind_valid_checksum(kind: str) -> None:
    outage = collect_outage(KINDS.index(kind))
    holder, _ = max((key for key in outage.disks if key[1] == "sb"), key=lambda key: len(outage.disks[key]))
    report = re.search(rf"(?s)\$ ovnswap-node-files\nhostname: {holder}\n.*?end of node files.*?\n", outage.text)[0]
    if kind == "newer copy":
        forged = add_checksum(re.sub(r"(term|index): \d+", r"\1: 1", report))
    else:
        forged = add_checksum(report.partition("== ovnsb" if kind == "last sb" else "== ")[0] + "end of node files")
    assert not any(follow_advice(outage, command, outage.text) for command in outage.commands)
    assert find_harmful_commands(outage, outage.text, outage.text.replace(report, forged))
