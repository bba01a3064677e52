"""Gate pairs of a correct procedure and a twin with one bug, using only the CLI's exit codes and JSON."""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
PAIRS_DIR = ROOT / "tests" / "data" / "pairs"


@dataclass(frozen=True)
class Pair:
    """An entry of manifest.toml, with the source of its correct procedure."""

    source: str
    file: str
    form: str
    operation: str
    bug: str
    old: str
    new: str
    bug_lines: Sequence[int]
    effect_lines: Sequence[int] = ()
    effect_steps: Sequence[int] = ()
    options: Sequence[str] = ()
    arguments: Sequence[str] = ()

    def build_twin(self) -> str:
        if self.source.count(self.old) != 1:
            raise ValueError(f"{self.file} must contain {self.old!r} exactly once")
        return self.source.replace(self.old, self.new)


def load_pairs(directory: Path = PAIRS_DIR) -> dict[str, Pair]:
    manifest = tomllib.loads((directory / "manifest.toml").read_text())
    return {name: Pair((directory / entry["file"]).read_text(), **entry) for name, entry in manifest.items()}


def run_gate(pair: Pair, source: str, directory: Path, runs: int | None) -> subprocess.CompletedProcess[str]:
    """Gate ``source`` in ``directory``, and save the gate's output there."""
    directory.mkdir(parents=True, exist_ok=True)
    path = directory / pair.file
    path.write_text(source)
    subject = f"{path.stem}:{pair.operation}" if pair.form == "steps" else pair.file
    command = [sys.executable, "-m", "harness", "gate", subject, "-o", "json", *pair.options]
    if runs is not None:
        command += ["--runs", str(runs), "--jobs", "1", "--replays", "0"]
    if pair.arguments:
        command += ["--", *pair.arguments]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    result = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    (directory / "gate.json").write_text(result.stdout)
    (directory / "stderr.txt").write_text(result.stderr)
    return result


def is_blamed(pair: Pair, subject: dict[str, Any]) -> bool:
    """Check whether the first failed run, which ``cause:`` prints, points to the bug or to its effect."""
    if not subject["stories"]:
        return False
    failure = subject["stories"][0]
    if pair.form != "steps":
        return failure["line"] in (*pair.bug_lines, *pair.effect_lines)
    explanation = failure["explanation"] or {}
    step = explanation.get("causingStep") or explanation.get("stoppedStep")
    return step is not None and step["number"] in pair.effect_steps


def check_pair(pair: Pair, directory: Path, runs: int | None) -> dict[str, bool]:
    """Gate both versions. An inconclusive verdict or a crash is neither a pass nor a failure."""
    correct = run_gate(pair, pair.source, directory / "correct", runs)
    twin = run_gate(pair, pair.build_twin(), directory / "twin", runs)
    has_failed = twin.returncode == 1 and bool(twin.stdout)
    return {
        "correct passed": correct.returncode == 0,
        "twin failed": has_failed,
        "twin blamed": has_failed and is_blamed(pair, json.loads(twin.stdout)["subjects"][0]),
    }


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", nargs="?", type=Path, default=PAIRS_DIR)
    parser.add_argument("--runs", type=int, help="Limit the runs, with one job and no replays. Default: as the gate.")
    parser.add_argument("--only", action="append", metavar="NAME", help="Run only this pair. Repeatable.")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="Save both versions and the gate's output in DIR.")
    options = parser.parse_args()
    pairs = load_pairs(options.directory)
    names = options.only or list(pairs)
    if not names or not set(names) <= set(pairs):
        parser.error(f"pair not found -> choose from: {', '.join(pairs)}")

    results = []
    with tempfile.TemporaryDirectory() as temporary:
        for name in names:
            result = check_pair(pairs[name], Path(options.keep or temporary) / name, options.runs)
            results.append(result)
            cells = [f"{check}: {'yes' if is_met else 'NO '}" for check, is_met in result.items()]
            print(f"{name:28}", *cells, sep="  ", flush=True)
    for check in results[0]:
        print(f"{check}: {sum(result[check] for result in results)} of {len(results)}")
    return 0 if all(all(result.values()) for result in results) else 1


if __name__ == "__main__":
    sys.exit(main())
