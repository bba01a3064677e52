"""Measure the gate's false alarm rate on harmless edits to the example procedures.

Each edit is gated against the unchanged example, as ``gate --base`` would do. Exit code 1 is a false alarm. The edits
are model-labelled. Run ``python -m tests.support.harmless_edits [--runs N] [NAME...]``.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from tests.support.paths import ROOT

REMOVE = ("examples/procedures/from_steps.py", "remove")
ADD = ("examples/procedures/from_steps.py", "add")
WRAPPER = ("tests/data/low_level/extended_removal.py", "remove")
MANUAL = ("examples/manual-removal/remove-node.md", "")


@dataclass(frozen=True, slots=True)
class HarmlessEdit:
    """The replacement of every ``old`` with ``new`` in ``example``, which is a file and the name of its function."""

    name: str
    example: tuple[str, str]
    old: str
    new: str

    def write_versions(self, directory: Path) -> tuple[str, str]:
        """Write the edited and the original file, and return the gate's argument for each."""
        file, function = self.example
        original = (ROOT / file).read_text(encoding="utf-8")
        assert self.old in original, f"the edit {self.name} no longer applies to {file}"
        arguments = []
        for version, text in (("edited", original.replace(self.old, self.new)), ("original", original)):
            path = directory / f"{version}_{self.name.replace('-', '_')}{Path(file).suffix}"
            path.write_text(text, encoding="utf-8")
            arguments.append(f"{path.stem}:{function}" if function else path.name)
        return arguments[0], arguments[1]


def _insert_after(name: str, example: tuple[str, str], anchor: str, text: str) -> HarmlessEdit:
    return HarmlessEdit(name, example, anchor, anchor + text)


_RESTART = "steps.RestartOutdated(client.name)"
_BACKUPS = "*(steps.Backup(database) for database in DATABASES),"
_CONFIRM = "steps.ConfirmEnd(addresses),"
_DEPLOYMENTS = '*_update_clients(view, addresses, "Deployment"),'
_DAEMON_SETS = '*_update_clients(view, addresses, "DaemonSet"),'
_CLEAR = "*([steps.ClearFiles(old.node, old.address, view.directory)] if has_node else []),"
_NEXT = "\n        "
_ALL_STEPS = "(*plan.steps, *backups)"
_BACKUP_NB = (
    'kubectl -n kube-system exec "$(follower nb)" -c ovn-central -- ovsdb-client backup '
    "unix:/var/run/ovn/ovnnb_db.sock OVN_Northbound >nb.backup\n"
)
_BACKUP_SB = _BACKUP_NB.replace("nb", "sb").replace("North", "South")
_LAST_WAIT = "kubectl -n kube-system rollout status daemonset/ovs-ovn --timeout=600s\n"

EDITS = (
    HarmlessEdit("batch-of-two", REMOVE, _RESTART, "steps.RestartOutdated(client.name, 2)"),
    HarmlessEdit("sb-backup-first", REMOVE, _BACKUPS, _BACKUPS.replace("DATABASES", "DATABASES[::-1]")),
    HarmlessEdit(
        "sb-kick-first", REMOVE, "old.address) for database in DATABASES]", 'old.address) for database in ("sb", "nb")]'
    ),
    _insert_after("final-backups", REMOVE, _CONFIRM, _BACKUPS),
    _insert_after("check-after-backups", REMOVE, _BACKUPS, "steps.AwaitInOrder(down),"),
    _insert_after("list-pods", REMOVE, _BACKUPS, "steps.ListPods(),"),
    _insert_after("pause-between-clients", REMOVE, _DEPLOYMENTS, "steps.Sleep(10),"),
    HarmlessEdit("rename-helper", REMOVE, "_roll_pods", "_restart_members"),
    HarmlessEdit("clear-files-later", REMOVE, _CLEAR + _NEXT + _DEPLOYMENTS, _DEPLOYMENTS + _NEXT + _CLEAR),
    _insert_after("cordon-old-node", REMOVE, _CLEAR, "*([steps.Cordon(old.node)] if has_node else []),"),
    HarmlessEdit("explicit-default", REMOVE, _RESTART, "steps.RestartOutdated(client.name, at_once=1)"),
    HarmlessEdit("add-batch-of-three", ADD, _RESTART, "steps.RestartOutdated(client.name, 3)"),
    _insert_after("add-show-status", ADD, _DAEMON_SETS, "*(steps.ShowStatus(database) for database in DATABASES),"),
    HarmlessEdit(
        "add-pause-first",
        ADD,
        f"steps.SetMinReadySeconds(CENTRAL, 30),{_NEXT}steps.PauseRollout(CENTRAL),",
        "steps.PauseRollout(CENTRAL), steps.SetMinReadySeconds(CENTRAL, 30),",
    ),
    _insert_after("add-soak", ADD, "*_end_rollout(),", "steps.Sleep(120),"),
    _insert_after(
        "add-confirm-joined",
        ADD,
        f"*_end_rollout(),{_NEXT}{_DAEMON_SETS}",
        "*(steps.ConfirmJoined(database, new.address) for database in DATABASES),",
    ),
    _insert_after(
        "add-team-label",
        ADD,
        "steps.Label(new.node, *view.label),",
        'steps.Label(new.node, "example.org/team", "network"),',
    ),
    HarmlessEdit("drop-extra-backups", WRAPPER, _ALL_STEPS, "plan.steps"),
    HarmlessEdit("check-before-extra-backups", WRAPPER, _ALL_STEPS, "(*plan.steps, steps.AwaitInOrder(), *backups)"),
    HarmlessEdit(
        "batch-option",
        WRAPPER,
        "options or guarded.PlanOptions()",
        "dataclasses.replace(options or guarded.PlanOptions(), at_once=4)",
    ),
    HarmlessEdit("list-pods-first", WRAPPER, _ALL_STEPS, "(steps.ListPods(), *plan.steps, *backups)"),
    HarmlessEdit("reword-docstring", WRAPPER, "again afterwards", "once more at the end"),
    HarmlessEdit("manual-prose", MANUAL, "so add a node soon", "so open a ticket to add a node"),
    HarmlessEdit("manual-timeouts", MANUAL, "--timeout=600s", "--timeout=900s"),
    HarmlessEdit("manual-poll-interval", MANUAL, "sleep 2", "sleep 1"),
    HarmlessEdit("manual-rename-variable", MANUAL, "REMAINING", "NEW_IPS"),
    HarmlessEdit("manual-sb-backup-first", MANUAL, _BACKUP_NB + _BACKUP_SB, _BACKUP_SB + _BACKUP_NB),
    _insert_after("manual-final-status", MANUAL, _LAST_WAIT, "kubectl ko nb status\nkubectl ko sb status\n"),
    HarmlessEdit("manual-short-names", MANUAL, "daemonset/ovs-ovn ", "ds/ovs-ovn "),
    HarmlessEdit("manual-longer-delay", MANUAL, '"minReadySeconds":30', '"minReadySeconds":40'),
)


def gate_edit(edit: HarmlessEdit, runs: int) -> tuple[int, str]:
    """Return the gate's exit code for ``edit``, and the reasons for a failure."""
    with tempfile.TemporaryDirectory() as directory:
        edited, original = edit.write_versions(Path(directory))
        command = [sys.executable, "-m", "harness", "gate", edited, "--against", original, "--runs", str(runs)]
        command += ["--jobs", "1", "--replays", "0", "-o", "json"]
        environment = {**os.environ, "PYTHONPATH": str(ROOT)}
        result = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    if not result.stdout:
        return result.returncode, result.stderr.strip()
    subjects = json.loads(result.stdout)["subjects"]
    return result.returncode, "; ".join(reason for subject in subjects for reason in subject["reasons"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=20)
    parser.add_argument("names", nargs="*", metavar="NAME")
    options = parser.parse_args()
    selected = [edit for edit in EDITS if not options.names or edit.name in options.names]
    codes = []
    for edit in selected:
        code, reasons = gate_edit(edit, options.runs)
        codes.append(code)
        print(f"{edit.name}: exit code {code} {reasons}", flush=True)
    print(f"{codes.count(0)} of {len(codes)} edits passed, with {codes.count(1)} false alarms")


if __name__ == "__main__":
    main()
