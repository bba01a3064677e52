"""Regression scripts, stored as JSON, on which the simulator once differed from real servers."""

import hashlib
import json
from pathlib import Path

from tests.support.conformance.language import Script, script, to_json
from tests.support.paths import RECORDINGS_DIR

DIRECTORY = RECORDINGS_DIR / "differential"


def names() -> list[str]:
    return sorted(path.stem for path in DIRECTORY.glob("*.json"))


def load(name: str) -> Script:
    return script(json.loads((DIRECTORY / f"{name}.json").read_text(encoding="utf-8"))["script"])


def save(script: Script, release: str, reason: str) -> Path:
    """Save a script with a description of its difference, and return the file's path."""
    lines = ",\n".join(f"    {json.dumps(step)}" for step in to_json(script))
    name = hashlib.sha256(lines.encode()).hexdigest()[:10]
    path = DIRECTORY / f"{name}.json"
    DIRECTORY.mkdir(exist_ok=True)
    head = f'  "release": {json.dumps(release)},\n  "differed": {json.dumps(reason)},\n'
    path.write_text(f'{{\n{head}  "script": [\n{lines}\n  ]\n}}\n', encoding="utf-8")
    return path
