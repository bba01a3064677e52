"""Tests for reading recorded output of each version of node-files.sh, also after it was saved again or damaged."""

from contextlib import suppress

import pytest

from harness.cluster import NodeFiles
from harness.cluster.file_states import FileSource
from harness.errors import BadInput
from harness.pasted.collect.redaction import redact
from harness.pasted.facts import gather_facts
from harness.pasted.transcript import Text
from tests.support.paths import TRANSCRIPTS_DIR

OUTPUTS = {
    version: (TRANSCRIPTS_DIR.parent / "node_files" / f"{version}.txt").read_text("utf-8")
    for version in ("ea76eb52", "c5d3f6db", "checksum")
}
CURRENT = OUTPUTS["checksum"]


def read(text: str) -> NodeFiles:
    (report,) = gather_facts([Text("input", text)]).node_reports
    return report.files


@pytest.mark.parametrize("version", OUTPUTS)
@pytest.mark.parametrize("form", ["{}\n", "{}  \n", "{}\t\r\n", "{}\n\n", "    {}\n", "> {}\n"])
def test_output_gives_same_files_after_reformatting(version: str, form: str) -> None:
    files = read("".join(map(form.format, OUTPUTS[version].splitlines())))
    assert [(copy.name, copy.index) for copy in files.copies] == [("ovnnb_db.db", 3), ("ovnsb_db.db", 3)]
    assert [(problem.name, problem.state.value) for problem in files.problems] == [("ovnsb_db.db", "damaged")]
    assert (files.source is FileSource.VERIFIED) == (version == "checksum")


def test_output_is_rejected_if_any_metadata_line_is_lost_or_shortened() -> None:
    lines = CURRENT.splitlines()
    for position, line in enumerate(lines):
        for replacement in () if line.startswith("log:") else ("", line[:-1]):
            with pytest.raises(BadInput, match=r"line \d+"):
                read("\n".join([*lines[:position], replacement, *lines[position + 1 :]]))


def test_lost_line_hides_no_copy_in_output_without_checksum() -> None:
    lines, inspected = OUTPUTS["c5d3f6db"].splitlines(), 0
    for position in range(len(lines)):
        with suppress(BadInput):
            files = read("\n".join(lines[:position] + lines[position + 1 :]))
            for copy in read(CURRENT).copies:
                if files.is_known(copy.database):
                    inspected += 1
                    assert (copy.name, copy.index) in [(item.name, item.index) for item in files.copies]
    assert inspected


@pytest.mark.needs_system
def test_redaction_updates_only_valid_checksums() -> None:
    text = f"# ovnswap cluster file, version 1\n{CURRENT}"
    redacted = redact(text, "input")
    assert ("192.0.2.12" in text, "192.0.2.12" in redacted) == (True, False)
    assert read(redacted).source is FileSource.VERIFIED
    with pytest.raises(BadInput):
        read(redact(text.replace(" index: 3", " index: 2"), "input"))
