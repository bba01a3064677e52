#!/usr/bin/env python3
"""Print a Kube-OVN release's rules as shell variables, for the lab's start script: ``release_rules.py v1.17.6``."""

import shlex
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from fake_kube.duplicate_members import DETECTIONS_BEFORE_KICK, STALE_MEMBER_TIMEOUT_MS
from fake_kube.profile import KubeOvnProfile, kube_ovn_profile


def variables(profile: KubeOvnProfile, election_ms: int = 5000) -> dict[str, str]:
    """Return the variables for ``decisions.sh``, ``leader-checker.sh`` and ``ovn-healthcheck.sh``. Flags are 0 or 1."""
    purge = profile.purge_unjoined
    return {
        "RELEASE": profile.release,
        "GENERATION": profile.generation.value,
        "GATE_EXACT": _flag(profile.gate_exact),
        "GATE_STRIPS_SPACES": _flag(profile.gate_strips_spaces),
        "PURGE_UNJOINED": "" if purge is None else f"{purge:g}",
        "FIX_CLUSTER": _flag(profile.fix_cluster),
        "REBUILD_CLUSTER": _flag(profile.rebuild_cluster),
        "JOINING_IS_HEALTHY": _flag(profile.joining_is_healthy),
        "DUPLICATE_STRIKES": str(profile.duplicate_leader.detections_before_restart),
        "INTEGRITY_CHECK": _flag(profile.integrity_check),
        "SETS_VERSION_COMPATIBILITY": _flag(profile.sets_version_compatibility),
        "REWRITES_VERSION_COMPATIBILITY": _flag(profile.rewrites_version_compatibility),
        "REJECTS_UNCLUSTERED_FILE": _flag(profile.rejects_unclustered_file),
        "REPLACES_UNREADABLE_FILE": _flag(profile.replaces_unreadable_file),
        "BOOTSTRAP_WRITES": " ".join(profile.bootstrap_writes),
        "BOOTSTRAP_WRITES_WITH_TLS": " ".join(profile.bootstrap_writes_with_tls),
        "PASSES_TLS_KEYS": _flag(profile.passes_tls_keys),
        "RAFT_USES_TLS": _flag(profile.raft_uses_tls),
        "HEALTH_CHECKS_STATUS": _flag(profile.health_checks_status),
        "CHECKER_PERIOD": f"{profile.checker_period:g}",
        "ALWAYS_COMPACTS": _flag(profile.always_compacts),
        "SAVES_JOINING_HEADER": _flag(profile.saves_joining_header),
        "REJECTS_UNREADABLE_FILE": _flag(profile.rejects_unreadable_file),
        "REBUILD_NEEDS_QUORUM": _flag(profile.rebuild_needs_quorum),
        "KEEPS_EXIT_CODE": _flag(profile.keeps_exit_code),
        "HEALTH_CHECKS_FILES": _flag(profile.health_checks_files),
        "ACCEPTS_ZERO_TAIL": _flag(profile.accepts_zero_tail),
        "HEALTH_ACCEPTS_STANDALONE": _flag(profile.health_accepts_standalone),
        "SELECTS_MODE_BY_FILES": _flag(profile.selects_mode_by_files),
        "KICKS_DUPLICATE_MEMBERS": _flag(profile.kicks_duplicate_members),
        "STALE_MEMBER_TIMEOUT_MS": str(STALE_MEMBER_TIMEOUT_MS),
        "DETECTIONS_BEFORE_KICK": str(DETECTIONS_BEFORE_KICK),
        "ELECTION_MS": str(election_ms),
    }


def format_assignments(values: dict[str, str]) -> str:
    return "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items())


def _flag(value: bool) -> str:
    return "1" if value else "0"


def main() -> None:
    try:
        profile = kube_ovn_profile(sys.argv[1])
    except (IndexError, ValueError) as error:
        sys.exit(f"release_rules.py RELEASE: {error}")
    print(format_assignments(variables(profile)), end="")


if __name__ == "__main__":
    main()
