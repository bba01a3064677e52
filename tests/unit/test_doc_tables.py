"""Tables of the documentation that say what the code says.

``OVN_REWRITE=1 pytest tests/unit/test_doc_tables.py`` writes them anew.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable

import pytest
from support_cli import ROOT
from support_golden import REWRITE

from harness.invariants import CATALOGUE, Grade
from harness.procedures.orders import Change, State, best
from harness.runbook.commands import FORMS

SLOW = "judged recoveries"
"""Made by test_recovery_judged.py."""


def table(heads: Iterable[str], rows: Iterable[Iterable[object]]) -> str:
    heads = list(heads)
    lines = [heads, ["---"] * len(heads), *([str(cell).replace("|", "\\|") for cell in row] for row in rows)]
    return "".join(f"| {' | '.join(line)} |\n" for line in lines).replace("| --- ", "|---").replace("--- |", "---|")


def properties() -> str:
    verdicts = {Grade.SAFETY: "unsafe", Grade.ORDER: "stuck", Grade.RUN: "says nothing", None: ""}
    rows = []
    for one in CATALOGUE:
        end = "" if one.end_grade in (None, one.grade) else f"; at the end {verdicts[one.end_grade]}"
        rows.append((one.id, one.statement, verdicts[one.grade] + end))
    return table(("id", "statement", "if broken"), rows)


def orders() -> str:
    """The orders that the search finds for the guarded steps, beside the best of all commands."""
    rows = []
    for members in range(1, 6):
        before, last, spare = (1 << members) - 1, 1 << members - 1, 1 << members
        for words, after, dead in (
            ("remove", before ^ last, 0),
            ("remove a dead node", before ^ last, last),
            ("add", before | spare, 0),
            ("replace", before ^ last | spare, 0),
            ("replace a dead node", before ^ last | spare, last),
        ):
            start = State.of(before, members + 1)
            ours, found = (best(Change(start, after, dead, careful=careful)) for careful in (True, False))
            if ours.steps:
                costs = (f"{one.cost.without} / {one.cost.exposed} / {one.cost.restarts}" for one in (ours, found))
                rows.append((str(members), words, *costs, f"{ours.states:,} / {found.states:,}"))
    return table(("members", "change", "ours", "best of all commands", "states"), rows)


TABLES: dict[tuple[str, str], Callable[[], str]] = {
    ("harness/runbook/README.md", "commands"): lambda: "\n".join(["```", *(f.example for f in FORMS), "```", ""]),
    ("harness/invariants/README.md", "table"): properties,
    ("harness/procedures/README.md", "orders"): orders,
}


@pytest.mark.parametrize(("name", "mark"), TABLES)
def test_a_table_says_what_the_code_says(name: str, mark: str) -> None:
    page = ROOT / name
    text, wanted = page.read_text(encoding="utf-8"), TABLES[name, mark]()
    pattern = re.compile(rf"(?<=<!-- {re.escape(mark)} -->\n).*?(?=<!-- end -->)", re.DOTALL)
    found = pattern.search(text)
    assert found is not None, f"{name} has no <!-- {mark} --> ... <!-- end -->"
    if REWRITE:
        page.write_text(pattern.sub(lambda _: wanted, text, count=1), encoding="utf-8")
    else:
        assert found[0] == wanted, "OVN_REWRITE=1 pytest tests/unit/test_doc_tables.py writes it"


def test_every_table_that_has_marks_is_tested() -> None:
    pages = [*(ROOT / "docs").rglob("*.md"), *(ROOT / "harness").rglob("*.md")]
    marks = [(str(page.relative_to(ROOT)), re.findall(r"<!-- (.*?) -->\n", page.read_text("utf-8"))) for page in pages]
    assert {(page, mark) for page, found in marks for mark in found if mark not in ("end", SLOW)} == set(TABLES)
