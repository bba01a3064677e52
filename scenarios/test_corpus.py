"""Replay each known failure in the corpus, and check that the procedures end with the verdicts recorded in its file.

Both the documented and the guarded procedures are covered. ``make track-record`` generates scenarios/corpus/README.md
from the same files.
"""

import ast
import json
import re
from pathlib import Path

import pytest

from bench.model_checker.checker import GATED, OVSDB, Violation, explore
from bench.model_checker.model import Bounds, Property
from harness.errors import BadInput
from harness.gate.report.track_record import COMMAND, page
from harness.rehearsal import corpus, single_run

HERE = Path(__file__).parent
ENTRIES = corpus.load(HERE / "corpus")
ON_BOTH_BACKENDS = dict(corpus.procedure_replays(ENTRIES, "ovsdb"))
SIM_ONLY = {
    name: rehearsal for name, rehearsal in corpus.procedure_replays(ENTRIES, "sim") if name not in ON_BOTH_BACKENDS
}
PROOFS = [
    pytest.param(replay.fields, id=f"{entry.name}-{number}")
    for entry in ENTRIES
    for number, replay in enumerate(entry.replays, start=1)
    if replay.kind == "proof"
]


def assert_expected_verdict(rehearsal: corpus.ProcedureReplay, backend: str) -> None:
    summary = single_run.run(rehearsal.case, backend, tell=True)
    details = [summary.verdict.value, *summary.reasons, *(event.text for event in summary.story[-30:])]
    assert summary.verdict.value in rehearsal.expected_outcomes, details
    assert not rehearsal.reason_pattern or any(
        re.search(rehearsal.reason_pattern, reason) for reason in summary.reasons
    ), details


@pytest.mark.ovn(backends=["sim"])
@pytest.mark.parametrize("name", SIM_ONLY)
def test_known_failure_gives_expected_verdict_in_simulator_only(ovn_backend: str, name: str) -> None:
    assert_expected_verdict(SIM_ONLY[name], ovn_backend)


@pytest.mark.ovn(backends=["sim", "ovsdb"])
@pytest.mark.parametrize("name", ON_BOTH_BACKENDS)
def test_known_failure_gives_expected_verdict(ovn_backend: str, name: str) -> None:
    assert_expected_verdict(ON_BOTH_BACKENDS[name], ovn_backend)


@pytest.mark.parametrize("fields", PROOFS)
def test_model_checker_gives_expected_result_for_known_failure(fields: dict) -> None:
    properties = tuple(Property(name) for name in fields["judged"])
    result = explore(GATED if fields["gated"] else OVSDB, Bounds(**fields["bounds"]), properties)
    if not fields["breaks"]:
        assert not isinstance(result, Violation)
        assert result.is_complete
        return
    assert isinstance(result, Violation)
    assert (result.broken.value, len(result.actions)) == (fields["breaks"], fields["actions"])


def test_known_failure_corpus_covers_every_numbered_hazard() -> None:
    sources = {source for entry in ENTRIES for source in entry.sources}
    assert {f"hazard {number}" for number in range(1, 39)} <= sources
    assert "O1" in sources


def test_corpus_refers_only_to_existing_tests() -> None:
    root = HERE.parent
    test_ids = [test for e in ENTRIES for r in e.replays if r.kind == "test" for test in r.fields["tests"]]
    assert test_ids
    functions_by_file: dict[str, set[str]] = {}
    for test in test_ids:
        path, _, function = test.partition("::")
        if path not in functions_by_file:
            tree = ast.parse((root / path).read_text(encoding="utf-8"))
            functions_by_file[path] = {node.name for node in tree.body if isinstance(node, ast.FunctionDef)}
        assert function in functions_by_file[path], test


UNKNOWN_FAULT = json.dumps(
    {
        "format": 1,
        "title": "",
        "sources": ["x"],
        "foundBy": "",
        "replays": [
            {
                "kind": "rehearsal",
                "on": ["sim"],
                "verb": "remove",
                "node": "a",
                "faults": ["1:before:flood@a"],
                "guarded": {"ends": ["done"]},
            }
        ],
    }
)


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("{", "Expecting property name"),
        ('{"format": 3}', "version 3"),
        ('{"format": 1, "titel": ""}', "'titel'"),
        ('{"format": 1, "title": "", "sources": ["x"], "foundBy": "", "replays": []}', "'replays' and 'why'"),
        (UNKNOWN_FAULT, "fault 'flood'"),
    ],
)
def test_read_reports_file_name_and_cause_for_invalid_entry(tmp_path: Path, text: str, complaint: str) -> None:
    path = tmp_path / "wrong.json"
    path.write_text(text)
    with pytest.raises(BadInput, match=r"wrong\.json") as raised:
        corpus.read(path)
    assert complaint in str(raised.value)


def test_corpus_readme_is_up_to_date() -> None:
    dates = json.loads((HERE / "reproduced.json").read_text(encoding="utf-8"))
    readme = (HERE / "corpus" / "README.md").read_text(encoding="utf-8")
    assert readme == page(ENTRIES), f"scenarios/corpus/README.md is out of date -> run {COMMAND}"
    assert set(dates) <= {entry.name for entry in ENTRIES}
