"""Check the links, file names and options in the documentation. ``test_doc_examples.py`` runs its examples."""

import re
import shlex
from pathlib import Path
from typing import cast

import click
import pytest

from ci import picture
from harness.cli.app import cli
from harness.errors import ExitCode
from harness.manual import Kind, load_entries
from tests.support.cli import ovnswap
from tests.support.pages import CATALOGUE_FILE, list_headings, remove_code_blocks, to_anchor
from tests.support.paths import ROOT

README = ROOT / "README.md"
REFERENCE = ROOT / "docs" / "reference" / "commands.md"
LINKS = re.compile(r"\]\((?!http)([^)#]+)")
CODE_BLOCKS = re.compile(r"(?ms)^```\w*\n(.*?)^```")
DOCS = ROOT / "docs"
SOURCE_READMES = (
    "[a-z]*/README.md",
    "examples/*/README.md",
    "scenarios/corpus/README.md",
    "tests/*/README.md",
    "tests/*/*/README.md",
)
PAGES = sorted({README, *DOCS.rglob("*.md"), *(page for pattern in SOURCE_READMES for page in ROOT.glob(pattern))})
PAGES.append(CATALOGUE_FILE)


@pytest.mark.slow
def test_documentation_diagram_matches_current_replace_procedure() -> None:
    assert picture.main(["--check"]) == 0


def test_chinese_readme_has_same_commands_and_links() -> None:
    pages = (README, README.with_name("README.zh.md"))
    texts = [re.sub(r"(?m) +# .*$", "", path.read_text(encoding="utf-8")) for path in pages]  # comments are translated
    english, chinese = ((CODE_BLOCKS.findall(text), sorted(LINKS.findall(text))) for text in texts)
    assert english[0] == chinese[0]
    assert set(english[1]) - {"README.zh.md"} == set(chinese[1]) - {"README.md"}
    for link in {*english[1], *chinese[1]}:
        assert (README.parent / link).is_file(), link


def heading_anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub generates for the headings of a page."""
    return set(map(to_anchor, list_headings(page.read_text(encoding="utf-8"))))


def test_readme_links_to_every_page() -> None:
    linked = {ROOT / link for link in LINKS.findall(README.read_text(encoding="utf-8"))}
    assert set(DOCS.rglob("*.md")) - linked == set()


def test_pages_named_in_source_exist() -> None:
    sources = [path for package in ("harness", "fake_kube", "fake_raft") for path in (ROOT / package).rglob("*.py")]
    named = {name for path in sources for name in re.findall(r"(?<![\w/])docs/[\w/-]+\.md", path.read_text("utf-8"))}
    assert named
    assert {name for name in named if not (ROOT / name).is_file()} == set()


def test_relative_links_resolve() -> None:
    broken = []
    for page in (*PAGES, ROOT / "README.zh.md", ROOT / "CHANGELOG.md"):
        for link in re.findall(r"\]\((?!https?:)([^)\s]+)\)", page.read_text(encoding="utf-8")):
            name, _, anchor = link.partition("#")
            target = page.parent / name if name else page
            if not target.exists() or (anchor and anchor not in heading_anchors(target)):
                broken.append(f"{page.relative_to(ROOT)}: {link}")
    assert broken == []


def test_pages_repeat_no_sentence_of_catalogue_details() -> None:
    text = remove_code_blocks("\n\n".join(entry.details for kind in Kind for entry in load_entries(kind).values()))
    word_lists = [part.removeprefix("- ").split() for part in re.split(r"(?<=\.)\s+|\n\n", text)]
    sentences = [" ".join(words) for words in word_lists if len(words) >= 8]
    for page in DOCS.rglob("*.md"):
        prose = " ".join(page.read_text("utf-8").split())
        assert [sentence for sentence in sentences if sentence in prose] == [], page


def test_paths_named_in_pages_exist() -> None:
    pattern = r"`((?:harness|fake_raft|fake_kube|tests|scenarios|ci|bench)/[\w./-]*\w)"
    named = [(page.name, path) for page in PAGES for path in re.findall(pattern, page.read_text(encoding="utf-8"))]
    assert len(named) > 20
    assert [(page, path) for page, path in named if not (ROOT / path).exists()] == []


def find_command(arguments: list[str]) -> tuple[str, click.Command]:
    """Return the name and the object of the command that ``arguments`` start with, such as ``plan remove``."""
    command, name = cast(click.Command, cli), "ovnswap"
    for argument in arguments:
        child = command.get_command(click.Context(command), argument) if isinstance(command, click.Group) else None
        if child is None:
            break
        command, name = child, f"{name} {argument}"
    return name, command


def option_names(command: click.Command) -> set[str]:
    """Return the options of a command and of its subcommands."""
    names = {name for param in command.params for name in (*param.opts, *param.secondary_opts)} | {"-h", "--help"}
    return names.union(*map(option_names, command.commands.values())) if isinstance(command, click.Group) else names


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_documented_commands_use_existing_options(page: Path) -> None:
    text = page.read_text(encoding="utf-8").replace("\\\n", " ")
    blocks = CODE_BLOCKS.findall(text)
    spans = re.findall(r"`([^`]+)`", re.sub(r"(?ms)^```.*?^```", "", text))
    lines = [*(line for block in blocks for line in block.splitlines()), *(" ".join(span.split()) for span in spans)]
    wrong = []
    for line in lines:
        line = re.sub(r"'[^']*'", "QUOTED", line)  # noqa: PLW2901 - Quoted arguments belong to another program.
        for usage in re.findall(r"(?:^|[ /])ovnswap ([a-z-].*?)(?= #| -- | \| |[;>]|$)", line):
            name, command = find_command([word for word in usage.split() if not word.startswith("-")])
            known = option_names(command)
            wrong += [f"{name} {word}" for word in re.findall(r"(?<!\S)-{1,2}[a-z][a-z-]*", usage) if word not in known]
    assert wrong == []


def test_readme_commands_use_options_listed_in_short_help() -> None:
    text = "".join(CODE_BLOCKS.findall(README.read_text(encoding="utf-8")))
    lines = [line.partition(" #")[0] for line in text.splitlines() if re.match(r"ovnswap \w", line)]
    assert len(lines) >= 5
    for line in lines:
        arguments = [word for word in shlex.split(line)[1:] if not word.startswith(">")]
        result = ovnswap(*arguments, "-h")
        assert result.exit_code == 0, line
        assert all(word in result.stdout for word in arguments if word.startswith("--")), line


def test_readme_uses_existing_make_targets() -> None:
    targets = set(re.findall(r"(?m)(?:^|`)make ([a-z-]+)", README.read_text(encoding="utf-8")))
    assert {"venv", "test"} <= targets
    assert targets <= set(re.findall(r"(?m)^([a-z-]+):", (ROOT / "Makefile").read_text(encoding="utf-8")))


def test_reference_lists_every_command() -> None:
    tables = REFERENCE.read_text(encoding="utf-8").split("### ")[0]
    listed = set(re.findall(r"`(?:ovnswap )?([a-z]+)\b", tables))
    assert set(cli.list_commands(click.Context(cli))) <= listed


def test_reference_lists_every_exit_code() -> None:
    text = REFERENCE.read_text(encoding="utf-8")
    codes = text.split("## Exit codes")[1].split("## JSON")[0]
    for code in ExitCode:
        assert re.search(rf"(?m)^\| {int(code)} \||\b{int(code)} \(", codes), code
