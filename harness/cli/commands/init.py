"""``ovnswap init``: create a project with a procedure, its scenarios and a CI workflow."""

import json
import os
import re
from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.errors import BadInput
from harness.project.config import MAX_MEMBERS, format_config
from harness.project.find import CONFIG_FILE
from harness.util.decoding import preview_text
from harness.util.quoting import escape_log_line, quote_path
from harness.util.shipped import shipped_path
lazy from harness.cli.output import print_message, write
lazy from harness.util.output_files import write_atomically

EXAMPLE_SCENARIOS = ("test_replace.py", "test_replace_property.py", "test_remove_property.py")
WORKFLOW_PATH = ".github/workflows/ovnswap-gate.yaml"
_PYTEST_CONFIG = "pytest.ini"
_SOURCES = {
    "runbooks/ours.py": "examples/runbooks/ours.py",
    "runbooks/replacement.py": "examples/runbooks/replacement.py",
    **{f"scenarios/{name}": f"examples/scenarios/{name}" for name in EXAMPLE_SCENARIOS},
    _PYTEST_CONFIG: "examples/pytest.ini",
    WORKFLOW_PATH: "ci/github/gate.yaml",
    ".gitignore": "examples/gitignore",
}
"""Maps each file of a new project to the shipped file that it is a copy of."""

_SECTIONS = {
    "pytest.toml": None,
    ".pytest.toml": None,
    "pytest.ini": None,
    ".pytest.ini": None,
    "pyproject.toml": r"\[\s*tool\.pytest\b|(tool\.)?pytest\.\w",
    "tox.ini": r"\[pytest\]",
    "setup.cfg": r"\[tool:pytest\]",
}
"""pytest's configuration files in order of precedence. A shared file counts only if a line matches the pattern."""


@click.command(cls=SectionCommand)
@click.argument("directory", type=click.Path(path_type=Path, file_okay=False), default=".")
@click.option("--kube-ovn", metavar="v1.16.2", help=f"Your Kube-OVN release, which is written to {CONFIG_FILE}.")
@click.option("--kubernetes", metavar="1.34", help="Your Kubernetes release.")
@click.option("--members", type=click.IntRange(1, MAX_MEMBERS), help="Your number of ovn-central nodes.")
def init(
    directory: Path, kube_ovn: str | None = None, kubernetes: str | None = None, members: int | None = None
) -> None:
    """Create a project with procedures, scenarios and a CI workflow.

    The workflow runs the scenarios and gates changed runbooks and procedures. DIRECTORY is created if necessary.
    Existing files are never overwritten.
    """
    gate_config = format_config({"kube-ovn": kube_ovn, "kubernetes": kubernetes, "members": members})
    config = _find_pytest_config(directory)
    _write_new_file(directory / CONFIG_FILE, gate_config.encode())
    repository = _find_enclosing_repository(directory)
    for name, source in _SOURCES.items():
        content = shipped_path(source).read_bytes()
        if name == WORKFLOW_PATH and repository is not None:
            content = _set_project_directory(content, directory.resolve().relative_to(repository))
        if name != _PYTEST_CONFIG or config is None:
            _write_new_file(directory / name, content)

    pytest_command = "pytest scenarios/"
    if config is not None and not _is_generated_config(config, directory):
        print_message(
            f"pytest is already configured in {config}, not changed; "
            "to run plain pytest, make sure that its pythonpath includes the directory that contains runbooks/"
        )
        pytest_command = f"python -m {pytest_command}"  # This form adds the current directory to the import path.
    commands = [f"{pytest_command}   (requires: pip install pytest hypothesis)", "ovnswap gate runbooks.ours:remove"]
    if directory.resolve() != Path.cwd():
        commands.insert(0, f"cd {quote_path(directory)}")
    click.echo("next: " + "\n      ".join(commands))
    if kube_ovn is None or kubernetes is None:
        _print_next_step(f"state your releases in {CONFIG_FILE}, or everything tests the newest examined ones")
    _print_next_step(f"edit the procedures in runbooks/, and set OVNSWAP in {WORKFLOW_PATH}")
    if repository is not None:
        target = quote_path(os.path.relpath((repository / WORKFLOW_PATH).parent, directory.resolve()))
        _print_next_step("move that file to the root of the repository, where GitHub looks for it:")
        click.echo(f"      mkdir -p {target} && mv -n {WORKFLOW_PATH} {target}/")


def _print_next_step(text: str) -> None:
    write(f"      then: {text}", None, folds=True)


def _find_enclosing_repository(directory: Path) -> Path | None:
    """Return the root of the Git repository of which ``directory`` is a subdirectory, or None."""
    project = directory.resolve()
    root = next((parent for parent in (project, *project.parents) if (parent / ".git").exists()), project)
    return None if root == project else root


def _set_project_directory(workflow: bytes, project: Path) -> bytes:
    """Return ``workflow`` for a project in a subdirectory. A JSON string is also a YAML string."""
    for key, path in (("working-directory: .", project), ("path: gate-report", project / "gate-report")):
        value = f"{key.partition(' ')[0]} {json.dumps(path.as_posix(), ensure_ascii=False)}"
        workflow = workflow.replace(key.encode(), os.fsencode(value))
    return workflow


def _is_generated_config(config: Path, directory: Path) -> bool:
    """Return whether ``config`` is the unmodified pytest.ini that an earlier call wrote to ``directory``."""
    if config != directory / _PYTEST_CONFIG:
        return False
    return config.read_bytes() == shipped_path(_SOURCES[_PYTEST_CONFIG]).read_bytes()


def _write_new_file(path: Path, content: bytes) -> None:
    """Create ``path`` and its directory. If the path exists, even as a broken link, only report that."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        seen = f"cannot create the directory {path.parent}: {error.strerror or error}"
        raise BadInput(seen, todo="choose another directory") from None
    if os.path.lexists(path):
        print_message(f"already exists, not changed: {path}")
        return
    try:
        write_atomically(path, content, mode=None)
    except OSError as error:
        raise BadInput(f"cannot write {path}: {error.strerror or error}", todo="choose another directory") from None
    click.echo(f"written: {escape_log_line(str(path))}")


def _find_pytest_config(directory: Path) -> Path | None:
    """Return the file that configures pytest in ``directory``, or None.

    Like pytest, this also searches the parent directories. A new pytest.ini would disable the settings in that file.
    """
    resolved = directory.resolve()
    for parent in (directory, *resolved.parents):
        for name, section in _SECTIONS.items():
            try:
                text = preview_text((parent / name).read_bytes())
            except OSError:
                continue
            if section is None or re.search(rf"(?m)^\s*({section})", text):
                return parent / name
    return None
