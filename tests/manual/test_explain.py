"""Tests for ``ovnswap explain``."""

import inspect
import json
import re

import pytest

from harness.cli.commands.explain import find_meanings, list_entries
from harness.errors import BadInput
from harness.manual import Entry, Kind, load_entries
from harness.manual.terminal import format_entry
from harness.procedures.diagnosis import CATALOGUE
from harness.procedures.rules.base import NotEnforced
from harness.procedures.rules.catalogue import RULES, Route
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from harness.rehearsal.faults.catalogue import SELECTABLE_FAULTS
from harness.rehearsal.faults.initial import INITIAL_FAULTS
from harness.runbooks import lint
from tests.support.cli import error_message, ovnswap
from tests.support.messages import mentions
from tests.support.pages import CATALOGUE_FILE, list_headings

ENTRIES = [*load_entries(Kind.FINDING).values(), *load_entries(Kind.PLAN_CHECK).values()]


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
    assert shown.stdout.startswith(f"second-cluster: {entry.meaning}\n")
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


def test_each_entry_says_what_it_means_whether_it_blocks_and_what_to_do() -> None:
    for entry in list_entries():
        assert entry.meaning, entry.id
        if entry.kind not in (Kind.STEP, Kind.TERM, Kind.TOPIC):
            assert re.match(r"(yes|no|only)\b", entry.blocks), entry.id
            assert entry.remediation, entry.id


def test_findings_have_cause_and_public_references_and_fit_terminal() -> None:
    for entry in ENTRIES:
        assert entry.cause, entry.id
        assert all(re.match(r"https://\S+", reference) for reference in entry.references), entry.id
        too_long = [line for line in format_entry(entry) if len(line) > 80]
        assert all(re.match(r"  (https://|kubectl |ov)", line) for line in too_long), entry.id


def test_findings_follow_order_of_conditions() -> None:
    assert list(load_entries(Kind.FINDING)) == [condition.id for condition in CATALOGUE]


@pytest.mark.parametrize(
    ("name", "start", "forbids_changes"),
    [("LEADER", "yes", True), ("VERSION", "only plans", True), ("ovs-release", "no", False), ("P2", "yes", False)],
)
def test_explain_prints_whether_id_blocks(name: str, start: str, forbids_changes: bool) -> None:
    assert f"\nBlocks: {start}" in ovnswap("explain", name).stdout
    (item,) = json.loads(ovnswap("explain", name, "-o", "json").stdout)["items"]
    assert item["blocks"].startswith(start)
    assert item["forbidsChanges"] is forbids_changes


def test_lint_rule_blocks_according_to_its_level() -> None:
    blocks = {entry.id: entry.blocks for entry in list_entries() if entry.kind is Kind.LINT_RULE}
    starts = {lint.ERROR: "yes", lint.WARNING: "only with --strict", lint.NOTE: "no"}
    different = {rule.id for rule in lint.RULES if not blocks[rule.id].startswith(starts[rule.level])}
    assert different == {"BACKUP-LATE"}  # The comparison with a baseline makes this note an error.


def test_explain_prints_whole_docstring_of_every_step() -> None:
    entries = [entry for entry in list_entries() if entry.meaning.startswith("step: ")]
    assert "RollNextPod" in [entry.id for entry in entries]
    for entry in entries:
        docstring = re.sub(r":\w+:(?=`)|Attributes:", "", inspect.getdoc(STEP_CLASSES_BY_NAME[entry.id]))
        assert contains_in_order(format_entry(entry), docstring), entry.id


def test_explain_prints_arguments_and_safety_rules_of_step() -> None:
    output = ovnswap("explain", "ClearFiles").stdout
    assert mentions(output, "is_down=False", "view.directory", "LAST-COPY-KEPT")
    assert "KICK-QUORUM" not in output


def test_explain_prints_enforcement_of_safety_rule_on_every_route() -> None:
    for rule in RULES:
        lines = format_entry(find_meanings(rule.id)[0])
        for route in Route:
            how = rule.get_enforcement(route)
            expected = f"Not enforced {how.reason}" if isinstance(how, NotEnforced) else how
            assert contains_in_order(lines, f"{rule.statement} {route.value} {expected}"), rule.id


@pytest.mark.parametrize(("name", "outcomes"), [("S1", ["unsafe"]), ("P5", ["unsafe", "stuck"]), ("L1", ["stuck"])])
def test_explain_prints_outcome_of_property(name: str, outcomes: list[str]) -> None:
    assert re.findall("unsafe|stuck", find_meanings(name)[0].blocks) == outcomes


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
    assert re.findall(r"(?m)^(?!Blocks)([\w-]+): ", ovnswap("explain", name).stdout) == ids


def test_explain_lists_topics() -> None:
    listed = [line.split()[0] for line in ovnswap("explain", "topics").stdout.splitlines()]
    assert listed == list(load_entries(Kind.TOPIC))
    assert "stubs" in listed


def test_every_heading_of_catalogue_is_one_kind_or_entry() -> None:
    """A repeated ID, or a heading with a typo or the wrong level, would hide text."""
    headings = [name for heading in list_headings(CATALOGUE_FILE.read_text("utf-8")) for name in heading.split(", ")]
    assert headings == ["Catalogue", *(name for kind in Kind for name in (kind, *load_entries(kind)))]


def test_explain_prints_whole_text_of_catalogue() -> None:
    printed = {(entry.kind, entry.id): format_entry(entry) for entry in list_entries()}
    for kind in Kind:
        for name, entry in load_entries(kind).items():
            fields = (entry.meaning, entry.blocks, entry.why, entry.cause, entry.diagnosis, entry.remediation)
            assert contains_in_order(printed[kind, name], " ".join((*fields, entry.python, entry.details))), name


def test_catalogue_has_no_links_tables_or_bold_text() -> None:
    """A terminal cannot show them."""
    assert re.findall(r"(?m)\]\(|\*\*|^\|-", CATALOGUE_FILE.read_text("utf-8")) == []


def test_format_entry_formats_each_kind_of_block() -> None:
    details = "### Title\n\nOne\nline:\n- an\n  item\n\n```\nls  -l\n```"
    entry = Entry("ID", Kind.TOPIC, meaning="short", remediation="Do this:\n1. First.", details=details)
    assert format_entry(entry) == [
        *("ID: short", "", "Remediation", "  Do this:", "  1. First."),
        *("", "Title", "", "  One line:", "  - an item", "", "    ls  -l"),
    ]
