"""Record how far a run of a user's plan has got, and decide whether the rest of that plan is still safe to run.

A checkpoint has no steps. It only selects steps from a plan that has the recorded digest.
"""

import hashlib
import json
from dataclasses import asdict, dataclass, replace
from itertools import count

from harness.cluster import CENTRAL, DATABASES, ClusterView, health
from harness.procedures.custom.initial_state import InitialState
from harness.procedures.plan import Plan, is_in_digest
from harness.procedures.planning import lookup
from harness.procedures.steps import RunCommand


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """The progress of the plan with ``digest``, which was created for the state ``initial``.

    Attributes:
        state: A hash of the cluster's configuration after the last finished step.
        finished: The indexes of the finished steps, among the steps that the digest covers.
        has_failed: Whether a step other than a command has failed.
    """

    digest: str
    initial: InitialState
    state: str
    finished: tuple[int, ...] = ()
    has_failed: bool = False

    @classmethod
    def start(cls, plan: Plan, view: ClusterView) -> Checkpoint:
        return cls(plan.digest, InitialState.from_view(view), _hash_state(view))

    @classmethod
    def parse(cls, text: str) -> Checkpoint | None:
        """Parse the output of :meth:`serialize`. Return None if it is empty or invalid."""
        try:
            data = json.loads(text)
            initial, finished = InitialState.from_dict(data["initial"]), tuple(map(int, data["finished"]))
            return cls(str(data["digest"]), initial, str(data["state"]), finished, has_failed=bool(data["has_failed"]))
        except ValueError, TypeError, LookupError, AttributeError, OverflowError, RecursionError:
            return None

    def serialize(self) -> str:
        return json.dumps(asdict(self), separators=(",", ":"))

    def list_indexes(self, plan: Plan) -> dict[int, int]:
        """Map the position of each step of ``plan``, which consists of the unfinished steps, to its index.

        The steps that the digest omits have no index.
        """
        positions = (position for position, step in enumerate(plan.steps, start=1) if is_in_digest(step))
        unfinished = (index for index in count() if index not in self.finished)
        return dict(zip(positions, unfinished, strict=False))

    def advance(self, index: int, view: ClusterView) -> Checkpoint:
        """Return the checkpoint after the step with ``index``. An earlier step that has failed stays unfinished."""
        return replace(self, state=_hash_state(view), finished=(*self.finished, index))

    def find_obstacle(self, view: ClusterView) -> str:
        """Return why the remaining steps may be unsafe in the cluster's current state, or "" if they are safe."""
        if problems := health.all_problems(view):
            return str(problems[0])
        for node in view.labelled():
            if not node.ready:
                return f"{node.name} is not Ready"
        if self.has_failed:
            return "a step of the reviewed plan has failed"
        if _hash_state(view) != self.state:
            return "the members, labels, addresses or workloads have changed since the last finished step"
        return ""

    def repeat_commands(self, plan: Plan) -> Checkpoint:
        """Return the checkpoint in which no command of ``plan`` is finished, because a cleanup has undone them."""
        steps = filter(is_in_digest, plan.steps)
        commands = {index for index, step in enumerate(steps) if isinstance(step, RunCommand)}
        return replace(self, finished=tuple(index for index in self.finished if index not in commands))

    def select_remaining(self, plan: Plan) -> Plan:
        """Return the unfinished part of ``plan``. Steps that the digest omits always run, because they can repeat."""
        positions = [position for position, step in enumerate(plan.steps) if is_in_digest(step)]
        finished = {position for index, position in enumerate(positions) if index in self.finished}
        remaining = tuple(step for position, step in enumerate(plan.steps) if position not in finished)
        return replace(plan, steps=remaining, reviewed=plan)


def _hash_state(view: ClusterView) -> str:
    """Hash the facts that a list of steps relies on. Elections and restarts of a container do not change them."""
    hosts = health.all_member_hosts(view)
    members = [sorted((entry.sid4, entry.address) for entry in health.members(view, db)) for db in DATABASES]
    labelled = sorted((node.name, node.address) for node in view.labelled())
    pods = sorted(
        (pod.address, pod.template, pod.env.get("NODE_IPS", ""))
        for pod in view.pods_of(CENTRAL)
        if pod.active and pod.address in hosts
    )
    central = view.workload(CENTRAL)
    rollout = None if central is None else (central.template, central.replicas, central.paused)
    # The number of pods of a DaemonSet follows the number of nodes, which does not affect the plan.
    clients = sorted(
        (client.name, client.env.get("OVN_DB_IPS", ""), client.replicas if client.kind == "Deployment" else 0)
        for client in lookup.find_clients(view)
    )
    text = json.dumps([members, labelled, pods, view.node_ips, rollout, clients])
    return hashlib.blake2b(text.encode(), digest_size=8).hexdigest()
