"""The procedures of the benchmark. Each passes without faults, and fails with some single fault."""

import hashlib
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).parents[2]
PLAIN, GUARDED = "bench/first_failure/sources/plain.py", "bench/first_failure/sources/edited_guarded.py"
RESTART, REBOOT = "bench/first_failure/sources/restart.sh", "bench/first_failure/sources/reboot.sh"
RESUMING, MANUAL = "bench/first_failure/sources/resuming.py", "examples/manual-removal/remove-node.md"
GENERATED = "tests/support/generated/procedures.py"


@dataclass(frozen=True, slots=True)
class Bug:
    """The file ``source`` with every ``old`` replaced by ``new``. ``function`` is "" for a script or runbook."""

    name: str
    source: str
    function: str = ""
    old: str = ""
    new: str = ""

    @property
    def half(self) -> str:
        """The half of the benchmark. It depends only on the name, so that it cannot be chosen by the result."""
        return "unseen" if hashlib.sha256(self.name.encode()).digest()[0] % 2 else "tuning"

    def write(self, directory: Path) -> str:
        """Write the procedure to ``directory``, and return the gate's argument for it."""
        text = (ROOT / self.source).read_text(encoding="utf-8")
        if self.old not in text:
            raise ValueError(f"the edit of {self.name} no longer applies to {self.source}")
        path = directory / f"subject{Path(self.source).suffix}"
        path.write_text(text.replace(self.old, self.new) if self.old else text, encoding="utf-8")
        return f"subject:{self.function}" if self.function else path.name


def _edit_guarded(name: str, verb: str, step_class: str, replacement: str) -> Bug:
    """Return the guarded procedure with each step of ``step_class`` replaced by the list ``replacement``."""
    new = f"return {replacement} if type(step) is steps.{step_class} else [step]"
    return Bug(f"guarded {verb}: {name}", GUARDED, verb, "return [step]", new)


_CHECK = "  await is_healthy # before each restart\n"
_POD_CHECK = "  kubectl -n kube-system wait --for=condition=Ready pod -l app=ovn-central --timeout=300s\n"
_NODE_CHECK = "  kubectl wait --for=condition=Ready node -l kube-ovn/role=master --timeout=300s\n"
_RESTART_ONE = "steps.DeletePod(view.nodes[0].name, view.nodes[0].address), steps.AwaitInOrder()"
_DRAIN_ONE = "steps.Drain(view.nodes[1].name, view.nodes[1].address), steps.AwaitInOrder()"
_GUARDED_EDITS = {
    "kicks without checks": ("remove replace", "Remove", "[steps.Kick(step.database, step.address), steps.Sleep(20)]"),
    "restarts a pod after the backup": (
        "remove replace",
        "SetMinReadySeconds",
        f"[*([steps.Sleep(30), {_RESTART_ONE}] if step.seconds else []), step]",
    ),
    "restarts a pod at the end": ("add replace", "ConfirmEnd", f"[step, steps.Sleep(30), {_RESTART_ONE}]"),
    "restarts a pod before ovs-ovn": (
        "add replace",
        "RestartOutdated",
        f"[steps.AwaitInOrder(), steps.Sleep(45), {_RESTART_ONE}, step]",
    ),
    "drains a member first": (
        "remove replace",
        "PauseRollout",
        f"[steps.Sleep(20), {_DRAIN_ONE}, steps.Sleep(40), step]",
    ),
    "never pauses": ("remove", "PauseRollout", "[]"),
    "no delay between pods": ("remove", "SetMinReadySeconds", "[]"),
}
"""The verbs, the step class and the replacement of each edit to the guarded procedures."""
_WEAK_CHECKS = {
    "no check": "",
    "checks only the pods": _POD_CHECK,
    "checks only the nodes": _NODE_CHECK,
    "checks only the first time": '  [ -n "${checked:-}" ] || await is_healthy\n  checked=yes\n',
    "accepts any leader": "  await kubectl ko nb status\n  await kubectl ko sb status\n",
    "ignores the check": "  await is_healthy || true\n",
}
_REPLICAS = "Scale(CENTRAL, view.workload(CENTRAL).replicas + 1)"

BUGS = (
    *(Bug(f"plain {name}", PLAIN, name) for name in ("remove", "add", "replace_shrinking")),
    Bug("remove: assumes that the old node runs", RESUMING, "remove", "if is_running:", "if True:"),
    Bug("remove: assumes finished restarts", RESUMING, "remove", "elif not outdated:", "elif True:"),
    Bug("remove: waits for the dead node", RESUMING, "remove", "() if is_running else (old.address,)", "()"),
    Bug("remove: kicks last if down", RESUMING, "remove", "            *kick,\n", ""),
    Bug("remove: counts pods", RESUMING, "remove", "len(addresses) + 1 ", "len(view.node_ips) "),
    Bug("add: always clears the files", RESUMING, "add", "[] if has_started else", "[] if False else"),
    Bug("add: appends the address again", RESUMING, "add", " if address != new.address)", ")"),
    Bug("add: scales by one", RESUMING, "add", "Scale(CENTRAL, len(addresses))", _REPLICAS),
    *(_edit_guarded(name, verb, *edit) for name, (verbs, *edit) in _GUARDED_EDITS.items() for verb in verbs.split()),
    Bug("generated 7002", GENERATED, "remove_7002"),
    Bug("generated 7005", GENERATED, "remove_7005"),
    Bug("generated 7010", GENERATED, "replace_7010"),
    *(Bug(f"restart: {name}", RESTART, "", _CHECK, check) for name, check in _WEAK_CHECKS.items()),
    *(Bug(f"reboot: {name}", REBOOT, "", _CHECK, check) for name, check in _WEAK_CHECKS.items()),
    Bug("restart: checks only nb", RESTART, "", _CHECK, "  await is_up nb\n"),
    Bug("restart: checks only sb", RESTART, "", _CHECK, "  await is_up sb\n"),
    Bug("restart: pauses after the check", RESTART, "", _CHECK, f"{_CHECK}  sleep 60\n"),
    Bug("manual: no rollback", MANUAL, "", "if ! is_old_pod_deleted || [", "if false && ["),
)
