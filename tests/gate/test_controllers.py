"""Tests for running a controller in a sandbox during machine events: isolation, clock and verdict."""

import json
import os
import random
import re
import shlex
import signal
import sys
from collections.abc import Callable, Iterable
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.emulator import machine_events
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.machine_events import keeps_quorum
from harness.emulator.sandbox import bubblewrap
from harness.errors import BadInput
from harness.gate.controllers import campaign, single_run
from harness.gate.controllers.campaign import EventResults
from harness.gate.controllers.controller import Controller
from harness.gate.controllers.single_run import (
    ControllerFailure,
    ControllerFault,
    ControllerRun,
    enumerate_controller_faults,
    run_controller,
)
from harness.util.signals import StopFlag
from tests.support.cli import error_message, ovnswap
from tests.support.lab.session import needs_kubectl
from tests.support.paths import CONTROLLERS_DIR, ROOT

pytestmark = pytest.mark.slow

SANDBOX_UNAVAILABLE = bubblewrap.unavailable_reason()
needs_sandbox = pytest.mark.skipif(
    bool(SANDBOX_UNAVAILABLE), reason=f"the sandbox is unavailable: {SANDBOX_UNAVAILABLE}"
)
sampled = pytest.mark.sampled("controllers", 3)
EVENTS = machine_events.parse_events(machine_events.BUILTIN_EVENTS.read_text(), "ours")
OLD_NODE = ClusterSpec(versions=V1_17_6).node_names()[2]
SHORT_EVENTS_TOML = '[quiet]\nsteps = ["wait 1"]\n[gone]\nsteps = ["stop follower", "delete follower"]'
SHORT_EVENTS = machine_events.parse_events(
    f'{SHORT_EVENTS_TOML}\n[two]\nsteps = ["stop follower", "stop another"]', "short"
)
CONTROLLER_PRELUDE = """
import json, os, ssl, time, urllib.request
account = "/var/run/secrets/kubernetes.io/serviceaccount/"
server = f"https://{os.environ['KUBERNETES_SERVICE_HOST']}:{os.environ['KUBERNETES_SERVICE_PORT']}"
trusted = ssl.create_default_context(cafile=account + "ca.crt")
def ask(method, path, body=None):
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    headers = {"Authorization": "Bearer " + open(account + "token").read(), "Content-Type": kind}
    question = urllib.request.Request(server + path, json.dumps(body).encode(), headers, method=method)
    return json.load(urllib.request.urlopen(question, context=trusted))
def note(name, **more):
    return ask("PATCH", "/api/v1/nodes/" + name, {"metadata": more})
"""
"""Code prepended to each test controller. It accesses the API server with only the standard library."""

CRD_MANIFESTS = """
apiVersion: example.org/v1
kind: Member
metadata: {name: a, namespace: default}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: members.example.org}
spec:
  group: example.org
  scope: Namespaced
  names: {plural: members, singular: member, kind: Member}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: members}
webhooks:
  - name: members.example.org
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {service: {name: keeper, namespace: default}}
"""
"""A custom resource listed before its definition, because charts render manifests in any order."""

CHART_MANIFESTS = """---
{apiVersion: v1, kind: Secret, metadata: {name: certs, namespace: ours}, data: {tls.key: a2V5}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: words, namespace: ours}, data: {word: hello}}
---
{apiVersion: cert-manager.io/v1, kind: Certificate, metadata: {name: serving, namespace: ours}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: keeper}
rules: [{apiGroups: [""], resources: [nodes], verbs: [list]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: keeper}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: keeper}
subjects: [{kind: ServiceAccount, name: keeper, namespace: ours}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: keeper, namespace: ours}
spec:
  selector: {matchLabels: {app: keeper}}
  template:
    metadata: {labels: {app: keeper}}
    spec:
      serviceAccountName: keeper
      volumes: [{name: certs, secret: {secretName: certs}}]
      containers:
        - name: manager
          image: keeper
          volumeMounts: [{name: certs, mountPath: /certs}]
          env:
            - {name: OWN, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: WORD, valueFrom: {configMapKeyRef: {name: words, key: word}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: kube-ovn-controller, namespace: kube-system}
spec: {template: {spec: {containers: [{name: kube-ovn-controller, readinessProbe: {httpGet: {port: 10660}}}]}}}
"""
"""Manifests that do not create their namespace, as ``helm template`` prints them.

The last object imitates an operator that applies Kube-OVN's own probes to the lab's workloads.
"""

ControllerRunner = Callable[..., ControllerRun]


@pytest.fixture
def runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ControllerRunner:
    """Return a function that runs the given source code as a controller in a temporary directory."""
    monkeypatch.setattr(single_run, "SETTLE_SECONDS", 200.0)

    def run_source(text: str, event: str = "quiet", fault: ControllerFault | None = None) -> ControllerRun:
        (tmp_path / "controller.py").write_text(CONTROLLER_PRELUDE + text)
        return run_controller(
            Controller(f"{sys.executable} controller.py", tmp_path),
            SHORT_EVENTS[event],
            ClusterSpec(versions=V1_17_6),
            fault,
        )

    return run_source


@needs_sandbox
def test_sandboxed_controller_reaches_lab_but_cannot_read_dotfiles_or_host_environment(
    runs: ControllerRunner, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SOME_TOKEN", "word-of-this-test")
    (tmp_path / ".env").write_text("word-of-this-test")
    (tmp_path / "beside.txt").write_text("it may read this")
    text = """
print(len(ask("GET", "/api/v1/nodes")["items"]), "nodes", open("beside.txt").read(), dict(os.environ), os.listdir())
print([name for name in ("HOME", "KUBECONFIG") if not os.path.exists(os.environ[name])])
time.sleep(1e6)
"""
    run = runs(text)
    assert "3 nodes it may read this" in run.output
    assert "of-this-test" not in run.output
    assert ".env" not in run.output
    assert not run.reasons


@needs_sandbox
def test_controller_clocks_follow_simulated_time(runs: ControllerRunner) -> None:
    """This covers sleeps, waits between threads, asyncio and log timestamps."""
    text = """
import asyncio, datetime, queue
import calendar, logging, threading
began, date, counter = time.monotonic(), datetime.datetime.now(), time.perf_counter()
threading.Semaphore(0).acquire(timeout=20)
time.sleep(30)
try:
    queue.Queue().get(timeout=50)
except queue.Empty:
    asyncio.run(asyncio.sleep(50))
print(round(time.monotonic() - began), round((datetime.datetime.now() - date).total_seconds()), flush=True)
print(round(time.perf_counter() - counter), calendar.timegm(time.gmtime()) - int(time.time()))
print(logging.Formatter("%(asctime)s").format(logging.makeLogRecord({}))[:19] == time.strftime("%F %T"))
time.sleep(1e6)
"""
    run = runs(text)
    assert run.output.split() == ["150", "150", "150", "0", "True"]


@needs_sandbox
def test_socket_and_lock_timeouts_follow_simulated_time(runs: ControllerRunner) -> None:
    """A controller that relists after its watch times out depends on the socket timeout."""
    text = """
import contextlib, select, socket, subprocess, threading
socket.setdefaulttimeout(20)
headers = {"Authorization": "Bearer " + open(account + "token").read()}
question = urllib.request.Request(server + "/api/v1/namespaces/default/secrets?watch=1", headers=headers)
watch, (silent, other) = urllib.request.urlopen(question, context=trusted), socket.socketpair()
lock, again = threading.Lock(), threading.RLock()
def hold():
    with lock, again:
        time.sleep(165)
holder = threading.Thread(target=hold)
holder.start()
time.sleep(1)
for wait in (
    watch.read, lambda: silent.recv(1), lambda: select.select([silent], [], [], 20),
    lambda: subprocess.run(["tail", "-f", "/dev/null"], capture_output=True, timeout=20),
    lambda: lock.acquire(timeout=20), lambda: again.acquire(timeout=20), lambda: holder.join(20),
    lambda: lock.acquire(timeout=100),
):
    began = time.monotonic()
    with contextlib.suppress(TimeoutError, subprocess.TimeoutExpired):
        wait()
    print(round((time.monotonic() - began) / 5) * 5)
threading.Timer(5, other.send, [b"late"]).start()
print(silent.recv(9).decode())
time.sleep(1e6)
"""
    assert runs(text).output.split() == [*["20"] * 7, "25", "late"]


@sampled
@needs_sandbox
@pytest.mark.parametrize(
    ("text", "event", "ends"),
    [
        ("raise SystemExit(3)", "quiet", ["crashes"]),
        (
            f"while True:\n    note({OLD_NODE!r}, annotations={{'at': str(time.time())}})\n    time.sleep(5)",
            "quiet",
            ["restless"],
        ),
        (f"note({OLD_NODE!r}, finalizers=['example.org/kept'])\ntime.sleep(1e6)", "gone", ["hangs", "stuck", "stuck"]),
    ],
)
def test_each_controller_mistake_is_reported_as_expected_kind_of_failure(
    runs: ControllerRunner, text: str, event: str, ends: list[str]
) -> None:
    run = runs(text, event)
    assert [reason.end for reason in run.reasons] == ends, run.reasons
    if run.changes:
        assert all(f"PATCH /api/v1/nodes/{OLD_NODE}" in reason.last for reason in run.reasons)


@needs_sandbox
def test_repeated_no_op_patch_counts_as_one_change(runs: ControllerRunner) -> None:
    """Reconcilers routinely write unchanged objects."""
    run = runs(f"while True:\n    note({OLD_NODE!r}, annotations={{'role': 'member'}})\n    time.sleep(5)")
    assert len(run.changes) == 1, run.changes
    assert not run.reasons


@pytest.mark.sampled("wrong controllers", 1)
@needs_sandbox
@pytest.mark.parametrize(
    ("mistake", "members", "fault", "end", "request_", "index", "context"),
    [
        ("wrong-one", 3, "none", "unsafe", "/kick OVN_Northbound", 0, "up to date"),
        ("one-database", 3, "none", "stuck", "/kick OVN_Northbound", 0, "up to date"),
        ("stale-watch", 5, "stale@7", "unsafe", "DELETE ", 1, "stale since"),
        ("no-lock", 5, "second@1", "unsafe", "DELETE ", 1, "up to date"),
        ("all-at-once", 5, "none", "unsafe", "DELETE ", 1, "3 of "),
        ("none", 5, "stale@7", "stuck", "", 0, ""),
    ],
)
def test_failure_is_attributed_to_harmful_request_among_harmless_ones(
    mistake: str,
    members: int,
    fault: str,
    end: str,
    request_: str,
    index: int,
    context: str,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The controller sends harmless requests both before and after the faulty one."""
    monkeypatch.setattr(single_run, "SETTLE_SECONDS", 400.0)
    # The index of the harmful request depends on the order in which this Kubernetes release deletes pods.
    spec = ClusterSpec(members=members, versions=replace(V1_17_6, kubernetes=(1, 20)))
    event = SHORT_EVENTS["gone"]
    controller = Controller(f"{sys.executable} wrong.py {mistake}", CONTROLLERS_DIR)
    faults = campaign.CampaignSettings(spec, None, fault, None, 1, (), CONTROLLERS_DIR).select_faults(())
    results = EventResults(
        "gone", event, run_controller(None, event, spec), run := run_controller(controller, event, spec, *faults)
    )
    assert next((entry.end for entry in results.attributed_failures(run)), "") == end, (run.reasons, run.output)
    if request_:  # Without an injected bug, the only problem is the outdated address lists.
        cause = campaign.add_causes(controller, spec, [results], 1, StopFlag())[0].causing_request
        assert cause == [entry for entry in run.changes if request_ in entry.what][index] != run.changes[-1]
        assert context in run.state_by_change[cause.number]


@pytest.mark.parametrize("jobs", [1, 4])
def test_cause_is_found_despite_random_request_order(jobs: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """A Go operator that iterates over a map applies its objects in a different order in each run."""
    pod, central = "exec in ovn-central-{}: kick", "PATCH /apis/apps/v1/deployments/ovn-central"
    applied = [central, "PATCH /apis/apps/v1/daemonsets/ovs-ovn", "PATCH /apis/apps/v1/deployments/kube-ovn-controller"]

    def make_run(until: int | None) -> ControllerRun:
        requests = [*rng.sample(applied, 3), pod.format(rng.randrange(3)), *rng.sample(applied, 3)][:until]
        reasons = (ControllerFailure("unsafe", "nb loses quorum", "none"),) if requests.count(central) == 2 else ()
        return ControllerRun(
            None,
            reasons,
            tuple(RecordedRequest(index, what, "", index) for index, what in enumerate(requests)),
            "",
            "",
            1.0,
        )

    monkeypatch.setattr(
        campaign, "run_programs", lambda _, cases, *__: [(case, make_run(case.request_limit)) for case in cases]
    )
    for seed in range(50):
        rng = random.Random(seed)
        results = EventResults("dead", EVENTS["dead"], make_run(0), make_run(None))
        cause = campaign.add_causes(
            Controller("manager", CONTROLLERS_DIR), ClusterSpec(versions=V1_17_6), [results], jobs, StopFlag()
        )[0].causing_request
        assert cause == [entry for entry in results.fault_free.changes if entry.what == central][1], seed


@needs_sandbox
@needs_kubectl
def test_controller_gets_account_environment_and_volumes_from_manifests(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(single_run, "SETTLE_SECONDS", 10.0)
    (tmp_path / "all.yaml").write_text(CHART_MANIFESTS)
    text = """
print(open(account + "namespace").read(), os.environ["OWN"], os.environ["WORD"], open("/certs/tls.key").read())
print(len(ask("GET", "/api/v1/nodes")["items"]))
try:
    ask("GET", "/api/v1/pods")
except OSError as error:
    print(error.code)
time.sleep(1e6)
"""
    (tmp_path / "controller.py").write_text(CONTROLLER_PRELUDE + text)
    controller = Controller(f"{sys.executable} controller.py", tmp_path, tmp_path / "all.yaml")
    run = run_controller(controller, SHORT_EVENTS["quiet"], ClusterSpec(versions=V1_17_6))
    assert run.output.split() == ["ours", "ours", "hello", "key", "3", "403"]
    assert run.unsupported_objects == ("Certificate serving",)
    assert (run.service_account, run.denied_requests) == (
        "ours/keeper",
        ('list resource "pods" in API group "" at the cluster scope',),
    )


@needs_sandbox
@pytest.mark.parametrize(("command", "code"), [(["reboot"], 7), (["sleep", "60"], 0)])
def test_controller_is_inconclusive_if_its_pod_has_unknown_command(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: list[str], code: int
) -> None:
    spec = {"containers": [{"name": "main", "image": "alpine", "command": command}]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "fence"}, "spec": spec}
    text = f'ask("POST", "/api/v1/namespaces/default/pods", {pod})\ntime.sleep(1e6)\n'
    (tmp_path / "controller.py").write_text(CONTROLLER_PRELUDE + text)
    (tmp_path / "events.toml").write_text(SHORT_EVENTS_TOML)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(single_run, "SETTLE_SECONDS", 10.0)
    options = ("--jobs", "1", "--fault", "none", "--controller", f"{sys.executable} controller.py")
    result = ovnswap("gate", "events.toml:quiet", *options)
    assert result.exit_code == code, result.output
    assert ("pod/fence may change the cluster" in result.stdout) is bool(code)


@needs_sandbox
@needs_kubectl
def test_workload_in_manifests_is_reported_unless_it_is_controller(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(single_run, "SETTLE_SECONDS", 10.0)
    manifests = []
    for name in ("manager", "agent"):
        labels, pod = {"app": name}, {"containers": [{"name": name, "image": f"example.org/{name}"}]}
        spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
        meta = {"name": name, "namespace": "kube-system"}
        manifests.append({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": meta, "spec": spec})
    (tmp_path / "all.yaml").write_text("\n---\n".join(map(json.dumps, manifests)))
    (tmp_path / "controller.py").write_text("import time\ntime.sleep(1e6)\n")
    controller = Controller(f"{sys.executable} controller.py", tmp_path, tmp_path / "all.yaml")
    run = run_controller(controller, SHORT_EVENTS["quiet"], ClusterSpec(versions=V1_17_6))
    assert [change.split()[0] for change in run.unsupported_changes] == ["daemonset/agent"]


@needs_sandbox
def test_failure_report_has_log_and_rerun_command(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "events.toml").write_text(SHORT_EVENTS_TOML)
    text = """
print("first words", "." * 30_000, flush=True)
for pod in ask("GET", "/api/v1/namespaces/kube-system/pods?labelSelector=app=ovn-central")["items"][:2]:
    ask("DELETE", "/api/v1/namespaces/kube-system/pods/" + pod["metadata"]["name"])
time.sleep(1e6)
"""
    (tmp_path / "both.py").write_text(CONTROLLER_PRELUDE + text)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(single_run, "SETTLE_SECONDS", 100.0)
    arguments = [
        "gate",
        "events.toml:quiet",
        "--controller",
        f"{sys.executable} both.py",
        "--ovs",
        "3.1",
        "--fault",
        "none",
    ]
    result = ovnswap(*arguments, "--jobs", "1", "--report", "out")
    assert result.exit_code == 1, result.output
    assert f"  log:   out/events.toml_quiet.log\n  rerun: ovnswap {shlex.join(arguments)}\n" in result.stdout
    assert (tmp_path / "out/events.toml_quiet.log").read_text().startswith("first words")
    assert re.search(r"  \d+:\d\d DELETE .*\n    > \d+:\d\d DELETE ", result.stdout)


@needs_sandbox
def test_blocked_node_deletion_is_attributed_to_finalizer(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "events.toml").write_text(SHORT_EVENTS_TOML)
    text = f"""
note({OLD_NODE!r}, finalizers=["example.org/kept"])
print("{OLD_NODE}: found two leaders", *["{OLD_NODE}0 is well"] * 10, sep="\\n")
time.sleep(1e6)
"""
    (tmp_path / "keeper.py").write_text(CONTROLLER_PRELUDE + text)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(single_run, "SETTLE_SECONDS", 100.0)
    arguments = ["--controller", f"{sys.executable} keeper.py", "--fault", "none", "--jobs", "1", "--report", "out"]
    output = ovnswap("gate", "events.toml:gone", *arguments).stdout
    assert re.search(r"(?m)^  cause: .*\bfinalizers?\b", output)
    assert f":\n    {OLD_NODE}: found two leaders\n  log:" in output


@needs_sandbox
def test_each_outage_is_reported_with_own_start_and_duration(runs: ControllerRunner) -> None:
    text = """
pods = "/api/v1/namespaces/kube-system/pods"
for pause in (100, 1e6):
    for pod in ask("GET", pods + "?labelSelector=app=ovn-central")["items"]:
        ask("DELETE", f"{pods}/{pod['metadata']['name']}")
    time.sleep(pause)
"""
    outages = [entry for entry in runs(text).reasons if entry.description.startswith("P2: sb ")]
    assert [round((entry.at - outages[0].at) / 100) for entry in outages] == [0, 1]
    assert all(entry.seconds < 60 for entry in outages)


@needs_sandbox
def test_quorum_loss_before_node_event_is_dated_before_that_event(runs: ControllerRunner) -> None:
    text = """
pods = "/api/v1/namespaces/kube-system/pods"
for pod in ask("GET", pods + "?labelSelector=app=ovn-central")["items"]:
    ask("DELETE", f"{pods}/{pod['metadata']['name']}")
time.sleep(1e6)
"""
    outages = [entry for entry in runs(text, "two").reasons if entry.end == "unsafe"]
    assert outages
    assert all(entry.at < 0 for entry in outages)


@needs_sandbox
def test_controller_exit_is_not_counted_as_crash_while_lab_lags_behind_real_time(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The controller is a binary that runs on real time. The patched threshold makes any lag count as too long."""
    settings = {"WARM_UP_SECONDS": 1.0, "SETTLE_SECONDS": 10.0, "MAX_LAB_LAG": -1.0, "MAX_REAL_TIME_OVERRUN": -1e6}
    for name, value in settings.items():
        monkeypatch.setattr(single_run, name, value)
    run = run_controller(Controller("false", tmp_path), SHORT_EVENTS["quiet"], ClusterSpec(versions=V1_17_6))
    assert re.search(r"ovnswap: .*\bcrash\b.*\d+ s", run.output)
    assert not run.reasons


def test_outage_caused_by_node_event_is_not_attributed_to_controller() -> None:
    def make_run(*reasons: ControllerFailure) -> ControllerRun:
        return ControllerRun(None, reasons, (), "", "", 1.0)

    message = "{} loses quorum at {} and accepts no writes for {} s"
    lost = ControllerFailure("unsafe", message.format("nb", "5:20", 20), "none", 20.0)
    later = ControllerFailure("unsafe", message.format("nb", "6:01", 24), "none", 24.0)
    longer = ControllerFailure("unsafe", message.format("nb", "6:01", 300), "none", 300.0)
    other_database = ControllerFailure("unsafe", message.format("sb", "5:20", 20), "none", 20.0)
    results = EventResults("roll", EVENTS["roll"], make_run(lost), make_run(later, longer, other_database))
    assert results.attributed_failures(results.fault_free) == [longer, other_database]
    assert results.attributed_failures(make_run(lost._replace(at=900.0))) == [lost._replace(at=900.0)], (
        "an outage at a different time is a different failure"
    )


@needs_sandbox
def test_busy_looping_controller_is_stopped(runs: ControllerRunner, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(single_run, "MAX_REAL_TIME_OVERRUN", 3.0)
    run = runs("while True:\n    pass")
    assert [reason.end for reason in run.reasons] == ["restless"]


@needs_sandbox
def test_killing_sandbox_ends_all_its_processes(tmp_path: Path) -> None:
    for name in ("kubeconfig", "inventory"):
        (tmp_path / name).touch()
    for _ in range(5):
        read_end, write_end = os.pipe()
        program = ("bash", "-c", "for n in {1..30}; do /bin/sleep 1000 & done; echo runs; wait")
        with open(read_end, "rb", 0) as output, bubblewrap.open_sandbox(tmp_path, program, (), write_end) as box:
            os.close(write_end)
            box.start_script()
            assert output.read(5) == b"runs\n"
            box.kill()
            os.set_blocking(read_end, False)
            assert output.read() == b"", "no process may still hold the write end of the pipe"
        for socket in box.sockets:
            socket.close()


@sampled
@needs_sandbox
@pytest.mark.parametrize(
    ("fault", "expected_output"),
    [
        ("killed", ["begins", "begins", "over"]),
        ("answer-lost", ["begins", "no answer", "over"]),
        ("second", ["begins", "begins", "over", "over"]),
    ],
)
def test_fault_is_injected_when_controller_makes_specified_change(
    runs: ControllerRunner, fault: str, expected_output: list[str]
) -> None:
    text = f"""
print("begins", flush=True)
try:
    note({OLD_NODE!r}, annotations={{"a": "b"}})
except OSError:
    print("no answer", flush=True)
print("over", flush=True)
time.sleep(1e6)
"""
    run = runs(text, "quiet", ControllerFault(fault, 1, "the first"))
    assert sorted(run.output.splitlines()) == sorted(expected_output)
    assert not run.reasons


@sampled
@needs_sandbox
@pytest.mark.parametrize(
    ("ready_check", "fault", "end"), [("cached", "", ""), ("cached", "stale", "unsafe"), ("read", "stale", "")]
)
def test_stale_watch_causes_quorum_loss_only_if_controller_trusts_its_cache(
    runs: ControllerRunner, ready_check: str, fault: str, end: str
) -> None:
    """Between restarts, the controller counts Ready pods either from its watch cache or with a new list request."""
    text = """
import threading
pods, seen = "/api/v1/namespaces/kube-system/pods", {}
def ready(pod):
    found = [one["status"] for one in pod["status"].get("conditions", []) if one["type"] == "Ready"]
    return "deletionTimestamp" not in pod["metadata"] and found == ["True"]
def follow():
    headers = {"Authorization": "Bearer " + open(account + "token").read()}
    question = urllib.request.Request(server + pods + "?watch=1&labelSelector=app=ovn-central", headers=headers)
    for line in urllib.request.urlopen(question, context=trusted):
        change = json.loads(line)
        seen[change["object"]["metadata"]["name"]] = change["type"] != "DELETED" and ready(change["object"])
def cached():
    return sum(seen.values())
def read():
    return sum(map(ready, ask("GET", pods + "?labelSelector=app=ovn-central")["items"]))
threading.Thread(target=follow, daemon=True).start()
time.sleep(5)
for name in [*seen]:
    ask("DELETE", f"{pods}/{name}")
    time.sleep(2)
    while LOOK() < 3:
        time.sleep(2)
time.sleep(1e6)
"""
    run = runs(
        text.replace("LOOK", ready_check), "quiet", ControllerFault(fault, 1, "the first restart") if fault else None
    )
    assert len(run.changes) == 3, run.output
    assert next((reason.end for reason in run.reasons), "") == end, run.reasons


@pytest.mark.sampled("controllers and events", 2)
@needs_sandbox
@pytest.mark.parametrize(
    ("mode", "event", "end"),
    [
        ("kicks", "roll", "unsafe"),  # sb stalls, because the new node leads nb before the old pods list it.
        ("kicks", "dead", "unsafe"),
        ("forgets", "roll", "unsafe"),
        ("only-adds", "roll", "unsafe"),
    ],
)
def test_naive_controller_gets_expected_verdict_for_each_node_event(mode: str, event: str, end: str) -> None:
    spec = ClusterSpec(spares=3, versions=V1_17_6)
    run = run_controller(Controller(f"{sys.executable} rough.py {mode}", CONTROLLERS_DIR), EVENTS[event], spec)
    assert next((reason.end for reason in run.reasons), "") == end, run.reasons


@pytest.mark.sampled("the same run again", 1)
@needs_sandbox
def test_repeated_controller_run_has_same_digest() -> None:
    controller = Controller(f"{sys.executable} rough.py kicks", CONTROLLERS_DIR)
    first, second = (
        run_controller(controller, EVENTS["back-deleted"], ClusterSpec(versions=V1_17_6)) for _ in range(2)
    )
    assert first.digest == second.digest


def test_only_event_that_affects_two_nodes_loses_quorum_of_three_members() -> None:
    results = {name: keeps_quorum(event, 3) for name, event in EVENTS.items()}
    assert results == dict.fromkeys(EVENTS, True) | {"two": False}
    assert keeps_quorum(EVENTS["two"], 5)


def test_controller_faults_target_requests_for_node_objects_last() -> None:
    requests = [
        RecordedRequest(1.0, "PATCH /api/v1/nodes/a", "x", 1),
        RecordedRequest(2.0, "exec in b: kick", "x", 2),
        RecordedRequest(3.0, "PATCH c", "x", 3),
    ]
    faults = enumerate_controller_faults(requests)
    assert [fault.number for fault in faults[:3]] == [2, 3, 1]
    assert len({fault.fault for fault in faults[:3]}) == 3
    assert sum(fault.fault == "second" for fault in faults) == 1


@needs_kubectl
@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["--controller", "./missing"], "'./missing' not found"),
        (["--controller", "true", "explode"], "event 'explode' not found"),
        (["--controller", "true", "--fault", "stale"], "invalid fault 'stale'"),
        (["--controller", "true", "--verb", "add"], "--verb has no effect with --controller"),
    ],
)
def test_invalid_controller_option_is_usage_error(arguments: list[str], expected: str) -> None:
    result = ovnswap("gate", *arguments)
    assert (result.exit_code, expected in error_message(result)) == (2, True)


def test_controller_is_not_started_without_sandbox(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bubblewrap, "unavailable_reason", lambda: "bubblewrap is not installed")
    result = ovnswap("gate", "--controller", f"touch {tmp_path}/ran")
    assert (result.exit_code, "bubblewrap is not installed" in error_message(result)) == (2, True)
    assert not (tmp_path / "ran").exists()


@needs_sandbox
@needs_kubectl
def test_gate_reports_result_of_each_event(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "events.toml").write_text(SHORT_EVENTS_TOML)
    (tmp_path / "idle.py").write_text("import time\ntime.sleep(1e6)\n")
    (tmp_path / "crds.yaml").write_text(CRD_MANIFESTS)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(single_run, "SETTLE_SECONDS", 200.0)
    shared = ("gate", "--jobs", "1", "--manifests", "crds.yaml", "events.toml")
    result = ovnswap(*shared, "--controller", f"{sys.executable} idle.py", "-o", "json")
    report = json.loads(result.stdout)
    assert (result.exit_code, report["verdict"]) == (0, "passed"), result.output
    assert [entry["event"] for entry in report["programs"][0]["events"]] == ["quiet", "gone"]
    hook = "ValidatingWebhookConfiguration members"
    assert report["programs"][0]["events"][0]["runs"][0]["webhooksNotCalled"] == [hook]
    result = ovnswap(*shared, "--controller", f"{sys.executable} missing.py", "-o", "github")
    assert result.exit_code == 1
    assert result.stdout.startswith("::error ")
    assert "crashes: " in result.stdout
    assert hook in result.stdout


@needs_sandbox
def test_gate_interrupted_before_first_run_exits_with_130(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted(
        _act: object, work: Iterable[object], _jobs: int, stop: StopFlag, *_: object
    ) -> list[ControllerRun]:
        if not stop.signal_received:
            stop.handle_signal(signal.SIGTERM, None)
        return [*work][:0]

    monkeypatch.setattr(campaign, "run_programs", interrupted)
    (tmp_path / "events.toml").write_text(SHORT_EVENTS_TOML)
    monkeypatch.chdir(tmp_path)
    result = ovnswap("gate", "events.toml", "--controller", "true")
    assert (result.exit_code, "interrupted: true: " in result.output) == (130, True)


@needs_sandbox
@needs_kubectl
def test_gate_reports_faults_skipped_due_to_time_budget(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "events.toml").write_text(SHORT_EVENTS_TOML.partition("[gone]")[0])
    (tmp_path / "notes.py").write_text(
        f"{CONTROLLER_PRELUDE}note('{OLD_NODE}', annotations={{'a': 'b'}})\ntime.sleep(1e6)\n"
    )
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(single_run, "SETTLE_SECONDS", 200.0)
    run_programs = campaign.run_programs

    def run_and_time_out(function, cases, jobs, stop):
        yield from run_programs(function, cases, jobs, stop)
        stop.set_deadline(0.0)

    monkeypatch.setattr(campaign, "run_programs", run_and_time_out)
    result = ovnswap("gate", "--time-budget", "1h", "events.toml", "--controller", f"{sys.executable} notes.py")
    assert "6 not run" in result.stdout
    assert result.exit_code == 7, result.output


@pytest.mark.slow
@needs_sandbox
@pytest.mark.parametrize("jobs", ["1", "2"])
def test_timeout_ends_fault_free_run_of_real_time_controller(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, jobs: str
) -> None:
    """Without the timeout, this run takes more than ten minutes."""
    monkeypatch.chdir(tmp_path)
    result = ovnswap("gate", "dead", "--controller", "sleep 9999", "--time-budget", "4s", "--jobs", jobs)
    assert result.exit_code == 7, result.output
    assert "not tested: dead" in result.stdout


@pytest.mark.sampled("the example", 1)
@needs_sandbox
def test_example_controller_survives_temporary_node_outage() -> None:
    command = f"{sys.executable} -m kopf run -A --standalone examples/controller/members.py"
    run = run_controller(Controller(command, ROOT), EVENTS["back"], ClusterSpec(versions=V1_17_6))
    assert not run.reasons
    assert not run.unsupported_changes


def test_controller_command_without_executable_is_rejected() -> None:
    with pytest.raises(BadInput, match=r"-> .*--controller"):
        _ = Controller("A=b", Path()).program
