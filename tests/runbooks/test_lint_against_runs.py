"""Tests that lint findings agree with actual runs.

A script that harms the cluster must have a lint error, and the mistake behind each rule must harm the cluster. Rules
that need several faults or a different initial state are covered by the failure corpus instead (see each rule's
``hazards``).
"""

import random
import re
from pathlib import Path
from typing import NamedTuple

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.emulator.sandbox import bubblewrap
from harness.rehearsal.case import PlannedFault, Position
from harness.runbooks import reader
from harness.runbooks.execution import program, script_run, supervisor
from harness.runbooks.lint import ERROR
from tests.support.gate import lint_parsable_parts
from tests.support.lab.session import needs_kubectl
from tests.support.paths import RUNBOOKS_DIR

pytestmark = pytest.mark.slow

SANDBOX_UNAVAILABLE = bubblewrap.unavailable_reason()
RUNBOOKS = RUNBOOKS_DIR / "literal"
NAMES = ["in-first.sh", "out-of-five.sh"]


def mutate(text: str, seed: int) -> str:
    """Return ``text`` with one command dropped, repeated or swapped with the next line."""
    rng, lines = random.Random(seed), text.splitlines()
    commands = [index for index, line in enumerate(lines) if re.match(r"(kubectl|ssh|while) ", line)]
    index = rng.choice(commands[:-1])
    lines[index : index + 2] = rng.choice(
        [lines[index + 1 : index + 2], [lines[index], *lines[index : index + 2]], lines[index : index + 2][::-1]]
    )
    return "\n".join(lines) + "\n"


@pytest.mark.search("lint-against-runs", sample=1, new=16)
@pytest.mark.skipif(bool(SANDBOX_UNAVAILABLE), reason=f"the sandbox is unavailable: {SANDBOX_UNAVAILABLE}")
@needs_kubectl
def test_harmful_script_always_has_lint_error(tmp_path: Path, search) -> None:
    name = search.cycle("name", NAMES)
    script = search.keep("script", lambda: mutate((RUNBOOKS / name).read_text(encoding="utf-8"), search.seed))
    path = tmp_path / name
    path.write_text(script, encoding="utf-8")
    run = script_run.run_script(path, program.infer_program_cluster(path, ClusterSpec(spares=1, versions=V1_17_6)))
    data = path.read_bytes()
    clean = bool(reader.infer_clusters(data, name)) and all(
        finding.level != ERROR for finding in lint_parsable_parts(data, name)
    )
    search.count(harmful=run.has_harmed_cluster, clean=clean)
    assert not (clean and run.has_harmed_cluster), f"{script}\n{run.failures}"


CORRECT_NODE_IPS = "NODE_IPS=192.168.70.1,192.168.70.2,192.168.70.3,192.168.70.4"


class Mistake(NamedTuple):
    """A regex replacement that makes a correct script harmful.

    If the harm also requires a fault, ``fault`` is injected ``after`` simulated seconds after the change at which it is
    scheduled.
    """

    name: str
    old: str
    new: str = ":"
    fault: PlannedFault | None = None
    after: float = 0.0


MISTAKES = {
    "CLIENTS-FORGOTTEN": Mistake(NAMES[0], r"kubectl set env \$w .*"),
    "ENV-BEFORE-SCALE": Mistake(NAMES[0], r"(kubectl scale .*)\n(until .*)", r"\2\nsleep 90\n\1"),
    "FILES-EARLY": Mistake(
        NAMES[1],
        "kubectl ko nb kick",
        r"ssh dc2-net4 rm -rf /etc/origin/ovn; sleep 30\n\g<0>",
        PlannedFault(5, Position.DURING, "crash", "dc2-net4"),
        2.0,
    ),
    "FILES-WRONG-NODE": Mistake(NAMES[1], "ssh root@dc2-net4", "ssh 10.44.8.12"),
    "LABEL-KEPT": Mistake(NAMES[1], "kubectl label .*"),
    "MEMBERS-AT-ONCE": Mistake(NAMES[1], "LEFT=", r"kubectl -n kube-system delete pod -l app=ovn-central\n\g<0>"),
    "NEW-FIRST": Mistake(
        NAMES[0],
        "NODE_IPS=(.*),(192.168.70.4)",
        r"NODE_IPS=\2,\1",
        PlannedFault(8, Position.DURING, "crash", "192.168.70.1"),
        8.5,
    ),
    "NO-KICK": Mistake(NAMES[1], r"kubectl ko .. kick .*\nwhile .*"),
    "NO-SCALE": Mistake(NAMES[0], "kubectl scale .*"),
    "NODE-IPS": Mistake(NAMES[1], "LEFT=.*", "LEFT=10.44.8.11,10.44.8.12,10.44.8.13,10.44.8.14,10.44.8.15"),
    "ONE-DATABASE": Mistake(NAMES[1], r"kubectl ko sb kick .*\nwhile .*"),
    "REPLICAS": Mistake(NAMES[1], "--replicas=4", "--replicas=3"),
    "SCALE-EARLY": Mistake(NAMES[1], ".* wait pod/.*"),
}


@pytest.mark.sampled("lint against runs", 12)
@pytest.mark.skipif(bool(SANDBOX_UNAVAILABLE), reason=f"the sandbox is unavailable: {SANDBOX_UNAVAILABLE}")
@needs_kubectl
@pytest.mark.parametrize("rule", MISTAKES)
def test_mistake_reported_by_lint_harms_cluster(rule: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    mistake = MISTAKES[rule]
    monkeypatch.setattr(supervisor, "DURING_DELAY_SECONDS", mistake.after)
    text = re.sub("NODE_IPS=192.168.70.4[^;]*", CORRECT_NODE_IPS, (RUNBOOKS / mistake.name).read_text(encoding="utf-8"))
    path = tmp_path / mistake.name
    path.write_text(text, encoding="utf-8")
    spec = program.infer_program_cluster(path, ClusterSpec(spares=1, versions=V1_17_6))
    assert [
        finding.rule for finding in lint_parsable_parts(path.read_bytes(), mistake.name) if finding.level == ERROR
    ] == []
    assert not script_run.run_script(path, spec, [mistake.fault] if mistake.fault else []).has_harmed_cluster
    path.write_text(re.sub(mistake.old, mistake.new, text), encoding="utf-8")
    assert rule in [finding.rule for finding in lint_parsable_parts(path.read_bytes(), mistake.name)]
    assert script_run.run_script(path, spec, [mistake.fault] if mistake.fault else []).has_harmed_cluster
