"""The table of known failures must exempt only its own entries, and only while they still fail."""

import re

import pytest

from tests.support import known_failures
from tests.support.known_failures import KnownFailureReproduced, find_unlisted, load_table, stored_cases
from tests.support.paths import ROOT


@pytest.fixture
def example_table(tmp_path, monkeypatch):
    path = tmp_path / "table.toml"
    path.write_text("[advice.example]\ncause = 'A cause.'\nsignature = 'loop: [ns]b'\nstate = {seed = 1}\n")
    monkeypatch.setattr(known_failures, "TABLE", path)


def test_search_exempts_only_whole_signature_of_its_own_entries(example_table):
    assert find_unlisted("advice", ["loop: nb", "loop: nb and more", "crash"]) == ["loop: nb and more", "crash"]
    assert find_unlisted("other", ["loop: nb"]) == ["loop: nb"]


def test_stored_case_expects_only_listed_failure(example_table):
    (case,) = stored_cases("advice")
    (failure,), (mark,) = case.values, case.marks
    assert mark.kwargs["strict"]
    with pytest.raises(mark.kwargs["raises"]):
        failure.raise_if_reproduced(["loop: sb"])
    with pytest.raises(AssertionError, match="crash"):
        failure.raise_if_reproduced(["loop: sb", "crash"])
    assert not issubclass(AssertionError, KnownFailureReproduced)
    failure.raise_if_reproduced([])  # The test passes, which a strict xfail reports as a failure.


def test_every_search_in_table_is_replayed_and_no_other_test_expects_failure():
    paths = [
        *(ROOT / "tests").rglob("test_*.py"),
        *(ROOT / "tests").rglob("conftest.py"),
        *(ROOT / "scenarios").rglob("*.py"),
    ]
    # These files test pytest plugins, or this table, with generated tests.
    exempt = {"test_known_failures.py", "test_pytest_plugin.py", "test_tiers.py"}
    sources = {path: path.read_text() for path in paths if path.name not in exempt}
    replayed = {name for text in sources.values() for name in re.findall(r'stored_cases\("([\w-]+)"\)', text)}
    assert replayed >= {failure.search for failure in load_table()}
    assert not [path for path, text in sources.items() if re.search(r"\.xfail\b", text)]


def test_table_has_no_second_false_safe_verdict():
    """Every failure that the tests of ``check stop`` can exempt is a stop that it wrongly allowed."""
    names = {failure.name for failure in load_table() if failure.search == "check-stop"}
    assert names <= {"stall-including-northd-backoff"}, "fix the wrong verdict instead of listing it"
