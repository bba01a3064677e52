"""Tests that findings include the root cause if the pasted input shows it."""

import json
import re

import pytest

from harness.cluster import Fact
from harness.cluster.preflight import Check
from harness.errors import BadInput
from harness.pasted.facts import PASTE_ADVICE
from harness.pasted.merge import KnownCluster
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.advice.search import diagnose
from harness.procedures.request import PlanRequest, build_plan
from tests.support.messages import mentions
from tests.support.pasted.outputs import (
    ADDRESSES,
    NB,
    POD_HEAD,
    POD_ROWS,
    POD_TABLE,
    PODS,
    SB,
    WORKER,
    deployment,
    pod_row,
    table,
)

NEW_POD = "ovn-central-5c9d7-ddddd"
CRASHING_ROW = pod_row(NEW_POD, *WORKER, "CrashLoopBackOff")
FOUR_POD_TABLE = table(POD_HEAD, *POD_ROWS, CRASHING_ROW).replace("CrashLoopBackOff   0", "CrashLoopBackOff   6")
NOT_IN_NODE_IPS_ERROR = f"ERROR! host ip {WORKER[1]} not in env NODE_IPS {','.join(ADDRESSES.values())}\n"


def read(*texts: str) -> KnownCluster:
    return read_cluster([Text(f"file {n}", text) for n, text in enumerate(texts, 1)], partly=True)


def find_problems(known: KnownCluster) -> list[Check]:
    return [
        finding for finding in diagnose(known.view, known.files) if finding.id not in ("storage-not-asked", "LEADER")
    ]


def deployment_json(value: str | None) -> str:
    """Return the Deployment as JSON with NODE_IPS set to ``value``, or without the variable if it is None."""
    item = deployment()
    item["metadata"]["namespace"] = "kube-system"
    container = item["spec"]["template"]["spec"]["containers"][0]
    container["env"] = [] if value is None else [{"name": "NODE_IPS", "value": value}]
    return json.dumps(item, indent=4)


@pytest.mark.parametrize(
    "cause",
    [
        f"$ kubectl -n kube-system logs {NEW_POD}\n{NOT_IN_NODE_IPS_ERROR}",
        (
            f"$ kubectl logs -n kube-system {NEW_POD} --previous "
            f"--timestamps\n2031-05-04T11:22:33.1Z {NOT_IN_NODE_IPS_ERROR}"
        ),
        (
            f"$ tail /var/log/pods/kube-system_{NEW_POD}_4f1a/ovn-central/6.log\n2031-05-04T11:22:33Z "
            f"stdout F {NOT_IN_NODE_IPS_ERROR}"
        ),
        f"    last state: terminated, {NOT_IN_NODE_IPS_ERROR}",
        deployment_json(",".join(ADDRESSES.values())),
    ],
    ids=["its log", "with times", "on its node", "in another text", "the Deployment"],
)
def test_diagnosis_reports_pod_whose_node_is_not_in_node_ips(cause: str) -> None:
    known = read(FOUR_POD_TABLE, cause, NB, SB)
    check, *drift = find_problems(known)
    assert {finding.id for finding in drift} <= {"DRIFT"}, "there is one more pod than there are addresses"
    assert check.id == "not-in-node-ips"
    assert mentions(check.seen, WORKER[1], "NODE_IPS")
    assert "ovnswap plan" not in check.todo, "no plan is allowed, because the input shows no leader"
    assert known.view.node_ips == (*ADDRESSES.values(),) or "Deployment" in cause
    assert {
        finding.id for finding in build_plan(PlanRequest("guarded", "add", WORKER[0]), known.view, {}.get).refusals
    } <= {"LEADER"}


STANDALONE_ERROR = '"cluster/status" is not a valid command (use "list-commands" to see a list of valid commands)\n'


def standalone_responses(database: str, *nodes: str) -> str:
    template = (
        "$ kubectl exec {} -- ovn-appctl -t /var/run/ovn/ovn" + database + "_db.ctl cluster/status\n" + STANDALONE_ERROR
    )
    return "".join(template.format(PODS[node]) for node in nodes)


@pytest.mark.parametrize("value", [None, "", " "], ids=["no variable", "empty", "blank"])
@pytest.mark.parametrize("count", [1, 3])
def test_diagnosis_attributes_standalone_databases_to_empty_node_ips(value: str | None, count: int) -> None:
    nodes = [*ADDRESSES][:count]
    pods = table(POD_HEAD, *POD_ROWS[:count]).replace("1/1", "0/1")
    for outputs in (
        [standalone_responses("sb", *nodes), standalone_responses("nb", *nodes)],
        [standalone_responses("nb", *nodes) + standalone_responses("sb", *nodes)],
    ):
        checks = find_problems(read(pods, deployment_json(value), *outputs))
        assert {check.id for check in checks} == {"standalone-database"}
        for check in checks:
            assert mentions(check.seen, "NODE_IPS", "deployment/ovn-central")
            (set_env,) = (command for command in check.commands if "set env" in command)
            assert set_env.endswith(f"NODE_IPS={','.join(list(ADDRESSES.values())[:count])}")
            assert check.commands[0].endswith("--replicas=0") == (count > 1), "several pods must stop first"
            assert (mentions(check.todo, "first")) == (count > 1)


@pytest.mark.parametrize("line", ["      NODE_IPS:    ", "NODE_IPS=", "      - name: NODE_IPS"])
def test_finding_blames_node_ips_only_if_input_shows_empty_value(line: str) -> None:
    pods = table(POD_HEAD, POD_ROWS[0]).replace("1/1", "0/1")
    description = (
        f"$ kubectl describe deployment ovn-central\nName: ovn-central\n{line}\n      POD_IP:       (v1:status.podIP)\n"
    )
    checks = find_problems(
        read(pods, description, standalone_responses("nb", "ctl-a"), standalone_responses("sb", "ctl-a"))
    )
    assert all(mentions(check.seen, "NODE_IPS") == ("name:" not in line) for check in checks)
    wrapped = description.replace(line, f"{line}\n{ADDRESSES['ctl-a']}")
    checks = find_problems(
        read(pods, wrapped, standalone_responses("nb", "ctl-a"), standalone_responses("sb", "ctl-a"))
    )
    assert not any(mentions(check.seen, "NODE_IPS") for check in checks)


def test_finding_includes_cause_from_log_of_failed_pod() -> None:
    pods = re.sub(rf"({PODS['ctl-c']} +)1/1( +)Running", r"\g<1>0/1\g<2>Error  ", POD_TABLE)
    full = "2031-05-04T11:22:33Z|00009|ovsdb|ERR|/etc/ovn/ovnnb_db.db: write failed (No space left on device)\n"
    statuses = re.sub(r"(c[12]c[12] at .*last msg )\d+", r"\g<1>99000", NB + SB)
    known = read(pods, f"$ kubectl -n kube-system logs {PODS['ctl-c']}\n{full}", statuses)
    checks = [check for check in find_problems(known) if "ovnswap explain disk-full" in str(check)]
    assert [check.id for check in checks] == ["ALIVE", "ALIVE"]
    assert known.unread == ()
    recovered = read(POD_TABLE, f"$ kubectl logs {PODS['ctl-c']}\n{full}", NB, SB)
    warnings = [check.id for check in diagnose(recovered.view) if "ovnswap explain disk-full" in check.todo]
    assert warnings == ["possible-error"], "the pod is running again, and the age of the line is unknown"


@pytest.mark.parametrize(
    "output",
    [
        f"$ kubectl -n kube-system logs {PODS['ctl-a']}\nENABLE_SSL is set to true\n",
        "$ kubectl set env deployment/ovn-central --list\nENABLE_SSL=true\n",
        "$ kubectl describe deployment ovn-central\n      ENABLE_SSL:   true\n",
        '$ kubectl get deployment ovn-central -o yaml | grep -A1 SSL\n  - name: ENABLE_SSL\n    value: "true"\n',
    ],
)
def test_tls_setting_is_read_from_startup_log_or_environment(output: str) -> None:
    assert [finding.id for finding in find_problems(read(POD_TABLE, output, NB, SB))] == ["tls-switched"]
    known = read(POD_TABLE, output.replace("true", "false"), NB, SB)
    assert (find_problems(known), known.unread) == ([], ())


@pytest.mark.parametrize("content", ["", "hello\n", "\x1f\x8b\0\0\0", "2031-05-04T11:22:33Z\n", "NAME   DATA   AGE\n"])
def test_unrecognized_file_does_not_affect_other_files(content: str) -> None:
    known = read(POD_TABLE, content, NB, SB)
    assert known.view == read(POD_TABLE, NB, SB).view
    assert [(entry.name, entry.line) for entry in known.unread] == [("file 2", 1)]
    with pytest.raises(BadInput, match=f"file 1.*{re.escape(PASTE_ADVICE)}"):
        read(content)


STORAGE_ERROR = "ovsdb error: inconsistent data"
NB_WITHOUT_STORAGE = NB.replace("status: ok\n", "")


@pytest.mark.parametrize("database", ["nb", "sb"])
@pytest.mark.parametrize("prompt", ["$", "# ", "[root@ctl-b ~]# "], ids=["shell", "root", "another node's"])
@pytest.mark.parametrize("nb_status", [NB_WITHOUT_STORAGE, NB], ids=["untold", "it was well before"])
def test_dbstatus_error_without_pod_name_has_no_member(database: str, prompt: str, nb_status: str) -> None:
    dbstatus = f"{prompt} kubectl ko {database} dbstatus\nstatus: {STORAGE_ERROR}\n"
    known = read(POD_TABLE, f"$ kubectl ko nb status\n{nb_status}$ kubectl ko sb status\n{SB}{dbstatus}")
    [check] = find_problems(known)
    assert (check.id, check.hosts, check.databases) == ("inconsistent-data", (), (database,))
    assert "inconsistent-data" in {
        finding.id for finding in build_plan(PlanRequest("guarded", "remove", "ctl-c"), known.view, {}.get).refusals
    }


@pytest.mark.parametrize("command", ["$ kubectl ko sb dbstatus\n", ""])
def test_dbstatus_output_is_parsed_for_every_pod(command: str) -> None:
    dbstatus = "".join(
        f"get dbstatus in pod {PODS[node]}\nnb db status status: ok\nsb db status status: ok\n" for node in PODS
    )
    assert read(POD_TABLE, NB_WITHOUT_STORAGE, SB, command + dbstatus).view.knows(Fact.STORAGE)
    line_prefix = f"{PODS['ctl-b']}\nnb db status status: "
    [check] = find_problems(
        read(
            POD_TABLE,
            NB_WITHOUT_STORAGE,
            SB,
            command + dbstatus.replace(f"{line_prefix}ok", f"{line_prefix}{STORAGE_ERROR}"),
        )
    )
    assert (check.id, check.hosts, check.databases) == ("inconsistent-data", (ADDRESSES["ctl-b"],), ("nb",))


def test_later_result_of_one_server_does_not_clear_unidentified_error() -> None:
    dbstatus = [f"$ kubectl ko nb dbstatus\nstatus: {state}\n" for state in (STORAGE_ERROR, "ok")]
    assert find_problems(read(POD_TABLE, SB, f"{NB_WITHOUT_STORAGE}{''.join(dbstatus)}"))
    assert find_problems(read(POD_TABLE, SB, f"{dbstatus[0]}$ kubectl ko nb status\n{NB}")), (
        "the later status may come from a different server"
    )
    assert [finding.id for finding in find_problems(read(POD_TABLE, SB, NB_WITHOUT_STORAGE, *dbstatus))] == [
        "inconsistent-data"
    ], "the order of separate files is unknown, so the error is kept"
