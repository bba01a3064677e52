"""Tests for ``make regenerate``, and for the statements of the default release that it rewrites."""

import re
from dataclasses import replace

import pytest

from ci.regenerate import REWRITING_TESTS, compare_with_defaults
from ci.release_statements import STATEMENTS, update_statement
from harness.cluster.spec import TODAY
from harness.rehearsal.faults.catalogue import FAULTS
from tests.support.messages import mentions
from tests.support.paths import ROOT


@pytest.mark.parametrize(("name", "template"), STATEMENTS, ids=[name for name, _ in STATEMENTS])
def test_file_states_current_release(name: str, template: str) -> None:
    text = (ROOT / name).read_text(encoding="utf-8")
    assert text == update_statement(text, template), "run make regenerate"


def test_update_statement_keeps_other_mentions_of_release() -> None:
    page = "Measured on v1.2.3. Checked up to {}."
    updated = update_statement(page.format("v1.1.9 and v1.2.3"), "up to {newest}", {"newest": "v1.2.10"})
    assert updated == page.format("v1.2.10")


def test_update_statement_fails_if_page_was_reworded() -> None:
    with pytest.raises(ValueError, match="not found"):
        update_statement("It defaults to v1.2.3.", "The default is {kube_ovn}")


def test_compare_with_defaults_names_other_release_and_missing_fault() -> None:
    assert list(compare_with_defaults(TODAY, FAULTS)) == []
    release, faults = compare_with_defaults(replace(TODAY, kube_ovn="v1.14.20"), FAULTS.keys() - {"wipe"})
    assert mentions(release, "v1.14.20", TODAY.kube_ovn)
    assert mentions(faults, "wipe")


def test_regenerate_runs_every_test_file_that_rewrites_output() -> None:
    rewrites = re.compile(r"(?m)\bgolden\.check\(|^from tests\.support\.golden import .*\b(check|REWRITE)\b")
    files = {path for path in (ROOT / "tests").rglob("test_*.py") if rewrites.search(path.read_text("utf-8"))}
    assert files == {ROOT / test.partition("::")[0] for test in REWRITING_TESTS}


@pytest.mark.parametrize("test", [test for test in REWRITING_TESTS if "::" in test])
def test_regenerate_names_existing_test_function(test: str) -> None:
    path, _, function = test.partition("[")[0].partition("::")
    assert f"def {function}(" in (ROOT / path).read_text("utf-8")
