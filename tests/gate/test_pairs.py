"""The gate must pass each correct procedure in tests/data/pairs, and fail its twin at the bug."""

import json
from pathlib import Path

import pytest

from bench.pairs import PAIRS_DIR, is_blamed, load_pairs, run_gate
from harness.runbooks.execution.sandbox_lab import sandbox_unavailable_reason
from tests.support.known_failures import KnownFailure, find_unlisted, stored_cases

pytestmark = pytest.mark.slow

PAIRS = load_pairs()
RUNS = 3

needs_sandbox = pytest.mark.skipif(bool(sandbox_unavailable_reason()), reason="the sandbox is unavailable")

CASES = [
    pytest.param(name, marks=pytest.mark.needs_libraries if pair.form == "ansible" else ())
    for name, pair in PAIRS.items()
]


def find_misses(name: str, directory: Path) -> list[str]:
    """Gate a twin, and return a signature if the gate blames the wrong lines. A wrong verdict is never exempt."""
    pair = PAIRS[name]
    twin = run_gate(pair, pair.build_twin(), directory / "twin", RUNS)
    assert twin.returncode == 1, f"the gate's output is in {directory}"
    (subject,) = json.loads(twin.stdout)["subjects"]
    if is_blamed(pair, subject):
        return []
    line = subject["stories"][0]["line"] if subject["stories"] else None
    return [f"{name}: blames line {line}"]


@pytest.mark.sampled("procedure pairs", 10)
@needs_sandbox
@pytest.mark.parametrize("name", CASES)
def test_gate_passes_correct_procedure_and_fails_twin_at_bug(name: str, tmp_path: Path) -> None:
    correct = run_gate(PAIRS[name], PAIRS[name].source, tmp_path / "correct", RUNS)
    assert correct.returncode == 0, f"the gate's output is in {tmp_path}"
    assert find_unlisted("pairs", find_misses(name, tmp_path)) == []


@needs_sandbox
@pytest.mark.parametrize("failure", stored_cases("pairs"))
def test_gate_blames_bug_in_stored_pair(failure: KnownFailure, tmp_path: Path) -> None:
    failure.raise_if_reproduced(find_misses(failure.state["pair"], tmp_path))


def test_manifest_lists_every_procedure() -> None:
    files = {path.name for path in PAIRS_DIR.iterdir() if path.is_file()}
    assert files == {"manifest.toml", *(pair.file for pair in PAIRS.values())}


def test_twins_first_differ_at_recorded_bug_line() -> None:
    for name, pair in PAIRS.items():
        lines = zip(pair.source.splitlines(), pair.build_twin().splitlines(), strict=False)
        first_change = next(number for number, (correct, twin) in enumerate(lines, 1) if correct != twin)
        assert first_change in pair.bug_lines, name


def test_blame_requires_first_failed_run_at_bug_line() -> None:
    pair = PAIRS["restart_by_hand"]
    line = pair.bug_lines[0]
    assert is_blamed(pair, {"findings": [], "stories": [{"line": line}]})
    assert not is_blamed(pair, {"findings": [{"line": line, "level": "error"}], "stories": []})
    assert not is_blamed(pair, {"findings": [], "stories": [{"line": line + 1}, {"line": line}]})


@pytest.mark.parametrize(("offset", "expected"), [(0, True), (1, False)])
def test_blame_in_plan_uses_step_number(offset: int, expected: bool) -> None:
    pair = PAIRS["add_third"]
    story = {"explanation": {"causingStep": {"number": pair.effect_steps[0] + offset}}}
    assert is_blamed(pair, {"findings": [], "stories": [story]}) is expected
