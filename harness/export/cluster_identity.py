"""Identify the cluster of an exported plan, and format the check that an operator runs before the plan's commands.

Context names, node names and addresses can be equal in two clusters. The UID of the kube-system namespace is unique,
does not depend on a running database server, and survives a recovery. Only a plan for a live cluster knows that UID, so
other plans use the Raft cluster IDs. ``pin_cluster`` in ``functions/`` makes the same check in a script.
"""

import re
from dataclasses import dataclass
from functools import cache

from harness.cluster import CENTRAL, DATABASES, ClusterView
from harness.procedures.plan import Plan
from harness.report.layout import wrap_text
from harness.report.plan_text import INDENT, StyledLine
from harness.util.quoting import word

_READ_UID = "kubectl get namespace kube-system -o 'jsonpath={.metadata.uid}'"
_UID_PLACEHOLDER = "<UID>"


@dataclass(frozen=True, slots=True)
class ClusterIdentity:
    """The known identifiers of a plan's cluster.

    Attributes:
        uid: The UID of the kube-system namespace, or "" if it is unknown.
        raft_ids: Every Raft cluster ID that a server reported. They are random, so one match identifies the cluster.
        namespace: The namespace of ovn-central.
    """

    uid: str
    raft_ids: tuple[str, ...]
    namespace: str

    @classmethod
    def from_plan(cls, plan: Plan, view: ClusterView) -> ClusterIdentity:
        ids = (status.cluster_id for database in DATABASES for _, status in view.statuses(database))
        uid = plan.bound.uid if plan.bound is not None else ""
        return cls(uid, tuple(dict.fromkeys(filter(None, ids))), view.namespace)

    def check_lines(self) -> list[StyledLine]:
        """Return the description and the command of the check, formatted for a terminal."""
        description = [StyledLine(line) for text in self.describe_check() for line in wrap_text(text)]
        return description + [StyledLine(INDENT + line, "command") for line in self.format_check()]

    def format_check(self) -> list[str]:
        """Return the lines of one shell command that pins the kubeconfig and verifies the cluster.

        After a failure, the shell has an empty kubeconfig. Commands that were pasted along with the check then fail.
        """
        if self.uid or not self.raft_ids:
            comparison = [f"{_READ_UID} |", f"  grep -Fx {word(self.uid or _UID_PLACEHOLDER)} &&"]
        else:
            where = f"-n {word(self.namespace)}"
            comparison = [
                f"{{ {_READ_UID}; echo",
                f"  for p in $(kubectl get pod {where} -l app={CENTRAL} -o name)",
                "  do",
            ]
            for database in DATABASES:
                comparison += [
                    f"    kubectl exec {where} $p -c {CENTRAL} -- ovn-appctl \\",
                    f"      -t {database.control} cluster/status {database.schema}",
                ]
            comparison += ["  done", "} | grep -wF \\", *(f"  -e {word(known)} \\" for known in self.raft_ids)]
            comparison[-1] = comparison[-1].removesuffix("\\") + "&&"
        return [
            "pinned=$(mktemp) &&",
            'kubectl config view --minify --flatten >"$pinned" &&',
            'export KUBECONFIG="$pinned" &&',
            *comparison,
            "echo 'cluster verified' || {",
            '  rm -f "$pinned"; export KUBECONFIG=/dev/null',
            "  echo 'STOP: cluster not verified (wrong cluster, or a command failed)' \\",
            "    '-> open a new shell, select the right context and repeat this check'",
            "}",
        ]

    def describe_check(self) -> list[str]:
        """Return the paragraphs that explain :meth:`format_check`. Commands are enclosed in backticks."""
        usage = (
            "Run this check first, and again in every new shell. Continue only if it prints `cluster verified`. "
            "It pins the shell to a copy of the current kubeconfig context, so a context switch has no effect. "
            "The copy contains your credentials. Afterwards, delete the file named in $pinned and close the shell."
        )
        lookup = f"To get the UID, run `{_READ_UID}` with `--context` set to the intended cluster."
        if self.uid:
            return [usage]
        if not self.raft_ids:
            problem = "The input of this plan does not identify the cluster."
            return [
                usage,
                f"{problem} Replace `{_UID_PLACEHOLDER}` with the UID of its kube-system namespace. {lookup}",
            ]
        fallback = (
            "The check compares Raft cluster IDs, so it fails if no server is running or a recovery has replaced them. "
            "In that case, add `-e UID` after `grep -wF`, with the UID of the kube-system namespace."
        )
        return [usage, f"{fallback} {lookup}"]


def remove_cluster_check(text: str) -> str:
    """Replace each cluster check in ``text`` with empty lines, so that the line numbers stay the same.

    The check may be indented and may name any cluster. A check with any other edit is kept.
    """
    return _compile_check_pattern().sub(lambda check: "\n" * check[0].count("\n"), text)


@cache
def _compile_check_pattern() -> re.Pattern[str]:
    """Return a pattern for every form of :meth:`ClusterIdentity.format_check`."""
    samples = (ClusterIdentity("SLOT", (), ""), ClusterIdentity("", ("SLOT",), "SLOT"))
    forms = ("\n".join(f" *{re.escape(line.strip())} *" for line in sample.format_check()) for sample in samples)
    value = f"(?:[a-z0-9-]+|'[a-z0-9-]+'|'{_UID_PLACEHOLDER}')"
    # There can be several Raft cluster IDs, and the operator may have added the UID.
    pattern = "|".join(forms).replace(re.escape("-wF \\"), rf"-wF(?: -e {value})? \\(?:\n *-e {value} \\)*")
    return re.compile(f"^(?:{pattern.replace('SLOT', value)})$", re.MULTILINE)
