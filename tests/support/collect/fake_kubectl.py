"""A fake kubectl that serves a simulated cluster and records its arguments.

``kubectl exec`` runs the command locally, with fake versions of the pod's programs in PATH.
"""

import hashlib
import json
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.cluster import DATABASES
from harness.cluster.client_port_probes import PortState
from harness.cluster.kube_ovn_scripts import find_checksums
from harness.executor import LabExecutor
from harness.pasted.collect import script
from harness.procedures.rules.client_ports import probe_members
from tests.support.collect.kube_objects import list_objects_with_secrets
from tests.support.collect.script_checksums import format_checksums
from tests.support.paths import ROOT

SCRIPT_CHECKSUMS = 'case $1 in /kube-ovn/*) exec cat "$POD/checksums" ;; esac\n'
"""The line with which a fake sha256sum reports the scripts of the pod's image."""

POD_PROGRAMS = {
    "ovn-appctl": """#!/bin/sh
db=$(basename "$4" _db.ctl)
case $5 in
  cluster/status) [ -s "$POD/$db.txt" ] && exec cat "$POD/$db.txt" ;;
  *) [ -s "$POD/$db.txt" ] && exec cat "$POD/$db.storage" ;;
esac
echo "ovn-appctl: cannot connect to \\"$4\\" (No such file or directory)" >&2
exit 1
""",
    "ovn-nbctl": '#!/bin/sh\nexec cat "$POD/northd-probe"\n',
    "ls": '#!/bin/sh\nexec cat "$POD/files"\n',
    "df": '#!/bin/sh\nexec cat "$POD/free-space"\n',
    "ovsdb-tool": """#!/bin/sh
[ "$1" = check-cluster ] || exit 2
[ -f "$POD/${2##*/}.error" ] || exit 0
cat "$POD/${2##*/}.error" >&2
exit 1
""",
    "tail": """#!/bin/sh
case $3 in /var/log/ovn/*) set -- "$1" "$2" "$POD/${3##*/}" ;; esac
PATH=${PATH#*:} exec tail "$@"
""",
    # The real program would connect to the lab's displayed addresses, which belong to other machines.
    "ovsdb-client": """#!/bin/sh
for remote; do :; done
grep -qF "${remote#*:}" "$POD/blocked" || exit 0
exit 142
""",
    "sha256sum": f'#!/bin/sh\n{SCRIPT_CHECKSUMS}PATH=${{PATH#*:}} exec sha256sum "$@"\n',
    "sleep": "#!/bin/sh\n",
    "ovsdb-server": '#!/bin/sh\nexec cat "$POD/release"\n',
}


@dataclass
class FakeKubectl:
    """A fake kubectl installed under ``path``.

    ``fails`` maps an argument to the error that any call with this argument prints.
    """

    path: Path
    objects: list[dict[str, Any]]
    fails: dict[str, str] = field(default_factory=dict)

    def collect(
        self, *options: str, shell: Sequence[str] = ("sh",), timeout: int = 40
    ) -> subprocess.CompletedProcess[str]:
        """Run collect.sh with this kubectl, and set the script's timeout for querying a pod."""
        shutil.rmtree(self.path / "fails", ignore_errors=True)
        (self.path / "fails").mkdir()
        for argument, message in self.fails.items():
            (self.path / "fails" / argument).write_text(message)
        objects = json.dumps(self.objects)
        (self.path / "objects.json").write_text(objects)
        cache_dir = self.path.parent / f"kubectl-{hashlib.sha256(objects.encode()).hexdigest()[:16]}"
        cache_dir.mkdir(exist_ok=True)
        (self.path / "kept").unlink(missing_ok=True)
        (self.path / "kept").symlink_to(cache_dir)
        env = {"PATH": f"{self.path / 'bin'}:{os.environ['PATH']}", "LC_ALL": "C.UTF-8"}
        text = script().replace("\npatience=40 ", f"\npatience={timeout} ")
        assert f"\npatience={timeout} " in text
        (self.path / "collect.sh").write_text(text)
        command = [*shell, str(self.path / "collect.sh"), *options]
        return subprocess.run(command, env=env, capture_output=True, text=True, check=False)

    @property
    def calls(self) -> list[list[str]]:
        """The arguments of every call so far."""
        return [call.split("\036")[:-1] for call in (self.path / "asked").read_text().split("\035")[:-1]]


def create_fake_kubectl(lab: LabExecutor, path: Path) -> FakeKubectl:
    """Install a fake kubectl under ``path`` that serves the current state of ``lab``."""
    view = lab.view()
    bins, inside = path / "bin", path / "inside"
    for directory, programs in (
        (bins, {"kubectl": KUBECTL_SCRIPT.format(python=sys.executable, root=shlex.quote(str(ROOT)))}),
        (inside, POD_PROGRAMS),
    ):
        directory.mkdir()
        for name, text in programs.items():
            (directory / name).write_text(text)
            (directory / name).chmod(0o755)
    probes = probe_members(lab, view)
    for pod in view.pods_of("ovn-central"):
        if pod.node is None:
            continue
        pod_dir = path / pod.name
        pod_dir.mkdir()
        for database in DATABASES:
            reply = lab.status_text(database, pod.node)
            (pod_dir / f"ovn{database.value}.txt").write_text(reply.text if reply.code == 0 else "")
            (pod_dir / f"ovn{database.value}.storage").write_text("status: ok\n")
        (pod_dir / "address").write_text(pod.address or "")
        blocked = [probe for probe in probes if probe.source == pod.address and probe.state is PortState.BLOCKED]
        (pod_dir / "blocked").write_text("".join(f"[{probe.target}]:{probe.port}\n" for probe in blocked))
        names = lab.files(pod.node).names or ()
        lines = [f"-rw-r----- 1 root root {1000 + n} Nov 24 08:1{n % 10} {name}" for n, name in enumerate(names)]
        (pod_dir / "files").write_text("\n".join(["total 0", *lines, ""]))
        is_full = any(report.free_bytes == 0 for report in view.reports if report.node == pod.node)
        (pod_dir / "free-space").write_text(f"   Avail\n{0 if is_full else 50 << 20:8}\n")
        (pod_dir / "checksums").write_text(format_checksums(find_checksums(pod.release)))
        ovs = view.versions.ovs if view.versions.ovs.count(".") == 2 else f"{view.versions.ovs}.0"
        (pod_dir / "release").write_text(f"ovsdb-server (Open vSwitch) {ovs}\n")
    release = "v{}.{}.7".format(*view.versions.kubernetes)
    versions = {"clientVersion": {"gitVersion": "v1.32.1"}, "serverVersion": {"gitVersion": release}}
    (path / "version.json").write_text(json.dumps(versions, indent=2))
    return FakeKubectl(path, list_objects_with_secrets(lab))


KUBECTL_SCRIPT = """#!/bin/sh
# {python} renders the output of each distinct "get" once. This script handles all other commands.
at=${{0%/bin/*}}
(printf '%s\\036' "$@" && printf '\\035') >>"$at/asked"
for word; do
  [ -f "$at/fails/$word" ] && cat "$at/fails/$word" >&2 && exit 1
done
case " $* " in
  *' exec '*) ;;
  *' version '*) exec cat "$at/version.json" ;;
  *' logs '*)
    while [ "$1" != logs ]; do shift; done
    exec cat "$at/$2/log" ;;
  *' get '*)
    kept=$at/kept/$(printf '%s\\n' "$@" | cksum | cut -d ' ' -f 1)
    [ -f "$kept" ] ||
      (cd {root} && {python} -ES -m tests.support.collect.fake_kubectl_main "$at/objects.json" "$kept" "$@") || exit
    exec cat "$kept" ;;
esac
while [ "$1" != exec ]; do shift; done
export POD="$at/$2"
[ -p "$POD/hangs" ] && exec cat "$POD/hangs"
while [ "$1" != -- ]; do shift; done
shift
POD_IP=$(cat "$POD/address") PATH=$at/inside:$PATH exec "$@"
"""
