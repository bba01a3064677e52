"""LOCK-FREE: only one run or node stop at a time.

Two actors that each see a healthy cluster can each stop a member, which loses quorum. ``apply`` and ``guide`` need no
check, because they hold the lock themselves.
"""

from harness.cluster import (
    ClusterView,
    run_record,
)
from harness.procedures.rules.base import Precondition
from harness.procedures.rules.printed import (
    RuleCheck,
    format_test,
)
from harness.util.quoting import word

RULE = Precondition(
    "LOCK-FREE",
    "No member is stopped or kicked while another run or the stop of a node holds the lock.",
    apply="Holds the lock.",
    guide="Holds the lock, or shows the check of the printed commands if it has no access to the cluster.",
    script="Stops before any change if the lock is held.",
    commands="Check the lock before each restart and kick.",
    script_functions=("check_lock", "lock_holder"),
)


def is_lock_free(view: ClusterView) -> str:
    """Return a test that the lock has no holder, or has expired according to the operator's clock."""
    path = f"jsonpath={{.metadata.annotations.{run_record.EXPIRY_ANNOTATION}}}"
    query = f"kubectl get lease {run_record.LEASE} -n {word(view.namespace)} --ignore-not-found -o {word(path)}"
    return f'expires=$({query}) && [ "${{expires:-0}}" -le "$(date +%s)" ]'


def print_check(view: ClusterView) -> RuleCheck:
    """Return the printed check that precedes a restart or a kick."""
    problem = "another run or a node's stop holds the lock -> wait, or check it with ovnswap lock show"
    return format_test(RULE, is_lock_free(view), "check that the lock is free", problem)
