"""Rate the lines that ovn-central logs since Kube-OVN v1.15.36 and v1.16.18, before and after their redaction."""

import pytest

from harness.cluster.evidence import FailureCause, find_start_failures
from harness.cluster.log_lines import Severity, parse_log_line
from harness.pasted.collect.redaction import _run_awk

NB, CHECKER = "/etc/ovn/ovnnb_db.db", "0504 11:22:33.400000      71 raft_members.go:90]"
UUID = "0f6c1a52-7d1e-4c5b-9a40-3b1d2c9e8f70"
HARMLESS = (
    "Preserving existing Raft data; explicit migration is required for standalone",
    f"{NB}: validated Raft prefix through byte 8121; leaving zero-filled tail for ovsdb-server recovery",
    f"rebuilding OVN_Northbound from raft header /etc/ovn/ovnnb_db.hdr with server ID {UUID}",
    "failed to stop northd during cleanup",
    "nb health check failed: stuck in joining state",
    f"I{CHECKER} kicked stale duplicate OVN_Northbound member 4c1d at tcp:[10.44.0.22]:6643",
)
WARNINGS = {
    f"rebuilt OVN_Northbound with server ID {UUID}; waiting for Raft synchronization": "file-check-failed",
    "sb persistent Raft log validation failed": "file-check-failed",
    f"raft header cluster ID {UUID} does not match live cluster ID {UUID[::-1]}": "file-check-failed",
    f"W{CHECKER} failed to kick stale duplicate OVN_Northbound member 4c1d at tcp:[10.44.0.22]:6643: EOF": "GHOST",
}
ERRORS = {
    f"ERROR! cannot read database identity from {NB}; preserve it for explicit recovery": "damaged-file",
    f"ERROR! cannot determine the storage model of {NB}": "damaged-file",
    f"ERROR! expected OVN_Northbound in {NB}, found OVN_Southbound; refusing to replace the database": "damaged-file",
    "only 2 of 3 required nb peers are reachable": "damaged-file",
    f"no consistent live nb quorum is reachable; keeping {NB} unchanged": "damaged-file",
    "cannot rebuild OVN_Northbound from missing raft header or peer addresses": "damaged-file",
    "raft header /etc/ovn/ovnnb_db.hdr has an invalid cluster or server ID": "damaged-file",
    "failed to create a clean OVN_Northbound member from raft header": "damaged-file",
    f"failed to install rebuilt database {NB}; keeping the member unavailable": "damaged-file",
    "ERROR! NB/SB have mixed storage models; explicit recovery is required": "standalone-database",
    "ERROR! NODE_IPS contains an empty address: 10.44.0.21,": "invalid-node-ips",
    "ERROR! existing Raft data requires its Raft addresses or explicit migration to standalone": "not-in-node-ips",
}


def redact_line(line: str) -> str:
    """Return what ``collect --redact`` keeps of a log line."""
    return _run_awk(f"log: {line}\n").removeprefix("log: ").strip()


@pytest.fixture(params=["original", "redacted"])
def transform(request):
    return redact_line if request.param == "redacted" else str


@pytest.mark.parametrize("line", HARMLESS)
def test_harmless_line_is_not_reported(line: str, transform) -> None:
    assert parse_log_line(transform(line)).severity < Severity.WARNING
    assert not find_start_failures(transform(line))


@pytest.mark.parametrize(("line", "finding_id"), (WARNINGS | ERRORS).items())
def test_abnormal_line_has_meaning(line: str, finding_id: str, transform) -> None:
    message = parse_log_line(transform(line))
    assert (message.finding_id, message.severity) == (
        finding_id,
        Severity.ERROR if line in ERRORS else Severity.WARNING,
    )
    assert find_start_failures(transform(line)) == () or line in ERRORS
    assert list_causes(transform(line)) == list_causes(line)


def list_causes(log: str) -> list[tuple[FailureCause, str]]:
    return [(failure.cause, failure.database) for failure in find_start_failures(log)]


def test_start_failures_name_cause_and_database() -> None:
    assert set(list_causes("\n".join(ERRORS))) == {
        (FailureCause.DAMAGED_FILE, "nb"),
        (FailureCause.MIXED_STORAGE, ""),
        (FailureCause.ADDRESS_NOT_LISTED, ""),
    }
