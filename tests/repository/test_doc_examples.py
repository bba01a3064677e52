"""Run the examples in the documentation, and compare their output with the output that the pages show.

In a ``console`` block, a line that starts with ``$`` is a command, and the lines below it are its output. A line with
only ``...`` matches any number of lines, and ``...`` within a line matches any text. A command must exit with code 0
unless ``$ echo $?`` follows it. A code block that follows "Save this as `NAME`:" is written to that file before
the commands below it run.

``make regenerate`` records the tutorial's output again. In the quickstart's excerpts, it updates only the numbers.
"""

import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.golden import REWRITE
from tests.support.paths import ROOT

README = ROOT / "README.md"
QUICKSTART = ROOT / "docs" / "quickstart.md"
TUTORIAL = ROOT / "docs" / "tutorial.md"
CONSOLE_BLOCK = re.compile(r"(?ms)^```console\n(.*?)^```")
SAVED_FILE = re.compile(r"(?ms)Save\s+this\s+as\s+`([^`]+)`:\n\n```\w*\n(.*?)^```")
NUMBER = re.compile(r"(?<![ \d]) *\d+")
"""A number with the spaces that align it."""
PAGES = [
    page for page in (README, *sorted((ROOT / "docs").rglob("*.md"))) if CONSOLE_BLOCK.search(page.read_text("utf-8"))
]

CI_VARIABLES = ("CI", "BUILD_NUMBER", "GITHUB_ACTIONS", "GITLAB_CI")
"""The variables that make pytest and Hypothesis print more than they do in a reader's terminal."""
MASKS = (
    (r"(?m) +$", ""),
    # These parts differ between runs. The examples that Hypothesis generates depend on constants in the source code.
    (r"(?m)^(\d+ (?:passed|failed).* in ).*$", r"\1..."),
    (r"(?<= object at )0x\w+", "..."),
    (r"(?m)^(\w+ remove .* )[\d.]+ s$", lambda match: f"{match[1].rstrip()} ..."),
    (r"(?ms)\A.*?^(?=verdict: )", "...\n"),  # The gate's progress.
    # These parts are long: pytest's traceback, the event log of a failed rehearsal, and the events before a fault.
    (r"(?ms)\A.*?^(?=E  )", "...\n"),
    (r"(?ms)\A.*?^(?= +outcome: (?!done))", "...\n"),
    (r"(?ms)\A.*?^(?= +[\d.]+ s  operator: )", "...\n"),
)
"""The patterns that are replaced when the tutorial's output is recorded, with their replacements."""


@dataclass
class Example:
    """A command with its expected output and exit code."""

    command: str
    output: str
    exit_code: int = 0


def parse_examples(text: str) -> list[Example]:
    examples: list[Example] = []
    for block in CONSOLE_BLOCK.findall(text):
        for entry in re.split(r"(?m)^\$ ", block.replace("\\\n", ""))[1:]:
            command, _, output = entry.partition("\n")
            if command == "echo $?":
                examples[-1].exit_code = int(output)
            else:
                examples.append(Example(command, output))
    return examples


def build_pattern(expected: str, escape: Callable[[str], str] = re.escape) -> str:
    return "".join(
        r"(?:.*\n)*?" if line == "..." else ".*".join(map(escape, line.split("..."))) + r" *\n"
        for line in expected.splitlines()
    )


def matches_output(expected: str, actual: str) -> bool:
    return re.fullmatch(build_pattern(expected), actual) is not None


def update_numbers(expected: str, actual: str) -> str:
    """Return the excerpt ``expected`` with the numbers of ``actual``. It stays unchanged if other text differs."""
    if matches_output(expected, actual):
        return expected

    def capture_numbers(text: str) -> str:
        return f"({NUMBER.pattern})".join(map(re.escape, NUMBER.split(text)))

    match = re.fullmatch(build_pattern(expected, capture_numbers), actual)
    if match is None:
        return expected
    numbers = iter(match.groups())
    return NUMBER.sub(lambda _: next(numbers), expected)


def run_command(arguments: list[str], directory: Path, state: Path) -> subprocess.CompletedProcess[str]:
    """Run a command as a reader would, without the variables that configure this test run."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("OVN", "PYTEST_", "COV_"))}
    for name in CI_VARIABLES:
        inherited.pop(name, None)
    env = inherited | {
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "XDG_STATE_HOME": str(state),
        "PYTHONUNBUFFERED": "1",
        "NO_COLOR": "1",
        "COLUMNS": "80",
    }
    return subprocess.run(
        arguments,
        cwd=directory,
        env=env,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )


def run_examples(
    text: str, directory: Path, scratch: Path
) -> Iterator[tuple[Example, subprocess.CompletedProcess[str]]]:
    """Save a page's files and run its commands in the order of the page, starting in ``directory``."""
    blocks = [*SAVED_FILE.finditer(text), *CONSOLE_BLOCK.finditer(text)]
    for block in sorted(blocks, key=lambda match: match.start()):
        if block.re is SAVED_FILE:
            name, content = block.groups()
            assert directory.is_relative_to(scratch), "an example must not write to the repository"
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            (directory / name).write_text(content, encoding="utf-8")
            continue
        for example in parse_examples(block[0]):
            arguments = shlex.split(example.command)
            if arguments[0] == "cd":
                directory /= arguments[1]
            else:
                yield example, run_command(arguments, directory, scratch / "state")


def mask_output(output: str) -> str:
    """Return a command's output as the tutorial shows it."""
    for pattern, replacement in MASKS:
        output = re.sub(pattern, replacement, output)
    return output


def record_outputs(text: str, outputs: list[str]) -> str:
    """Return the page ``text`` with ``outputs`` below its commands, in order."""
    remaining = iter(outputs)
    command_with_output = re.compile(r"(?m)^(\$ (?!cd |echo \$\?)(?:.*\\\n)*.*\n)(?:(?!\$ |```).*\n)*")

    def record_block(block: re.Match[str]) -> str:
        return command_with_output.sub(lambda match: match[1] + next(remaining), block[0])

    return CONSOLE_BLOCK.sub(record_block, text)


@pytest.mark.parametrize(
    ("expected", "actual", "is_match"),
    [
        ("a\n...\nd\n", "a\nb\nc\nd\n", True),
        ("a\n...\n", "a\n", True),
        ("2 passed in ...\n", "2 passed in 3 s\n", True),
        ("a\n", "a\nb\n", False),
        ("a ...\n", "a b\nc\n", False),
        ("...\nb\na\n", "a\nb\n", False),
        ("1.0 s\n", "120 s\n", False),
    ],
)
def test_matches_output_skips_only_text_marked_by_ellipsis(expected: str, actual: str, is_match: bool) -> None:
    assert matches_output(expected, actual) == is_match


@pytest.mark.parametrize(
    ("expected", "actual", "updated"),
    [
        ("...\n[122.9 s] 3 steps\n", "start\n[ 98.0 s] 31 steps\n", "...\n[ 98.0 s] 31 steps\n"),
        ("took ... 5 s\n", "took about 120 s\n", "took ... 120 s\n"),
        ("...\nstep 2\n...\n", "step 1\nstep 2\n", "...\nstep 2\n...\n"),
        ("3 passed\n", "4 failed\n", "3 passed\n"),
    ],
)
def test_update_numbers_changes_only_outdated_numbers(expected: str, actual: str, updated: str) -> None:
    assert update_numbers(expected, actual) == updated


def test_parse_examples_assigns_exit_code_to_previous_command() -> None:
    text = "```console\n$ first\nout\n$ echo $?\n3\n$ second\n```\n"
    assert parse_examples(text) == [Example("first", "out\n", 3), Example("second", "")]


@pytest.mark.parametrize("page", [README, QUICKSTART, TUTORIAL], ids=lambda page: page.name)
def test_entry_pages_have_examples_and_no_unused_python_block(page: Path) -> None:
    text = page.read_text(encoding="utf-8")
    assert len(parse_examples(text)) >= 3
    assert set(re.findall(r"(?ms)^```python\n(.*?)^```", text)) <= {content for _, content in SAVED_FILE.findall(text)}


def test_run_examples_uses_latest_version_of_saved_file(tmp_path: Path) -> None:
    stage = "Save this as `a/b.txt`:\n\n```\n{}\n```\n\n```console\n$ cat a/b.txt\n```\n\n"
    results = run_examples(stage.format("first") + stage.format("second"), tmp_path, tmp_path)
    assert [result.stdout for _, result in results] == ["first\n", "second\n"]


def test_record_outputs_replaces_each_output_and_masks_durations() -> None:
    page = "```console\n$ run\n{}$ echo $?\n1\n```\ntext\n```console\n$ cd a\n$ run\n{}```\n"
    outputs = [mask_output("1 failed in 0.52s\n"), mask_output("\n$1 \\n  \n")]
    recorded = record_outputs(page.format("old\n", "old\n"), outputs)
    assert recorded == page.format("1 failed in ...\n", "\n$1 \\n\n")


@pytest.mark.slow
@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_console_examples_print_documented_output(page: Path, tmp_path: Path) -> None:
    text = page.read_text(encoding="utf-8")
    outputs = []
    for example, result in run_examples(text, tmp_path, tmp_path):
        report = f"$ {example.command}\n{result.stdout}"
        shown = example.output
        if REWRITE and page == TUTORIAL:
            shown = mask_output(result.stdout)
        elif REWRITE and page == QUICKSTART:
            shown = update_numbers(shown, result.stdout)
        assert matches_output(shown, result.stdout), report
        assert result.returncode == example.exit_code, report
        outputs.append(shown)
    if REWRITE and page in (TUTORIAL, QUICKSTART):
        page.write_text(record_outputs(text, outputs), encoding="utf-8")


@pytest.mark.slow
@pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl")
def test_readme_commands_for_cluster_file_run_in_lab(tmp_path: Path) -> None:
    lines = [line.partition(" #")[0].strip() for line in README.read_text(encoding="utf-8").splitlines()]
    commands = [line for line in lines if re.match(r"(ovnswap|sh) .*(collect\.sh|cluster\.txt)$", line)]
    (rehearsal,) = [command for command in commands if command.startswith("ovnswap rehearse")]
    commands.remove(rehearsal)
    assert len(commands) >= 4
    script = "\n".join([*commands, f"{rehearsal} --runs 2 --jobs 1"])
    script = script.replace("OLD", "kube-ovn-control-plane2").replace("NEW", "kube-ovn-control-plane4")
    result = run_command(["ovnswap", "lab", "--", "sh", "-ec", script], tmp_path, tmp_path / "state")
    assert result.returncode == 0, result.stdout
    assert re.search(r"(?m)^safe to work", result.stdout)
    assert re.search(r"\d+ commands run, 0 of which", result.stdout), "collect.sh is read-only"
