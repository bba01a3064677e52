"""Migrate ovnswap.toml."""

from __future__ import annotations

from typing import Any


def migrate_project_file(document: dict[str, Any]) -> dict[str, Any]:
    """Return the parsed file ``document`` without the keys that no longer exist.

    In 0.8.0 and 0.9.0, ``applies-to`` selected whether only the gate or every lab used the stated cluster. Any other
    value was invalid, so it stays in the document, and the loader reports it.
    """
    if document.get("applies-to") not in ("all", "gate"):
        return document
    return {key: value for key, value in document.items() if key != "applies-to"}
