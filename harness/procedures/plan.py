"""A plan: a procedure for one cluster and one node, as data that can be printed, saved and run."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any, TypeGuard

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Versions, Workload, health
from harness.cluster.addresses import split_list
from harness.cluster.forecast import Forecast
from harness.cluster.preflight import Check
from harness.errors import BadInput
from harness.procedures.planning.fingerprint import Binding
from harness.procedures.steps import (
    AwaitVoter,
    MoveMonitor,
    Remove,
    RollNextPod,
    ScaleMonitor,
    SetEnv,
    Step,
    StopCentral,
)
from harness.procedures.steps.base import from_dict
from harness.procedures.steps.clients import on_live_node

API_VERSION = "ovnswap/v1"

BUILT_IN = ("guarded", "documented")
"""The names of the built-in procedures."""
PYTHON_REFERENCE = re.compile(r"(?!(?:guarded|documented):)[^\W\d]\w*(?:\.\w+)*:[^\W\d]\w*")
"""The name of a user's Python procedure: ``package.module:function``."""


def is_python_procedure(procedure: str) -> bool:
    """Return whether a procedure name has the form ``package.module:function``. Nothing is imported."""
    return PYTHON_REFERENCE.fullmatch(procedure) is not None


def is_guarded(procedure: str) -> bool:
    """Return whether a procedure gets the runner's safeguards, and must keep quorum and resume after a fault.

    This applies to the guarded procedure and to every Python procedure.
    """
    return procedure == "guarded" or is_python_procedure(procedure)


@dataclass(frozen=True, slots=True)
class Target:
    """A node that a procedure is about, as it was when the plan was made."""

    node: str
    address: str

    def misplaced(self, view: ClusterView) -> str:
        """Why it is not in ``view`` as the plan has it; "" if it is. A member whose Node was deleted is called by its
        address, and nothing tells of it any more once it is out."""
        node = view.node(self.node)
        if node is not None:
            return "" if node.address == self.address else f"is at {node.address} here"
        return "" if self.node == self.address else "is not here"


@dataclass(frozen=True, slots=True)
class Plan:
    """``procedure`` (documented or guarded) for ``verb`` (remove, add, replace), as steps.

    ``old`` leaves, ``new`` comes in. ``order`` says which order was chosen and why; ``notes`` what the operator must
    know before starting; ``checks`` the preflight's verdicts on the view that the plan was made from.
    """

    procedure: str
    verb: str
    old: Target | None
    new: Target | None
    steps: tuple[Step, ...]
    order: str = ""
    notes: tuple[str, ...] = ()
    checks: tuple[Check, ...] = ()
    bound: Binding | None = None
    """The cluster that it was made for, where that is a real one."""
    exported_steps: tuple[Step, ...] | None = ()
    """All steps that it had when it was exported, if it was read from a runbook; None if the runbook does not say."""
    lab: Versions | None = None
    """The releases of the lab that it was made for, where that is no real cluster."""

    @property
    def refusals(self) -> tuple[Check, ...]:
        """The checks that forbid the plan; first those that protect the last copy of the data."""
        refused = (check for check in self.checks if check.verdict == "refused")
        return tuple(sorted(refused, key=lambda check: check.id != "LAST-COPY"))

    @property
    def target(self) -> Target:
        """The node that gave the plan its name."""
        target = self.old or self.new
        assert target is not None, "a plan is about a node"
        return target

    @property
    def digest(self) -> str:
        """Names what the plan does: the same steps give the same digest. Those for kube-ovn-monitor don't count: a lab,
        in which the plan is rehearsed, has none."""
        steps = [step.as_dict() for step in self.steps if not isinstance(step, MoveMonitor | ScaleMonitor)]
        text = json.dumps([self.procedure, self.verb, steps], sort_keys=True)
        return hashlib.blake2b(text.encode(), digest_size=8).hexdigest()

    def forecast(self, view: ClusterView) -> tuple[StepForecast, ...]:
        """Tolerance of nb and sb during and after every step, starting from ``view``."""
        rows = []
        now = Forecast.of(view)
        for step in self.steps:
            impact = step.impact(now)
            during = {db.value: impact.during.of_database(db).margin for db in DATABASES}
            after = {db.value: impact.after.of_database(db).margin for db in DATABASES}
            rows.append(StepForecast(step, during, after))
            now = impact.after
        return tuple(rows)

    def lowest(self, view: ClusterView) -> dict[str, int]:
        """How many servers may still fail at the worst moment that the plan announces, for each database."""
        now, rows = Forecast.of(view), self.forecast(view)
        return {
            db.value: min([now.of_database(db).margin, *(min(r.during[db.value], r.after[db.value]) for r in rows)])
            for db in DATABASES
        }

    def resting_points(self, view: ClusterView) -> tuple[bool, ...]:
        """Whether a run that begins at ``view`` may be left for a while before its first step, and after each step: no
        change is half made, and as many servers may fail as before it, or as when it is done."""
        rows, now = self.forecast(view), Forecast.of(view)
        least = {db.value: min(now.of_database(db).margin, *(r.after[db.value] for r in rows[-1:])) for db in DATABASES}
        kept = (all(row.after[name] >= margin for name, margin in least.items()) for row in rows)
        unknown, apart = self._untold(view), self._is_apart(view)
        safe = safe_points(self.steps, unknown, apart=apart)
        return (not (unknown or apart), *(one and held for one, held in zip(safe, kept, strict=True)))

    def may_rest(self, view: ClusterView) -> bool:
        """Whether a cluster that this plan finds half-way may be left as it is.

        Both databases have the same members, whom every client knows that writes, and as many servers may fail as when
        the plan is done."""
        members = [frozenset(health.member_hosts(view, database)) for database in DATABASES]
        rows, now = self.forecast(view), Forecast.of(view)
        kept = all(not rows or now.of_database(db).margin >= rows[-1].after[db.value] for db in DATABASES)
        return members[0] == members[1] and kept and not self._untold(view) and not self._is_apart(view)

    def _is_apart(self, view: ClusterView) -> bool:
        """Whether no pod's NODE_IPS lists both a live member that the plan removes and some other live member."""
        live = health.live_hosts(view, Database.SB)
        lists = [{*split_list(pod.env.get("NODE_IPS", ""))} for pod in view.pods_of(CENTRAL) if pod.active]
        leaving = [step.address for step in self.steps if isinstance(step, Remove) and step.address in live]
        return any(lists) and any(not any({old, other} <= one for one in lists) for old in leaving for other in live)

    def _untold(self, view: ClusterView) -> frozenset[str]:
        """Members that the writing clients do not know, if a step of the plan gives these clients new addresses."""
        return unknown_to_writers(view) if any(map(_tells_writer, self.steps)) else frozenset()

    def as_dict(self) -> dict[str, Any]:
        """The plan as plain data (JSON); :func:`load` reads it back."""
        return {
            "apiVersion": API_VERSION,
            "kind": "Plan",
            "procedure": self.procedure,
            "verb": self.verb,
            "old": asdict(self.old) if self.old is not None else None,
            "new": asdict(self.new) if self.new is not None else None,
            "digest": self.digest,
            "order": self.order,
            "notes": list(self.notes),
            "checks": [check.as_dict() for check in self.checks],
            "steps": [step.as_dict() for step in self.steps],
            **({"cluster": self.bound.as_dict()} if self.bound is not None else {}),
            **({"lab": _releases(self.lab)} if self.lab is not None else {}),
        }


@dataclass(frozen=True, slots=True)
class StepForecast:
    """How many more servers may fail in nb and in sb, at the worst instant of a step and after it (< 0: no quorum)."""

    step: Step
    during: Mapping[str, int]
    after: Mapping[str, int]


def writers(view: ClusterView) -> tuple[Workload, ...]:
    """The clients that talk to leaders only: the Deployments with OVN_DB_IPS. If a leader is not in there, every write
    waits. ovn-controller (the DaemonSets) reads from any member."""
    return tuple(one for one in view.workloads if one.kind == "Deployment" and "OVN_DB_IPS" in one.env)


def unknown_to_writers(view: ClusterView) -> frozenset[str]:
    """Members whose address a client that writes lacks, or one of its pods."""
    members = {host for database in DATABASES for host in health.member_hosts(view, database)}
    clients = writers(view)
    pods = [pod for one in clients for pod in view.pods_of(one.app) if pod.active and on_live_node(view, pod)]
    given = [one.env for one in clients] + [pod.env for pod in pods]
    lists = [split_list(env["OVN_DB_IPS"]) for env in given if "OVN_DB_IPS" in env]
    return frozenset(host for host in members if any(host not in listed for listed in lists))


def safe_points(steps: Sequence[Step], unknown: Collection[str] = (), *, apart: bool = False) -> tuple[bool, ...]:
    """Whether the cluster may be left as it is after each step: a look changes nothing, so it is as safe to stop after
    it as after the change before it. While ovn-central is stopped no step is, nor while a server votes whom a client
    that writes does not know; ``unknown`` are such members from before.

    Nor is any while a newcomer votes and the leaver is still to be removed (``apart``: that is so from the beginning):
    if they lead one database each, no ovn-northd reaches both leaders, and only a run keeps them together."""
    told = {step.workload: frozenset[str]() for step in steps if _tells_writer(step)}
    voters = {*unknown}
    found: list[bool] = []
    stopped = False
    kicked = max((number for number, step in enumerate(steps) if isinstance(step, Remove)), default=0)
    for number, step in enumerate(steps):
        stopped = isinstance(step, StopCentral) or (stopped and not isinstance(step, AwaitVoter))
        if _tells_writer(step):
            told[step.workload] = frozenset(step.addresses)
        elif isinstance(step, RollNextPod) and step.newcomer:
            voters.add(step.newcomer)
            apart = True
        known = all(map(voters.issubset, told.values())) and not (apart and number < kicked)
        safe = not stopped and known and step.safe_point and (not step.read_only or not found or found[-1])
        found.append(safe)
    return tuple(found)


def _tells_writer(step: Step) -> TypeGuard[SetEnv]:
    return isinstance(step, SetEnv) and (step.kind, step.variable) == ("Deployment", "OVN_DB_IPS")


def load(text: str, source: str = "the text") -> Plan:
    """Read a saved plan. Raises :class:`BadInput` naming ``source`` if it is not one, or was changed by hand."""
    if not text.lstrip().startswith("{"):
        todo = "write one with `ovnswap plan ... -f plan.json`; `ovnswap rehearse` reads pages and runbooks, too"
        raise BadInput(f"{source} is not a plan: it is no JSON object", todo=todo)
    try:
        data = json.loads(text)
        if data["apiVersion"] != API_VERSION or data["kind"] != "Plan":
            raise ValueError(f"not a plan of {API_VERSION}")
        _check_parts(data)
        plan = Plan(
            procedure=data["procedure"],
            verb=data["verb"],
            old=Target(**data["old"]) if data["old"] else None,
            new=Target(**data["new"]) if data["new"] else None,
            steps=tuple(from_dict(step) for step in data["steps"]),
            order=data["order"],
            notes=tuple(data["notes"]),
            checks=tuple(Check.from_dict(check) for check in data["checks"]),
            bound=Binding.from_dict(data["cluster"]) if data.get("cluster") else None,
            lab=_lab(data["lab"]) if data.get("lab") else None,
        )
        wanted = data["digest"]
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        reason = str(error) if isinstance(error, ValueError) else "a part of it has a value of another kind"
        reason = f"it lacks {error}" if isinstance(error, KeyError) else reason
        raise BadInput(f"{source} is not a plan: {reason}", todo="write one with `ovnswap plan ... -o json`") from None
    if plan.digest != wanted:
        raise BadInput(f"{source}: its steps do not fit its digest {wanted}", todo="make the plan anew")
    return plan


def _releases(lab: Versions) -> dict[str, str]:
    return {"kubernetes": ".".join(map(str, lab.kubernetes)), "kubeOvn": lab.kube_ovn, "ovs": lab.ovs}


def _lab(data: Mapping[str, str]) -> Versions:
    """The reverse of :func:`_releases`."""
    _check("lab", data, _releases(Versions()))
    if not (release := re.fullmatch(r"([0-9]{1,2})\.([0-9]{1,3})", data["kubernetes"])):
        raise ValueError(f"{data['kubernetes']!r} is no Kubernetes release")
    return Versions((int(release[1]), int(release[2])), data["kubeOvn"], data["ovs"])


_CHECK = {name: [""] if value == () else value for name, value in Check("", "", "").as_dict().items()}
_TARGET = asdict(Target("", ""))
_PLAN: dict[str, Any] = dict.fromkeys(("procedure", "verb", "order", "digest"), "")
_PLAN |= {"old": _TARGET, "new": _TARGET, "notes": [""], "checks": [_CHECK], "steps": [{}]}
"""What each part of a plan looks like."""
_NODES = {"remove": ("old",), "add": ("new",), "replace": ("old", "new")}
"""The nodes that a plan must name, by verb; for other verbs either node will do."""


def _check_parts(data: Mapping[str, Any]) -> None:
    """Raises ValueError for a part with a value of another kind, for what this release would not heed, as somebody
    means something by it, and for a plan that is about nobody."""
    for name, usual in _PLAN.items():
        if data[name] is not None or usual is not _TARGET:
            _check(name, data[name], usual)
    missing = [name for name in _NODES.get(data["verb"], ()) if not data[name]]
    if missing or not (data["old"] or data["new"]):
        raise ValueError(f"{data['verb']} needs a node, and {' and '.join(missing or ['old', 'new'])} names none")


def _check(name: str, value: Any, usual: Any) -> None:
    if type(value) is not type(usual):
        raise ValueError(f"{name} has a value of another kind")
    if isinstance(value, list):
        for one in value:
            _check(name, one, usual[0])
    elif usual and isinstance(value, dict):
        if strange := sorted(set(value) - set(usual)):
            raise ValueError(f"{name!r} has {', '.join(strange)}, which {API_VERSION} does not know")
        for key, part in value.items():
            _check(name, part, usual[key])
