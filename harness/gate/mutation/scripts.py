"""Mutate the source of a program (``ovnswap gate PROGRAM --mutants``), and run the gate on each mutant."""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

from harness.emulator.stubs import use_stubs
from harness.errors import BadInput
from harness.gate.bash_check import is_sandbox_required
from harness.gate.engine import run_gate
from harness.gate.mutation.runs import EQUIVALENT, MutantResult
from harness.gate.mutation.scoring import (
    GateVerdict,
    MutantProgressCallback,
    MutationScore,
    collect_score,
    limit_settings,
    sample_mutants,
)
from harness.gate.scripts import SCRIPT_REQUEST, Script, infer_program_lab
from harness.gate.settings import GateSettings
from harness.gate.subject import Subject
from harness.rehearsal.case import Case
from harness.rehearsal.worker_pool import is_cancelled, ordered_map
from harness.runbooks.execution.script_run import run_script
from harness.runbooks.formats.source_file import interpreter_command
from harness.util.decoding import decode_text
from harness.util.progress import Notify, discard

NO_OP_STATEMENTS = {"bash": ":", "sh": ":", "python3": "pass"}
"""The no-op statement for each interpreter."""
SYNTAX_ERROR = re.compile(r"(?i)syntax *error|unexpected|missing separator")
_RUN_LIMIT = 8
"""The number of runs that the gate gets for each mutant, as with ``--runs``."""


def generate_script_mutants(text: str, lines: list[int], no_op: str) -> Iterator[tuple[str, bytes]]:
    """Yield two mutants of the script ``text`` for each line number in ``lines``, as (name, content) pairs.

    The first mutant replaces the line with the statement ``no_op``. The second swaps the line with the next one.
    """
    source_lines = text.splitlines(keepends=True)
    for at in lines:
        line, after = source_lines[at - 1], source_lines[at : at + 1]
        empty = re.sub(r"\S.*", no_op, line) if no_op else ""
        for kind, changed in (("drop", [empty, *after]), ("later", [*after, line])):
            yield f"{kind} line {at}", "".join([*source_lines[: at - 1], *changed, *source_lines[at + 1 :]]).encode()


def score_script_mutants(
    subject: Subject, settings: GateSettings, on_progress: MutantProgressCallback, notify: Notify = discard
) -> MutationScore:
    """Mutate each line of a program that changes the cluster, and return the share of mutants that the gate detects.

    Testing stops when the time budget runs out. Raise :class:`BadInput` if the original program cannot run, fails or
    changes nothing.
    """
    is_expired, path = settings.is_expired, Path(subject.file)
    case = Case(SCRIPT_REQUEST, infer_program_lab(subject, notify))
    baseline = run_script(path, case.spec, arguments=subject.arguments)
    if baseline.failures or not baseline.changes:
        raise BadInput(
            f"cannot test mutants of {path}, because the original must pass and change the cluster",
            why=baseline.failures[0] if baseline.failures else "it changes nothing",
            todo=f"run ovnswap gate {path} and fix the problem that it reports",
        )
    lines = sorted({change.line for change in baseline.changes if change.line and not change.file})
    text = decode_text(subject.data, subject.file)
    pending = [
        *generate_script_mutants(
            text,
            lines,
            NO_OP_STATEMENTS.get(interpreter_command(path, text)[0], ""),
        )
    ]
    limited = limit_settings(replace(settings, should_stop=is_expired), _RUN_LIMIT)
    result = run_gate(subject, replace(limited, jobs=settings.jobs))
    original = GateVerdict.from_result(result)
    # A run in the sandbox is slow, so check the mutants only if the interpreter is wrong about the original.
    limited = replace(limited, checks_against_bash=is_sandbox_required(result.bash_check))
    if settings.jobs > 1:  # The caller's stop condition cannot be sent to a worker process.
        limited = replace(limited, should_stop=is_cancelled)
    evaluate = partial(_evaluate_mutant, subject, case, limited, original)
    results = ordered_map(evaluate, sample_mutants(pending, settings.runs), settings.jobs, is_expired)
    score = collect_score(subject.label, filter(None, results), len(pending), settings, is_expired, on_progress)
    return replace(score, gated_as="a program", run_limit=_RUN_LIMIT)


def _evaluate_mutant(
    subject: Subject, case: Case, settings: GateSettings, original: GateVerdict, mutant: tuple[str, bytes]
) -> MutantResult | None:
    """Return the result for ``mutant``, or None if testing was stopped before it was known."""
    name, data = mutant
    script = Script(Path(subject.file), subject.arguments, data, stubs=subject.stubs)
    if SYNTAX_ERROR.search(script.run(case).output):
        return MutantResult(name, EQUIVALENT, "the mutant has a syntax error and cannot run", 1, case)
    try:
        with use_stubs(subject.stubs):
            verdict = GateVerdict.from_result(run_gate(replace(subject, data=data), settings))
    except BadInput:  # The gate rejects a program that changes nothing as invalid input, which is not a failed verdict.
        verdict = GateVerdict(Counter(), 1)
    return None if settings.should_stop() else MutantResult(name, *verdict.classify(original), verdict.runs, case)
