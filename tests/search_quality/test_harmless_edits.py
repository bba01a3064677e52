"""Keep the edits that measure the gate's false alarm rate in step with the examples."""

import pytest

from tests.support.harmless_edits import EDITS
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow


def test_every_harmless_edit_applies_to_its_example() -> None:
    assert [edit.name for edit in EDITS if edit.old not in (ROOT / edit.example[0]).read_text(encoding="utf-8")] == []
