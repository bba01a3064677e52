"""How much source there is, and how much of it a person has to know for one change.

``python bench/size.py [CHECKOUT]`` prints the measures of this checkout beside those of the last release, or of another
checkout. With ``--lines`` it prints only the lines of source.
"""

from __future__ import annotations

import ast
import json
import os
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

from last_release import GIT, RELEASE, checkout
from programs import SCRIPT

ROOT = Path(__file__).parents[1]
PRODUCT = ("harness", "fake_raft", "fake_kube")
SOURCE = (*PRODUCT, "ci", "bench", "examples")
ROWS = {
    "ci, bench, examples": ("ci/", "bench/", "examples/"),
    "the simulator": ("fake_", "harness/executors/sim/", "harness/executors/container", "harness/executors/fake_"),
    "labs of real servers": ("harness/executors/ovsdb/", "harness/executors/kind/"),
    "rehearse": ("harness/search/", "harness/rehearsal/", "harness/invariants/"),
    "lint": ("harness/runbook/", "harness/lint/"),
    "lab and sandbox": ("harness/lab", "harness/console/"),
    "gate": ("harness/gate/", "harness/mutation/"),
    "proof, pytest plugin": ("harness/proof/", "harness/pytest", "harness/scenario", "harness/strategies"),
    "commands and reports": ("harness/commands/", "harness/report/"),
    "real clusters": ("",),
}
"""Each file counts for the first row with whose beginning its path begins."""
WATCHED = """
import atexit, json, os, sys, threading
entered = set()
def note(frame, event, _):
    if event == "call" and frame.f_code.co_flags & 2 and not frame.f_code.co_name.startswith("<"):  # a function
        entered.add(frame.f_code.co_filename)
@atexit.register
def tell():
    loaded = [vars(module).get("__file__") or "" for module in [*sys.modules.values()] if hasattr(module, "__dict__")]
    with open(os.environ["SIZE_FILE"], "w") as file:
        json.dump({"loaded": loaded, "entered": [*entered]}, file)
def watch():
    sys.setprofile(note), threading.setprofile(note)
"""
"""Writes down the files that a program has loaded, and those in which it has called a function since ``watch()``."""
OVNSWAP = "watch(); from harness.cli import main; main()"
IN_A_LAB = """
import pathlib, subprocess
from harness import executors
from harness.cluster.spec import ClusterSpec
from harness.lab_api import practice, server
watch()
practice.prepare(cluster := executors.create("sim", ClusterSpec()))
server.ApiServer(cluster).write_kubeconfig(pathlib.Path("kubeconfig"))
sys.exit(2 * subprocess.call(["kubectl", "--kubeconfig=kubeconfig", "--cache-dir=cache", *sys.argv[1:]]))
"""
"""kubectl, from the making of the lab until it has its answer: without the command line, and the verdict at the end."""
JUDGES_AND_LABS = ("runbook", "lint", "gate", "mutation", "shell", "console", "lab_api")


def watched(tree: Path, kind: str, program: str, *words: str) -> list[Path]:
    """The files of the product that ``program`` with these arguments has "loaded" or "entered"."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "swap.sh").write_text(SCRIPT, encoding="utf-8")
        told = Path(folder, "told.json")
        env = {**os.environ, "PYTHONPATH": str(tree), "SIZE_FILE": str(told), "XDG_STATE_HOME": folder}
        command = [sys.executable, "-c", WATCHED + program, *words]
        done = subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True, check=False)
        if done.returncode not in (0, 1):
            sys.exit(f"{tree}: {' '.join(words)}: {done.stderr}")
        names = json.loads(told.read_text(encoding="utf-8"))[kind]
    return [Path(name) for name in {*names} if name.startswith(tuple(f"{tree / package}/" for package in PRODUCT))]


def called_once(tree: Path, *rooms: str) -> float:
    """Private functions that are named once in their file, in percent of all functions in these ``rooms``."""
    functions = once = 0
    for path in (path for room in rooms for path in (tree / "harness" / room).rglob("*.py")):
        nodes = [*ast.walk(ast.parse(path.read_bytes()))]
        named = Counter(getattr(node, "id", None) or getattr(node, "attr", None) for node in nodes)
        names = [node.name for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
        functions += len(names)
        once += sum(name.startswith("_") and not name.endswith("__") and named[name] == 1 for name in names)
    return round(100 * once / functions, 1)


def lines(path: Path) -> int:
    return path.read_bytes().count(b"\n")


def rows(tree: Path) -> dict[str, int]:
    found = dict.fromkeys(ROWS, 0)
    for path in (path for folder in SOURCE for path in (tree / folder).rglob("*.py")):
        found[next(row for row in ROWS if str(path.relative_to(tree)).startswith(ROWS[row]))] += lines(path)
    return found


def measures(tree: Path) -> dict[str, float]:
    texts = (str(ROOT / "tests/transcripts/page" / name) for name in ("pods.txt", "nb.txt", "sb.txt"))
    scale = ("-n", "kube-system", "scale", "deployment/ovn-central", "--replicas=3")
    by_row = rows(tree)
    return {
        **{f"lines: {row}": count for row, count in by_row.items()},
        "lines: all": sum(by_row.values()),
        "lines that status loads": sum(map(lines, watched(tree, "loaded", OVNSWAP, "status", *texts))),
        "files entered by a gated script": len(
            watched(tree, "entered", OVNSWAP, "gate", "swap.sh", "--runs", "2", "--jobs", "1")
        ),
        "files entered by kubectl in a lab": len(watched(tree, "entered", IN_A_LAB, *scale)),
        "private functions with one caller, %": called_once(tree, "."),
        "the same in runbooks, gate and labs, %": called_once(tree, *JUDGES_AND_LABS),
    }


def main(arguments: list[str]) -> None:
    if arguments == ["--lines"]:
        command = [*GIT, "grep", "-c", "", RELEASE, "--", *(f"{folder}/*.py" for folder in SOURCE)]
        counted = subprocess.run(command, capture_output=True, text=True, check=False).stdout.splitlines()
        released = sum(int(line.rpartition(":")[2]) for line in counted)
        print(f"{sum(rows(ROOT).values()):,} lines of source" + (f", {released:,} at {RELEASE}" if released else ""))
        return
    with checkout(Path(arguments[0]) if arguments else None) as other:
        here, there = measures(ROOT), measures(other)
    print(f"{'':42}{'here':>10}{other.name:>10}")
    for name, value in here.items():
        print(f"{name:42}{value:>10,}{there[name]:>10,}")


if __name__ == "__main__":
    main(sys.argv[1:])
