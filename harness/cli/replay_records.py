"""Store failed runs for ``ovnswap replay``, in the state directory and in a report, and find them again.

A record has the values of a simulated case, including its cluster and any fixed plan. It has no command line and no
backend, and only the name and the digest of the user's code. A downloaded record is untrusted input.
"""

import hashlib
import json
import os
import re
import sys
import time
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from itertools import starmap
from pathlib import Path
from typing import Any

from harness import __version__, tape
from harness.cluster import Versions
from harness.cluster.sizes import DatabaseSizes
from harness.cluster.spec import ClusterSpec, override_versions
from harness.errors import BadInput, parsing_file
from harness.procedures.plan import Plan, load
from harness.procedures.request import PlanRequest
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.case import Case, PlannedFault
from harness.util import limits
from harness.util.decoding import decode_text
from harness.util.files import read_bounded
from harness.util.typed_json import Conversion, TypedJson
lazy from harness.cli.output import print_message
lazy from harness.gate.scripts import FAILED_CALL
lazy from harness.operations.settings import state_directory
lazy from harness.rehearsal.lab_setup import open_lab
lazy from harness.rehearsal.replay import FinishedRun, compute_run_id
lazy from harness.runbooks.execution.exports.text import ExportedText
lazy from harness.util.output_files import write_atomically

RECORDS_FILE = "replays.json"
FORMAT_VERSION = 1
MAX_STORED_FILES = 100
"""The number of rehearsals and gates whose failed runs the state directory keeps."""
MAX_STORED_BYTES = limits.RECORDED_RUNS.size
MAX_NODES = 10_000
"""Twice the number of nodes that Kubernetes supports."""
MAX_MEMBERS = 200
_NAME = re.compile(r"\w[\w.:-]*")
_DIRECTORY = re.compile(r"(/\w[\w.-]*)+/?")

_JSON: TypedJson = TypedJson(
    conversions={
        Plan: Conversion(Plan.as_dict, lambda data: load(json.dumps(data), "the recorded plan")),
        Versions: Conversion(
            lambda versions: list(versions.options().values()),
            lambda data: override_versions(Versions(), *_JSON.decode(tuple[str, str, str], data)),
        ),
        DatabaseSizes: Conversion(list, lambda data: DatabaseSizes(*_JSON.decode(tuple[int, int], data))),
    },
    omitted={
        Case: ("seed", "depth", "edits", "turns", "export"),  # ReplayRecord has them in other forms.
        ClusterSpec: ("omitted_workers", "expected_restarts"),  # A case has the whole cluster.
        PlanRequest: ("function", "compare_backup", "pending", "is_resumed"),
        ReplayArguments: ("command_line", "stated_options"),
    },
)


@dataclass(frozen=True, slots=True)
class ReplayRecord:
    """A stored run.

    Attributes:
        trace: The digest of the run.
        export: The stored form of the export in ``case``. Its class needs the shell, which is slow to load.
        code: The Python procedure or the file that the run tested. For a built-in procedure, no such file exists.
        code_digest: The digest of that module or file, or "" if there is none.
        release: The ovnswap release that recorded the run.
    """

    id: str
    trace: str
    case: Case
    schedule: str
    export: dict | None  # type: ignore[type-arg]
    arguments: ReplayArguments
    code: str
    is_python: bool
    code_digest: str
    release: str


def digest_code(case: Case, file: str) -> str:
    """Return the digest of the module of the Python procedure in ``case``, or else of ``file``, or "" without one."""
    if (function := case.request.function) is not None:
        function.load()
        file = getattr(sys.modules[function.module], "__file__", None) or ""
    try:
        if not Path(file).is_file():
            return ""
        return hashlib.sha256(read_bounded(Path(file), limits.PROGRAM)).hexdigest()
    except OSError:
        return ""


def _build_record(run: FinishedRun, arguments: ReplayArguments) -> ReplayRecord:
    case, function = run.case, run.case.request.function
    code = str(function or arguments.subject)
    return ReplayRecord(
        id=compute_run_id(run),
        trace=run.digest,
        case=case,
        schedule=str(case.source),
        export=_JSON.encode(case.export),
        arguments=arguments,
        code=code,
        is_python=function is not None,
        code_digest=digest_code(case, code),
        release=__version__,
    )


def save_records(runs: Sequence[tuple[FinishedRun, ReplayArguments]], report: Path | None) -> None:
    """Store ``runs``, which start with the worst. If that fails, print a note, because the verdict is still valid."""
    if not runs:
        return
    records: dict[str, Any] = {}
    for record in starmap(_build_record, runs):
        # Two files can fail with the same trace. Keep the first, because it is replayed by default.
        records.setdefault(record.id, _JSON.encode(record))
    text = json.dumps({"format": FORMAT_VERSION, "runs": list(records.values())}) + "\n"
    if report is not None:
        try:
            write_atomically(report / RECORDS_FILE, text)
        except OSError as error:
            print_message(f"note: cannot write {report / RECORDS_FILE}: {error.strerror}")
    directory = state_directory() / "replays"
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_atomically(directory / f"{time.time_ns():020}-{os.getpid()}.json", text)
        _delete_old_files()
    except OSError as error:
        print_message(f"note: cannot write to {directory}: {error.strerror} -> to replay a failure, use --report DIR")


def _list_stored_files() -> list[Path]:
    """Return the files in the state directory, with the newest first."""
    return sorted((state_directory() / "replays").glob("[0-9]*.json"), reverse=True)


def _delete_old_files() -> None:
    total_size = 0
    for index, path in enumerate(_list_stored_files()):
        try:
            total_size += path.stat().st_size
        except FileNotFoundError:  # A concurrent command has deleted it.
            continue
        if index >= MAX_STORED_FILES or (index > 0 and total_size > MAX_STORED_BYTES):
            path.unlink(missing_ok=True)


def find_record(prefix: str, report: Path | None) -> ReplayRecord:
    """Return the run whose ID starts with ``prefix``, or the last failure if that is "".

    Search the directory ``report``, or else the state directory. Raise :class:`BadInput` unless exactly one intact
    record matches.
    """
    paths = _list_stored_files() if report is None else [report / RECORDS_FILE]
    matches: dict[str, tuple[Path, Any]] = {}
    errors = []
    for path in paths if prefix else paths[:1]:
        try:
            runs = _read_runs(path)
        except BadInput as error:  # A damaged file must not hide the runs in the others.
            errors.append(error)
            continue
        for run_id in list(runs) if prefix else list(runs)[:1]:
            if run_id.startswith(prefix):
                matches.setdefault(run_id, (path, runs[run_id]))
    if len(matches) > 1:
        why = f"it matches {', '.join(sorted(matches)[:5])}"
        raise BadInput(f"the ID {prefix} is ambiguous", why=why, todo="pass the whole ID")
    if matches:
        return _parse_record(*matches.popitem()[1])
    if errors:
        raise errors[0]
    place = "on this machine" if report is None else f"in {report}"
    problem = f"failed run {prefix} not found {place}" if prefix else f"no failed run is recorded {place}"
    raise BadInput(problem, todo="pass the report directory of the failed gate or rehearsal with --report DIR")


def _read_runs(path: Path) -> dict[str, Any]:
    if not path.is_file():
        raise BadInput(f"{path} not found", todo="pass the report directory of a gate or rehearsal that failed")
    try:
        content = read_bounded(path, limits.RECORDED_RUNS)
    except OSError as error:
        raise BadInput(f"cannot read {path}: {error.strerror}", todo="check its permissions") from None
    with parsing_file(str(path)):
        data = json.loads(decode_text(content, str(path)))
        if data["format"] != FORMAT_VERSION:
            raise BadInput(f"{path} has an unsupported format version", todo="upgrade ovnswap")
        return {_JSON.decode(str, run["id"]): run for run in data["runs"]}


def _parse_record(path: Path, data: Any) -> ReplayRecord:

    with parsing_file(str(path)):
        record: ReplayRecord = _JSON.decode(ReplayRecord, data)
        _check_cluster(record.case.spec)
        for fault in record.case.planned_faults:
            if fault.fault_name != FAILED_CALL:  # Only scripts have this fault, so the catalogue does not list it.
                PlannedFault.parse(str(fault))
        case = record.case.with_schedule(tape.parse(record.schedule))
        export = _JSON.decode(ExportedText | None, record.export)
        _require_database_files(case.spec)
        # The fields can have valid types, but contradict each other.
        with closing(open_lab(case)) as lab:
            if export is not None:
                export.create_operator(lab)
        return replace(record, case=replace(case, export=export))


def _require_database_files(spec: ClusterSpec) -> None:
    for file in spec.files:
        if not file.path.is_file():
            raise BadInput(
                f"{file.path} not found",
                why="the run started from this database file, and a record does not contain it",
                todo="copy the file to that path",
            )


def _check_cluster(spec: ClusterSpec) -> None:
    """Raise ValueError for an absurd size, or for a name that is unsafe in the paths and commands of a lab."""
    if not (0 < spec.members <= MAX_MEMBERS and 0 <= spec.spares <= MAX_NODES and len(spec.nodes) <= MAX_NODES):
        raise ValueError("invalid number of nodes")
    for name in (*spec.node_names(), *spec.addresses(), spec.namespace):
        if not _NAME.fullmatch(name):
            raise ValueError(f"invalid name {name!r}")
    if not _DIRECTORY.fullmatch(spec.directory):
        raise ValueError(f"invalid database directory {spec.directory!r}")
