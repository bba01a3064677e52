"""Migrations, which convert the data that earlier releases stored to the current format.

Each migration handles one kind of stored data, and the code that loads that data calls it once. A migration takes and
returns plain data. This module imports nothing from ``harness``, and no other module knows about earlier releases.
"""

# dialect: skip-file
import ipaddress
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

UNRECORDED_RELEASES = {"kubernetes": "1.20", "kubeOvn": "v1.13.15", "ovs": "3.1"}
"""The releases on which ovnswap 0.9.0 and earlier ran such data. On others, it would reproduce a different run."""

_UNTAGGED_ADVICE = ("Helm manages Kube-OVN", "Argo CD would revert this change", "Flux would revert this change")
"""The first words of notes that plans from before 0.8.0 do not list in ``installerNotes``. The Helm advice is harmful.

Every command derives the current advice from the plan's steps.
"""

_REWORDED_TITLES = {
    r"await (\S+) on live nodes": r"wait for the \1 pods",
    r"await NotReady on ([^\s:]+)": r"wait for the pod on \1 to be NotReady",
    r"await a pod on ([^\s:]+)": r"wait for a pod on \1",
    r"see whether (\S+) comes back by itself": r"wait for \1 to recover by itself",
    r"await (\S+)'s vote in nb and sb": r"wait for \1 to become a voter",
    r"compare the backup with (nb|sb) as it is": r"compare the backup with the running \1",
    r"await rollout of ([^\s:]+)": r"wait for the rollout of \1",
    r"replace (nb|sb)'s rows by the backup": r"restore \1 from the backup",
}
"""The step titles of 0.1.0 that decide how a run resumes, as regular expressions, each with today's title.

A record identifies the wait that timed out, and the progress of a restore, only by a title. Add an entry when you
reword the title of such a step.
"""

_FAULTS_OF_0_1 = (
    *("crash", "stop", "restart", "node-loss", "partition", "one-way", "nb-only", "sb-only", "bridge", "delay", "loss"),
    *("reorder", "pause", "slow-start", "says-ready", "says-unready", "wipe", "stale-disk", "lost-fsync", "disk-full"),
    *("slow-disk", "operator-dies", "operator-pauses", "lost-answer", "lost-exec", "stale-view", "second-operator"),
    *("other-operator", "auto-kick", "reset", "helm", "reinstall"),
)
_FAULTS_SINCE_0_2 = ("template", "foreign-pause", "foreign-resume", "lost-lock", "slow-answers", "clock")
"""The default faults of the releases whose receipts do not list them."""

_REWORDED_PHRASES = {
    "no majority": "(?:lost|no) quorum",
    "does not answer": "does not respond|is not responding",
}
"""Phrases that a corpus entry of format 1 may expect in failures, each with today's wording as a regular expression."""

FIXED_TIES = "fixed ties"
"""The name of an edit that makes the schedule break every tie in the default way."""

_EXEC = re.compile(r"kubectl -n \S+ exec (?P<pod>\S+) -c \S+ -- (?P<command>.*)")
_POD = re.compile(r'\},"name":"(?P<name>[^"]*)","namespace".*"nodeName":"(?P<node>[^"]*)"')


def upgrade_plan(plan: Mapping[str, Any]) -> dict[str, Any]:
    """Return a saved plan in the current format, in which ``lab`` is null if the releases are unknown.

    Its fields must have the right types.
    """
    upgraded = {"lab": dict(UNRECORDED_RELEASES), **plan, "steps": upgrade_steps(plan["procedure"], plan["steps"])}
    if "installerNotes" not in plan:
        upgraded["notes"] = [note for note in plan["notes"] if not note.startswith(_UNTAGGED_ADVICE)]
    return upgraded


def upgrade_steps(procedure: str, steps: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return the steps of a plan or an export. Before 0.8.0, the documented procedure stored no ``all_containers``."""
    upgraded = [dict(step) for step in steps]
    for step in upgraded:
        if procedure == "documented" and step.get("step") == "SetEnv":
            step["all_containers"] = True
    return upgraded


def upgrade_export(plan: Mapping[str, Any], *, sets_deletion_cost: bool) -> dict[str, Any]:
    """Return the plan of an export in the current format. The first scripts embed none, so ``plan`` may be empty.

    Exports of 0.9.0 and earlier record no releases. If their commands set a deletion cost, they do not work on
    Kubernetes 1.20, so their releases are unknown.
    """
    return {"lab": None if sets_deletion_cost else dict(UNRECORDED_RELEASES), **plan}


def is_old_surplus_test(test: str, namespace: str, replicas: int) -> bool:
    """Check whether ``test`` is the one before a scale-down in exports before 0.8.0, which only counts Ready pods."""
    query = f"kubectl get deployment ovn-central -n {namespace} -o 'jsonpath={{.status.readyReplicas}}'"
    return test == f'[ "$({query})" = {replicas} ]'


def upgrade_run_record(record: Mapping[str, Any]) -> dict[str, Any]:
    """Return a run record in the current format."""
    upgraded = dict(record)
    for key in ("step", "said"):
        if isinstance(record.get(key), str):
            upgraded[key] = _reword_titles(record[key])
    # A member whose Node was deleted is named by its address, which older records have only as the node's name.
    if not record.get("node_address") and _is_address(record.get("node")):
        upgraded["node_address"] = record["node"]
    # Up to 0.9.0, every guarded change used the order with the fewest restarts.
    if record.get("verb") in ("add", "remove", "replace") and record.get("procedure") != "documented":
        upgraded.setdefault("fewest_restarts", True)
    return upgraded


def _reword_titles(text: str) -> str:
    for old, current in _REWORDED_TITLES.items():
        text = re.sub(old, current, text)
    return text


def _is_address(name: object) -> bool:
    try:
        ipaddress.ip_address(str(name))
    except ValueError:
        return False
    return True


def upgrade_journal(events: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return the events of a journal in the current format. In 0.1.0, a ``run`` event did not name its operation."""
    upgraded = [dict(event) for event in events]
    starts = [index for index, event in enumerate(events) if event["event"] == "run"]
    for start, end in zip(starts, [*starts[1:], len(events)], strict=False):
        if "verb" not in events[start]:
            upgraded[start] |= _infer_operation(events[start:end])
    return upgraded


def _infer_operation(events: Sequence[Mapping[str, Any]]) -> dict[str, str]:
    """Infer the operation and its nodes from the steps that change labels."""
    steps = [event["step"] for event in events if event["event"] == "step" and isinstance(event.get("step"), dict)]
    old = next((str(step.get("node", "")) for step in steps if step.get("step") == "Unlabel"), "")
    new = next((str(step.get("node", "")) for step in steps if step.get("step") == "Label"), "")
    if old and new:
        return {"verb": "replace", "node": old, "spare": new}
    if old or new:
        return {"verb": "remove" if old else "add", "node": old or new}
    return {}


def migrate_receipt(data: dict[str, Any]) -> dict[str, Any]:
    """Return the receipt ``data`` in format 3. Leave malformed fields unchanged, so that the reader reports them.

    ovnswap 0.1.0 to 0.9.0 wrote format 2, in which ``verdict`` was also ``passed`` after only some of the runs or fault
    types. It was ``nothing`` if no fault had an effect, or if the user interrupted the first round. Early releases did
    not write ``defaultFaults``, ``outcome`` or ``tried``.
    """
    if data.get("format") != 2:
        return data
    data = {**data, "format": 3, "defaultFaults": _list_default_faults(data), "tried": _classify_coverage(data)}
    if data.get("verdict") == "nothing" or (data.get("verdict") == "passed" and not _is_complete(data)):
        data["verdict"] = "incomplete"
    return {**data, "outcome": data.get("verdict")}


def _list_default_faults(data: dict[str, Any]) -> Any:
    if data.get("defaultFaults") is not None:
        return data["defaultFaults"]
    if data.get("ovnswap") == "0.1.0":
        return [*_FAULTS_OF_0_1]
    return [*_FAULTS_OF_0_1, *_FAULTS_SINCE_0_2]


def _classify_coverage(data: dict[str, Any]) -> str:
    if data.get("verdict") == "nothing":
        return "less"
    if not data.get("partial"):
        return "all"
    match data.get("coverage"):
        case {"cellsTried": int(tried), "cells": int(cells)} if 0 < cells <= tried:
            return "first-round"
    return "less"


def _is_complete(data: dict[str, Any]) -> bool:
    """Check whether the rehearsal did every run with every default fault type of its release."""
    faults, default_faults = data.get("faults"), data["defaultFaults"]
    if not isinstance(faults, list) or not isinstance(default_faults, list):
        return False
    if data.get("partial") or data.get("faultPlans") == "covering pairs":
        return False
    return all(name in faults for name in default_faults)


def upgrade_corpus_entry(entry: Mapping[str, Any]) -> dict[str, Any]:
    """Return ``entry`` in the current format. Format 1 could omit the releases of a rehearsal."""
    if entry.get("format") != 1:
        return dict(entry)
    replays = [_upgrade_rehearsal(item) if item["kind"] == "rehearsal" else item for item in entry.get("replays", ())]
    return {**entry, "format": 2, "replays": replays}


def _upgrade_rehearsal(replay: Mapping[str, Any]) -> dict[str, Any]:
    upgraded = {**replay, "cluster": {**UNRECORDED_RELEASES, **replay.get("cluster", {})}}
    for procedure in ("documented", "guarded"):
        if "says" in replay.get(procedure, {}):
            upgraded[procedure] = {**replay[procedure], "says": _accept_current_wording(replay[procedure]["says"])}
    return upgraded


def _accept_current_wording(pattern: str) -> str:
    for old, current in _REWORDED_PHRASES.items():
        pattern = pattern.replace(old, f"(?:{old}|{current})")
    return pattern


def upgrade_schedule(parts: Sequence[str], plan_releases: Sequence[str]) -> list[str]:
    """Return the semicolon-separated ``parts`` of a schedule in the current format.

    Version 1 records no releases. It ran on the releases of its saved plan, if there was one. Its seeds decided no
    ties.
    """
    if not parts or parts[0] != "tape/1":
        return list(parts)
    releases = plan_releases or tuple(UNRECORDED_RELEASES.values())
    upgraded = ["tape/2", f"releases {','.join(releases)}", *parts[1:]]
    if any(part.startswith(("random ", "pct", "turn ")) for part in parts):
        upgraded.append(f"{FIXED_TIES}#1=1")
    return upgraded


def is_unmarked_collection_truncated(outputs: Sequence[tuple[str, str]]) -> bool:
    """Check whether a collection without an end marker stops before the queries of its last pod are complete.

    ovnswap 0.5 and earlier wrote no end marker.

    ``outputs`` has each command with its output. Every release lists the pods, and then queries the running ovn-central
    pods in the order of their nodes. A gap before the last pod is an edit, not an interruption.
    """
    commands = [command for command, _ in outputs]
    queries = [match for command in commands if (match := _EXEC.fullmatch(command))]
    listing = next((output for command, output in outputs if " pod -l 'app in (" in command), None)
    if listing is None:
        return "kubectl version -o json" in commands and not queries
    running = [
        (pod["node"], pod["name"])
        for line in listing.split("\n")
        if '"app":"ovn-central"' in line and '"phase":"Running"' in line and (pod := _POD.search(line))
    ]
    if not running:
        return False
    # ovnswap 0.1 did not check the files.
    has_file_checks = any("check-cluster" in query["command"] for query in queries)
    final = "check-cluster /etc/ovn/ovnsb_db.db" if has_file_checks else "ovsdb-server --version"
    _, last_pod = max(running)
    # The script prints the command "sh" if the pod did not respond, and then skips the pod.
    return not any(
        query["pod"] == last_pod and (query["command"] == "sh" or query["command"].endswith(final)) for query in queries
    )


def upgrade_plan_source(data: bytes) -> bytes:
    """Return the content of a file, with valid UTF-8 for the names of input files if it is a plan in JSON.

    Up to 0.9.0, ``plan -o json`` printed the bytes of each name as they were, in ``source`` and in any message.
    """
    if not data.startswith(b'{\n  "apiVersion": "ovnswap/v1",\n  "kind": "Plan",'):
        return data
    source = re.search(rb'(?m)^  "source": "(.*)",$', data)
    for name in source[1].split(b", ") if source else ():
        data = data.replace(name, name.decode(errors="replace").encode())
    return data


def migrate_project_file(document: dict[str, Any]) -> dict[str, Any]:
    """Return the parsed file ``document`` without the keys that no longer exist.

    In 0.8.0 and 0.9.0, ``applies-to`` selected whether only the gate or every lab used the stated cluster. Any other
    value was invalid, so it stays in the document, and the loader reports it.
    """
    if document.get("applies-to") not in ("all", "gate"):
        return document
    return {key: value for key, value in document.items() if key != "applies-to"}
