"""Gate the model-labelled pull requests in ``tests/data/failing_base``, whose base already fails the gate."""

import tomllib

import pytest

from tests.support.paths import DATA_DIR
from tests.support.pull_requests import Repository, create_repository

pytestmark = [pytest.mark.slow, pytest.mark.needs_system]

DIRECTORY = DATA_DIR / "failing_base"
MANIFEST = tomllib.loads((DIRECTORY / "manifest.toml").read_text())
PULL_REQUESTS = MANIFEST["pull_requests"]
RELEASES = ("--kube-ovn", "v1.16.2", "--kubernetes", "1.34", "--members", "3")
NODE_LOSS = ("--faults", "node-loss")
"""One fault type that exposes the base's bug. The full list takes several times as long."""
RUN_LIMITS = {"moved-file-deletes-database": ("--runs", "3")}
"""Options that end the gate early, for pull requests whose new bug appears in the first runs."""
OLD_BUG = "would leave nb without quorum"


def list_cases(label: str) -> list[str]:
    return [name for name, pull_request in PULL_REQUESTS.items() if pull_request["label"] == label]


def create_base(tmp_path) -> Repository:
    base = DIRECTORY / "base"
    files = {str(path.relative_to(base)): path.read_text() for path in base.rglob("*.sh")}
    repository = create_repository(tmp_path, files, *RELEASES)
    # A release bump gates every procedure, so remove the ones that `ovnswap init` wrote.
    repository.git("rm", "--quiet", "runbooks/*.py")
    repository.commit()
    repository.git("update-ref", "refs/remotes/origin/main", "HEAD")
    return repository


def open_pull_request(tmp_path, name: str) -> Repository:
    repository = create_base(tmp_path)
    for edit_name in PULL_REQUESTS[name]["edits"]:
        edit = MANIFEST["edits"][edit_name]
        if "move_to" in edit:
            (repository.project / edit["move_to"]).parent.mkdir(parents=True, exist_ok=True)
            repository.git("mv", edit["file"], edit["move_to"])
            repository.commit()
        else:
            repository.edit(edit["file"], edit["old"], edit["new"])
    return repository


@pytest.mark.sampled("pull requests on failing base", 6)
@pytest.mark.parametrize("name", list_cases("harmless"))
def test_gate_passes_harmless_pull_request_and_inherits_old_bug(tmp_path, name):
    repository = open_pull_request(tmp_path, name)

    process = repository.run_gate(*NODE_LOSS)

    assert process.returncode == 0, process.stdout + process.stderr
    (result,) = repository.read_results()
    assert any(OLD_BUG in reason for failure in result["pullRequest"]["inherited"] for reason in failure["reasons"])


@pytest.mark.sampled("pull requests on failing base", 6)
@pytest.mark.parametrize("name", list_cases("harmful"))
def test_gate_blocks_harmful_pull_request_and_shows_new_bug(tmp_path, name):
    repository = open_pull_request(tmp_path, name)

    process = repository.run_gate(*NODE_LOSS, *RUN_LIMITS.get(name, ()))

    assert process.returncode == 1, process.stdout + process.stderr
    summary = repository.reports / "summary.md"
    blocking_part, _, _ = summary.read_text().partition("> [!WARNING]")
    assert PULL_REQUESTS[name]["new_bug"] in blocking_part
