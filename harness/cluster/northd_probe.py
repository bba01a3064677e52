"""Read the interval at which ovn-northd probes its connections to the databases.

The value in NB_Global is authoritative. Kube-OVN copies OVN_NORTHD_PROBE_INTERVAL there only when the first node starts
without a leader (dist/images/start-db.sh), so the variable can differ from it.
"""

from __future__ import annotations

import re

DEFAULT_INTERVAL_MS = 5000
"""The default of both ovn-northd and Kube-OVN's OVN_NORTHD_PROBE_INTERVAL."""

OPTION = "NB_Global . options:northd_probe_interval"

QUERY = f"ovn-nbctl --no-leader-only --timeout=5 --if-exists get {OPTION}"
"""The command that prints the interval in an ovn-central container. collect.sh runs the same command."""


def parse_interval(output: str) -> int | None:
    """Return the milliseconds in the output of :data:`QUERY`, or None if the option is not set or the query failed."""
    match = re.fullmatch(r'"?([0-9]{1,9})"?', output.strip())
    return int(match[1]) if match is not None else None
