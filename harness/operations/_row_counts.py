"""Show how many rows a restore would overwrite, before the operator confirms it."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import TYPE_CHECKING

from harness.cluster import Database
from harness.cluster.backup_file import SUMMARIZED_TABLES
from harness.operations.callbacks import Callbacks, Proposal
from harness.procedures.steps import RestoreBackup

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor


def with_row_counts(callbacks: Callbacks) -> Callbacks:
    """Return callbacks that add the database's current row counts to the notes of a proposed restore."""

    def confirm(proposal: Proposal) -> bool:
        plan = proposal.plan
        step = next((step for step in plan.steps if isinstance(step, RestoreBackup)), None)
        if step is not None and not plan.refusals:
            note = _describe_rows(proposal.executor, step.database)
            plan = replace(plan, notes=(*plan.notes[:1], note, *plan.notes[1:]))  # The first note describes the backup.
        return callbacks.confirm(replace(proposal, plan=plan))

    return replace(callbacks, confirm=confirm)


def _describe_rows(executor: KubernetesExecutor, database: Database) -> str:
    counts = _query_row_counts(executor, database)
    if counts is None:
        return f"failed to count the rows that {database} contains now. Step 1 compares them with the backup"
    return f"{database} now contains {', '.join(f'{count} {table}' for table, count in counts.items())}"


def _query_row_counts(executor: KubernetesExecutor, database: Database) -> dict[str, int] | None:
    """Count the rows of the summarized tables on the leader. Return None if the query fails."""
    from harness.executors.kube import ovsdb_commands, pod_exec

    view = executor.view()
    leader = view.leader(database)
    pod = view.central_pod(leader[0]) if leader is not None else None
    if pod is None:
        return None
    tables = SUMMARIZED_TABLES[database]
    selects = [{"op": "select", "table": table, "where": [], "columns": ["_uuid"]} for table in tables]
    container = pod_exec.ContainerRef(executor.installation.namespace, pod.name, executor.installation.container)
    socket, query = f"unix:/var/run/ovn/ovn{database}_db.sock", json.dumps([database.schema, *selects])
    reply = ovsdb_commands.run(executor.api, container, "ovsdb-client", "query", socket, query)
    try:
        results = json.loads(reply.text)
        return {table: len(result["rows"]) for table, result in zip(tables, results, strict=False)} or None
    except (ValueError, KeyError, TypeError):
        return None
