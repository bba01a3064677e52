"""Damaged input must not lead to advice that discards a copy which the complete input keeps."""

import random
import re

import pytest

from ci.searches.state import SearchCase
from tests.support.pasted.damaged_outages import (
    KINDS,
    choose_damage,
    choose_outage,
    collect_outage,
    damage_lines,
    find_harmful_commands,
    follow_advice,
)
from tests.support.pasted.node_output import add_checksum

pytestmark = pytest.mark.slow


@pytest.mark.search("damaged-input", sample=7, new=7)
def test_damaged_lines_never_cause_loss_of_further_rows(search: SearchCase) -> None:
    outage = collect_outage(search.seed, **search.keep("outage", lambda: choose_outage(search.seed)))
    rng = random.Random(f"damage {search.seed}")
    for edits in search.keep("inputs", lambda: [choose_damage(rng) for _ in range(6)]):
        assert not find_harmful_commands(outage, outage.text, damage_lines(outage.text, edits)), edits


@pytest.mark.parametrize("kind", ["newer copy", "last sb", "former member"])
def test_checker_reports_loss_if_input_hides_best_copy_behind_valid_checksum(kind: str) -> None:
    number = KINDS.index(kind)
    outage = collect_outage(number, **choose_outage(number))
    holder, _ = max((key for key in outage.disks if key[1] == "sb"), key=lambda key: len(outage.disks[key]))
    report = re.search(rf"(?s)\$ ovnswap-node-files\nhostname: {holder}\n.*?end of node files.*?\n", outage.text)[0]
    if kind == "newer copy":
        forged = add_checksum(re.sub(r"(term|index): \d+", r"\1: 1", report))
    else:
        forged = add_checksum(report.partition("== ovnsb" if kind == "last sb" else "== ")[0] + "end of node files")
    assert not any(follow_advice(outage, command, outage.text) for command in outage.commands)
    assert find_harmful_commands(outage, outage.text, outage.text.replace(report, forged))
