"""Measure the verdicts and the cost of the gate's depths, on procedures with and without a bug.

Each version is gated against the correct one, on the shards of the workflow from ``ovnswap init``, until a shard does
not pass. Run ``python -m bench.fixed_list``.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterator, Sequence
from pathlib import Path

from bench.pairs import ROOT, load_pairs
from harness.rehearsal.depth import Depth

DATA_DIR = ROOT / "tests" / "data"
SHARD_COUNT = 4
COMMON_OPTIONS = ["--kube-ovn", "v1.16.2", "--kubernetes", "1.34", "--jobs", "1", "--replays", "0", "-o", "json"]


def write_projects(root: Path, *, is_twin: bool) -> Iterator[tuple[str, list[str]]]:
    """Write each pair's versions to ``root/NAME/old`` and ``new``. Yield its name and the gate's arguments."""
    for group in ("pairs", "blind_pairs"):
        for key, pair in load_pairs(DATA_DIR / group).items():
            subjects = []
            for version, source in (("old", pair.source), ("new", pair.build_twin() if is_twin else pair.source)):
                path = root / group / key / version / pair.file
                path.parent.mkdir(parents=True)
                path.write_text(source)
                is_function = pair.form == "steps"
                subjects.append(f"{version}.{path.stem}:{pair.operation}" if is_function else f"{version}/{pair.file}")
            yield f"{group}/{key}", [subjects[1], "--against", subjects[0], *pair.options, "--", *pair.arguments]
    for key, entry in tomllib.loads((DATA_DIR / "pull_request_pairs" / "manifest.toml").read_text()).items():
        name, procedure = f"pull_request_pairs/{key}", entry["procedure"]
        for version in ("old", "new"):
            shutil.copytree(DATA_DIR / name, root / name / version)
        (root / name / "ovnswap.toml").write_text(f'[procedures."new/{procedure}"]\n{entry["table"]}')
        if is_twin:
            path = root / name / "new" / entry["file"]
            path.write_text(path.read_text().replace(entry["old"], entry["new"]))
        yield name, [f"new/{procedure}", "--against", f"old/{procedure}"]


def run_shard(directory: Path, arguments: Sequence[str]) -> tuple[int, str]:
    """Return the gate's exit code, and a description of its runs and its CPU time."""
    command = [sys.executable, "-m", "harness", "gate", *COMMON_OPTIONS, *arguments]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    started = sum(os.times()[:4])
    process = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    seconds = sum(os.times()[:4]) - started
    if not process.stdout:
        return process.returncode, process.stderr.strip().rpartition("\n")[2]
    result = json.loads(process.stdout)["subjects"][0]
    runs, failed = (sum(stage[key] for stage in result["stages"]) for key in ("tried", "bad"))
    blocking = sum(failure["count"] for failure in result["stories"])
    reason = "".join(result["reasons"][:1])[:100]
    return process.returncode, f"{runs} runs, {failed} failed, {blocking} blocking, {seconds:.0f} CPU s  {reason}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="Run only the pairs whose names contain one of these strings.")
    parser.add_argument("--version", choices=("twin", "correct"), default="twin")
    parser.add_argument("--depth", choices=list(Depth), action="append", help="Default: standard.")
    parser.add_argument("--shards", type=int, default=SHARD_COUNT, help="Run only this many of the four shards.")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as root:
        for name, arguments in write_projects(Path(root), is_twin=options.version == "twin"):
            if options.names and not any(text in name for text in options.names):
                continue
            for depth in options.depth or [Depth.STANDARD]:
                for shard in range(1, options.shards + 1):
                    selection = ["--depth", depth, "--shard", f"{shard}/{SHARD_COUNT}"]
                    code, description = run_shard(Path(root, name), [*selection, *arguments])
                    print(f"{name:40} {depth} shard {shard}: exit {code}, {description}", flush=True)
                    if code:
                        break


if __name__ == "__main__":
    main()
