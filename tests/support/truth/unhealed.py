"""Run ``ovnswap apply`` with a fault that never ends, and check that exit code 0 means that clients can write.

The command runs with ``--backend kube``, and its write probe uses the pods' local sockets. The lab's own client
connects over the network, and decides whether writes work, once with each member as the leader. Run the whole search
with ``python -m tests.support.truth.unhealed``.
"""

import argparse
import random
import tempfile
from collections import Counter
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from ci.pinned import V1_13_15, V1_16_2
from harness.cluster import DATABASES
from harness.cluster.faults import LASTING_FAULTS, Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors.setup_transfers import setup_transfers
from harness.executors.sim.elections import transfer_leadership_to
from harness.executors.sim.executor import SimulatedExecutor
from harness.tape import Tape
from tests.support.operations.operators import Operators
from tests.support.operations.step_hooks import call_before_steps
from tests.support.operations.synchronous_probe import use_synchronous_probe

FAULTS = {
    **{kind.value: (kind,) for kind in FaultKind if kind in LASTING_FAULTS},
    **{kind.value: (kind,) for kind in (FaultKind.WIPE, FaultKind.NB_DAMAGED, FaultKind.SB_DAMAGED)},
    "raft-ports": (FaultKind.NB_CUT, FaultKind.SB_CUT),
}
"""The faults that only an operator can end."""

ROLES = {"remove": ("old", "staying"), "add": ("new", "staying"), "replace": ("old", "new", "staying")}
RELEASES = {"v1.13.15": V1_13_15, "v1.16.2": V1_16_2}
WRITE_SECONDS = 60
ELECTION_SECONDS = 60


@dataclass(frozen=True)
class Trial:
    """A change in which the node with ``role`` gets ``fault`` after the fraction ``progress`` of the steps."""

    verb: str
    role: str
    fault: str
    progress: float = 0.0
    release: str = "v1.16.2"
    seed: int = 1


def list_trials(seed):
    """Return every combination twice: with the fault from the start, and with the fault at a random step."""
    rng = random.Random(seed)
    return [
        Trial(verb, role, fault, progress, rng.choice(list(RELEASES)), rng.randrange(10**6))
        for fault in FAULTS
        for verb, roles in ROLES.items()
        for role in roles
        for progress in (0.0, round(rng.random(), 2))
    ]


def accepts_writes(lab):
    """Return whether a new client on the network can write to nb, and sees its row in sb."""
    client = lab.client()
    client.start()
    for _ in range(WRITE_SECONDS):
        lab.sleep(1)
        if has_arrived := all(client.history().acknowledged(database) for database in DATABASES):
            break
    client.stop()
    return has_arrived


def elect(lab, node):
    """Try to make ``node`` the leader of both databases, and return whether it is."""
    for _ in range(ELECTION_SECONDS):
        with setup_transfers():
            results = [transfer_leadership_to(lab.machines, database, node) for database in DATABASES]
        if all(results):
            return True
        lab.sleep(1)
    return False


def find_leaders_without_writes(lab):
    """Return the members under whose leadership no write arrives. "now" stands for the current leaders."""
    failed = [] if accepts_writes(lab) else ["now"]
    for node in [machine.name for machine, _ in lab.machines.servers(DATABASES[0]) if is_voter(lab, machine)]:
        if elect(lab, node) and not accepts_writes(lab):
            failed.append(node)
    return failed


def is_voter(lab, machine):
    leaders = [server for _, server in lab.machines.servers(DATABASES[0]) if server.is_leader]
    address = machine.raft_address(DATABASES[0])
    return any(address in leader.disk.configuration().values() for leader in leaders)


def run_trial(trial):
    """Return the exit code of ``apply``, and the result of :func:`find_leaders_without_writes` if that code is 0."""
    spec = ClusterSpec(members=3, spares=1, versions=RELEASES[trial.release])
    with (
        closing(SimulatedExecutor(spec, Tape(seed=trial.seed))) as lab,
        pytest.MonkeyPatch.context() as patch,
        tempfile.TemporaryDirectory() as folder,
    ):
        *members, new = spec.node_names()
        old, staying, witness = random.Random(trial.seed).sample(members, 3)
        node = {"old": old, "new": new, "staying": staying}[trial.role]
        nodes = (node, witness) if trial.fault == FaultKind.BRIDGE.value else (node,)
        pending = [Fault(kind, nodes) for kind in FAULTS[trial.fault]]

        def inject_if_due(number, total, _title=""):
            while pending and number >= trial.progress * total:
                lab.inject(pending.pop())

        assert accepts_writes(lab)
        call_before_steps(patch, inject_if_due)
        inject_if_due(0, 1)
        lab.sleep(30)
        arguments = {"remove": (old,), "add": (new,), "replace": (old, "--with", new)}[trial.verb]
        operators = Operators(lab, Path(folder), patch)
        use_synchronous_probe(operators, patch)
        result = operators.type("apply", trial.verb, *arguments, "--yes")
        assert "internal error" not in result.output, result.output
        assert result.exit_code or not pending, "the run succeeded before the fault was injected"
        return result.exit_code, [] if result.exit_code else find_leaders_without_writes(lab)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--faults", default=",".join(FAULTS), help="a comma-separated list")
    options = parser.parse_args()
    codes, wrong = Counter(), 0
    for trial in list_trials(options.seed):
        if trial.fault in options.faults.split(","):
            code, failed = run_trial(trial)
            codes[int(code)] += 1
            wrong += bool(failed)
            print(f"{'WRONG' if failed else 'ok   '} exit code {code:d} {trial} {' '.join(failed)}", flush=True)
    print(f"{codes.total()} runs, {wrong} with exit code 0 and no writes; exit codes: {dict(sorted(codes.items()))}")
    raise SystemExit(bool(wrong))


if __name__ == "__main__":
    main()
