"""Extract the last release from the git history, for benchmarks that compare against it."""

import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

RELEASE = "c5d3f6db"
GIT = ("git", "-C", str(Path(__file__).parents[1]))


@contextmanager
def checkout(given: Path | None) -> Iterator[Path]:
    """Yield ``given``, or a temporary directory with the last release if no path is given."""
    if given is not None:
        yield given.resolve()
        return
    with tempfile.TemporaryDirectory() as folder:
        archive = subprocess.run([*GIT, "archive", f"--prefix={RELEASE}/", RELEASE], stdout=subprocess.PIPE, check=True)
        subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
        yield Path(folder, RELEASE)
