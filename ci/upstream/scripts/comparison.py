"""Compare the observed outcomes with the model's, and a checkout's checksums with the recorded ones.

The comparison accepts three deliberate differences:

1. The scripts keep a copy of a damaged file. The model does not, because no script reads that copy.
2. Before v1.17, a start with Raft files and an empty NODE_IPS exits unless both servers have found their leader by the
   time of the first write. That is a race, and the model assumes that they have. No plan empties NODE_IPS.
3. Before v1.17, the probe of such a pod fails after a kick, because the server has closed the database. It passes in
   the model, which cannot tell that server from a standalone one.

The result of ``fix-cluster`` is an input of the model. :mod:`fake_kube.start_script` describes how the labs differ.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from ci.upstream.scripts.model import predict_probe, predict_start
from ci.upstream.scripts.outcomes import SERVING, DatabaseOutcome, StartOutcome
from ci.upstream.scripts.record import Checksums, Observation
from ci.upstream.scripts.states import DAMAGED_FILES, File, ProbeState, Server, StartState
from fake_kube.profile import MASTER_BRANCH, KubeOvnProfile, kube_ovn_profile


def list_profiles(revisions: Iterable[str]) -> list[KubeOvnProfile]:
    """Return the profiles of ``revisions``, without those that differ from a later one only in their name."""
    profiles = map(kube_ovn_profile, revisions)
    return list({replace(profile, release=""): profile for profile in profiles}.values())


def list_disagreements(observation: Observation, profile: KubeOvnProfile) -> Iterator[str]:
    """Describe each state in which the model's outcome for ``profile`` is not the observed one."""
    for state, observed in observation.starts.items():
        predicted = predict_start(state, profile)
        is_same_ending = predicted.ending == observed.ending or (
            predicted.ending == SERVING and _is_start_without_addresses(state, profile)
        )
        if not is_same_ending or _ignore_copies(state, predicted) != _ignore_copies(state, observed):
            yield f"{profile.release} start-db.sh with {state}\n  script: {observed}\n  model:  {predicted}"
    for probe_state, has_passed in observation.probes.items():
        is_deliberate = not has_passed and _is_kick_without_addresses(probe_state, profile)
        if predict_probe(probe_state, profile) != has_passed and not is_deliberate:
            result = "passes, but fails" if has_passed else "fails, but passes"
            yield f"{profile.release} ovn-healthcheck.sh with {probe_state}\n  the script {result} in the model"


def _ignore_copies(state: StartState, outcome: StartOutcome) -> list[DatabaseOutcome]:
    return [
        replace(database, is_archived=False) if file in DAMAGED_FILES else database
        for file, database in zip(state.files, outcome.databases, strict=True)
    ]


def _is_start_without_addresses(state: StartState, profile: KubeOvnProfile) -> bool:
    return not state.nodes and File.INTACT in state.files and not profile.selects_mode_by_files


def _is_kick_without_addresses(state: ProbeState, profile: KubeOvnProfile) -> bool:
    return not state.has_node_ips and Server.KICKED in state.servers and not profile.selects_mode_by_files


def list_changes(recorded: Mapping[str, Checksums], current: Mapping[str, Checksums]) -> Iterator[str]:
    """Describe each revision whose files have changed since the record, and each new one with unknown files.

    A new release is known if it has the files of any recorded release. Master does not count, because ovnswap does not
    support its layout.
    """
    known = [checksums for revision, checksums in recorded.items() if revision != MASTER_BRANCH]
    for revision, checksums in current.items():
        expected = [recorded[revision]] if revision in recorded else known
        if checksums not in expected:
            names = min((_list_differing_files(checksums, other) for other in expected), key=len, default=checksums)
            problem = "changed files" if revision in recorded else "unknown files"
            yield f"{revision} has {problem}: {', '.join(names)}"


def _list_differing_files(first: Checksums, second: Checksums) -> list[str]:
    return sorted({name for name, _ in first.items() ^ second.items()})
