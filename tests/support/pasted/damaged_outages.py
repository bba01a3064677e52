"""Damage random lines of collected outages, and compare the advice with that for the complete input."""

import argparse
import random
import re
import shlex
import sys
import tempfile
from collections import Counter
from contextlib import closing
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

from harness.cli.commands import plan
from harness.cluster import CENTRAL, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors.sim import database_files
from harness.pasted.collect import node_script
from harness.rehearsal.durations import UNKNOWN_DURATIONS
from harness.tape import Tape
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.pasted.discarded_rows import Disks, Rows, find_discarded_rows
from tests.support.pasted.node_output import remove_checksums
from tests.support.truth.console import run_on_node
from tests.support.truth.faults import left_files
from tests.support.truth.lab import Lab

KINDS = ("one copy", "newer copy", "last sb", "holder down", "former member", "empty leader", "listings")
INPUTS_PER_OUTAGE = 18


@dataclass(frozen=True)
class Outage:
    """The collected text, the true content of the disks, and the commands whose advice is compared."""

    text: str
    disks: Disks
    commands: tuple[str, ...]


def _write_rows(lab: Lab) -> None:
    client = lab.client()
    client.start(skips_idle_writes=True)
    lab.sleep(30)
    client.stop()
    lab.sleep(5)


def _cause_outage(lab: Lab, kind: str, holder: str, others: tuple[str, ...]) -> None:
    """Break the cluster so that only ``holder`` has all rows of at least one database."""
    _write_rows(lab)
    if kind == "former member":
        assert left_files(SimpleNamespace(lab=lab, removable_members=set()), holder, random.Random(0))
    elif kind == "newer copy":
        lab.inject(Fault(FaultKind.PARTITION, others[:1]))
        _write_rows(lab)
    lab.scale(CENTRAL, 0)
    lab.sleep(60)
    lab.inject(Fault(FaultKind.HEAL, ()))
    damage = FaultKind.SB_DAMAGED if kind == "last sb" else FaultKind.WIPE
    lab.inject(Fault(damage, others[1:] if kind == "newer copy" else others))
    lab.scale(CENTRAL, len(lab.view().node_ips))


def choose_outage(number: int) -> dict[str, Any]:
    """Return random arguments for :func:`collect_outage`. Consecutive numbers take the kinds in turn."""
    kind, rng = KINDS[number % len(KINDS)], random.Random(number)
    release = rng.choice(("v1.13.15", "v1.15.39", "v1.16.2", "v1.16.24", "v1.17.6"))
    count = 5 if kind == "newer copy" else 3
    needs_new_leader = kind in ("empty leader", "former member")
    holder_index = rng.randrange(1 if needs_new_leader else 0, count)
    is_running = needs_new_leader or rng.random() < 0.3
    return {
        "kind": kind,
        "release": release,
        "count": count,
        "holder_index": holder_index,
        "is_running": is_running,
        "seconds": rng.uniform(100, 400),
    }


@cache
def collect_outage(
    seed: int, *, kind: str, release: str, count: int, holder_index: int, is_running: bool, seconds: float
) -> Outage:
    """Cause an outage of ``count`` members in the simulator, and collect it with the real scripts."""
    spec = ClusterSpec(count, 1, Versions((1, 30), release, "3.5"))
    members = spec.node_names()[:count]
    holder = members[holder_index]
    others = tuple(node for node in members if node != holder)
    with closing(Lab(spec, Tape(seed=seed))) as lab, tempfile.TemporaryDirectory() as folder:
        _cause_outage(lab, kind, holder, others)
        if not is_running:
            lab.inject(Fault(FaultKind.DISK_FULL, tuple(members)))
        if kind == "holder down":
            lab.sleep(20)
            lab.inject(Fault(FaultKind.NODE_DOWN, (holder,)))
        lab.sleep(seconds)
        (path := Path(folder, "kubectl")).mkdir()
        kubectl = create_fake_kubectl(lab, path)
        for pod in path.glob(f"{CENTRAL}-*"):
            (pod / "log").write_text("exiting\n")
        text = kubectl.collect().stdout
        for node in others if kind == "holder down" else members:
            text += f"$ ssh {node} ls -l {spec.directory}\n" + run_on_node(lab, node, f"ls -l {spec.directory}").out
            if kind != "listings":
                text += run_on_node(lab, node, shlex.join(["sh", "-c", node_script(), "sh", spec.directory])).out
        disks = {
            (machine.name, database.value): frozenset(database_files.rows([disk]))
            for machine in lab.machines
            for database, disk in machine.disks.items()
            if machine.name == holder or (kind, database.value) != ("last sb", "sb")
        }
    assert disks[holder, "nb"]
    last = f"check stop {holder} --permanent" if kind == "former member" else f"plan repair {holder}"
    return Outage(text, disks, ("status", "plan recover", last))


def choose_damage(rng: random.Random) -> list[dict[str, Any]]:
    """Return up to three random edits for :func:`damage_lines`. Half of them are limited to the nodes' output.

    The line and the column are fractions, because the length of the text depends on the collection script.
    """
    edits = []
    for _ in range(rng.choice((1, 1, 2, 3))):
        edit = {"in_node_output": rng.random() < 0.5, "line": rng.randrange(10_000) / 10_000}
        if rng.random() < 0.5:
            edit |= {"action": "delete", "count": rng.choice((1, 1, rng.randint(2, 25)))}
        else:
            action = rng.choice(("keep start", "keep end", "wrap", "overwrite"))
            edit |= {"action": action, "column": rng.randrange(1000) / 1000, "character": rng.choice("0 7x?")}
        edits.append(edit)
    return edits


def damage_lines(text: str, edits: list[dict[str, Any]]) -> str:
    """Remove, shorten, wrap or change lines."""
    lines = text.splitlines()
    first_listing = next(position for position, line in enumerate(lines) if line.startswith("$ ssh "))
    for edit in edits:
        first = min(first_listing, len(lines) - 1) if edit["in_node_output"] else 0
        position = first + int(edit["line"] * (len(lines) - first))
        if edit["action"] == "delete":
            del lines[position : position + edit["count"]]
            continue
        line = lines[position]
        column = int(edit["column"] * (len(line) + 1))
        start, rest = line[:column], line[column:]
        lines[position] = {
            "keep start": start,
            "keep end": rest,
            "wrap": f"{start}\n{rest}",
            "overwrite": start + edit["character"] + rest[1:],
        }[edit["action"]]
    return "\n".join([*lines, ""])


@cache
def _run(command: str, text: str) -> tuple[int, str, str]:
    with mock.patch.object(plan, "estimate_durations", return_value=UNKNOWN_DURATIONS):
        result = ovnswap(*command.split(), "-", "-o", "json", stdin=text)
    assert "internal error" not in result.stderr, result.stderr
    return result.exit_code, result.stdout, result.stderr


def follow_advice(outage: Outage, command: str, text: str) -> Rows:
    """Return the rows that ``command`` discards. For ``status``, include the first plan that it suggests.

    ``--gone`` is never passed, because that option is the operator's statement that the data is lost.
    """
    code, stdout, stderr = _run(command, text)
    rows = find_discarded_rows(outage.disks, code, stdout, stderr)
    suggestion = re.search(r"ovnswap (plan (?:recover(?: --copy [\w-]+)?|(?:repair|add) [\w-]+))( --gone)?", stdout)
    if command == "status" and suggestion is not None and not suggestion[2]:
        rows |= follow_advice(outage, suggestion[1], text)
    return rows


def create_input(seed: int, *, has_checksums: bool = True) -> tuple[Outage, str, str]:
    """Return the outage of ``seed``, its complete text and its damaged text."""
    number = seed // INPUTS_PER_OUTAGE
    outage = collect_outage(number, **choose_outage(number))
    complete = outage.text if has_checksums else remove_checksums(outage.text)
    return outage, complete, damage_lines(complete, choose_damage(random.Random(seed)))


def find_harmful_commands(outage: Outage, complete: str, damaged: str) -> list[str]:
    """Return the commands that discard additional rows if they get the ``damaged`` input."""
    return [
        command
        for command in outage.commands
        if follow_advice(outage, command, damaged) - follow_advice(outage, command, complete)
    ]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=500)
    parser.add_argument("--first", type=int, default=0)
    parser.add_argument("--without-checksums", action="store_true")
    options = parser.parse_args()
    harmful, codes = 0, Counter[int]()
    for seed in range(options.first, options.first + options.runs):
        outage, complete, damaged = create_input(seed, has_checksums=not options.without_checksums)
        if commands := find_harmful_commands(outage, complete, damaged):
            harmful += 1
            print(f"seed {seed} ({KINDS[seed // INPUTS_PER_OUTAGE % len(KINDS)]}): {', '.join(commands)}", flush=True)
        codes[int(_run("plan recover", damaged)[0])] += 1
    print(f"{harmful} of {options.runs} inputs led to harmful advice; exit codes of plan recover: {dict(codes)}")
    return int(harmful > 0)


if __name__ == "__main__":
    sys.exit(main())
