"""Run the reproductions of docs/explanation/upstream-bugs.md on each OVS release (``make nightly-other-ovs``)."""

import os
import re
import subprocess
import tempfile
from pathlib import Path

import psutil
import pytest

from tests.support.conformance import ovs_installations
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

SCRIPTS = sorted((ROOT / "examples" / "reproductions").glob("*.sh"))
NOT_AFFECTED, AFFECTED = 0, 1
PRE_VOTE_FIXES = {(3, 3): 8, (3, 4): 5, (3, 5): 3, (3, 6): 2}
"""The first patch release of each affected OVS branch that discards late pre-vote replies."""


def is_affected(script: Path, version: str) -> bool:
    major, minor, patch = map(int, version.split("."))
    if script.stem == "pre-vote-counted-as-vote":
        return patch < PRE_VOTE_FIXES.get((major, minor), 0)
    return True


def find_processes_in(directory: str) -> list[list[str]]:
    command_lines = (process.info["cmdline"] or [] for process in psutil.process_iter(["cmdline"]))
    return [arguments for arguments in command_lines if any(directory in argument for argument in arguments)]


def run_script(script: Path, installation: ovs_installations.Installation, directory: str, **variables: str):
    """Run the script from standard input, as if it were pasted."""
    return subprocess.run(
        [*installation.prefix, "bash"],
        input=script.read_text(encoding="utf-8"),
        env={**os.environ, "TMPDIR": directory, **variables},
        cwd=directory,
        capture_output=True,
        text=True,
        timeout=600,
        check=False,
    )


@pytest.mark.needs_other_ovs
@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("suite", [ovs_installations.HOST, *ovs_installations.SUITES])
@pytest.mark.parametrize("script", SCRIPTS, ids=lambda script: script.stem)
def test_reproduction_gives_documented_result_and_cleans_up(script, suite):
    """If OVS has fixed a finding, this test fails. Update the affected versions here and on the page."""
    installation = ovs_installations.require_installation(suite)
    # pytest's tmp_path is too long for Unix sockets.
    with tempfile.TemporaryDirectory() as directory:
        result = run_script(script, installation, directory)
        print(result.stdout, result.stderr)
        assert installation.version in result.stdout
        assert result.returncode == (AFFECTED if is_affected(script, installation.version) else NOT_AFFECTED)
        assert ("BUG:" in result.stdout) == (result.returncode == AFFECTED)
        assert list(Path(directory).iterdir()) == []
        assert find_processes_in(directory) == []


@pytest.mark.needs_other_ovs
@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("suite", [ovs_installations.HOST, *ovs_installations.SUITES])
def test_first_member_rejoins_after_compaction(suite):
    script = next(script for script in SCRIPTS if script.stem == "first-member-leads-alone")
    with tempfile.TemporaryDirectory() as directory:
        result = run_script(script, ovs_installations.require_installation(suite), directory, COMPACT="1")
    assert result.returncode == NOT_AFFECTED, result.stdout + result.stderr


def test_upstream_bugs_page_links_to_every_reproduction():
    page = (ROOT / "docs" / "explanation" / "upstream-bugs.md").read_text(encoding="utf-8")
    assert SCRIPTS
    assert set(re.findall(r"examples/reproductions/([\w-]+\.sh)", page)) == {script.name for script in SCRIPTS}
