"""Record the fixtures of a release: ``python -m tests.support.record_release COMMIT``.
Needs Git history and ovsdb-tool.

The release's own code writes the plans, a journal, an exported runbook and a script. Never edit the results by hand.
"""

from __future__ import annotations

import ast
import gzip
import io
import json
import os
import re
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.support.paths import RELEASE_RECORDS_DIR, ROOT
from tests.support.released_files import read_additions
from tests.support.releases import PLAN_ARGUMENTS, RELEASES, SAVED

PACKAGES = ("harness", "fake_raft", "fake_kube")
SAVE_PLANS = """
import json, sys
from pathlib import Path
from click.testing import CliRunner
# Keep the backup's path relative, so that the restore plan works in any directory.
for method in ("resolve", "absolute"):
    def keep_backup(path, *args, original=getattr(Path, method), **options):
        return path if path.name == "nb.backup" else original(path, *args, **options)
    setattr(Path, method, keep_backup)
from harness.cli import cli
plans = json.load(sys.stdin)
for name, words in plans.items():
    result = CliRunner().invoke(cli, ["plan", *words.split(), "--backend", "sim", "-f", name + ".json"])
    assert result.exit_code == 0, result.output
remove = [*plans["remove"].split(), "--backend", "sim"]
CliRunner().invoke(cli, ["plan", *remove, "-o", "md", "-f", "plan.md"])
CliRunner().invoke(cli, ["plan", *remove, "-o", "sh", "-f", "plan.sh"])
CliRunner().invoke(cli, ["apply", *remove, "--journal", "journal.jsonl"])
"""
LIST_OPTIONS = """
import json, click
from harness.cli import cli
def walk(command, path):
    yield path, sorted(name for item in command.params for name in (*item.opts, *item.secondary_opts) if name[0] == "-")
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from walk(command.get_command(context, name), f"{path} {name}".strip())
print(json.dumps(dict(walk(cli, ""))))
"""
STRING_MAP = {"type": {"key": "string", "value": "string", "min": 0, "max": "unlimited"}}
TABLES = ("NB_Global", "Logical_Switch", "Logical_Switch_Port", "Logical_Router", "ACL", "Address_Set", "Load_Balancer")
TABLE = {"columns": {"name": {"type": "string"}, "options": STRING_MAP}, "isRoot": True}
SCHEMA = {"name": "OVN_Northbound", "version": "7.0.0", "tables": dict.fromkeys(TABLES, TABLE)}


def git(*arguments: str) -> bytes:
    return subprocess.run(["git", "-C", str(ROOT), *arguments], capture_output=True, check=True).stdout


def write_backup(path: Path, scratch: Path) -> None:
    """Write a minimal northbound database for the restore plan."""
    (scratch / "schema").write_text(json.dumps(SCHEMA), encoding="utf-8")
    subprocess.run(["ovsdb-tool", "create", scratch / "db", scratch / "schema"], check=True)
    row = {"op": "insert", "table": "NB_Global", "row": {"options": ["map", [["mac_prefix", "0a:1b:2c"]]]}}
    subprocess.run(["ovsdb-tool", "transact", scratch / "db", json.dumps(["OVN_Northbound", row])], check=True)
    path.write_bytes((scratch / "db").read_bytes())


def find_imports(code: Path) -> list[str]:
    """Return the statements that import ovnswap's names in the release's scenarios and documentation."""
    paths = [*code.glob("scenarios/**/*"), *code.glob("docs/**/*"), code / "README.md", code / "conftest.py"]
    texts = {path: path.read_text(encoding="utf-8") for path in paths if path.suffix in (".py", ".md")}
    sources = [text for path, text in texts.items() if path.suffix == ".py"]
    sources += [block for text in texts.values() for block in re.findall(r"(?ms)^```python\n(.*?)^```", text)]
    return sorted(
        {
            f"from {node.module} import {alias.name}\n"
            for source in sources
            for node in ast.walk(ast.parse(source))
            if isinstance(node, ast.ImportFrom) and (node.module or "").startswith(("harness", "fake_"))
            for alias in node.names
        }
    )


def list_names(path: Path) -> list[str]:
    """Return the public names that a module defines or lists in ``__all__``, except for type variables."""
    names = set()
    for node in ast.parse(path.read_text(encoding="utf-8")).body:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            names.add(node.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign) and node.value and "TypeVar(" not in ast.unparse(node.value):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            used = [item for target in targets for item in ast.walk(target) if isinstance(item, ast.Name)]
            assigned = {item.id for item in used if isinstance(item.ctx, ast.Store)}
            listed = ast.walk(node.value) if "__all__" in assigned else ()
            names |= assigned | {item.value for item in listed if isinstance(item, ast.Constant)}
    return sorted(name for name in names if not name.startswith("_"))


def list_modules(code: Path) -> dict[str, list[str]]:
    """Return the importable names of each public module in the checkout ``code``."""
    modules = {}
    for path in sorted(path for package in PACKAGES for path in (code / package).rglob("*.py")):
        parts = [part for part in path.relative_to(code).with_suffix("").parts if part != "__init__"]
        if (path.parent / "__init__.py").exists() and not any(part.startswith("_") for part in parts):
            modules[".".join(parts)] = list_names(path)
    return modules


def list_options(code: Path) -> dict[str, list[str]]:
    """Return the options of each command in the checkout ``code``."""
    return json.loads(subprocess.check_output([sys.executable, "-c", LIST_OPTIONS], cwd=code))


def append_additions(table: str, commit: str, released: dict[str, list[str]]) -> None:
    """Append the modules, commands and names in ``released`` that the file ``table`` does not have yet."""
    known = read_additions(table, RELEASES)
    with (RELEASE_RECORDS_DIR / table).open("a", encoding="utf-8") as file:
        for owner, names in released.items():
            added = [name for name in names if name not in known.get(owner, ())]
            if added or owner not in known:
                file.write(" ".join([f"{commit} {owner}".strip() + ":", *added]) + "\n")


def pack(directory: Path, archive: Path) -> None:
    """Create ``archive`` from the files below ``directory``, without their times and owners."""
    with tarfile.open(archive, "x:xz") as output:
        for path in sorted(path for path in directory.rglob("*") if path.is_file()):
            member = tarfile.TarInfo(path.relative_to(directory).as_posix())
            member.size = path.stat().st_size
            output.addfile(member, io.BytesIO(path.read_bytes()))


def record(commit: str, scratch: Path, target: Path) -> None:
    """Record the release ``commit``. Its code is unpacked in ``scratch``, and writes its files to ``target``."""
    subprocess.run(["tar", "-x", "-C", scratch], input=git("archive", commit), check=True)
    (target / "imports.txt").write_text("".join(find_imports(scratch)), encoding="utf-8")

    paths = [path for path in ("conftest.py", "scenarios", "ci/sampling.py") if (scratch / path).exists()]
    (target / "scenarios.tar.gz").write_bytes(gzip.compress(git("archive", commit, *paths), mtime=0))

    plans = {name: PLAN_ARGUMENTS[name] for release, name in SAVED if release == commit}
    if "restore" in plans:
        write_backup(target / "nb.backup", scratch)
    environment = {**os.environ, "PYTHONPATH": str(scratch), "XDG_STATE_HOME": str(scratch / "state")}
    command = [sys.executable, "-c", SAVE_PLANS]
    subprocess.run(command, cwd=target, env=environment, input=json.dumps(plans), text=True, check=True)
    journal = target / "journal.jsonl"
    journal.write_text(journal.read_text(encoding="utf-8").replace(f"{target}/", ""), encoding="utf-8")

    pack(target, RELEASE_RECORDS_DIR / f"{commit}.tar.xz")
    append_additions("modules.txt", commit, list_modules(scratch))
    append_additions("options.txt", commit, list_options(scratch))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as code, tempfile.TemporaryDirectory() as files:
        record(sys.argv[1], Path(code), Path(files).resolve())
