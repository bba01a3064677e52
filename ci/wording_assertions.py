"""List the test functions that depend on the wording of ovnswap's own messages.

    python ci/wording_assertions.py [--summary] [--tables] [PATH ...]

A function is listed if a string in an ``assert`` or a ``match=`` argument has three consecutive words that also
appear in a message under ``harness/``. Command lines and released verdicts are not wording, so they are ignored.

The result is an estimate. It misses phrases in variables and in arguments of helpers. It includes output of other
tools if ``harness/`` parses that output. ``--tables`` adds the strings in ``parametrize``, some of which are inputs.
"""

import argparse
import ast
import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[1]
MESSAGE_FILES = (".md", ".txt", ".j2", ".sh", ".js")
#: These packages imitate the output of kubectl, OVS and the shell.
IMITATIONS = ("emulator/helm/", "emulator/kube", "emulator/nodes/", "shell/")
#: Scripts match these phrases, so they never change.
STABLE_PHRASES = re.compile(r"(?:NOT )?safe to work|[ns]b has no leader")
COMMAND = re.compile(r"\b(?:ovnswap|kubectl|ovs-appctl|ovn-appctl|ovsdb-tool|ovsdb-client|pip)(?: [\w=./-]+){1,2}")
WORD_RUN = re.compile(r"(?<![\w./=-])[A-Za-z']+(?:,? [A-Za-z']+(?![\w/=-])){2,}")

type Phrase = tuple[str, ...]


class Quote(NamedTuple):
    """A string in a test function that repeats part of a message."""

    function: str
    line: int
    text: str


def phrases(text: str) -> set[Phrase]:
    """Return every sequence of three consecutive words in ``text``."""
    prose = COMMAND.sub("|", STABLE_PHRASES.sub("|", text))
    runs = (run.replace(",", "").lower().split() for run in WORD_RUN.findall(prose))
    return {tuple(words[start : start + 3]) for words in runs for start in range(len(words) - 2)}


def _strings(node: ast.AST) -> Iterator[tuple[ast.Constant, str]]:
    for child in ast.walk(node):
        if isinstance(child, ast.Constant) and isinstance(child.value, str):
            yield child, child.value


def message_phrases(package: Path) -> set[Phrase]:
    """Return the phrases in the messages of ``package``. Docstrings count only if they can be help text."""
    collected: set[Phrase] = set()
    for path in package.rglob("*"):
        relative = path.relative_to(package).as_posix()
        if relative.startswith(IMITATIONS) or path.name == "README.md":
            continue
        if path.suffix in MESSAGE_FILES:
            collected |= phrases(path.read_text(encoding="utf-8"))
        elif path.suffix == ".py":
            tree = ast.parse(path.read_bytes())
            docstrings = {node.value for node in ast.walk(tree) if isinstance(node, ast.Expr)}
            if relative.startswith("cli/"):
                docstrings -= {
                    node.body[0].value
                    for node in ast.walk(tree)
                    if isinstance(node, ast.FunctionDef) and node.decorator_list and isinstance(node.body[0], ast.Expr)
                }
            collected.update(*(phrases(text) for node, text in _strings(tree) if node not in docstrings))
    return collected


def _expectations(function: ast.FunctionDef, tables: bool) -> Iterator[ast.expr]:
    if tables:
        yield from function.decorator_list
    for node in ast.walk(function):
        if isinstance(node, ast.Assert):
            yield node.test
        elif isinstance(node, ast.keyword) and node.arg == "match":
            yield node.value


def quotes(source: str, messages: set[Phrase], tables: bool = False) -> list[Quote]:
    """Return the expected strings in the test functions of ``source`` that share a phrase with ``messages``."""
    return sorted(
        Quote(function.name, node.lineno, text)
        for function in ast.walk(ast.parse(source))
        if isinstance(function, ast.FunctionDef) and function.name.startswith("test_")
        for expectation in _expectations(function, tables)
        for node, text in _strings(expectation)
        if phrases(text) & messages
    )


def main() -> None:
    parser = argparse.ArgumentParser(description="List the test functions that quote ovnswap's own messages.")
    parser.add_argument("paths", nargs="*", type=Path, default=[ROOT / "tests", ROOT / "scenarios"])
    parser.add_argument("--summary", action="store_true", help="print the number of functions in each file")
    parser.add_argument("--tables", action="store_true", help="also search parameter tables")
    options = parser.parse_args()
    messages = message_phrases(ROOT / "harness")
    functions: Counter[Path] = Counter()
    total = 0
    for root in options.paths:
        for path in sorted(root.rglob("test_*.py")) if root.is_dir() else [root]:
            matches = quotes(path.read_text(encoding="utf-8"), messages, options.tables)
            total += len(matches)
            functions.update(path for _ in {quote.function for quote in matches})
            if not options.summary:
                for quote in matches:
                    print(f"{path}:{quote.line}: {quote.function}: {quote.text!r}")
    if options.summary:
        for path, count in functions.most_common():
            print(f"{count:4} {path}")
    print(f"{total} quotes in {functions.total()} test functions in {len(functions)} files")


if __name__ == "__main__":
    main()
