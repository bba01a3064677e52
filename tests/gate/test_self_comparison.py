"""A procedure passes against itself after harmless edits, whether its base passes or fails.

Each case selects its edits from a seed. The seed is fixed, except in the nightly tier, which also runs every sample.
"""

import json
import random
import re
import tomllib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from bench.pairs import Pair, load_pairs
from ci.tiers import mark_cases
from tests.support.cli import ovnswap
from tests.support.paths import DATA_DIR, ROOT
from tests.support.pull_requests import Repository, create_repository

pytestmark = [pytest.mark.slow, pytest.mark.needs_system]

CONFIG = "ovnswap.toml"
OLD_RELEASES, RELEASES = 'kube-ovn = "v1.15.24"\nkubernetes = "1.33"\n', 'kube-ovn = "v1.16.2"\nkubernetes = "1.34"\n'
SHORT = ("--verb", "all", "--runs", "4", "--faults", "node-loss")
LOGGING = "kubectl get nodes -o wide\n"
NEVER_INHERITED = ("a lost write blocks", "no run reaches the end of the procedure")
"""The documented reasons for which an old failure still blocks."""


@dataclass(frozen=True)
class Sample:
    """The ``files`` in runbooks/, of which ``entry`` is gated with the settings ``table``."""

    files: Mapping[str, str]
    entry: str
    table: str = "members = 3\n"
    function: str = ""
    has_bug: bool = False

    def format_name(self, entry: str) -> str:
        return f"runbooks.{Path(entry).stem}:{self.function}" if self.function else f"runbooks/{entry}"

    def with_bug(self, file: str, old: str, new: str) -> Sample:
        return replace(self, files={**self.files, file: self.files[file].replace(old, new)}, has_bug=True)


def read_files(directory: Path) -> dict[str, str]:
    return {str(path.relative_to(directory)): path.read_text() for path in directory.rglob("*") if path.is_file()}


def convert_pair(pair: Pair) -> Sample:
    options = dict(zip(pair.options[::2], pair.options[1::2], strict=True))
    table = "".join(f"{key} = {options[f'--{key}']}\n" for key in ("members", "max-stall") if f"--{key}" in options)
    if pair.arguments:
        table += f"arguments = {json.dumps(pair.arguments)}\n"
    return Sample({pair.file: pair.source}, pair.file, table, pair.operation if pair.form == "steps" else "")


def load_example(path: str, function: str = "") -> Sample:
    name = Path(path).name
    return Sample({name: (ROOT / "examples" / path).read_text()}, name, function=function)


def list_samples() -> Iterator[tuple[str, Sample]]:
    """Yield the samples that run without the sandbox, each also with its recorded bug, if it has one."""
    for name, pair in load_pairs().items():
        if pair.form in ("bash", "markdown", "steps"):
            yield name, convert_pair(pair)
            yield f"{name}-failing", convert_pair(pair).with_bug(pair.file, pair.old, pair.new)
    projects = DATA_DIR / "pull_request_pairs"
    for name, entry in tomllib.loads((projects / "manifest.toml").read_text()).items():
        if name != "apply_helm_values":  # The lab does not simulate one of its values.
            sample = Sample(read_files(projects / name), entry["procedure"], entry["table"])
            yield name, sample
            yield f"{name}-failing", sample.with_bug(entry["file"], entry["old"], entry["new"])
    files = read_files(DATA_DIR / "failing_base" / "base")
    yield "restart_with_library-failing", Sample(files, "runbooks/restart.sh", has_bug=True)
    yield "example_remove", load_example("procedures/from_steps.py", "remove")
    yield "example_add", load_example("procedures/from_steps.py", "add")
    yield "example_wrapper", load_example("runbooks/ours.py", "remove")
    yield "example_document", load_example("manual-removal/remove-node.md")


SAMPLES = dict(list_samples())


def add_comment(text: str, sample: Sample, _: random.Random) -> str:
    comment = "Reviewed in March." if sample.entry.endswith(".md") else "# Reviewed in March."
    return f"{text}\n" if sample.entry.endswith(".json") else f"{text}\n{comment}\n"


def add_logging(text: str, sample: Sample, choices: random.Random) -> str:
    """Log at a random position. In a script or a document, the query also delays the commands that follow it."""
    if sample.function:
        pattern, line = rf"(?m)^def {sample.function}\(.*:\n", '    __import__("logging").debug("planning")\n'
    elif sample.entry.endswith(".md"):
        pattern, line = r"(?m)^```(?:bash|sh|shell)\n", LOGGING
    else:
        pattern, line = r"(?m)^set -e.*\n|\n\n(?=kubectl |for |log |echo )", LOGGING
    position = choices.choice([match.end() for match in re.finditer(pattern, text)] or [len(text)])
    return text[:position] + line + text[position:]


def open_pull_request(tmp_path: Path, sample: Sample, edits: set[str], choices: random.Random) -> Repository:
    def format_config(releases: str, entry: str) -> str:
        return f'[cluster]\n{releases}[procedures."{sample.format_name(entry)}"]\n{sample.table}'

    repository = create_repository(tmp_path, {})
    repository.git("rm", "--quiet", "runbooks/ours.py", "runbooks/replacement.py")
    directory, config = repository.project / "runbooks", repository.project / CONFIG
    for name, text in sample.files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    config.write_text(format_config(OLD_RELEASES if "release" in edits else RELEASES, sample.entry))
    repository.commit()
    repository.git("update-ref", "refs/remotes/origin/main", "HEAD")

    entry, text = Path(sample.entry), sample.files[sample.entry]
    if "rename" in edits:
        (directory / entry).unlink()
        entry = entry.with_stem(f"{entry.stem}_v2")
    for name, edit in (("logging", add_logging), ("comment", add_comment)):
        text = edit(text, sample, choices) if name in edits else text
    (directory / entry).write_text(text)
    config.write_text(format_config(RELEASES, str(entry)))
    repository.commit()
    return repository


@pytest.fixture
def check_sample(request: pytest.FixtureRequest, tmp_path: Path) -> Callable[[Sample, tuple[str, ...]], None]:
    """Return a function that gates a sample after a random selection of the given edits."""
    choices = random.Random(f"{request.config.getoption('ovn_seed')} {request.node.name}")

    def check(sample: Sample, possible_edits: tuple[str, ...]) -> None:
        edits = set(choices.sample(possible_edits, choices.randint(1, len(possible_edits))))
        repository = open_pull_request(tmp_path, sample, edits, choices)
        process = repository.run_gate(*SHORT[2:] if sample.function else SHORT)
        context = f"after {sorted(edits)}:\n{process.stdout}{process.stderr}"
        results = repository.read_results()
        assert results, context
        for result in results:
            assert result["against"]["comparedRuns"], context
            assert (result["against"]["worse"], result["against"]["stepChanges"]) == ([], []), context
        reasons = [failure["baseDifference"] for result in results for failure in result["stories"]]
        assert all(sample.has_bug and reason.startswith(NEVER_INHERITED) for reason in reasons), context
        assert process.returncode == int(bool(reasons)), context

    return check


@pytest.mark.sampled("procedures against themselves", 100)
@pytest.mark.parametrize(
    "name", mark_cases(SAMPLES, pytest.mark.unsampled, "add_third", "restart_with_library-failing")
)
def test_sample_passes_against_itself_after_harmless_edits(name, check_sample):
    check_sample(SAMPLES[name], ("rename", "comment", "logging", "release"))


@pytest.mark.sampled("plans against themselves", 3)
@pytest.mark.parametrize("file", ["plan.json", "plan.sh", "plan.md"])
def test_plan_passes_against_itself_after_harmless_edits(file, check_sample, tmp_path):
    releases = ("--kube-ovn", "v1.16.2", "--kubernetes", "1.34")
    planned = ovnswap(
        "plan", "remove", "kube-ovn-control-plane3", "--backend", "sim", *releases, "-f", str(tmp_path / file)
    )
    assert planned.exit_code == 0, planned.output
    check_sample(Sample({file: (tmp_path / file).read_text()}, file), ("rename", "comment", "release"))
