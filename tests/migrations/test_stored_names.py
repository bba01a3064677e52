"""Pin the names in stored files, which must survive a rename in Python. Only add to the lists in this file."""

import json
from dataclasses import dataclass, fields, replace

import pytest

from harness.cluster import run_record
from harness.cluster.run_record import RunRecord
from harness.procedures import steps
from harness.procedures.plan import Plan, Target
from harness.procedures.request import PlanRequest
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME, Step, from_dict
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.search.single_faults import pseudorandom_order

STEPS = """\
AwaitBootstrap database node address
AwaitClients workload
AwaitInOrder down needs_several_addresses
AwaitLeader database node address
AwaitNotReady node
AwaitPodOn node
AwaitReturn node address databases
AwaitVoter node address down
Backup database source
CheckCopy database node directory source
CheckDirectory node directory
CheckStatus database
ClearFiles node address directory is_down
CompactLog database down
CompareBackup database file digest
ConfirmAddresses addresses
ConfirmEnd addresses deferred any_order
ConfirmJoined database address
ConfirmKicked database address
ConvertFile database node directory
Cordon node unschedulable
DeleteNode node address
DeletePod node address
DeletePods app
Drain node address
DrainNode node address
ForgetNode node address
FoundCluster database node address directory source
KeepPodForLast node restarts apart
KeepTogether leaver newcomer
Kick database address
KickSilent database
Label node key value
Leave database node address
ListPods
MakeRoom workload replicas leaver
MoveMonitor node
PauseRollout workload
ReconnectAgents addresses
Remove database address
RemoveChassis node
RemoveDirectory node directory
RemoveFile node directory file
RemoveOutdatedPorts
RemoveStale database node address down
ResetAgents
RestartOutdated workload at_once
RestartPod node address databases following
RestartRollout kind workload restarts_members
RestartWriter app
RestoreBackup database file digest
ResumeRollout workload
RollNextPod number total last newcomer leaver apart accept_stall
RolloutStatus kind workload restarts_members
RunCommand name arguments timeout until_success cleanup use_run_cluster
Scale workload replicas
ScaleIn workload replicas
ScaleMonitor replicas
SetAside database node address directory given_up
SetEnv kind workload variable addresses restarts_members all_containers
SetMinReadySeconds workload seconds
SetOldAside database node address directory given_up bootstraps
ShowStatus database
Sleep seconds
StageBackup database file digest node directory
StopCentral databases gone founded
StopMachine node address directory
Unlabel node key
UpgradeChart addresses
UseConverted database node directory
""".splitlines()
"""The stored name of each step, followed by the keys of its arguments in their positional order."""
CHECKED_VALUES = {
    "database": "nb",
    "arguments": ["echo"],
    "timeout": 5.0,
    "until_success": True,
    "cleanup": False,
    "use_run_cluster": True,
}
"""Valid values for the keys that loading a step checks."""
RUN_RECORD = {
    "run_id": "kube-1",
    "verb": "replace",
    "node": "old",
    "spare": "new",
    "procedure": "team:replace",
    "accept_stall": True,
    "fewest_restarts": True,
    "at_once": 4,
    "command": "ovnswap apply",
    "digest": "0123",
    "who": "ana",
    "host": "laptop",
    "journal": "journal.jsonl",
    "members": ["a", "b"],
    "began": "2026-01-01T00:00:00Z",
    "ended": "2026-01-01T00:05:00Z",
    "state": "stopped",
    "step": "3/9 back up sb",
    "safe": True,
    "said": "timed out",
    "backups": ["nb.db"],
    "gone": ["c"],
    "from_kubernetes": True,
    "mend": True,
    "back": True,
    "node_address": "10.0.0.1",
    "spare_address": "10.0.0.2",
    "defer_ovs_restart": True,
    "backup_digest": "4567",
    "method": "offline",
    "old_cluster_id": "89ab",
    "old_log_index": 12,
    "has_changed_files": True,
    "unconfirmed": ["sb"],
    "installed": ["nb=cdef"],
    "has_restarted": True,
    "steps_from": "team:steps",
    "pending_steps": ['{"step": "Sleep", "seconds": 1}'],
    "is_cleaned_up": True,
    "effect": "kicked",
    "gone_but_ready": ["d"],
    "is_named_by_address": True,
    "checkpoint": '{"digest":"0123"}',
    "first_run_id": "kube-0",
    "cluster_ids": ["89ab", "4567"],
}
BUILT_IN_STEPS = {name: cls for name, cls in STEP_CLASSES_BY_NAME.items() if cls.__module__.startswith("harness.")}


def test_every_step_is_pinned() -> None:
    assert sorted(BUILT_IN_STEPS) == sorted(line.split()[0] for line in STEPS)
    assert [name for name, cls in BUILT_IN_STEPS.items() if "stored_as" not in vars(cls)] == []


@pytest.mark.parametrize("line", STEPS, ids=lambda line: line.split()[0])
def test_step_keeps_stored_names(line: str) -> None:
    name, *keys = line.split()
    data = {"step": name, **{key: CHECKED_VALUES.get(key, f"value of {key}") for key in keys}}
    step = from_dict(data)
    assert step.as_dict() == data
    arguments = [getattr(step, parameter.name) for parameter in fields(step)]
    assert json.loads(json.dumps(arguments, default=str)) == [data[key] for key in keys]


def test_renamed_step_keeps_stored_form_and_digest() -> None:
    @dataclass(frozen=True)
    class _Wait(Step):
        duration: float
        stored_as = ("Sleep", "seconds")

    plan = Plan("guarded", "remove", Target("a", "10.0.0.1"), None, (steps.Sleep(3.0),))
    assert replace(plan, steps=(_Wait(3.0),)).as_dict() == plan.as_dict()


def test_subclass_is_not_stored_as_its_parent() -> None:
    class _Nap(steps.Sleep):
        pass

    assert _Nap(3.0).as_dict() == {"step": "_Nap", "seconds": 3.0}


def test_run_record_keeps_stored_keys() -> None:
    record = run_record.from_dict(RUN_RECORD)
    assert not record.unknown_fields
    assert json.loads(run_record.dump([record])) == [RUN_RECORD]
    assert len(fields(RunRecord)) == len(RUN_RECORD) + 1, "add the new field to RUN_RECORD"


def test_lease_keeps_keys_of_newer_version_when_it_is_rewritten() -> None:
    newer = RUN_RECORD | {"installed": ["nb=1"], "drained": ["a"], "is_verified": False}
    records = run_record.upsert_record(run_record.load(json.dumps([newer])), RunRecord("kube-2", "add", "other"))
    assert json.loads(run_record.dump(records))[0] == newer


def test_order_of_sampled_faults_is_fixed() -> None:
    faults = ["1:before:crash@a", "2:during:crash@b", "3:after:operator-dies", "4:tolerance=0:node-loss@a"]
    planned = [(PlannedFault.parse(text),) for text in faults]
    planned += [(), planned[0] + planned[1]]
    request = PlanRequest("guarded", "remove", "a")
    cases = [
        Case(request, planned_faults=planned_faults, seed=seed) for seed in (None, 7) for planned_faults in planned
    ]
    assert [cases.index(case) for case in pseudorandom_order(cases)] == [2, 7, 0, 11, 8, 4, 3, 6, 5, 9, 10, 1]
