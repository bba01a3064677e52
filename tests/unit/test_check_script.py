"""In what order ``ci/check.sh`` does things, and what becomes of kind's cluster. Python and the lab are stand-ins."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]

pytestmark = pytest.mark.skipif(
    not all(shutil.which(name) for name in ("bash", "flock")), reason="needs bash and util-linux"
)

PYTHON = """#!/bin/bash
all=${OVN_SAMPLE:+, $OVN_SAMPLE}
case "$*" in
  *"-m not real_ovsdb"*) echo "simulator$all" >>log ;;
  *"-m real_ovsdb"*) echo "real servers$all" >>log ;;
  *bench/compile.py*) echo compile >>log ;;
esac
"""
LAB = """#!/bin/bash
[ "$1" = ready ] && [ -e has-images ]
"""
KIND = """#!/bin/bash
trap 'echo "kind removed" >>log; kill $!; exit 143' INT TERM
echo "kind${2:+ $LAB_KUBERNETES $2}${KIND_LEFT:+ within $KIND_LEFT s}" >>log
[ ! -e slow ] || { touch begun; sleep 600 & wait $!; }
"""


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    (tmp_path / "ci").mkdir()
    shutil.copy(ROOT / "ci" / "check.sh", tmp_path / "ci")
    nothing = "#!/bin/bash\n"
    others = (
        "ci/ovs-roots.sh",
        "ci/kubernetes.sh",
        "bin/micromamba",
        "ci/one-file/build.sh",
        ".venv/bin/ovnswap",
        "bin/cc",
    )
    scripts = {"ci/on-kind.sh": KIND, "ci/lab.sh": LAB, ".venv/bin/python": PYTHON}
    for name, text in {**dict.fromkeys(others, nothing), **scripts}.items():
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        path.chmod(0o755)
    return tmp_path


def start(checkout: Path, what: str, kind: str, **variables: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        # A shell can't trap what it was started to ignore, as jobs in the background are.
        ["env", "--default-signal=INT", "bash", "ci/check.sh", what],
        cwd=checkout,
        env={"PATH": f"{checkout / 'bin'}:{os.environ['PATH']}", "OVN_KIND": kind, **variables},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    )


def log(checkout: Path) -> list[str]:
    return (checkout / "log").read_text(encoding="utf-8").splitlines()


def test_what_measures_real_time_runs_alone(checkout: Path) -> None:
    with start(checkout, "test", "1") as process:
        out, _ = process.communicate(timeout=60)
    assert process.returncode == 0, out
    assert log(checkout) == ["simulator", "real servers", "kind"]


def test_what_is_last_is_told_the_time_that_is_left(checkout: Path) -> None:
    with start(checkout, "test", "1", OVN_WITHIN="900") as process:
        process.communicate(timeout=60)
    assert re.fullmatch(r"kind within (8\d\d|900) s", log(checkout)[-1])


def test_without_kind_it_says_so(checkout: Path) -> None:
    with start(checkout, "test", "0") as process:
        out, _ = process.communicate(timeout=60)
    assert "SKIPPED: scenarios on kind" in out
    assert log(checkout) == ["simulator", "real servers"]


@pytest.mark.parametrize("images", [True, False])
def test_ci_runs_pods_where_the_images_are_and_says_so_where_not(checkout: Path, images: bool) -> None:
    if images:
        (checkout / "has-images").touch()
    with start(checkout, "test", "ready") as process:
        out, _ = process.communicate(timeout=60)
    assert ("kind" in log(checkout)) == images
    assert (
        [line for line in out.splitlines() if line.startswith("SKIPPED")] == []
        if images
        else ["SKIPPED: scenarios on kind, as Docker does not run here with their images: make nightly"]
    )


def test_the_nightly_run_compiles_and_takes_no_samples(checkout: Path) -> None:
    with start(checkout, "nightly", "") as process:
        process.communicate(timeout=60)
    ends = ["kind 1.20 scenarios", "kind 1.34 scenarios"] if os.geteuid() == 0 else []
    assert log(checkout) == ["compile", "simulator, all", "real servers, all", "kind", *ends]


@pytest.mark.parametrize("sent", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_takes_kinds_cluster_away(checkout: Path, sent: signal.Signals) -> None:
    """To the whole group, as a terminal does."""
    (checkout / "slow").touch()
    with start(checkout, "test", "1") as process:
        deadline = time.monotonic() + 60
        while not (checkout / "begun").exists():
            assert time.monotonic() < deadline, "no cluster"
            time.sleep(0.02)
        os.killpg(process.pid, sent)
        process.communicate(timeout=60)
    assert process.returncode
    assert log(checkout)[-1] == "kind removed"
