"""Check that a version change does not invalidate the rehearsal receipts that earlier versions wrote."""

from __future__ import annotations

import json

import pytest

import harness
from harness.errors import ExitCode
from tests.support.cli import ovnswap
from tests.support.released_files import RELEASED_DIR


@pytest.mark.parametrize("commit", ["49d622e", "10adf100"])
def test_receipt_of_earlier_version_is_accepted(commit: str) -> None:
    """Each release saved a plan for a removal, and rehearsed it with ``--faults lost-answer``."""
    plan, receipt = (RELEASED_DIR / "receipts" / commit / name for name in ("plan.json", "receipt.json"))
    assert json.loads(receipt.read_bytes())["ovnswap"] != harness.__version__
    assert ovnswap("rehearse", str(plan), "--check", str(receipt)).exit_code == ExitCode.OK
