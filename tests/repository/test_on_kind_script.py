"""Tests for the exit codes and cleanup of ``ci/on-kind.sh`` after failures, timeouts and signals.

``ci/lab.sh`` and pytest are replaced by stubs. CI runs the script with the real programs.
"""

import os
import shutil
import signal
import subprocess
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import psutil
import pytest

from tests.support.paths import ROOT

SKIP_EXIT_CODE = 75
DONE = "done"

pytestmark = pytest.mark.skipif(
    not all(shutil.which(name) for name in ("bash", "timeout", "flock")), reason="needs bash, coreutils and util-linux"
)

HANGING_COMMAND = f"touch hangs; trap '' TERM; for i in $(seq 600); do sleep 0.1; [ ! -e {DONE} ] || exit 0; done"
"""A shell command that ignores SIGTERM and runs until the test ends."""


@dataclass
class Checkout:
    """A directory that contains the script and stubs of the programs it calls. The stubs record calls in ``log``."""

    at: Path

    def start(self, budget: int = 60, *tests: str, **variables: str) -> subprocess.Popen[str]:
        return self.start_with_arguments(["reports", *tests], budget, **variables)

    def start_with_arguments(self, arguments: list[str], budget: int, **variables: str) -> subprocess.Popen[str]:
        env = {
            "PATH": f"{self.at / 'bin'}:{os.environ['PATH']}",
            "KIND_BUDGET": str(budget),
            "TMPDIR": str(self.at),
            "LAB_KUBERNETES": "",
        }
        return subprocess.Popen(
            # Background jobs inherit an ignored SIGINT, and a shell cannot trap a signal that was ignored at startup.
            ["env", "--default-signal=INT", "bash", "ci/on-kind.sh", *arguments],
            cwd=self.at,
            env={**env, **variables},
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )

    def run(self, budget: int = 60, *tests: str) -> tuple[int, str]:
        with self.start(budget, *tests) as process:
            out, _ = process.communicate(timeout=120)
        return process.returncode, out

    def run_removal(self, *tests: str, **variables: str) -> int:
        with self.start_with_arguments(["--removal", "reports", *tests], 60, KIND_NOTES=".", **variables) as process:
            process.communicate(timeout=120)
        return process.returncode

    def run_until_timeout(self, during: str) -> tuple[int, str]:
        """Run with increasing time limits until the script times out in the stage ``during``, which must hang."""
        for budget in (1, 4, 16, 64):
            (self.at / "log").unlink(missing_ok=True)
            code, out = self.run(budget)
            if during in self.log:
                return code, out.replace(f"within {budget} s", "in time")
        raise AssertionError(f"the script never reached {during!r}: {self.log}")

    def write_script(self, name: str, text: str) -> None:
        path = self.at / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/bash\n{text}\n", encoding="utf-8")
        path.chmod(0o755)

    def stub_lab(self, up: str) -> None:
        self.write_script("ci/lab.sh", f'echo "lab $1" >>log\n[ "$1" != up ] || {{ {up}; }}')

    def stub_pytest(self, text: str) -> None:
        self.write_script(".make/kind-venv/bin/python", f'[ "$2" = pip ] && exit 0\necho "tests" >>log\n{text}')

    @property
    def log(self) -> list[str]:
        return (self.at / "log").read_text(encoding="utf-8").splitlines()

    def wait_for(self, name: str) -> None:
        deadline = time.monotonic() + 60
        while not (self.at / name).exists():
            assert time.monotonic() < deadline, f"timed out waiting for the file {name}"
            time.sleep(0.02)


@pytest.fixture
def checkout(tmp_path: Path):
    directory = Checkout(tmp_path)
    (tmp_path / "ci").mkdir()
    shutil.copy(ROOT / "ci" / "on-kind.sh", tmp_path / "ci")
    directory.write_script("bin/docker", "exit 0")
    directory.write_script(".make/kind-venv/bin/pytest", "exit 0")
    directory.stub_lab("true")
    directory.stub_pytest("exit 0")
    yield directory
    (tmp_path / DONE).touch()


def test_script_creates_lab_runs_tests_and_deletes_lab(checkout: Checkout) -> None:
    assert checkout.run() == (0, "")
    assert checkout.log == ["lab down", "lab up", "tests", "lab down"]


def test_arguments_replace_default_test_selection(checkout: Checkout) -> None:
    checkout.stub_pytest('printf "%s\\n" "${@: -3}" >>log')
    assert checkout.run(60, "scenarios/test_add.py", "-k", "leads-both and 3") == (0, "")
    assert checkout.log[-4:] == ["scenarios/test_add.py", "-k", "leads-both and 3", "lab down"]
    assert checkout.run() == (0, "")
    assert checkout.log[-4:-2] == ["tests/real_pods/test_bad_input.py", "-k"]


@pytest.mark.parametrize(
    ("tests", "variables", "expected"),
    [
        ((), {}, {"--tier", "--deselect"}),
        (("scenarios",), {"KIND_STRICT": "1"}, {"--tier", "--deselect"}),
        (("scenarios",), {"KIND_STRICT": "1", "LAB_INSTALL": "kube-ovn"}, {"--tier"}),
        (("scenarios",), {}, set()),
    ],
    ids=["ci", "nightly", "nightly-with-data-plane", "manual"],
)
def test_skips_are_allowed_only_in_manual_selection(
    checkout: Checkout, tests: tuple[str, ...], variables: dict[str, str], expected: set[str]
) -> None:
    """The option ``--tier`` turns skips into failures."""
    checkout.stub_pytest('printf "%s\\n" "$@" >>log')
    with checkout.start(60, *tests, **variables) as process:
        process.communicate(timeout=120)
    assert process.returncode == 0
    assert {"--tier", "--deselect"}.intersection(checkout.log) == expected


def test_script_fails_and_deletes_lab_if_tests_fail(checkout: Checkout) -> None:
    checkout.stub_pytest("exit 1")
    assert checkout.run() == (1, "")
    assert checkout.log[-1] == "lab down"


def test_script_skips_if_docker_is_unavailable(checkout: Checkout) -> None:
    checkout.write_script("bin/docker", "exit 1")
    code, out = checkout.run()
    assert code == SKIP_EXIT_CODE
    assert "SKIPPED: scenarios on kind: Docker" in out
    assert not (checkout.at / "log").exists()


def test_script_skips_if_lab_creation_fails(checkout: Checkout) -> None:
    checkout.stub_lab("exit 1")
    code, out = checkout.run()
    assert (code, out) == (SKIP_EXIT_CODE, "SKIPPED: scenarios on kind: failed to create the lab\n")
    assert checkout.log == ["lab down", "lab up", "lab down"]


def test_script_skips_and_deletes_lab_if_lab_creation_times_out(checkout: Checkout) -> None:
    checkout.stub_lab("sleep 600")
    code, out = checkout.run_until_timeout("lab up")
    assert code == SKIP_EXIT_CODE
    assert "the lab was not ready in time" in out
    assert checkout.log == ["lab down", "lab up", "lab down"]


def test_time_limit_is_minimum_of_budget_and_remaining_time(checkout: Checkout) -> None:
    checkout.stub_lab("sleep 600")
    for left, budget, expected in (
        ("4", 600, "within 4 s"),
        ("600", 4, "within 4 s"),
        ("-5", 600, "used up the time limit"),
    ):
        with checkout.start(budget, KIND_LEFT=left) as process:
            out, _ = process.communicate(timeout=120)
        assert (process.returncode, expected in out) == (SKIP_EXIT_CODE, True), out


def test_script_skips_and_deletes_lab_if_tests_time_out(checkout: Checkout) -> None:
    checkout.stub_pytest("sleep 600")
    code, out = checkout.run_until_timeout("tests")
    assert code == SKIP_EXIT_CODE
    assert "the tests did not finish in time" in out
    assert checkout.log == ["lab down", "lab up", "tests", "lab down"]


@pytest.mark.parametrize(
    ("docker", "lab", "tests", "expected"),
    [
        ("exit 1", "true", "exit 0", SKIP_EXIT_CODE),
        ("exit 0", "exit 1", "exit 0", 1),
        ("exit 0", "true", "exit 124", 1),
    ],
    ids=["no-docker", "no-lab", "timeout"],
)
def test_strict_mode_skips_only_if_docker_is_unavailable(
    checkout: Checkout, docker: str, lab: str, tests: str, expected: int
) -> None:
    checkout.write_script("bin/docker", docker)
    checkout.stub_lab(lab)
    checkout.stub_pytest(tests)
    with checkout.start(KIND_STRICT="1") as process:
        process.communicate(timeout=120)
    assert process.returncode == expected


@pytest.mark.parametrize("sent", [signal.SIGINT, signal.SIGTERM])
def test_signal_interrupts_lab_creation_and_cleans_up(checkout: Checkout, sent: signal.Signals) -> None:
    """The signal goes to the whole process group, as it does from a terminal."""
    checkout.stub_lab("touch begun; sleep 600 & echo $! >pid; mv pid child; wait")
    with checkout.start() as process:
        checkout.wait_for("child")
        child = psutil.Process(int((checkout.at / "child").read_text(encoding="utf-8")))
        os.killpg(process.pid, sent)
        process.communicate(timeout=60)
    deadline = time.monotonic() + 60  # A process closes its pipes before it has finished exiting.
    with suppress(psutil.NoSuchProcess):
        while child.status() != psutil.STATUS_ZOMBIE:
            assert time.monotonic() < deadline, "the child is still running"
            os.sched_yield()
    assert process.returncode == 130
    assert checkout.log == ["lab down", "lab up", "lab down"]


def test_second_run_skips_if_cluster_is_in_use(checkout: Checkout) -> None:
    checkout.stub_lab(HANGING_COMMAND.replace("trap '' TERM; ", ""))
    with checkout.start() as first:
        checkout.wait_for("hangs")
        code, out = checkout.run()
        assert code == SKIP_EXIT_CODE
        assert "cluster ovnswap-ci" in out
        (checkout.at / DONE).touch()
        first.communicate(timeout=60)
    assert first.returncode == 0


def test_script_does_not_truncate_existing_lock_file(checkout: Checkout) -> None:
    lock = checkout.at / "ovnswap-ci.lock"
    lock.write_text("mine", encoding="utf-8")
    assert checkout.run() == (0, "")
    assert lock.read_text(encoding="utf-8") == "mine"


def test_removal_runs_one_existing_scenario_on_one_control_plane(checkout: Checkout) -> None:
    checkout.stub_pytest('echo "$LAB_CONTROL_PLANES ${@: -1}" >>log')
    assert checkout.run_removal() == 0
    *setup, arguments, teardown = checkout.log
    assert (setup, teardown) == (["lab down", "lab prepare", "lab create", "tests"], "lab down")
    control_planes, path, function = arguments.replace("::", " ").split()
    assert control_planes == "1"
    assert f"def {function}(" in (ROOT / path).read_text(encoding="utf-8")
    times = (checkout.at / "times").read_text(encoding="utf-8").splitlines()
    assert [line.split()[0].isdecimal() for line in times] == [True] * 4


@pytest.mark.parametrize("command", ["prepare", "create"])
def test_removal_skips_and_records_reason_if_kind_cannot_start(checkout: Checkout, command: str) -> None:
    checkout.write_script("ci/lab.sh", f'echo "lab $1" >>log\n[ "$1" != {command} ]')
    assert checkout.run_removal() == SKIP_EXIT_CODE
    assert checkout.log[-2:] == [f"lab {command}", "lab down"]
    assert (checkout.at / "skipped").read_text(encoding="utf-8") == "failed to create the lab\n"


@pytest.mark.parametrize("tests", ["exit 1", "exit 124"], ids=["failure", "timeout"])
def test_removal_fails_if_scenario_fails_or_times_out(checkout: Checkout, tests: str) -> None:
    checkout.stub_pytest(tests)
    assert checkout.run_removal() == 1
    assert checkout.log[-2:] == ["tests", "lab down"]
    assert not (checkout.at / "skipped").exists()


def test_removal_scenario_gets_whole_budget_even_if_little_time_is_left(checkout: Checkout) -> None:
    checkout.write_script("bin/timeout", '[ "$1" != --kill-after ] || shift 2\necho "$1" >limit\nexec "${@:2}"')
    checkout.stub_pytest("cat limit >>log")
    assert checkout.run_removal(KIND_BUDGET="900", KIND_LEFT="100") == 0
    assert 800 < int(checkout.log[-2]) <= 900


def test_removal_rejects_other_tests(checkout: Checkout) -> None:
    assert checkout.run_removal("scenarios") == 2
    assert not (checkout.at / "log").exists()
