"""Tests that the failure corpus refers only to existing catalogue cases and release scenarios."""

import pytest

from harness.rehearsal import corpus
from tests.support.conformance.catalogue import CASES
from tests.support.conformance.release_cases import SCENARIOS
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

ENTRIES = corpus.load(ROOT / "scenarios" / "corpus")


def test_corpus_refers_only_to_existing_conformance_cases() -> None:
    replays = [replay for entry in ENTRIES for replay in entry.replays if replay.kind == "conformance"]
    assert replays
    cases = {case.name for case in CASES}
    releases = {scenario.__name__ for scenario in SCENARIOS}
    for replay in replays:
        assert replay.fields["cases"]
        assert set(replay.fields["cases"]) <= cases, replay.fields
        assert set(replay.fields.get("releases", ())) <= releases, replay.fields
