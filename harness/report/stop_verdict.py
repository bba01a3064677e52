"""Format the answer to whether nodes may go down."""

from collections.abc import Callable, Sequence

from harness.cluster.preflight import REFUSED, Check
from harness.procedures.plan import API_VERSION
from harness.report import json_data
from harness.report.status_text import format_checklist, go_conditions
from harness.util.phrases import join_names


def format_stop_verdict(
    names: Sequence[str], checks: Sequence[Check], form: str | None, complete_commands: Callable[[str], str] = str
) -> str:
    """Format the verdict and its checks as text, or as JSON if ``form`` is ``json``.

    ``complete_commands`` adds options such as ``--context`` to the commands that the checks suggest.
    """
    is_allowed = all(check.verdict != REFUSED for check in checks)
    nodes = join_names(names)
    go = " ".join(["GO", " and ".join(go_conditions(checks))]).strip()
    verdict = f"{go}: {nodes} may stop now" if is_allowed else f"NO-GO: {nodes} must not stop now"
    if form != "json":
        return format_checklist(checks, form, complete_commands, verdict)
    return json_data.dump(
        {
            "apiVersion": API_VERSION,
            "kind": "Verdict",
            "ticket": verdict,
            "nodes": list(names),
            "mayStop": is_allowed,
            "checks": [check.as_dict() for check in checks],
        }
    )
