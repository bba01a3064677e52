"""The gate must pass each correct procedure in tests/data/pairs, and fail its twin at the bug."""

from __future__ import annotations

from pathlib import Path

import pytest

from bench.pairs import PAIRS_DIR, check_pair, is_blamed, load_pairs
from harness.addons.runbooks.execution.script_run import sandbox_unavailable_reason

PAIRS = load_pairs()
RUNS = 3

# Each entry has the checks that the gate misses for a pair, and the cause.
KNOWN_MISSES = {
    "replace_with_options": ({"twin blamed"}, "the last line is blamed"),
    "replace_with_spare": ({"twin blamed"}, "a later line is blamed"),
}

CASES = [
    pytest.param(name, marks=pytest.mark.needs_libraries if pair.form == "ansible" else ())
    for name, pair in PAIRS.items()
]


@pytest.mark.slow
@pytest.mark.sampled("procedure pairs", 10)
@pytest.mark.skipif(bool(sandbox_unavailable_reason()), reason="the sandbox is unavailable")
@pytest.mark.parametrize("name", CASES)
def test_gate_passes_correct_procedure_and_fails_twin_at_bug(name: str, tmp_path: Path) -> None:
    result = check_pair(PAIRS[name], tmp_path, RUNS)

    misses = {check for check, is_met in result.items() if not is_met}
    known_misses, cause = KNOWN_MISSES.get(name, (set(), ""))
    assert misses <= known_misses, f"the gate's output is in {tmp_path}"
    if misses:
        pytest.xfail(cause)


def test_manifest_lists_every_procedure() -> None:
    files = {path.name for path in PAIRS_DIR.iterdir() if path.is_file()}
    assert files == {"manifest.toml", *(pair.file for pair in PAIRS.values())}


def test_twins_first_differ_at_recorded_bug_line() -> None:
    for name, pair in PAIRS.items():
        lines = zip(pair.source.splitlines(), pair.build_twin().splitlines(), strict=False)
        first_change = next(number for number, (correct, twin) in enumerate(lines, 1) if correct != twin)
        assert first_change in pair.bug_lines, name


def test_blame_requires_error_or_failed_run_at_bug_line() -> None:
    pair = PAIRS["restart_by_hand"]
    line = pair.bug_lines[0]
    assert is_blamed(pair, {"findings": [], "stories": [{"line": line}]})
    assert is_blamed(pair, {"findings": [{"line": line, "level": "error"}], "stories": []})
    assert not is_blamed(pair, {"findings": [{"line": line, "level": "warning"}], "stories": [{"line": line + 1}]})


@pytest.mark.parametrize(("offset", "expected"), [(0, True), (1, False)])
def test_blame_in_plan_uses_step_number(offset: int, expected: bool) -> None:
    pair = PAIRS["add_third"]
    story = {"explanation": {"causingStep": {"number": pair.effect_steps[0] + offset}}}
    assert is_blamed(pair, {"findings": [], "stories": [story]}) is expected
