"""The measurements. Each one compares two runs, because only ratios carry over to another machine."""

from collections.abc import Callable
from dataclasses import dataclass, replace

from bench.commands import inputs
from harness.errors import ExitCode

GROWTH = 10
"""The size of a large input, as a multiple of the usual size."""


@dataclass(frozen=True)
class Run:
    """A command line, and the function that writes its input of the given ``size``.

    ``is_in_lab`` runs a command for real clusters inside ``ovnswap lab cluster.txt``.
    """

    command: str
    write_input: Callable[[int], None] | None = None
    size: int = 0
    exit_code: int = ExitCode.OK
    is_in_lab: bool = False


@dataclass(frozen=True)
class Comparison:
    """A run and its baseline. ``aim`` is the highest CPU ratio that is acceptable, or None if there is no aim."""

    name: str
    baseline: Run
    subject: Run
    aim: float | None = None


def _grow(name: str, unit: str, usual: Run) -> Comparison:
    large = replace(usual, size=GROWTH * usual.size)
    return Comparison(f"{name}: {large.size:,} {unit} to {usual.size:,}", usual, large, aim=GROWTH)


def _on_file(command: str, workers: int = 500) -> Run:
    return Run(command, inputs.write_cluster_file, workers)


def _grow_workers(name: str, command: str) -> Comparison:
    return _grow(name, "workers", _on_file(command))


def _grow_lab(arguments: str, exit_code: int = ExitCode.OK) -> Comparison:
    run = Run(f"ovnswap {arguments}", inputs.write_cluster_file, 20, exit_code=exit_code, is_in_lab=True)
    return _grow(arguments.partition(" ")[0], "workers", run)


def _start(arguments: str, aim: float | None = None) -> Comparison:
    return Comparison(f"{arguments}, to --help", Run("ovnswap --help"), Run(f"ovnswap {arguments}"), aim=aim)


_CHANGE = f"replace {inputs.OLD_NODE} --with {inputs.NEW_NODE} cluster.txt"
_STATUS, _PLAN = "ovnswap status cluster.txt", f"ovnswap plan {_CHANGE}"

LARGE_INPUTS = (
    _grow_workers("status", _STATUS),
    _grow_workers("plan", _PLAN),
    _grow_workers("check", f"ovnswap check {_CHANGE}"),
    _grow_workers("collect --redact", "ovnswap collect --redact cluster.txt"),
    _grow_workers("rehearse", f"ovnswap rehearse {_CHANGE} --no-faults"),
    _grow_workers("gate", "ovnswap gate guarded:remove --from cluster.txt --runs 1 --jobs 1 --replays 0"),
    _grow_workers("guide", f"ovnswap guide {_CHANGE}"),
    # These two commands simulate every worker, which takes too long for thousands of them.
    _grow("apply", "workers", _on_file(f"ovnswap apply {_CHANGE} --backend sim --yes", 20)),
    _grow("lab", "workers", _on_file("ovnswap lab cluster.txt -- true", 20)),
    _grow_lab("verify"),
    _grow_lab("backup --backups backups"),
    _grow_lab("lock show"),
    _grow_lab("resume --yes", ExitCode.USAGE),
    _grow_lab("abort --yes", ExitCode.USAGE),
    _grow("lint", "sections", Run("ovnswap lint runbook.md", inputs.write_runbook, 15)),
    _grow("rehearse a script", "polls", Run("ovnswap rehearse script.sh --as-is --no-faults", inputs.write_script, 30)),
    _grow(
        "gate a program", "calls", Run(f"ovnswap gate program.py --sandbox {inputs.ONE_RUN}", inputs.write_program, 2)
    ),
    _grow("replay", "polls", Run("ovnswap replay", inputs.record_failure, 10, exit_code=ExitCode.FAILED)),
    _grow("history", "runs", Run("ovnswap history", inputs.write_journals, 100)),
    _grow("convert", "rows", Run("ovnswap convert member.db new.backup", inputs.write_member_file, 5000)),
    _grow("pytest plugin", "scenarios", Run("pytest --ovn-backend sim test_remove.py", inputs.write_scenarios, 1)),
    _grow("API, read and plan", "workers", Run("python api.py", inputs.write_reader, 500)),
    _grow("API, run", "changes", Run("python api.py", inputs.write_runner, 1)),
)
"""The cost of a large input. Neither CPU time nor peak memory may grow faster than the input."""

VARIANTS = (
    Comparison("status: 5,000 workers to 10", _on_file(_STATUS, 10), _on_file(_STATUS, 5000), aim=3),
    Comparison("plan -o sh, to plan", _on_file(_PLAN, 10), _on_file(f"{_PLAN} -o sh", 10), aim=2),
    Comparison("plan -o md, to plan", _on_file(_PLAN, 10), _on_file(f"{_PLAN} -o md", 10)),
    Comparison(
        "lock show, to --help",
        Run("ovnswap --help"),
        Run("ovnswap lock show", inputs.write_cluster_file, 20, is_in_lab=True),
    ),
    _start("gate --help", aim=2),
    _start("rehearse --help"),
    _start("init"),
    _start("explain GHOST"),
    _start("completion bash"),
)
"""The cost of an option, and of the commands that have no input."""
