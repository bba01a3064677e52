"""The building blocks of the printed checks, with which an operator enforces a safety rule.

Each command is self-contained, and is either a test or a wait. A test that fails prints a line that starts with
``STOP:`` and exits with a nonzero code. A wait loops until its condition holds. Unless a docstring says otherwise, a
failed query does not count as success.
"""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol, override

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Database,
    Fact,
    Pod,
    health,
)
from harness.procedures.steps import command_lines
from harness.util.quoting import Expression, clean, word

STOP_PREFIX = "STOP: "
"""The start of the line that a failed test prints."""

EACH_POD = Expression("$p")

NODE_IPS_PATH = '.spec.containers[*].env[?(@.name=="NODE_IPS")].value'


class NamedRule(Protocol):
    """A precondition, or a rule about order."""

    @property
    def id(self) -> str: ...


@dataclass(frozen=True, slots=True)
class RuleCheck:
    """A printed command that enforces a safety rule. Its trailing comment has the rule's ID and the ``purpose``."""

    rule_id: str
    command: str
    purpose: str

    @override
    def __str__(self) -> str:
        return f"{self.command}  # {self.rule_id}: {self.purpose}"


def stop_unless(test: str, rule: NamedRule, problem: str) -> str:
    """Return a command that reports ``problem`` and fails, unless ``test`` succeeds."""
    return f"{test} || {{ echo {word(f'{STOP_PREFIX}{rule.id}: {problem}')}; false; }}"


def wait_until(test: str) -> str:
    """Return a command that repeats ``test`` until it succeeds."""
    return f"until {test}; do sleep 3; done"


def format_label_selector(view: ClusterView) -> str:
    """Return the selector of the ovn-central label. If the label is unknown, the result uses ``$label``."""
    return word("=".join(view.label)) if view.knows(Fact.LABEL) else '"$(echo $label | tr " " ,)"'


def format_patterns(texts: Iterable[str]) -> str:
    return " ".join(f"-e {word(text)}" for text in texts)


def format_node_patterns(nodes: Sequence[str]) -> str:
    return " ".join(f"-e {shlex.quote(f' {clean(node)} ')}" for node in nodes)


def select_nodes(nodes: Sequence[str]) -> str:
    """Return a command that selects the rows of ``kubectl get pod -o wide`` that have one of ``nodes``."""
    return f"grep -F {format_node_patterns(nodes)}"


def list_running_pods(view: ClusterView, *, is_ready: bool = False) -> str:
    """Return a pipeline that prints one row for each running pod.

    The table of pods is used, because no field selector excludes a terminating pod.
    """
    state = "' [1-9]/[1-9] +Running '" if is_ready else "' Running '"
    return f"kubectl get pod -n {word(view.namespace)} -l app={CENTRAL} -o wide | grep -E {state}"


def in_pods_on(view: ClusterView, nodes: Sequence[str], command: str, *, is_ready: bool = False) -> str:
    """Return a pipeline that runs ``command`` for each running pod on ``nodes``, with the pod's name in ``$p``."""
    pods = list_running_pods(view, is_ready=is_ready)
    return f"{pods} | {select_nodes(nodes)} | while read -r p rest; do {command}; done"


def query_statuses(
    view: ClusterView, nodes: Sequence[str], databases: Sequence[Database], *, is_ready: bool = False
) -> str:
    queries = "; ".join(command_lines.query_status(view, EACH_POD, database) for database in databases)
    return in_pods_on(view, nodes, queries, is_ready=is_ready)


def are_following(
    view: ClusterView, nodes: Sequence[str], databases: Sequence[Database], *, is_ready: bool = False
) -> str:
    """Return a test that the servers on ``nodes`` are members and know a leader, which may be on another node."""
    pattern = "'^(Status: cluster member|Leader: (self|[0-9a-f]{4}))$'"
    count = 2 * len(databases) * len(nodes)
    return f"{query_statuses(view, nodes, databases, is_ready=is_ready)} | grep -Ec {pattern} | grep -qx {count}"


def is_not_member(view: ClusterView, nodes: Sequence[str], databases: Sequence[Database], address: str) -> str:
    """Return a test that a server on ``nodes`` responds, and that none of them lists a server at ``address``."""
    patterns = format_patterns(("Servers:", f":[{address}]:", f":{address}:"))
    statuses = query_statuses(view, nodes, databases)
    return f"{statuses} | grep -oF {patterns} | sort -u | tr -d '\\n' | grep -qx Servers:"


def read_node_ips(view: ClusterView) -> str:
    return f"kubectl get deployment {CENTRAL} -n {word(view.namespace)} -o 'jsonpath={{.spec.template{NODE_IPS_PATH}}}'"


def describe_check(rule: NamedRule, command: str, purpose: str) -> RuleCheck:
    return RuleCheck(rule.id, command, clean(purpose))


def format_test(rule: NamedRule, test: str, purpose: str, problem: str) -> RuleCheck:
    return describe_check(rule, stop_unless(test, rule, problem), f"{purpose}, and stop if this prints STOP")


def format_wait(rule: NamedRule, test: str, condition: str) -> RuleCheck:
    return describe_check(rule, wait_until(test), f"wait until {condition}")


def find_listed_nodes(view: ClusterView, ignored: Iterable[str] = ()) -> list[str]:
    """Return the nodes in the Deployment's NODE_IPS, except those at the ``ignored`` addresses."""
    skipped = set(ignored)
    return [node.name for host in view.node_ips if host not in skipped and (node := view.node_at(host)) is not None]


def find_serving_pods(view: ClusterView) -> list[Pod]:
    """Return the Ready pods, except those of members that are down. A dead node's pod can still appear to be Ready.

    A predicted view has the original statuses, which do not apply to a pod that an earlier step starts.
    """
    down = {host for host in health.all_member_hosts(view) if health.is_down(view, host)}
    ready = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.ready and pod.node]
    return [pod for pod in ready if pod.address not in down or (pod.ready_since or 0.0) > view.at]


def print_not_member_check(rule: NamedRule, view: ClusterView, address: str) -> Iterator[RuleCheck]:
    """Yield a check that no member lists ``address``."""
    if nodes := find_listed_nodes(view, (address,)):
        test = is_not_member(view, nodes, DATABASES, address)
        problem = f"{address} may still be a member -> run ovnswap status"
        yield format_test(rule, test, f"check that {address} is not a member", problem)
