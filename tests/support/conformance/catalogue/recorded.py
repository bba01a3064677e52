"""Recordings of each case on real servers, one file per release, for checking the simulator without servers.

``python -m tests.support.conformance.catalogue.recorded [CASE ...]`` records the cases again on every installed release
(see ci/ovs-roots.sh). An outcome is saved only if the case allows it and the simulator can reproduce it.
"""

import json
import os
import sys
import zlib
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, fields
from typing import Any

from tests.support.conformance.backends.protocol import RaftBackend
from tests.support.conformance.catalogue import CASES, Case
from tests.support.conformance.catalogue.compare import family_of, find_difference, find_unexpected_reply
from tests.support.conformance.catalogue.workspace import temporary_backend
from tests.support.conformance.interpreter import run_script
from tests.support.conformance.language import Outcome, Script, View, server_numbers, to_json
from tests.support.conformance.ovs_installations import HOST, SUITES, Installation, find, missing_message
from tests.support.paths import RECORDINGS_DIR

DIRECTORY = RECORDINGS_DIR / "ovsdb"
WORKERS = int(os.environ.get("CONFORMANCE_WORKERS", "6"))
NEEDS_ROOT = "needs root"
MAX_ATTEMPTS = 3
"""The maximum number of attempts per case. Real servers can miss heartbeats on a busy machine."""


@dataclass(frozen=True, slots=True)
class Recording:
    """A real run, with the servers' addresses and IDs. The simulator needs them to list servers in the same order."""

    real: Outcome
    addresses: dict[int, str]
    sids: dict[int, tuple[str, ...]]
    script: int
    """The checksum of the script, which detects a recording that is out of date."""

    def address(self, number: int) -> str:
        return self.addresses[number]

    def sid(self, number: int, life: int = -1) -> str:
        return self.sids[number][life]


def checksum(script: Script) -> int:
    return zlib.crc32(json.dumps(to_json(script)).encode())


def record(backend: RaftBackend, script: Script, real: Outcome) -> Recording:
    numbers = server_numbers(script)
    sids = {number: tuple(backend.sid(number, life) for life in range(backend.lives(number))) for number in numbers}
    return Recording(real, {number: backend.address(number) for number in numbers}, sids, checksum(script))


def releases() -> list[str]:
    """Return the recorded releases, such as ``3.5.0``."""
    return sorted(path.stem for path in DIRECTORY.glob("*.json"))


def load(release: str) -> dict[str, Recording]:
    """Return a release's recordings by case name, or an empty dictionary if it has none."""
    path = DIRECTORY / f"{release}.json"
    values = json.loads(path.read_text(encoding="utf-8")) if path.exists() else {}
    return {name: _parse_recording(value) for name, value in values.items()}


def save(release: str, records: dict[str, Recording]) -> None:
    """Write the recordings with one line per case, so that a diff shows which cases changed."""
    DIRECTORY.mkdir(exist_ok=True)
    lines = [
        f"{json.dumps(name)}: {json.dumps(_serialize_recording(records[name]), separators=(',', ':'))}"
        for name in sorted(records)
    ]
    (DIRECTORY / f"{release}.json").write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="utf-8")


def _serialize_recording(recorded: Recording) -> dict[str, Any]:
    servers = {name: _serialize_view(view) for name, view in recorded.real.servers}
    names = {"addresses": to_json(recorded.addresses), "sids": to_json(recorded.sids)}
    return {"script": recorded.script, "replies": recorded.real.replies, "servers": servers, **names}


def _serialize_view(view: View) -> dict[str, Any]:
    """Return the view's fields that differ from their defaults."""
    return {
        field.name: getattr(view, field.name) for field in fields(View) if getattr(view, field.name) != field.default
    }


def _parse_view(value: dict[str, Any]) -> View:
    return View(**{name: tuple(item) if isinstance(item, list) else item for name, item in value.items()})


def _parse_recording(value: dict[str, Any]) -> Recording:
    servers = tuple((name, _parse_view(view)) for name, view in value["servers"].items())
    return Recording(
        Outcome(tuple(value["replies"]), servers),
        {int(number): address for number, address in value["addresses"].items()},
        {int(number): tuple(sids) for number, sids in value["sids"].items()},
        value["script"],
    )


# -- recording --------------------------------------------------------------------------------------------------------


def record_case(case: Case, installation: Installation) -> Recording | str:
    """Run a case on real servers and return the recording, or the reason why no attempt was valid."""
    problem = ""
    for _ in range(MAX_ATTEMPTS):
        try:
            with temporary_backend(installation.prefix, filters=case.needs_filters) as backend:
                if case.needs_filters and not backend.partitions:
                    return NEEDS_ROOT
                real = run_script(backend, case.script)
                recording = record(backend, case.script, real)
        except (AssertionError, OSError) as error:
            problem = f"failed to run: {error}"
            continue
        problem = find_unexpected_reply(case, real, family_of(installation.version))
        problem = problem or find_difference(case, real, installation.version, recording)
        if not problem:
            return recording
    return problem


def main(names: Sequence[str]) -> int:
    """Record the cases. Return 1 if any case fails, in which case it keeps its old recording."""
    cases = [case for case in CASES if not names or case.name in names]
    status = 0
    with ProcessPoolExecutor(WORKERS) as pool:
        for name in (HOST, *SUITES):
            installation = find(name)
            if installation is None:
                print(f"not recorded: {missing_message(name)}")
                continue
            records = load(installation.version)
            futures = [(case.name, pool.submit(record_case, case, installation)) for case in cases]
            for case_name, future in futures:
                result = future.result()
                if isinstance(result, str):
                    status = 1
                    print(f"{installation.version}, {case_name}: {result}", flush=True)
                else:
                    records[case_name] = result
            save(installation.version, {case.name: records[case.name] for case in CASES if case.name in records})
            print(f"{len(records)} of {len(CASES)} cases are recorded for OVS {installation.version}", flush=True)
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
