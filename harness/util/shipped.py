"""Files that the package brings along: files of the repository, and pages that the product shows in parts."""

from __future__ import annotations

from collections.abc import Mapping
from importlib import resources
from pathlib import Path

PACKAGE = Path(__file__).parents[1]


def shipped(name: str) -> Path:
    """The file or directory ``name`` of the repository, such as ``ci/gate.sh``; in a clone it is the clone's own."""
    installed = PACKAGE / "shipped" / name
    return installed if installed.exists() else PACKAGE.parent / name


def page_sections(package: str, file: str) -> Mapping[str, Mapping[str, str]]:
    """The sections of a page by their ids, in its order. Each maps the label of a paragraph such as ``Why: ...`` to its
    text."""
    page = resources.files(package).joinpath(file).read_text(encoding="utf-8").replace("\\<", "<")
    parts = (section.strip().split("\n\n") for section in page.split("\n## ")[1:])
    return {name: dict(" ".join(part.split()).split(": ", 1) for part in told) for name, *told in parts}
