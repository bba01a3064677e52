"""Tests for ``ovnswap explain``."""

from __future__ import annotations

import json
import re

import pytest

from harness.cli.commands.explain import explanations, find_explanation, format_explanation
from harness.errors import BadInput
from harness.procedures.diagnosis import CATALOGUE
from harness.rehearsal.faults.catalogue import SELECTABLE_FAULTS
from tests.support.cli import error_message, ovnswap
from tests.support.messages import mentions

ENTRIES = explanations()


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
    assert [line.split()[0] for line in lines] == list(SELECTABLE_FAULTS)
    assert SELECTABLE_FAULTS["node-loss"].words[:20] in lines[list(SELECTABLE_FAULTS).index("node-loss")]


def test_explain_suggests_closest_id_for_typo() -> None:
    result = ovnswap("explain", "secnd-cluster")
    assert result.exit_code == 2
    assert "-> ovnswap explain second-cluster" in error_message(result)
    with pytest.raises(BadInput, match="-> run ovnswap explain without an ID"):
        find_explanation("nothing")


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
