"""Tests for ``ovnswap explain``."""

from __future__ import annotations

import inspect
import json
import re

import pytest

from harness.cli.commands.explain import explanations, find_meanings, format_explanation, other_explanations
from harness.errors import BadInput
from harness.manual.topics import format_details, load_details, remove_links
from harness.procedures.diagnosis import CATALOGUE
from harness.procedures.rules.base import NotEnforced
from harness.procedures.rules.catalogue import RULES, Route
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from harness.rehearsal.faults.catalogue import SELECTABLE_FAULTS
from harness.rehearsal.faults.initial import INITIAL_FAULTS
from tests.support.cli import error_message, ovnswap
from tests.support.messages import mentions

ENTRIES = explanations()


def list_words(text: str) -> list[str]:
    return re.findall(r"\w+", text)


def contains_in_order(lines: list[str], text: str) -> bool:
    """Return whether ``lines`` have every word of ``text`` in order, regardless of the markup and the line breaks."""
    remaining = iter(list_words("\n".join(lines)))
    return all(word in remaining for word in list_words(text))


def test_explain_lists_all_entries_and_shows_one_by_id() -> None:
    listed = ovnswap("explain")
    assert listed.exit_code == 0
    assert [line.split()[0] for line in listed.stdout.splitlines()] == [entry.id for entry in ENTRIES]
    shown = ovnswap("explain", "Second-Cluster")
    entry = next(entry for entry in ENTRIES if entry.id == "second-cluster")
    assert shown.stdout.startswith(f"second-cluster: {entry.title}\n")
    assert mentions(shown.stdout, *entry.remediation.replace("`", "").split()[:3])
    report = json.loads(ovnswap("explain", "GHOST", "-o", "json").stdout)
    assert [item["id"] for item in report["items"]] == ["GHOST"]


def test_explain_lists_faults() -> None:
    lines = ovnswap("explain", "faults").stdout.splitlines()
    assert [line.split()[0] for line in lines] == list(SELECTABLE_FAULTS | INITIAL_FAULTS)
    initial_only = {line.split()[0] for line in lines if "--initial-fault" in line}
    assert initial_only == set(INITIAL_FAULTS) - set(SELECTABLE_FAULTS)
    assert SELECTABLE_FAULTS["node-loss"].description[:20] in lines[list(SELECTABLE_FAULTS).index("node-loss")]


def test_explain_suggests_closest_id_for_typo() -> None:
    result = ovnswap("explain", "secnd-cluster")
    assert result.exit_code == 2
    assert "-> ovnswap explain second-cluster" in error_message(result)
    with pytest.raises(BadInput, match="-> run ovnswap explain without an ID"):
        find_meanings("nothing")


@pytest.mark.parametrize(
    "name", ["P2", "KICK-HEALTH", "lost-fsync", "laid", "TOLERATES", "BACKUP", "ScaleIn", "exposure"]
)
def test_explain_knows_terms_that_reports_print(name: str) -> None:
    assert ovnswap("explain", name.lower()).stdout.startswith(f"{name}: ")


@pytest.mark.parametrize("entry", ENTRIES, ids=lambda entry: entry.id)
def test_each_entry_is_complete_and_cites_public_sources(entry) -> None:
    for text in (entry.title, entry.cause, entry.diagnosis, entry.remediation):
        assert text == " ".join(text.split())
        assert text
    assert entry.sources
    assert all(re.match(r"https://\S+", source) for source in entry.sources)
    assert all(len(line) <= 80 or re.match(r"  (https://|kubectl |ov)", line) for line in format_explanation(entry))


def test_entries_follow_order_of_condition_catalogue() -> None:
    assert [(entry.id, entry.blocks_plans) for entry in CATALOGUE] == [
        (entry.id, entry.blocks_plans) for entry in ENTRIES[: len(CATALOGUE)]
    ]
    assert ENTRIES[len(CATALOGUE)].id == "Q-STRICT"


def test_explain_prints_whole_docstring_of_every_step() -> None:
    entries = [entry for entry in other_explanations() if entry.title.startswith("step: ")]
    assert "RollNextPod" in [entry.id for entry in entries]
    for entry in entries:
        docstring = re.sub(r":\w+:(?=`)|Attributes:", "", inspect.getdoc(STEP_CLASSES_BY_NAME[entry.id]))
        assert contains_in_order(format_explanation(entry), docstring), entry.id


def test_explain_prints_arguments_and_safety_rules_of_step() -> None:
    output = ovnswap("explain", "ClearFiles").stdout
    assert mentions(output, "is_down=False", "view.directory", "LAST-COPY-KEPT")
    assert "KICK-QUORUM" not in output


def test_explain_prints_enforcement_of_safety_rule_on_every_route() -> None:
    for rule in RULES:
        lines = format_explanation(find_meanings(rule.id)[0])
        for route in Route:
            how = rule.get_enforcement(route)
            expected = f"Not enforced {how.reason}" if isinstance(how, NotEnforced) else how
            assert contains_in_order(lines, f"{rule.statement} {route.value} {expected}"), rule.id


@pytest.mark.parametrize(("name", "outcomes"), [("S1", ["unsafe"]), ("P5", ["unsafe", "stuck"]), ("L1", ["stuck"])])
def test_explain_prints_outcome_of_property(name: str, outcomes: list[str]) -> None:
    assert re.findall("unsafe|stuck", find_meanings(name)[0].details) == outcomes


@pytest.mark.parametrize(
    ("name", "ids"),
    [
        ("STALL", ["STALL", "STALL"]),
        ("restart", ["restart"]),
        ("RESTART", ["RESTART"]),
        ("Restart", ["RESTART", "restart"]),
        ("Label", ["Label"]),
        ("STEP 4", ["STEP"]),
    ],
)
def test_explain_prints_every_meaning_and_prefers_exact_case(name: str, ids: list[str]) -> None:
    report = json.loads(ovnswap("explain", name, "-o", "json").stdout)
    assert [item["id"] for item in report["items"]] == ids
    assert re.findall(r"(?m)^([\w-]+): ", ovnswap("explain", name).stdout) == ids


def test_every_section_of_details_is_listed_and_printed_completely() -> None:
    listed = [line.split()[0] for line in ovnswap("explain", "topics").stdout.splitlines()]
    assert sorted(listed) == sorted(load_details())
    for name, text in load_details().items():
        without_table_headings = re.sub(r"(?m)^\|.*\n\|-.*\n", "", text)
        assert contains_in_order(format_explanation(find_meanings(name)[0]), without_table_headings), name
        assert not re.search(r"\]\(|\*\*", text), f"a terminal cannot show the links or the bold text of {name}"


def test_format_details_formats_each_kind_of_block() -> None:
    text = (
        "### Title\n\nOne\nline:\n- an\n  item\n\n| ID | Fix | Note |\n|---|---|---|\n| a | b | |\n\n```\nls  -l\n```"
    )
    lines = ["", "Title", "", "  One line:", "  - an item", "", "  - ID: a", "    Fix: b", "", "    ls  -l"]
    assert format_details(text) == lines


def test_remove_links_keeps_path_only_for_pages_outside_package() -> None:
    text = "[`ovnswap explain lab`](#lab), [two\nlines](../../docs/a.md#b), [a rule](lint-rules.md#c)"
    assert remove_links(text) == "`ovnswap explain lab`, two\nlines (in the source repository: docs/a.md#b), a rule"


def test_load_details_omits_subjects_and_keeps_heading_level() -> None:
    assert set(re.findall(r"(?m)^#+ ", "\n".join(load_details().values()))) == {"### "}
