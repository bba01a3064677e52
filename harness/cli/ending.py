"""End a rehearsal or a gate: print the result, write the reports, and select the exit code."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from harness.errors import BadInput, ExitCode
lazy from harness.cli.output import ReaderGone, print_message, write_with_fallback

type ReportWriter = Callable[[], None]
"""A function that writes report files. It raises OSError with the name of the file that it cannot write."""


def finish(
    code: ExitCode, text: str, path: Path | None, *, folds: bool = False, writers: Sequence[ReportWriter] = ()
) -> ExitCode:
    """Write the result ``text`` to ``path`` or stdout, then call each of ``writers``, and return ``code``.

    A report that cannot be written never hides the result or a failure. If ``code`` is a success, raise
    :class:`BadInput` instead, so that a script that needs the report stops.
    """
    try:
        write_with_fallback(text, path, folds=folds)
    except ReaderGone:  # A pipe to head or grep must not cost the reports.
        with suppress(BadInput):
            _write_reports(code, writers)
        raise
    _write_reports(code, writers)
    return code


def _write_reports(code: ExitCode, writers: Sequence[ReportWriter]) -> None:
    problems = []
    for write_report in writers:
        try:
            write_report()
        except OSError as error:
            problems.append(f"cannot write {error.filename or 'the report'}: {error.strerror}")
    if problems and code is ExitCode.OK:
        raise BadInput("; ".join(problems), todo="free up disk space, or choose another path")
    for problem in problems:
        print_message(f"note: {problem}")
