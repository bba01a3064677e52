"""Replace the default fault list, for tests that depend on the sample that a run limit selects."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from unittest.mock import patch

from harness.gate import script_driver, scripts
from harness.rehearsal.faults.catalogue import FAULTS


@contextmanager
def use_default_faults(names: Sequence[str]) -> Iterator[None]:
    """Make ``names`` the default faults of rehearsals and of the gate in this process.

    ``--faults`` is not a substitute, because it changes the verdict and drops cases of the corpus.
    """
    for_scripts = tuple(name for name in names if name in scripts.FAULTS)
    with (
        patch.dict(FAULTS, {name: FAULTS[name] for name in names}, clear=True),
        patch.object(scripts, "FAULTS", for_scripts),
        patch.object(script_driver, "FAULTS", for_scripts),
    ):
        yield
