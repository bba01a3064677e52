"""The way out of what is wrong with a cluster, found by trying: what is advised would be granted as things are, so that
no advice ends in a refusal or leads in a circle."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from harness.cluster import DATABASES, ClusterView, Node, NodeFiles, health, placement
from harness.cluster.addresses import split_list
from harness.cluster.database_copy import places, recover_from
from harness.cluster.preflight import REFUSED, Check
from harness.errors import OvnswapError, Refused
from harness.procedures import diagnosis
from harness.procedures.advice_tags import (
    Advice,
    InlineCommand,
    NeedsAccess,
    OutputRequest,
    UnresponsivePod,
    request_output,
)
from harness.procedures.diagnosis import advice_commands as kubectl
from harness.procedures.diagnosis import node_lists as lists
from harness.procedures.diagnosis.conditions import access
from harness.procedures.diagnosis.conditions import stale_input as between
from harness.procedures.plan import Plan
from harness.procedures.request import Look, Wanted, make
from harness.util.quoting import word
from harness.util.tagged_text import find_tag, has_tag, keep_tags, tag

DOES = {
    "repair": "let its servers start anew with a copy from the others",
    "readdress": "replace the old address with the new one",
    "replace": "put another node in its place",
    "add": "bring it in",
    "remove": "take it out",
    "recover": "build the databases anew from the best copy",
}
"""What the plan for each verb does about what is wrong."""


SET_LISTS = "set Kubernetes' lists to the members that raft has"
NO_WAY = "wait a minute, then look again"
OPEN = ("AWAY", "MAJORITY", "LEFT", "FIRST", "Q-ROLL")
"""Checks of plans that say what is in their way, and name nothing that was tried."""


def diagnose(
    view: ClusterView, files: Mapping[str, NodeFiles] | None = None, *, begun: bool = False
) -> tuple[Check, ...]:
    """Everything that is wrong, the conditions that forbid a change first, each with its way out; empty if all is in
    order. ``files`` are the database directories that were looked at, by node; ``begun``: a run is not over."""
    ways = WaysOut(view, (files or {}).get, begun=begun)
    found = [ways.told(check) for check in diagnosis.findings(view, files)]
    requests = [(check, request) for check in found if (request := find_tag(check.todo, OutputRequest))]
    commands = tuple(dict.fromkeys(line for check, _ in requests for line in check.commands))
    if len(commands) > 1:  # List all commands under the first finding, so that the user pastes output only once.
        first, request = requests[0]
        found[found.index(first)] = replace(first, todo=request_output(request.suffix, several=True), commands=commands)
    return tuple(found)


def needs_way(check: Check) -> bool:
    """Whether ``check`` is more than a warning that says by itself what to do."""
    return check.verdict == REFUSED or check.id == "DRIFT"


def plan_for(wanted: Wanted, view: ClusterView, look: Look) -> Plan:
    """The plan for what somebody asks, as :func:`make` gives it. What refuses it has its way out, too."""
    if (unknown := access.unknown_state(view, wanted.gone)) is not None:
        raise Refused(unknown.seen, why=unknown.why, todo=f"{unknown.todo}: {unknown.commands[0]}")
    plan = make(wanted, view, look)
    if not plan.refusals:
        return plan
    ways, mended = WaysOut(view, look), replace(wanted, mend=True)
    # The plan that is asked for compares the files of its own newcomer, and another one may be refused.
    own = re.escape(word(wanted.spare or wanted.node))
    plain = re.compile(rf"(?<=ovnswap apply )(?:repair|readdress) {own}(?= compares)")
    whole = (lambda _: wanted.typed) if wanted.verb in ("add", "replace", "repair", "readdress") else r"\g<0>"
    checks = [ways.told(replace(one, todo=keep_tags(plain.sub(whole, one.todo), one.todo))) for one in plan.checks]
    if not wanted.mend and ways.grants(mended):
        at = next(number for number, check in enumerate(checks) if check.verdict == REFUSED)
        offer = f"{checks[at].todo}; or, if nobody else changes the cluster now: ovnswap plan {mended.typed}"
        checks[at] = replace(checks[at], todo=offer)
    return replace(plan, checks=tuple(checks))


def _prefix_advice(prefix: str, advice: str) -> str:
    """Return ``advice`` after ``prefix``. Only the need for cluster access still applies to the combined advice."""
    combined = prefix + advice
    return tag(combined, Advice.ONLY_WITH_ACCESS) if has_tag(advice, Advice.ONLY_WITH_ACCESS) else combined


class WaysOut:
    """Tries plans on one view of a cluster, none twice. ``begun``: a run has changed the lists in Kubernetes and is not
    over, so that they are not put back."""

    def __init__(self, view: ClusterView, look: Look, *, begun: bool = False) -> None:
        self._begun, self._seen = begun, view
        free = spares(view)
        self._spare = free[0].name if len(free) == 1 else SPARE.name
        likes = next((node.labels for node in view.labelled()), {})
        new = replace(SPARE, labels={key: value for key, value in likes.items() if key != view.label[0]})
        self._view = view if len(free) == 1 else replace(view, nodes=(*view.nodes, new))
        self._look: Look = lambda name: look(name) if name != SPARE.name else None
        self._made: dict[Wanted, Plan | OvnswapError] = {}

    def told(self, check: Check) -> Check:
        """``check`` with its way out, if it does not say by itself what only hands can do."""
        if not needs_way(check):
            return check
        found = self._way(check, set())
        if not found.todo and self._begun:  # the run's lists only stay while something else helps
            found = replace(found, todo=SET_LISTS if (typed := lists.typed(self._view, ())) else "", commands=typed)
        elif self._begun and has_tag(found.todo, Advice.ONLY_START_NODES):
            other = WaysOut(self._seen, self._look).told(check)
            found = found if other.commands else other  # these would undo the run: the refusal of resume has them
        if found.todo and not (self._view.unknown and has_tag(found.todo, Advice.ONLY_WITH_ACCESS)):
            return replace(check, todo=found.todo, commands=found.commands)
        pods = {node.name: self._view.central_pod(node.name) for node in self._nodes(check)}
        stuck = tuple(kubectl.log(self._view, name) for name, pod in pods.items() if pod is None or not pod.ready)
        then = "; without that access" if found.todo else "; if it stays"
        todo = (found.todo or NO_WAY) + f"{then}, see why the pods do not run" * bool(stuck)
        return replace(check, todo=todo if found.todo else tag(todo, Advice.WAIT), commands=stuck)

    def _nodes(self, check: Check) -> list[Node]:
        """The nodes that ``check`` is about: all members if it names none."""
        placed = (node.address for node in self._view.labelled())
        hosts = check.hosts or (*self._view.node_ips, *sorted(health.all_member_hosts(self._view)), *placed)
        return [node for host in dict.fromkeys(hosts) if (node := self._view.node_at(host)) is not None]

    def _way(self, check: Check, tried: set[Wanted]) -> Check:
        """``check`` with what can be done about it: lists that are set right, machines that are started, or a plan that
        is granted; without ``todo`` if there is nothing."""
        if check.id == "LAST-COPY":
            return self._with_last_copy(check)
        pod = find_tag(check.todo, UnresponsivePod)
        if pod is not None and (way := self._granted(replace(check, todo=""), tried)).todo:
            return replace(way, todo=_prefix_advice(f"{pod.preamble} ", way.todo))
        if check.todo and check.id != "PODS":
            return check
        if not (tried or self._begun) and lists.is_held(self._view) and (rest := self.rest_of_change()):
            held = "a plan of ovnswap holds the rollout: ask who is at it; if nobody is"
            return replace(check, todo=f"{held}: ovnswap plan {rest.typed}", commands=())
        nodes = self._nodes(check)
        dead = bool(check.hosts and nodes) and not any(node.ready for node in nodes)  # no list gives these their pods
        if not dead and (typed := lists.typed(self._view, check.hosts, begun=self._begun)):
            for name in lists.may_double(self._view) if any("NODE_IPS" in line for line in typed) else ():
                if self.grants(steered := Wanted("guarded", "add", name)):
                    return replace(check, todo=f"give it its place again: ovnswap plan {steered.typed}", commands=())
            return replace(check, todo=f"{SET_LISTS}{self._meant(check)}", commands=typed)
        if asked := between.partly_told.found(self._view):  # no plan is granted on a part of the texts
            return replace(check, todo=asked[0].todo, commands=asked[0].commands)
        if check.todo:
            return check
        moved = "" if tried else self._moved()
        found, down = self._granted(check, tried), [node.name for node in nodes if not node.ready]
        if moved and not down:
            return replace(
                found, todo=_prefix_advice(f"{moved}; if that can't be, ", found.todo) if found.todo else moved
            )
        if not down or has_tag(found.todo, Advice.START_NODES_OR_ELSE):
            return found
        start = f"start {' and '.join(down)} again"
        if not found.todo or has_tag(found.todo, Advice.ONLY_START_NODES):
            return replace(found, todo=tag(start, Advice.ONLY_START_NODES))
        if_gone = f"{start}; if {'it is' if len(down) == 1 else 'they are'} gone for good, "
        return replace(found, todo=tag(_prefix_advice(if_gone, found.todo), Advice.START_NODES_OR_ELSE))

    def _with_last_copy(self, check: Check) -> Check:
        """Replace the suggested recovery with its own remediation if unreachable members may have a better copy.

        The rest of the advice stays, because it contains the option that keeps the running data.
        """
        for node in self._nodes(check) if check.hosts else ():
            made = self._plan(Wanted("guarded", "recover", node.name))
            if isinstance(made, Plan) and made.refusals and made.refusals[0].id == "AWAY":
                parts = re.split(rf"{re.escape(recover_from(node.name))}(?![\w/-]|\.\w)", check.todo)
                return replace(check, todo=made.refusals[0].todo.join(parts))
        return check

    def _meant(self, check: Check) -> str:
        """The plan for somebody who has changed the list on purpose."""
        nodes = self._nodes(check) if len(check.hosts) == 1 else []
        for name, is_in in ((node.name, node.address in health.all_member_hosts(self._view)) for node in nodes):
            wanted = Wanted("guarded", "remove" if is_in else "add", name)
            if self.grants(wanted) or self.grants(wanted := replace(wanted, accept_stall=True)):
                return f"; or, if {name} is to {'go' if is_in else 'come in'}: ovnswap plan {wanted.typed}"
        return ""

    def _moved(self) -> str:
        """What mends a database whose members have all got new addresses, so that none is left to let them in."""
        view = self._view
        old = [host for host in view.node_ips if view.node_at(host) is None]
        new = [node.name for node in view.labelled() if node.address not in view.node_ips]
        if not (old and new) or all(view.leader(database) is not None for database in DATABASES):
            return ""
        return f"give {' and '.join(new)} the old address{'es' * (len(new) > 1)} again ({', '.join(old)})"

    def _granted(self, check: Check, tried: set[Wanted]) -> Check:
        """The same for plans alone: one that is granted, or else the way out of what keeps the others from it."""
        refused: list[Check] = []
        for wanted in list(self._candidates(check, tried)):
            if wanted in tried:
                continue
            tried.add(wanted)
            made = self._plan(wanted)
            if isinstance(made, Plan) and not made.refusals:
                typed = wanted.typed.replace(f"--with {SPARE.name}", "--with SPARE")
                return replace(check, todo=f"{DOES[wanted.verb]}: ovnswap plan {typed}", commands=())
            if isinstance(made, Plan):
                first = made.refusals[0]
                is_open = first.id in OPEN and find_tag(first.todo, NeedsAccess) is None
                refused.append(replace(first, todo="", commands=()) if is_open else first)
            elif has_tag(made.todo, Advice.CHOOSE_COPY):  # only people know which copy counts
                todo = f"{DOES[wanted.verb]} (ovnswap plan {wanted.typed}): {made.todo}"
                refused.append(replace(check, todo=todo, commands=()))
            elif (needs_access := find_tag(made.todo, NeedsAccess)) is not None:
                todo = tag(f"{made.seen}: {needs_access.recommendation}", Advice.ONLY_WITH_ACCESS)
                refused.append(replace(check, todo=todo, commands=()))
            elif wanted.gone or has_tag(made.todo, Advice.NO_COPY):
                refused.append(replace(check, todo=f"{made.seen}: {made.todo}", commands=()))
            elif (inline := find_tag(made.todo, InlineCommand)) is not None:
                refused.append(replace(check, todo=inline.request, commands=(inline.command,)))
        best = check
        for way in (self._way(one, tried) for one in refused):
            if way.todo and not has_tag(way.todo, Advice.ONLY_START_NODES):
                return way
            best = best if best.todo else way
        return self._granted(check, tried) if refused and not best.todo else best  # now with --mend

    def _candidates(self, check: Check, tried: set[Wanted]) -> Iterator[Wanted]:
        """Plans that may help, the cheapest first. Only a member that does not answer is taken out. Where the search
        has come back to a repair, two members are in each other's way: then one is repaired in spite of the other."""
        view = self._view
        hosts = check.hosts or tuple(sorted({*view.node_ips, *health.all_member_hosts(view)}))
        up = [node for host in hosts if (node := view.node_at(host)) is not None and node.ready]
        variants = ((False, False), (False, True), (True, False), (True, True))
        gone = [host for host in sorted({*view.node_ips, *health.all_member_hosts(view)}) if view.node_at(host) is None]
        for node in up:
            repair = Wanted("guarded", "repair", node.name)
            yield from (replace(repair, accept_stall=stall, mend=repair in tried) for stall in (False, True))
            for stall, mend in variants if node.address not in health.all_member_hosts(view) else ():
                yield Wanted("guarded", "readdress" if gone else "add", node.name, accept_stall=stall, mend=mend)
        for host in hosts:
            if host not in [node.address for node in up] and (host in gone or view.node_at(host) is not None):
                name = view.name_at(host)
                for stall, mend in variants:
                    yield Wanted("guarded", "replace", name, self._spare, accept_stall=stall, mend=mend)
                for stall, mend in variants:
                    yield Wanted("guarded", "remove", name, accept_stall=stall, mend=mend)
        if any(view.leader(database) is None for database in DATABASES):
            yield Wanted("guarded", "recover", "")
            down = [node.name for node in places(view) if not node.ready]
            yield Wanted("guarded", "recover", "", gone=(*down, *gone))

    def rest_of_change(self) -> Wanted | None:
        """The plan that finishes a change of which no run is on record, if it is granted. Plans change the agents'
        OVN_DB_IPS last, so these tell who the members were."""
        view = self._view
        agents = (one.env.get("OVN_DB_IPS", "") for one in view.workloads if one.kind == "DaemonSet")
        before = {host for listed in agents for host in split_list(listed)}
        # A plan begins with NODE_IPS only where that gets its newcomer: else somebody has edited the list.
        now = [{*view.node_ips} if {*view.node_ips} - before else before, {node.address for node in view.labelled()}]
        now += [{*health.member_hosts(view, database)} for database in DATABASES]
        old, new = (
            [*map(view.name_at, hosts)] for hosts in (before - set.intersection(*now), set.union(*now) - before)
        )
        if not before or len(old) > 1 or len(new) > 1 or not (old or new):
            return None
        node, spare, *_ = (*old, *new, "")
        wanted = Wanted("guarded", "replace" if spare else "remove" if old else "add", node, spare)
        return next((one for one in (wanted, replace(wanted, accept_stall=True)) if self.grants(one)), None)

    def grants(self, wanted: Wanted) -> bool:
        """Whether the plan would be allowed now."""
        made = self._plan(wanted)
        return isinstance(made, Plan) and not made.refusals

    def _plan(self, wanted: Wanted) -> Plan | OvnswapError:
        if wanted not in self._made:
            try:
                self._made[wanted] = make(wanted, self._view, self._look)
            except OvnswapError as error:
                self._made[wanted] = error
        return self._made[wanted]


SPARE = Node("spare", "192.0.2.1")
"""Stands for a node that people have to choose, or to add (an address for documentation: RFC 5737)."""


def spares(view: ClusterView) -> list[Node]:
    """The nodes that could become members: those of the control plane, if there are any."""
    used = {*view.node_ips, *health.all_member_hosts(view), *(node.address for node in view.labelled())}
    free = [node for node in view.nodes if node.ready and node.address not in used and not placement.closed(view, node)]
    free = [node for node in free if view.central_pod(node.name) is None]
    return [node for node in free if "node-role.kubernetes.io/control-plane" in node.labels] or free
