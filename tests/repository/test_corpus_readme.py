"""Check that scenarios/corpus/README.md lists the runs and lint rules that detect each hazard."""

import re

import pytest

from harness.gate.report import track_record
from harness.gate.report.track_record import HAZARD_NUMBERS, TEMPLATE
from harness.rehearsal import corpus
from tests.support.paths import ROOT

ENTRIES = corpus.load(ROOT / "scenarios" / "corpus")


HAZARDS_WITHOUT_FAILING_RUN = {int(number): reason for number, reason in re.findall(r"(?m)^- (\d+): (.*)\.$", TEMPLATE)}
"""The known hazards that make no rehearsal fail, as a map from the hazard's number to the reason.

Other tests cover these hazards.
"""


@pytest.mark.parametrize("number", HAZARD_NUMBERS)
def test_each_known_hazard_has_failing_run_or_dedicated_test(number: int) -> None:
    (entry,) = [candidate for candidate in ENTRIES if number in track_record.hazard_numbers(candidate)]
    attempts = [
        attempt for replay in entry.replays for attempt in replay.procedure_replays if attempt.procedure == "documented"
    ]
    failing = [attempt for attempt in attempts if set(attempt.expected_outcomes) & track_record.FAILING_OUTCOMES]
    if number in HAZARDS_WITHOUT_FAILING_RUN:
        assert not failing
        assert any(replay.kind in ("test", "conformance") for replay in entry.replays)
    else:
        assert failing


def test_hazard_row_lists_its_lint_rules() -> None:
    assert track_record.rules_for_hazard(1) == ["`ONE-DATABASE`"]
    assert "`FILES-OTHER`" in track_record.rules_for_hazard(4), "hazards 3 to 6"
    found = {number for number in HAZARD_NUMBERS if track_record.rules_for_hazard(number)}
    assert len(found) > 20
    row = next(line for line in track_record.page(ENTRIES).splitlines() if line.startswith("| 1 |"))
    assert "`ONE-DATABASE`" in row
