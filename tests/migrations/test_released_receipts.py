"""Check that the rehearsal receipts of earlier versions open whole."""

import json

import pytest

import harness
from harness.errors import ExitCode
from harness.rehearsal import receipt
from tests.support.cli import ovnswap
from tests.support.released_files import RELEASED_DIR


@pytest.mark.parametrize("commit", ["49d622e", "10adf100"])
def test_receipt_of_earlier_version_opens_as_incomplete(commit: str) -> None:
    """Each release saved a plan for a removal, and rehearsed it with ``--faults lost-answer``."""
    plan, path = (RELEASED_DIR / "receipts" / commit / name for name in ("plan.json", "receipt.json"))
    stored, loaded = json.loads(path.read_bytes()), receipt.load(path.read_text(), path.name)
    assert stored["ovnswap"] != harness.__version__
    assert {key for key in stored if loaded.fields[key] != stored[key]} == {"format", "verdict"}
    assert (loaded.verdict, loaded.faults) == ("incomplete", ("lost-answer",))
    result = ovnswap("rehearse", str(plan), "--check", str(path))
    assert (result.exit_code, "lost-answer" in result.stdout) == (ExitCode.FAILED, True)
