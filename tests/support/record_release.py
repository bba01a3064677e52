"""Record the fixtures of a release: ``python -m tests.support.record_release COMMIT``.
Needs Git history and ovsdb-tool.

The release's own code writes every kind of file that users store. Never edit the results by hand.
"""

import gzip
import io
import json
import os
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.support.paths import RELEASE_RECORDS_DIR, ROOT
from tests.support.releases import PLAN_ARGUMENTS, SAVED

SAVE_PLANS = """
import json, sys
from pathlib import Path
from click.testing import CliRunner
# Keep the backup's path relative, so that the restore plan works in any directory.
for method in ("resolve", "absolute"):
    def keep_backup(path, *args, original=getattr(Path, method), **options):
        return path if path.name == "nb.backup" else original(path, *args, **options)
    setattr(Path, method, keep_backup)
from harness.cli.app import cli
plans = json.load(sys.stdin)
for name, words in plans.items():
    result = CliRunner().invoke(cli, ["plan", *words.split(), "--backend", "sim", "-f", name + ".json"])
    assert result.exit_code == 0, result.output
remove = [*plans["remove"].split(), "--backend", "sim"]
CliRunner().invoke(cli, ["plan", *remove, "-o", "md", "-f", "plan.md"])
CliRunner().invoke(cli, ["plan", *remove, "-o", "sh", "-f", "plan.sh"])
CliRunner().invoke(cli, ["apply", *remove, "--journal", "journal.jsonl"])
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

    (target / "scenarios.tar.gz").write_bytes(gzip.compress(git("archive", commit, "scenarios/corpus"), mtime=0))

    plans = {name: PLAN_ARGUMENTS[name] for release, name in SAVED if release == commit}
    if "restore" in plans:
        write_backup(target / "nb.backup", scratch)
    environment = {**os.environ, "PYTHONPATH": str(scratch), "XDG_STATE_HOME": str(scratch / "state")}
    environment |= {"LOGNAME": "operator", "PYTHONDONTWRITEBYTECODE": "1"}
    command = [sys.executable, "-c", SAVE_PLANS]
    subprocess.run(command, cwd=target, env=environment, input=json.dumps(plans), text=True, check=True)
    command = [sys.executable, "-P", str(ROOT / "tests" / "support" / "write_stored_files.py")]
    subprocess.run(command, cwd=target, env=environment, check=True)
    for path in (*target.rglob("*.json*"), *target.rglob("*.txt"), *target.rglob("*.log")):
        path.write_bytes(path.read_bytes().replace(f"{target}/".encode(), b""))

    pack(target, RELEASE_RECORDS_DIR / f"{commit}.tar.xz")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as code, tempfile.TemporaryDirectory() as files:
        record(sys.argv[1], Path(code), Path(files).resolve())
