"""The plan: a procedure applied to a specific cluster and node, as data that can be printed, saved and run.

A plan is saved as JSON or YAML. Its fingerprint identifies the cluster by its UID, its Raft cluster IDs and its server
IDs. Its tasks are the notes that ask for work which a run does not do.
"""

import hashlib
import json
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum
from itertools import takewhile
from typing import Any

lazy import yaml

from harness.cluster import DATABASES, ClusterView, Database, Versions, Workload, health
from harness.cluster.addresses import split_list
from harness.cluster.forecast import Forecast
from harness.cluster.preflight import Check
from harness.cluster.procedure_names import ProcedureName, can_roll_back
from harness.errors import BadInput, parsing_file
from harness.migrations import upgrade_plan
from harness.procedures.custom.roll_arguments import complete_roll_steps
from harness.procedures.safe_points import (
    ListHazard,
    find_complete_steps,
    find_list_hazard,
    project_states,
    updates_write_client,
)
from harness.procedures.steps import AwaitClients, ConfirmEnd, MoveMonitor, ScaleMonitor, Step
from harness.procedures.steps.arguments import InvalidStepArgument
from harness.procedures.steps.base import from_dict, identify_step
from harness.procedures.steps.clients import is_on_ready_node
lazy from harness.util import yaml_loader

API_VERSION = "ovnswap/v1"

BUILT_IN = ("guarded", "documented")
"""The names of the built-in procedures."""
PYTHON_REFERENCE = re.compile(r"(?!(?:guarded|documented):)[^\W\d]\w*(?:\.\w+)*:[^\W\d]\w*")
"""The name of a user's Python procedure: ``package.module:function``."""
TAKEOVER = "HANDOVER"
"""The ID of the warning that the guarded procedure finishes a user's procedure. Its evidence lists skipped steps."""
_RUN_AS_WRITTEN = (
    *(ProcedureName.DOCUMENTED, ProcedureName.CARELESS, ProcedureName.RUNBOOK, ProcedureName.SCRIPT),
    *("typed by hand", "control"),  # A known failure from the corpus, and a control run.
)

_TAKEN_OVER_KEY = "takenOverFrom"
TIMINGS_KEY = "installerNotes"


def is_run_as_written(procedure: str) -> bool:
    """Return whether the steps stand for an operator's commands, to which the runner must add no safeguards."""
    return procedure in _RUN_AS_WRITTEN


def is_in_digest(step: Step) -> bool:
    """Return whether a plan's digest covers ``step``. The labs that rehearse a plan do not run kube-ovn-monitor."""
    return not isinstance(step, MoveMonitor | ScaleMonitor)


def is_python_procedure(procedure: str) -> bool:
    """Return whether a procedure name has the form ``package.module:function``. Nothing is imported."""
    return PYTHON_REFERENCE.fullmatch(procedure) is not None


def is_guarded(procedure: str) -> bool:
    """Return whether a procedure gets the runner's safeguards, and must keep quorum and resume after a fault.

    This applies to ovnswap's own procedure, ``guarded``, and to every procedure that a user writes in Python.
    """
    return procedure == ProcedureName.GUARDED or is_python_procedure(procedure)


@dataclass(frozen=True, slots=True)
class Target:
    """The name and address of a node that a plan changes, recorded when the plan was created."""

    node: str
    address: str
    is_named_by_address: bool = field(default=False, kw_only=True, compare=False, repr=False)
    """Whether the node has a Node object whose name equals its address."""

    @property
    def is_address_only(self) -> bool:
        """Whether ``node`` is only the address of a member whose Node object was deleted."""
        return self.node == self.address and not self.is_named_by_address

    def as_dict(self) -> dict[str, Any]:
        """Return the stored form. It omits ``is_named_by_address`` if that is false."""
        data: dict[str, Any] = {"node": self.node, "address": self.address}
        if self.is_named_by_address:
            data["is_named_by_address"] = True
        return data

    @classmethod
    def from_dict(cls, data: Mapping[str, Any]) -> Target:
        """Parse the output of :meth:`as_dict`. Raise KeyError if a field is missing."""
        return cls(data["node"], data["address"], is_named_by_address=data.get("is_named_by_address", False))

    def describe_mismatch(self, view: ClusterView) -> str:
        """Describe how the node in ``view`` differs from this target, or return "" if it matches.

        A member whose Node object was deleted has its address as its name. Such a target also matches if the view has
        no node for it.
        """
        node = view.node(self.node)
        if node is not None:
            return "" if node.address == self.address else f"has the address {node.address} in this cluster"
        return "" if self.node == self.address else "does not exist in this cluster"


def _check_target(name: str, value: object, finder: str) -> None:
    """Raise :class:`InvalidStepArgument` unless ``value`` is None or has the attributes of a :class:`Target`."""
    if value is not None and not (hasattr(value, "node") and hasattr(value, "address")):
        raise InvalidStepArgument(
            f"Plan: invalid {name}: expected a Target or None, got {type(value).__name__}",
            f"from harness.procedures.planning import lookup, then pass lookup.to_target(lookup.{finder}(view, name))",
        )


@dataclass(frozen=True, slots=True)
class Plan:
    """The steps that perform the operation ``verb`` (such as remove or add) with the named ``procedure``.

    Attributes:
        old: The node that is removed, if any.
        new: The node that is added, if any.
        order: An explanation of the chosen step order. For a guarded replacement, it starts with "add first" or "remove
            first". Scenarios match these words, so they must not change.
        notes: Information that the operator needs before starting.
        checks: The preflight results for the view that the plan is based on.
    """

    procedure: str
    verb: str
    old: Target | None
    new: Target | None
    steps: tuple[Step, ...]
    order: str = ""
    notes: tuple[str, ...] = ()
    checks: tuple[Check, ...] = ()
    bound: ClusterFingerprint | None = None
    """The real cluster that the plan was created for, if any."""
    exported_steps: tuple[Step, ...] | None = ()
    """For a plan read from a runbook, the steps that it had when it was exported, or None if they are not recorded."""
    lab: Versions | None = None
    """The releases of the cluster or lab that the plan was created for, or None if they are unknown."""
    tasks: tuple[Task, ...] = field(default=(), kw_only=True, compare=False, repr=False)
    """The part of ``notes`` that the operator must act on before or after the run."""
    follow_up: str = field(default="", kw_only=True, compare=False, repr=False)
    """A command that one of the ``notes`` asks the operator to run after a saved plan, or "". It is not stored."""
    reviewed: Plan | None = field(default=None, kw_only=True, compare=False, repr=False)
    """For a resumed run, the whole plan of which ``steps`` are the rest. It is not stored."""
    taken_over_from: str = field(default="", kw_only=True, repr=False)
    """The user's procedure from which this guarded plan has taken over, or ""."""

    def __post_init__(self) -> None:
        _check_target("old", self.old, "find_old_node")
        _check_target("new", self.new, "find_node")
        if isinstance(self.steps, tuple | list):  # Do not consume a generator that a user's procedure has passed.
            object.__setattr__(self, "steps", complete_roll_steps(self.steps, self.old, self.new))

    @property
    def refusals(self) -> tuple[Check, ...]:
        """The checks that block the plan. Checks that protect the last copy of the data come first."""
        refused = (check for check in self.checks if check.verdict == "refused")
        return tuple(sorted(refused, key=lambda check: check.id != "LAST-COPY"))

    @property
    def takeover(self) -> Check | None:
        """The warning that the guarded procedure has taken over from a user's procedure, or None."""
        return next((check for check in self.checks if check.id == TAKEOVER), None)

    @property
    def author(self) -> str:
        """The procedure that supplies the plan's own steps, which ``resume`` and ``abort`` need."""
        return self.taken_over_from or self.procedure

    @property
    def defers_ovs_restart(self) -> bool:
        """Whether the plan leaves OVN_DB_IPS of a DaemonSet outdated on purpose."""
        return any(isinstance(step, ConfirmEnd) and step.deferred for step in self.steps)

    @property
    def target(self) -> Target:
        """The node that the plan is named after: the old node if there is one, otherwise the new node."""
        target = self.old or self.new
        assert target is not None, "a plan must have an old or a new node"
        return target

    @property
    def has_rollback(self) -> bool:
        """Whether the operation has a reverse operation. Only a rehearsal of the rollback shows that it works."""
        return (self.old or self.new) is not None and can_roll_back(self.verb, self.target)

    @property
    def digest(self) -> str:
        """A hash of the :attr:`author`, the operation (such as ``remove``) and the steps.

        The rest of a reviewed plan keeps the digest of the whole plan.
        """
        return (self.reviewed or self)._hash_steps()

    @property
    def step_numbers(self) -> tuple[int, ...]:
        """The number under which each step is shown. The rest of a reviewed plan keeps the reviewed numbers."""
        if self.reviewed is not None:
            # Titles repeat. Match from the end, because only a step that must run again precedes a finished one.
            unmatched = [step.title for step in self.steps]
            numbers: list[int] = []
            for number in range(len(self.reviewed.steps), 0, -1):
                if unmatched and unmatched[-1] == self.reviewed.steps[number - 1].title:
                    unmatched.pop()
                    numbers.insert(0, number)
            if not unmatched:
                return tuple(numbers)
        return tuple(range(1, len(self.steps) + 1))

    def to_step_number(self, position: int) -> int:
        """Return the number of the step at ``position``, which counts from 1. Position 0 precedes the first step."""
        numbers = self.step_numbers
        if not numbers:
            return position
        return numbers[position - 1] if position else numbers[0] - 1

    def format_position(self, position: int, separator: str = "/") -> str:
        """Format the number of the step at ``position`` and the number of steps in the whole plan, as in ``12/37``."""
        return f"{self.to_step_number(position)}{separator}{len((self.reviewed or self).steps)}"

    def _hash_steps(self) -> str:
        steps = [identify_step(step) for step in self.steps if is_in_digest(step)]
        text = json.dumps([self.author, self.verb, steps], sort_keys=True)
        return hashlib.blake2b(text.encode(), digest_size=8).hexdigest()

    def forecast(self, view: ClusterView) -> tuple[StepForecast, ...]:
        """Return the fault tolerance of each step, and whether it ends at a safe point, starting from ``view``.

        Stopping after a step is safe if no change is partially applied, an election can do no lasting harm (see
        :class:`ListHazard`), and the fault tolerance is not temporarily reduced.
        """
        start = Forecast.from_view(view)
        rows, states = forecast_steps(self.steps, start), project_states(self.steps, view)
        members = [{*forecast.nb.members, *forecast.sb.members} for _, forecast in states]
        known = {*start.nb.members, *start.sb.members} - self._find_unlisted_members(view)
        # In a resumed run, the clients can already list a node that has yet to join.
        known |= self._find_addresses_known_to_clients(view)
        complete = find_complete_steps(self.steps, members, known_to_clients=known)
        results = []
        for row, state, is_complete in zip(rows, states, complete, strict=True):
            # A removal lowers the tolerance for good, and a repair starts with a low one. Neither is temporary.
            keeps_tolerance = all(
                row.after[db.value] >= min(start.standing(db).margin, rows[-1].after[db.value]) for db in DATABASES
            )
            hazard = find_list_hazard(*state)
            results.append(replace(row, hazard=hazard, is_safe_point=is_complete and keeps_tolerance and not hazard))
        return tuple(results)

    def lowest_tolerance(self, view: ClusterView) -> dict[str, int]:
        """Return the lowest forecast fault tolerance of each database, including its current tolerance."""
        current = Forecast.from_view(view)
        rows = forecast_steps(self.steps, current)
        return {
            db.value: min(
                [current.standing(db).margin, *(min(row.during[db.value], row.after[db.value]) for row in rows)]
            )
            for db in DATABASES
        }

    def find_safe_points(self, view: ClusterView) -> tuple[bool, ...]:
        """Return whether it is safe to stop before the first step and after each step, starting from ``view``."""
        is_start_safe = not self._find_unlisted_members(view) and not find_list_hazard(view)
        return (is_start_safe, *(row.is_safe_point for row in self.forecast(view)))

    def is_safe_to_leave(self, view: ClusterView) -> bool:
        """Return whether a cluster with an incomplete change can safely stay in its current state.

        Both databases must have the same members, and every write client (see :func:`find_write_clients`) must list
        them. The fault tolerance must be at least as high as at the end of the plan. The pods must not have a
        :class:`ListHazard`.
        """
        if set(health.member_hosts(view, Database.NB)) != set(health.member_hosts(view, Database.SB)):
            return False
        if self._find_unlisted_members(view) or find_list_hazard(view):
            return False
        current = Forecast.from_view(view)
        rows = forecast_steps(self.steps, current)
        if not rows:
            return True
        return all(current.standing(db).margin >= rows[-1].after[db.value] for db in DATABASES)

    def _find_addresses_known_to_clients(self, view: ClusterView) -> set[str]:
        """Return the addresses that all write clients list when the plan makes its first change."""
        # If the plan starts by waiting for a client's rollout, the outdated pods are gone by then.
        first_steps = takewhile(lambda step: step.read_only, self.steps)
        awaited = {step.workload for step in first_steps if isinstance(step, AwaitClients)}
        address_lists = _read_client_lists(view, awaited)
        return set.intersection(*address_lists) if address_lists else set()

    def _find_unlisted_members(self, view: ClusterView) -> frozenset[str]:
        """Return the members that a write client does not list, if the plan updates OVN_DB_IPS of a write client."""
        if not any(map(updates_write_client, self.steps)):
            return frozenset()
        return find_members_unknown_to_clients(view)

    def as_dict(self) -> dict[str, Any]:
        """Return the plan as JSON-compatible data. :func:`load` parses the serialized result."""
        return {
            "apiVersion": API_VERSION,
            "kind": "Plan",
            "procedure": self.procedure,
            **({_TAKEN_OVER_KEY: self.taken_over_from} if self.taken_over_from else {}),
            "verb": self.verb,
            "old": self.old.as_dict() if self.old is not None else None,
            "new": self.new.as_dict() if self.new is not None else None,
            "digest": self._hash_steps(),
            "order": self.order,
            "notes": list(self.notes),
            **serialize_tasks(self.tasks),
            "checks": [check.as_dict() for check in self.checks],
            "steps": [step.as_dict() for step in self.steps],
            **({"cluster": self.bound.as_dict()} if self.bound is not None else {}),
            "lab": _serialize_versions(self.lab) if self.lab is not None else None,
        }


@dataclass(frozen=True, slots=True)
class StepForecast:
    """The number of server failures that each database tolerates at the worst point of a step and after the step.

    A negative number means that the database has no quorum. Only :meth:`Plan.forecast` sets ``is_safe_point`` and
    ``hazard``, which describe the state after the step.
    """

    step: Step
    during: Mapping[str, int]
    after: Mapping[str, int]
    is_safe_point: bool = False
    hazard: ListHazard | None = None


def forecast_steps(steps: Sequence[Step], start: Forecast) -> tuple[StepForecast, ...]:
    """Return the fault tolerance of nb and sb during and after each of ``steps``, starting from ``start``."""
    rows, current = [], start
    for step in steps:
        impact = step.impact(current)
        during = {db.value: impact.during.standing(db).margin for db in DATABASES}
        after = {db.value: impact.after.standing(db).margin for db in DATABASES}
        rows.append(StepForecast(step, during, after))
        current = impact.after
    return tuple(rows)


def find_write_clients(view: ClusterView) -> tuple[Workload, ...]:
    """Return the write clients, which are the Deployments that have OVN_DB_IPS.

    They connect only to leaders, so all of their writes stall if the leader is not listed. In contrast, ovn-controller
    (in the DaemonSets) reads from any member.
    """
    return tuple(
        workload for workload in view.workloads if workload.kind == "Deployment" and "OVN_DB_IPS" in workload.env
    )


def find_members_unknown_to_clients(view: ClusterView) -> frozenset[str]:
    """Return the member addresses that are missing from OVN_DB_IPS of a write client or of one of its pods."""
    members = {host for database in DATABASES for host in health.member_hosts(view, database)}
    return frozenset(host for listed in _read_client_lists(view) for host in members - listed)


def _read_client_lists(view: ClusterView, awaited: Collection[str] = ()) -> list[set[str]]:
    """Return OVN_DB_IPS of each write client, and of its pods unless its name is in ``awaited``."""
    clients = find_write_clients(view)
    apps = [client.app for client in clients if client.name not in awaited]
    pods = [pod for app in apps for pod in view.pods_of(app) if pod.active and is_on_ready_node(view, pod)]
    environments = [client.env for client in clients] + [pod.env for pod in pods]
    return [set(split_list(env["OVN_DB_IPS"])) for env in environments if "OVN_DB_IPS" in env]


def load(text: str, source: str = "the input") -> Plan:
    """Parse a plan that was saved as JSON.

    Raise :class:`BadInput` if it is invalid or its steps were edited. ``source`` names the input in that error.
    """
    if not text.lstrip().startswith("{"):
        todo = "create a plan with `ovnswap plan ... -f plan.json`; to test a runbook, use `ovnswap rehearse`"
        raise BadInput(f"{source} is not a plan: expected a JSON object", todo=todo)
    try:
        data = json.loads(text)
        if data["apiVersion"] != API_VERSION or data["kind"] != "Plan":
            raise ValueError(f"expected apiVersion {API_VERSION} and kind Plan")
        _validate_fields(data)
        data = upgrade_plan(data)
        plan = Plan(
            procedure=data["procedure"],
            taken_over_from=data.get(_TAKEN_OVER_KEY, ""),
            verb=data["verb"],
            old=Target.from_dict(data["old"]) if data["old"] else None,
            new=Target.from_dict(data["new"]) if data["new"] else None,
            steps=tuple(map(from_dict, data["steps"])),
            order=data["order"],
            notes=tuple(data["notes"]),
            tasks=parse_tasks(data["notes"], data.get(TIMINGS_KEY, {})),
            checks=tuple(Check.from_dict(check) for check in data["checks"]),
            bound=ClusterFingerprint.from_dict(data["cluster"]) if data.get("cluster") else None,
            lab=parse_versions(data["lab"]) if data["lab"] else None,
        )
        saved_digest = data["digest"]
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        reason = str(error) if isinstance(error, ValueError) else "a field has the wrong type"
        reason = f"the field {error} is missing" if isinstance(error, KeyError) else reason
        raise BadInput(
            f"{source} is not a plan: {reason}", todo="create a plan with `ovnswap plan ... -o json`"
        ) from None
    if plan.digest != saved_digest:
        raise BadInput(
            f"{source}: the steps do not match the plan's digest {saved_digest}", todo="generate the plan again"
        )
    return plan


def _serialize_versions(lab: Versions) -> dict[str, str]:
    return {"kubernetes": ".".join(map(str, lab.kubernetes)), "kubeOvn": lab.kube_ovn, "ovs": lab.ovs}


def parse_versions(data: Mapping[str, str]) -> Versions:
    """Parse the stored form of the releases. Raise ValueError or KeyError if it is invalid."""
    _validate_value("lab", data, _serialize_versions(Versions()))
    if not (release := re.fullmatch(r"([0-9]{1,2})\.([0-9]{1,3})", data["kubernetes"])):
        raise ValueError(f"invalid Kubernetes version {data['kubernetes']!r}")
    return Versions((int(release[1]), int(release[2])), data["kubeOvn"], data["ovs"])


_CHECK_TEMPLATE = {name: [""] if value == () else value for name, value in Check("", "", "").as_dict().items()}
_TARGET_TEMPLATE = Target("", "", is_named_by_address=True).as_dict()
_PLAN_TEMPLATE: dict[str, Any] = dict.fromkeys(("procedure", "verb", "order", "digest"), "")
_PLAN_TEMPLATE |= {
    "old": _TARGET_TEMPLATE,
    "new": _TARGET_TEMPLATE,
    "notes": [""],
    "checks": [_CHECK_TEMPLATE],
    "steps": [{}],
}
"""A template with the expected type and structure of each field of a saved plan."""
_REQUIRED_NODES = {"remove": ("old",), "add": ("new",), "replace": ("old", "new")}
"""The nodes that a plan must name, by operation. Other operations require at least one of the two nodes."""


def _validate_fields(data: Mapping[str, Any]) -> None:
    """Raise ValueError if a field has the wrong type, contains an unknown key, or a required node is missing.

    Unknown keys are rejected because this release would silently ignore what their author intended.
    """
    for name, template in _PLAN_TEMPLATE.items():
        if data[name] is not None or template is not _TARGET_TEMPLATE:
            _validate_value(name, data[name], template)
    _validate_value(TIMINGS_KEY, data.get(TIMINGS_KEY, {}), {timing.value: [""] for timing in NoteTiming})
    if _TAKEN_OVER_KEY in data:
        _validate_value(_TAKEN_OVER_KEY, author := data[_TAKEN_OVER_KEY], "")
        if data["procedure"] != ProcedureName.GUARDED or not (is_python_procedure(author) or author in BUILT_IN):
            raise ValueError(f"the field {_TAKEN_OVER_KEY} must name a procedure, and is valid only in a guarded plan")
    missing = [name for name in _REQUIRED_NODES.get(data["verb"], ()) if not data[name]]
    if missing or not (data["old"] or data["new"]):
        raise ValueError(f"a plan to {data['verb']} requires a node in {' and '.join(missing) or 'old or new'}")


def _validate_value(name: str, value: Any, template: Any) -> None:
    if type(value) is not type(template):
        raise ValueError(f"the field {name} has the wrong type")
    if isinstance(value, list):
        for item in value:
            _validate_value(name, item, template[0])
    elif template and isinstance(value, dict):
        if unknown := sorted(set(value) - set(template)):
            raise ValueError(
                f"the field {name} contains keys that {API_VERSION} does not support: {', '.join(unknown)}"
            )
        for key, part in value.items():
            _validate_value(name, part, template[key])


def plan_from_text(text: str, source: str = "the input") -> Plan:
    """Read a plan that was saved as JSON or YAML. Raises :class:`BadInput`, naming ``source``, if it is invalid."""
    with parsing_file(source):
        return load(to_json(text), source)


def to_json(text: str) -> str:
    """Convert a YAML plan to JSON, and return any other text unchanged. Raises ValueError for invalid YAML."""
    lines = (line for line in text[:10_000].splitlines() if line and not line.startswith(("#", "%", "---")))
    if re.match(r"apiVersion: *[\"']?ovnswap/", next(lines, "")) is None:
        return text
    try:
        return json.dumps(yaml_loader.load(re.sub(r"\n---\s*\Z", "\n", text)))
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        raise ValueError(f"invalid YAML{f' at line {mark.line + 1}' if mark else ''}") from None


@dataclass(frozen=True, slots=True)
class ClusterFingerprint:
    """The identity of a cluster.

    Attributes:
        clusters: The Raft cluster ID of each database.
        servers: The first four digits of each server ID, by database and address.
        uid: The UID of the kube-system namespace, or "" if the cluster is known only from pasted output.
    """

    clusters: Mapping[str, str]
    servers: Mapping[str, Mapping[str, str]]
    uid: str = ""

    @classmethod
    def from_view(cls, view: ClusterView, uid: str = "") -> ClusterFingerprint:
        """Return the identity of the cluster in ``view``, omitting unknown or conflicting cluster IDs."""
        clusters: dict[str, str] = {}
        servers: dict[str, dict[str, str]] = {}
        for database in DATABASES:
            ids = {status.cluster_id for _, status in view.statuses(database) if status.cluster_id}
            clusters |= {database.value: ids.pop()} if len(ids) == 1 else {}
            servers[database.value] = {entry.address: entry.sid4 for entry in health.members(view, database)}
        return cls(clusters, servers, uid)

    def describe_cluster_id_change(self, view: ClusterView) -> str:
        """Describe a cluster ID that differs in ``view``, or return "" if there is none. Server IDs are ignored."""
        current = ClusterFingerprint.from_view(view).clusters
        changed = [name for name, known in self.clusters.items() if current.get(name, known) != known]
        return (
            f"the cluster ID of {changed[0]} is {current[changed[0]]}, but {self.clusters[changed[0]]} was expected"
            if changed
            else ""
        )

    def describe_difference(self, view: ClusterView, uid: str = "") -> str:
        """Describe a UID, cluster ID or server ID that differs from this fingerprint, or return "" if there is none."""
        current = ClusterFingerprint.from_view(view)
        if self.uid and uid and self.uid != uid:
            return f"the plan is for cluster {self.uid}, but this cluster is {uid}"
        if other := self.describe_cluster_id_change(view):
            return other
        for name, known_servers in self.servers.items():
            for address, sid in known_servers.items():
                if (server := current.servers.get(name, {}).get(address, sid)) != sid:
                    return f"the {name} server at {address} has the ID {server}, but the plan expects {sid}"
        return ""

    def as_dict(self) -> dict[str, Any]:
        """Return the fingerprint as JSON-compatible data."""
        ids = {"clusters": dict(self.clusters), "servers": {name: dict(ids) for name, ids in self.servers.items()}}
        return {**ids, **({"uid": self.uid} if self.uid else {})}

    @classmethod
    def from_dict(cls, data: Mapping[str, Any]) -> ClusterFingerprint:
        """Parse the output of :meth:`as_dict`. Raise TypeError, KeyError or AttributeError for invalid data."""
        servers = {name: dict(ids) for name, ids in data["servers"].items()}
        return cls(dict(data["clusters"]), servers, str(data.get("uid", "")))


class NoteTiming(Enum):
    """The time, relative to the run, at which the operator must act on a note."""

    BEFORE = "before"
    AFTER = "after"


@dataclass(frozen=True, slots=True)
class Task:
    """A note that the operator must act on before or after the run."""

    text: str
    timing: NoteTiming


def select_tasks(tasks: Iterable[Task], timing: NoteTiming) -> list[str]:
    """Return the text of each task that has ``timing``."""
    return [task.text for task in tasks if task.timing is timing]


def serialize_tasks(tasks: Sequence[Task]) -> dict[str, dict[str, list[str]]]:
    """Return the JSON field that groups ``tasks`` by their timing, or no field if there are none."""
    return {TIMINGS_KEY: {timing.value: select_tasks(tasks, timing) for timing in NoteTiming}} if tasks else {}


def parse_tasks(notes: Iterable[str], groups: Mapping[str, Sequence[str]]) -> tuple[Task, ...]:
    """Return the ``notes`` of a saved plan that :func:`serialize_tasks` has also stored in ``groups``."""
    timings = {note: timing for timing in NoteTiming for note in groups.get(timing.value, ())}
    return tuple(Task(note, timings[note]) for note in notes if note in timings)
