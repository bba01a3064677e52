"""Tests for the kubectl plugin archive and manifest that are built for krew."""

import hashlib
import os
import subprocess
import sys
from pathlib import Path

import yaml

from tests.support.paths import ROOT

PYTHON = """#!/bin/sh
# A fake python3. "-m venv DIR" creates an environment whose pip does nothing and whose plugin prints its arguments.
echo "$*" >>"$LOG"
[ "$2" = venv ] || exit 0
mkdir -p "$3/bin"
cp "$0" "$3/bin/python"
printf '#!/bin/sh\\necho "plugin $*"\\n' >"$3/bin/kubectl-ovnswap"
chmod +x "$3/bin/kubectl-ovnswap"
"""


def test_krew_plugin_installs_on_first_run_only_and_passes_arguments(tmp_path: Path) -> None:
    wheel = tmp_path / "ovnswap-1.2.3-py3-none-any.whl"
    wheel.write_bytes(b"wheel")
    url = "https://example.org/kubectl-ovnswap.tar.gz"
    subprocess.run([sys.executable, ROOT / "ci" / "krew.py", wheel, url], check=True)
    spec = yaml.safe_load((tmp_path / "ovnswap.yaml").read_text())["spec"]
    archive = tmp_path / "kubectl-ovnswap.tar.gz"
    platform = spec["platforms"][0]
    assert (spec["version"], platform["uri"]) == ("v1.2.3", url)
    assert platform["sha256"] == hashlib.sha256(archive.read_bytes()).hexdigest()

    store, bins = tmp_path / "store", tmp_path / "bin"
    store.mkdir()
    subprocess.run(["tar", "-xf", archive, "-C", store], check=True)
    bins.mkdir()
    (bins / "kubectl-ovnswap").symlink_to(store / platform["bin"])
    (bins / "python3").write_text(PYTHON)
    (bins / "python3").chmod(0o755)
    env = {"PATH": f"{bins}:{os.environ['PATH']}", "HOME": str(tmp_path), "LOG": str(tmp_path / "log")}
    for _ in range(2):
        process = subprocess.run(
            ["kubectl-ovnswap", "status", "a b"], env=env, capture_output=True, text=True, check=True
        )
        assert process.stdout == "plugin status a b\n"
    assert (tmp_path / "log").read_text().splitlines() == [
        f"-m venv {tmp_path}/.cache/ovnswap/ovnswap-1.2.3-py3-none-any",
        f"-m pip install --quiet {store}/{wheel.name}[kube]",
    ]
