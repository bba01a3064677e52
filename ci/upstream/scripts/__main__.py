"""Run the scripts of a Kube-OVN checkout, and compare them with the model and with the record.

The exit code is 1 if the model disagrees, or if a file of any release or of master is not the recorded one.
"""

import argparse
import os
import shutil
import sys
from collections.abc import Iterator, Mapping
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from ci.upstream.checkout import Checkout
from ci.upstream.scripts.comparison import list_changes, list_disagreements, list_profiles
from ci.upstream.scripts.pod import PROGRAMS, observe
from ci.upstream.scripts.record import OLDEST_RECORDED, RECORD_PATH, Checksums, Observation, Record, group_revisions
from ci.upstream.scripts.states import list_probe_states, list_start_states
from fake_kube.profile import MASTER_BRANCH
from harness.cluster.kube_ovn_releases import is_examined


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m ci.upstream.scripts", description=__doc__)
    parser.add_argument("checkout", type=Path, help="a clone of kubeovn/kube-ovn with its tags")
    parser.add_argument("--record", action="store_true", help="store the checksums and outcomes")
    parser.add_argument("revisions", nargs="*", help="the tags to run, or master (default: all)")
    options = parser.parse_intermixed_args(arguments)
    checkout = Checkout(options.checkout)
    releases = checkout.list_releases(since=OLDEST_RECORDED) if checkout.is_repository() else []
    if OLDEST_RECORDED not in releases:
        parser.error(f"tag {OLDEST_RECORDED} not found in {checkout.path} -> pass a full clone of kubeovn/kube-ovn")
    revisions = [*releases, MASTER_BRANCH]
    if unknown := [revision for revision in options.revisions if revision not in revisions]:
        parser.error(f"unknown revision {unknown[0]} -> use master, or a tag since {OLDEST_RECORDED}")
    if os.geteuid() != 0 or not all(map(shutil.which, PROGRAMS)):
        parser.error(f"the scripts need root and {', '.join(PROGRAMS)} -> run make setup and this command as root")

    current = Record(
        {revision: frozendict(checkout.compute_checksums(revision)) for revision in revisions},
        {revision: frozendict(checkout.compute_reviewed_checksums(revision)) for revision in revisions},
    )
    record = Record.read(RECORD_PATH) if RECORD_PATH.exists() else Record()
    selected = group_revisions({revision: current.scripts[revision] for revision in options.revisions or revisions})
    agrees = True
    for checksums, observation in _observe_versions(checkout, selected):
        agrees &= _report_comparison(selected[checksums], observation)
        if options.record:
            _update_record(record, current, selected[checksums], observation)
            record.write(RECORD_PATH)
    changes = [
        *list_changes(record.scripts, current.scripts),
        *list_changes(record.reviewed_files, current.reviewed_files),
    ]
    if changes:
        print(*changes, '-> follow "Support a new release" in docs/development.md', sep="\n")
    return 0 if agrees and not changes else 1


def _observe_versions(
    checkout: Checkout, versions: Mapping[Checksums, list[str]]
) -> Iterator[tuple[Checksums, Observation]]:
    """Run each version in its own process. Versions that differ only in the start script share their probe's runs."""
    starts, probes = list_start_states(), list_probe_states()
    with ProcessPoolExecutor(int(os.environ.get("OVN_WORKERS", "4")), max_tasks_per_child=1) as pool:
        jobs, probe_jobs, probe_keys = {}, {}, {}
        for checksums, revisions in versions.items():
            key = probe_keys[checksums] = checksums | {"start-db.sh": ""}
            scripts = checkout.read_scripts(revisions[-1])
            jobs[checksums] = pool.submit(observe, scripts, starts, [] if key in probe_jobs else probes)
            probe_jobs.setdefault(key, jobs[checksums])
        for checksums, job in jobs.items():
            outcomes, _ = job.result()
            _, results = probe_jobs[probe_keys[checksums]].result()
            observation = Observation(dict(zip(starts, outcomes, strict=True)), dict(zip(probes, results, strict=True)))
            yield checksums, observation


def _report_comparison(revisions: list[str], observation: Observation) -> bool:
    """Print the result for one version of the scripts, and return whether the model agrees."""
    disagreements = [text for profile in list_profiles(revisions) for text in list_disagreements(observation, profile)]
    name = revisions[0] if len(revisions) == 1 else f"{revisions[0]} to {revisions[-1]}"
    counts = f"{len(observation.starts)} starts, {len(observation.probes)} probes"
    print(f"{name}: {counts}, {len(disagreements)} disagreements", *disagreements, sep="\n", flush=True)
    return not disagreements


def _update_record(record: Record, current: Record, revisions: list[str], observation: Observation) -> None:
    """Store an observation, and the checksums of those ``revisions`` that ovnswap declares as examined."""
    states = (observation.starts.keys(), observation.probes.keys())
    record.observations = {
        checksums: stored
        for checksums, stored in record.observations.items()
        if (stored.starts.keys(), stored.probes.keys()) == states
    }
    for revision in revisions:
        if revision == MASTER_BRANCH or is_examined(revision):
            record.observations[current.scripts[revision]] = observation
            record.scripts[revision] = current.scripts[revision]
            record.reviewed_files[revision] = current.reviewed_files[revision]


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
