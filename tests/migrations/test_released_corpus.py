"""Check that the corpus entries of earlier releases still replay, although the reasons they quote were reworded."""

import re
import tarfile
from dataclasses import replace
from pathlib import Path

import pytest

from harness.rehearsal import corpus, single_run
from tests.support.released_files import RELEASED_DIR
from tests.support.releases import RELEASES

HIDDEN_QUORUM_LOSSES = ("node-deleted-before-its-kick-1-documented", "node-deleted-before-its-kick-2-documented")
"""Replays that also lose quorum, which the releases did not detect. That loss is accepted here."""


def extract_corpus(commit: str, directory: Path) -> tuple[corpus.CorpusEntry, ...]:
    with tarfile.open(RELEASED_DIR / commit / "scenarios.tar.gz") as archive:
        for member in archive:
            if re.fullmatch(r"scenarios/corpus/[\w-]+\.json", member.name):
                (directory / Path(member.name).name).write_bytes(archive.extractfile(member).read())
    return corpus.load(directory)


@pytest.mark.slow
@pytest.mark.parametrize(("commit", "minimum"), [(RELEASES[0], 10), ("10adf100", 10), (RELEASES[-1], 6)])
def test_known_failures_from_earlier_releases_still_match_current_failure_messages(
    commit: str, minimum: int, tmp_path: Path
) -> None:
    replays = corpus.procedure_replays(extract_corpus(commit, tmp_path), "sim")
    quoting = {name: replay for name, replay in replays if " " in replay.reason_pattern}
    assert len(quoting) >= minimum
    for name, replay in quoting.items():
        case = replay.case
        if name in HIDDEN_QUORUM_LOSSES:
            assert single_run.run(case).without > 0
            case = replace(case, request=replace(case.request, accept_stall=True))
        summary = single_run.run(case)
        assert summary.verdict.value in replay.expected_outcomes, name
        assert any(re.search(replay.reason_pattern, reason) for reason in summary.reasons), (name, summary.reasons)
