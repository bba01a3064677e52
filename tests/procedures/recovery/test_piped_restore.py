"""The printed online restore works with a real shell and a real server, although its input is a pipe."""

import json
import subprocess
from pathlib import Path

import pytest

from harness.cluster import Database
from harness.procedures import steps
from tests.support.backups import create_backup
from tests.support.views import healthy

pytestmark = pytest.mark.slow

KUBECTL = 'kubectl() { while [ "$1" != -- ]; do shift; done; shift; cat | "$@"; }'
"""A replacement for ``kubectl exec -i``, which also gives the command a pipe as its standard input."""


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("database", list(Database))
def test_printed_restore_replaces_rows_through_pipe(tmp_path: Path, database: Database) -> None:
    live = create_backup(tmp_path / "live", database.value, names=("newer",))
    backup = create_backup(tmp_path / "backup", database.value, names=("older", "oldest"))
    (printed,) = steps.RestoreBackup(database, str(backup), "unused").commands(healthy(3).view())
    # Relative paths keep the socket's name below the length limit.
    command = printed.replace(f"/var/run/ovn/ovn{database}_db.sock", "./socket")
    assert command != printed

    def run(script: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["sh", "-c", f"export OVS_RUNDIR=.\n{KUBECTL}\n{script}"],
            cwd=tmp_path,
            capture_output=True,
            text=True,
            check=False,
        )

    def read_names() -> list[str]:
        query = json.dumps([database.schema, {"op": "select", "table": "Address_Set", "where": []}])
        (result,) = json.loads(run(f"ovsdb-client query unix:./socket '{query}'").stdout)
        return sorted(row["name"] for row in result["rows"])

    options = "--detach --no-chdir --pidfile=./pid --unixctl=./control --remote=punix:./socket"
    started = run(f"ovsdb-server {options} {live}")
    assert started.returncode == 0, started.stderr
    try:
        direct = run("kubectl exec -i pod -- ovsdb-client restore unix:./socket <backup")
        assert (direct.returncode, "Illegal seek" in direct.stderr, read_names()) == (1, True, ["newer"])
        restored = run(command)
        assert (restored.returncode, read_names()) == (0, ["older", "oldest"]), restored.stderr
    finally:
        run('kill "$(cat pid)"')
