"""Only commands count toward the limit of an analyzed file, and the refusal names that limit."""

from pathlib import Path

import pytest

from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode
from harness.runbooks import tracer
from harness.runbooks.execution.script_run import run_script
from harness.shell.interpreter import TooLong
from tests.support.cli import error_of, ovnswap
from tests.support.messages import mentions

pytestmark = pytest.mark.slow

BACKUP = "```bash\nkubectl ko sb backup\n```\n\n"
RESTART = """```bash
kubectl rollout restart deployment/ovn-central -n kube-system
kubectl rollout status deployment/ovn-central -n kube-system
```
"""


@pytest.fixture(autouse=True)
def low_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tracer, "MAX_COMMANDS", 17)


def test_headings_and_sample_output_do_not_count_as_commands(tmp_path: Path) -> None:
    incidents = "".join(f"### Incident {number}\n\n```text\npaged at {number} past\n```\n\n" for number in range(40))
    (path := tmp_path / "history.md").write_text(f"# Restart\n\n{BACKUP}{incidents}{RESTART}")

    result = ovnswap("lint", str(path))

    assert result.exit_code == ExitCode.OK, result.output


def test_refusal_of_growing_value_suggests_only_sandbox(tmp_path: Path) -> None:
    (path := tmp_path / "grow.sh").write_text("#!/bin/bash\nkubectl ko sb backup\nv=v; while :; do v=$v$v; done\n")

    error = error_of(ovnswap("lint", str(path)))

    assert mentions(error.seen, "4 MiB")
    assert error.todo == TooLong.advice


def test_refusal_names_limit_instead_of_valid_command(tmp_path: Path) -> None:
    (path := tmp_path / "long.md").write_text(f"# Restart\n\n{BACKUP * 18}{RESTART}")

    result = ovnswap("lint", str(path))

    assert result.exit_code == ExitCode.USAGE
    assert mentions(result.output, "17 commands")
    assert "not understood" not in result.output


def test_run_names_time_limit_if_pauses_use_it_up(tmp_path: Path) -> None:
    (path := tmp_path / "slow.md").write_text(f"# Restart\n\n{BACKUP * 9}{RESTART}")

    with pytest.raises(BadInput, match="limit of 3,600 simulated seconds"):
        run_script(path, ClusterSpec(), pace=500)


def test_run_fails_if_one_command_uses_up_time_limit(tmp_path: Path) -> None:
    (path := tmp_path / "hang.md").write_text(f"# Restart\n\n{RESTART}\n```bash\nwhile true; do sleep 900; done\n```\n")

    assert mentions(run_script(path, ClusterSpec()).failures[0], "does not finish")
