"""The manual's table of limits matches the constants that enforce them."""

import re

from harness.cli import replay_records
from harness.cluster.backups.backup_file import MAX_BACKUP_BYTES
from harness.emulator.helm import values
from harness.emulator.sandbox.bubblewrap import TMPFS_SIZE
from harness.executors.kube.credentials import MAX_PLUGIN_OUTPUT_BYTES
from harness.gate.report import github
from harness.operations.custom.local_commands import MAX_SHOWN_OUTPUT_BYTES
from harness.pasted.kube_objects import MAX_YAML_SIZE
from harness.runbooks import player, tracer
from harness.runbooks.execution.sandbox_lab import MAX_WALL_CLOCK_SECONDS
from harness.runbooks.execution.supervisor import MAX_SCRIPT_SECONDS
from harness.runbooks.formats import source_file
from harness.shell import expansion, expressions, filesystem, interpreter
from harness.util import limits, yaml_loader
from tests.support.paths import ROOT

FILE_LIMITS = {
    "Cluster file or pasted output": limits.CLUSTER_FILE,
    "Saved plan": limits.PLAN,
    "Rehearsal receipt": limits.RECEIPT,
    "Journal": limits.JOURNAL,
    "Database file in the simulator": limits.SIMULATED_DATABASE,
    "Kubeconfig, or a file that it names": limits.KUBECONFIG,
    "`ovnswap.toml`": limits.SETTINGS,
    "`gate-approvals.txt`": limits.APPROVALS,
    "Python module of a procedure": limits.PYTHON_MODULE,
    "Corpus entry": limits.CORPUS_ENTRY,
    "Manifest of a controller": limits.MANIFEST,
    "File of machine events": limits.MACHINE_EVENTS,
    "Program": limits.PROGRAM,
    "Runbook or interpreted script": limits.RUNBOOK,
    "Stored failures, and one `replays.json`": limits.RECORDED_RUNS,
}
SIZES = {name: limit.size for name, limit in FILE_LIMITS.items()} | {
    "YAML output of one command in such a file": MAX_YAML_SIZE,
    "Backup, also after decompression": MAX_BACKUP_BYTES,
    "Output of a credential plugin": MAX_PLUGIN_OUTPUT_BYTES,
    "Line of a runbook": source_file.MAX_LINE_BYTES,
    "File that a script calls": source_file.MAX_CALLED_FILE_BYTES,
    "Value in the built-in shell": expressions.MAX_VALUE_LENGTH,
    "Pipe or redirection in the built-in shell": interpreter.MAX_STREAM_BYTES,
    "Files on a simulated machine": filesystem.MAX_FILE_TREE_BYTES,
    "Each writable file system of the sandbox": TMPFS_SIZE,
    "Output of a script in a report": player.MAX_OUTPUT_BYTES,
    "Output of a controller": limits.PROGRAM_OUTPUT_BYTES,
    "Output of a procedure's own command": MAX_SHOWN_OUTPUT_BYTES,
    "GitHub job summary": github.SUMMARY_LIMIT,
}
COUNTS = {
    "Values in a YAML document with aliases": yaml_loader.MAX_VALUES,
    "Values in a Helm values file": values._MAX_VALUES,
    "Nesting of a Helm values file": values._MAX_DEPTH,
    "Commands in an analyzed file": tracer.MAX_COMMANDS,
    "Files that a script calls": source_file.MAX_CALLED_FILES,
    "Iterations of a loop in the built-in shell": interpreter.MAX_LOOP_ITERATIONS,
    "Operations of a script in the built-in shell": interpreter.WORK_BUDGET // interpreter.STEP_COST,
    "Words of a brace expansion in the built-in shell": expansion.MAX_BRACE_WORDS,
    "Gates and rehearsals whose failures are stored": replay_records.MAX_STORED_FILES,
    "Characters in a GitHub annotation": github.MAX_MESSAGE_LENGTH,
}


def test_table_matches_constants() -> None:
    page = (ROOT / "docs/reference/limits.md").read_text(encoding="utf-8")
    expected = {name: limits.format_size(size) for name, size in SIZES.items()}
    expected |= {name: f"{count:,}" for name, count in COUNTS.items()}
    expected["Real time of one run in the sandbox"] = f"{MAX_WALL_CLOCK_SECONDS:g} s"
    expected["Simulated time of one run"] = f"{MAX_SCRIPT_SECONDS:,.0f} s"

    assert dict(re.findall(r"(?m)^\| ([^|]+) \| (\d[^|]*) \|", page)) == expected


def test_table_lists_every_file_limit() -> None:
    defined = {value for value in vars(limits).values() if isinstance(value, limits.SizeLimit)}
    assert defined == set(FILE_LIMITS.values())
