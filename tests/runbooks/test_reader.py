"""Tests for converting documents and scripts to steps, without silently skipping any command."""

from dataclasses import replace

import pytest

from harness.cluster import ClusterView, Database
from harness.errors import BadInput
from harness.export.markdown import render_runbook
from harness.procedures import documented, steps
from harness.runbooks import reader, runbook
from harness.runbooks.command_table import COMMAND_FORMS, UNKNOWN_HOST, CommandForm, RunbookCommand
from harness.runbooks.formats.source_file import SourceCommand
from harness.runbooks.lint import lint
from harness.util.quoting import restrict_to_node
from tests.support.documented_runbooks import PAGES, build_page
from tests.support.messages import mentions
from tests.support.paths import RUNBOOKS_DIR
from tests.support.runbook_samples import SCRIPT, A, B, C, D, plans, trace_parts
from tests.support.views import healthy


def read_single(text: str, view: ClusterView, node: str = C, name: str = "a.sh") -> runbook.Runbook:
    runbooks = reader.read_runbook(text.encode(), name, view, node)
    assert len(runbooks) == 1
    return runbooks[0]


def steps_of(parsed: runbook.Runbook) -> list[steps.Step]:
    return [entry.step for entry in parsed.steps]


# -- Documents --------------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("page", PAGES)
@pytest.mark.parametrize("members", [3, 5])
@pytest.mark.parametrize("node", [A, B, C])
def test_documented_removal_is_converted_to_documented_steps(page: str, members: int, node: str) -> None:
    view = healthy(members, 1).view()
    removal, _ = reader.read_runbook(build_page(page).encode(), page, view, node)
    assert removal.unclear == ()
    assert steps_of(removal) == list(documented.remove(view, node).steps)


@pytest.mark.parametrize("page", PAGES)
@pytest.mark.parametrize("members", [3, 5])
def test_documented_addition_is_converted_to_documented_steps(page: str, members: int) -> None:
    view = healthy(members, 1).view()
    new_node = view.nodes[-1].name
    _, addition = reader.read_runbook(build_page(page).encode(), page, view, new_node)
    assert (addition.verb, addition.unclear) == ("add", ())
    assert steps_of(addition) == list(documented.add(view, new_node).steps)


def test_sample_output_is_not_parsed_as_commands() -> None:
    document = (
        "```\n# kubectl ko nb kick d64b\nstarted removal\n# kubectl ko nb status\n1b9a\nName: OVN_Northbound\n```\n"
    )
    parsed = read_single(document.replace("d64b", "<ID>"), healthy(3).view(), C, "a.md")
    assert steps_of(parsed) == [steps.Kick(Database.NB, "172.18.0.5"), steps.ConfirmKicked(Database.NB, "172.18.0.5")]
    assert parsed.unclear == ()


def test_unknown_line_in_code_block_is_reported() -> None:
    parsed = read_single("text\n```\nkubectl ko nb kick <ID>\nmake me a sandwich\n```\n", healthy(3).view(), C, "a.md")
    assert [(u.line, u.text) for u in parsed.unclear] == [(4, "make me a sandwich")]


def test_kick_with_id_from_other_database_is_reported() -> None:
    status = "4984 (4984 at tcp:[172.18.0.4]:6643) (self)"
    document = f"```\n# kubectl ko nb status\n{status.replace('4984', 'dead')}\n# kubectl ko sb kick dead\n```\n"
    (unrecognized,) = read_single(document, healthy(3).view(), C, "a.md").unclear
    assert unrecognized.line == 4
    assert mentions(unrecognized.expected, "dead", "nb", "sb")


# Expected steps for hand-written runbooks in different styles.
UNCONFIRMED_KICKS = "ShowStatus Kick CheckStatus ShowStatus Kick CheckStatus"
"""With pipefail, ``while kubectl ko nb status | grep -q`` does not wait, because grep closes the pipe early."""
EXPECTED_STEPS = {
    "functions.sh": f"Backup Backup {UNCONFIRMED_KICKS} Unlabel ListPods AwaitNotReady Scale SetEnv RolloutStatus "
    "SetEnv RolloutStatus SetEnv RolloutStatus RemoveDirectory",
    "wiki.zh.md": "Backup Backup ListPods ShowStatus ShowStatus CheckStatus ShowStatus Kick ShowStatus Kick Unlabel "
    "Scale SetEnv RolloutStatus SetEnv ListPods DeletePods SetEnv RolloutStatus RemoveDirectory",
    "session.txt": "ListPods ShowStatus ShowStatus Kick Kick Unlabel Scale SetEnv RemoveDirectory RolloutStatus",
    "steps.md": "ListPods ShowStatus Kick ConfirmKicked ShowStatus Kick Unlabel Sleep Scale SetEnv RolloutStatus "
    "RemoveDirectory",
    "retries.sh": "CheckStatus CheckStatus RemoveDirectory Label Scale SetEnv RolloutStatus ConfirmJoined "
    "SetEnv RolloutStatus SetEnv RolloutStatus",
}


@pytest.mark.slow
@pytest.mark.parametrize("name", EXPECTED_STEPS)
def test_handwritten_runbook_is_converted_to_expected_steps(name: str) -> None:
    view = healthy(3, 1).view()
    node = D if name == "retries.sh" else C
    (parsed,) = reader.read_runbook((RUNBOOKS_DIR / name).read_bytes(), name, view, node)
    assert parsed.unclear == ()
    assert " ".join(type(step).__name__ for step in steps_of(parsed)) == EXPECTED_STEPS[name]
    target = view.node(node)
    assert target is not None
    for step in steps_of(parsed):
        assert getattr(step, "node", node) == node
        assert getattr(step, "address", target.address) == target.address


def test_saved_html_page_is_parsed_from_visible_text() -> None:
    style, menu = f"<head><style>{'a{b:c}' * 2000}</style></head>", "<nav><a href=x>kubectl ko sb kick 77aa</a></nav>"
    block = "<div class=highlight><pre><span></span><code>"
    listing = (
        "ovn-central-5d9f7c-{0} 1/1 Running 0 9d <span class=m>10.20.0.1{0}</span> pool-{0} &lt;none&gt; &lt;none&gt;\n"
    )
    document = (
        f"<!doctype html><html>{style}{menu} <h1 id=a>Take it out</h1> <p>Who is there:</p> {block}"
        f"<span class=c1># kubectl get pod -o wide</span>\n{''.join(map(listing.format, range(1, 4)))}"
        f"</code></pre></div> <p>Then:</p> {block}kubectl<span class=w> </span>ko nb kick 10.20.0.13\n"
        f"kubectl label node pool-3 kube-ovn/role-\n</code></pre></div> <script>{'x' * 9000}</script>"
    )
    (cluster,) = reader.infer_clusters(document.encode(), "a.html")
    assert (cluster.node, cluster.spec.node_names()) == ("pool-3", ("pool-1", "pool-2", "pool-3"))
    parsed = read_single(document, healthy(3).view(), C, "a.html")
    assert parsed.unclear == ()
    assert [(entry.line, type(entry.step).__name__) for entry in parsed.steps] == [
        (1, "ListPods"),
        (5, "Kick"),
        (6, "Unlabel"),
    ]


def test_menu_script_has_one_procedure_per_choice() -> None:
    data = (RUNBOOKS_DIR / "menu.sh").read_bytes()
    removal, addition = reader.read_runbook(data, "menu.sh", healthy(3, 1).view(), D)
    assert [(parsed.verb, parsed.unclear, len(parsed.steps)) for parsed in (removal, addition)] == [
        ("remove", (), 6),
        ("add", (), 2),
    ]
    assert [verb for verb, _ in reader.list_procedures(data, "menu.sh", "kube-ovn/role")] == ["remove", "add"]


DOCUMENT_CASES = [
    ("1. Then `kubectl ko nb kick <ID>`\n", ["Kick"], []),
    ("Then type `kubectl ko nb kick <ID>` here.\n", [], [3]),
    ("| 1 | `kubectl ko nb kick <ID>` |\n", ["Kick"], []),
    ("| `kubectl ko nb kick <ID>` | removes a server |\n", [], [3]),
    ("`kubectl ko nb status` shows who leads; never run `kubectl drain` now. `kubectl` is a tool.\n", [], []),
    ("Kick it with `kubectl ko nb kick <ID>`:\n\n```\nkubectl ko nb kick <ID>\n```\n", ["Kick"], []),
    ("```yaml\nkind: Deployment\n```\n", [], []),
    ("```\n$ make it\ndone\n$ kubectl ko sb backup\nsaved\n```\n", ["Backup"], [4]),
    ("{code:bash}\nkubectl ko sb backup\nmake it\n{code}\n", ["Backup"], [5]),
    ("```\nfor db in nb sb; do\n  kubectl ko $db backup\ndone\n```\n", ["Backup", "Backup"], []),
    ("```\nfor db in nb sb; do\n  kubectl ko $db backup\n```\n", [], [4, 5]),
    ("```\nkubectl ko nb backup &&\n  (\n    set -e\n    kubectl ko sb status |\n      tee log\n  )\n```\n",
     ["Backup", "CheckStatus"], []),
    (f"- file:\n    path: /etc/origin/ovn\n    mode: x\n    state: absent\n  delegate_to: {C}\n",
     [f"RemoveDirectory {C}"], []),
    (f"- file:\n    state: absent\n    name: /etc/origin/ovn/ovnnb_db.db\n  delegate_to: {C}\n",
     [f"RemoveFile {C}"], []),
    (f"```\n[root@{A} ~]# rm -rf /etc/origin/ovn\n```\n", [f"RemoveDirectory {A}"], []),
    (f"```\n$ ssh {A}\n$ rm -rf /etc/origin/ovn\n$ exit\n$ kubectl ko nb backup\n```\n",
     [f"RemoveDirectory {A}", "Backup"], []),
]  # fmt: skip


@pytest.mark.parametrize(
    ("text", "expected", "unclear"), DOCUMENT_CASES, ids=[text[:30] for text, _, _ in DOCUMENT_CASES]
)
def test_document_text_is_classified_as_command_unrecognized_or_prose(
    text: str, expected: list[str], unclear: list[int]
) -> None:
    parsed = read_single(f"- `kubectl label node <node> kube-ovn/role-`\n\n{text}", healthy(3).view(), C, "a.md")
    step_types = [type(step).__name__ for step in steps_of(parsed)[1:]]
    assert step_types == [description.split()[0] for description in expected]
    assert sorted({unrecognized.line for unrecognized in parsed.unclear}) == unclear
    for step, description in zip(steps_of(parsed)[1:], expected, strict=True):
        assert getattr(step, "node", "") in description


# -- scripts ----------------------------------------------------------------------------------------------------------


def test_script_is_converted_to_steps() -> None:
    parsed = read_single(SCRIPT, healthy(3).view())
    assert parsed.unclear == ()
    addresses = ("172.18.0.3", "172.18.0.4")
    assert steps_of(parsed) == [
        steps.ShowStatus(Database.NB),
        steps.Kick(Database.NB, "172.18.0.5"),
        steps.Sleep(5.0),
        steps.ShowStatus(Database.SB),
        steps.Kick(Database.SB, "172.18.0.5"),
        steps.Unlabel(C, "kube-ovn/role"),
        steps.Scale("ovn-central", 2),
        steps.SetEnv("Deployment", "ovn-central", "NODE_IPS", addresses, restarts_members=True, all_containers=True),
        steps.RolloutStatus("Deployment", "ovn-central", restarts_members=True),
        steps.RemoveDirectory(C, "/etc/origin/ovn"),
    ]
    assert [entry.line for entry in parsed.steps][-4:] == [11, 12, 14, 16]


def test_script_addresses_are_mapped_to_target_cluster() -> None:
    script = """#!/bin/bash
IPS=(10.0.0.1 10.0.0.2 10.0.0.3) OLD=10.0.0.3 REST=()
for ip in "${IPS[@]}"; do
  [ "$ip" = "$OLD" ] && continue
  REST+=("$ip")
done
kubectl ko nb kick $OLD
kubectl set env deploy/ovn-central NODE_IPS="$(IFS=,; echo "${REST[*]}")"
"""
    parsed = read_single(script, healthy(5).view(), B)
    assert parsed.unclear == ()
    kick, env = steps_of(parsed)
    assert kick == steps.Kick(Database.NB, "172.18.0.4")
    assert env.addresses == ("172.18.0.3", "172.18.0.5", "172.18.0.6", "172.18.0.7")  # type: ignore[attr-defined]


def test_reader_reports_node_ips_that_removal_would_leave_empty() -> None:
    """Removing the only member would leave NODE_IPS empty, which the script's author cannot have intended."""
    parsed = read_single(SCRIPT, healthy(1).view(), A)
    assert [mentions(part.expected, A) for part in parsed.unclear if "NODE_IPS" in part.text] == [True]


def test_literal_addresses_are_kept_if_no_node_is_given() -> None:
    script = (
        f"#!/bin/sh\nkubectl label node {C} kube-ovn/role-\nkubectl set env deploy/ovn-central NODE_IPS=172.18.0.3\n"
    )
    assert steps_of(read_single(script, healthy(5).view(), ""))[1].addresses == ("172.18.0.3",)  # type: ignore[attr-defined]


def test_plan_requires_every_command_to_be_recognized() -> None:
    view = healthy(3).view()
    plan = read_single(SCRIPT, view).plan()
    assert (plan.procedure, plan.verb, plan.target.node) == ("runbook", "remove", C)
    with pytest.raises(BadInput, match=r"a\.sh:17: not understood: frobnicate kube-ovn"):
        read_single(SCRIPT + "frobnicate kube-ovn\n", view).plan()


NOT_UNDERSTOOD = [
    ("kubectl ko nb kick $ID &", "kubectl ko nb kick $ID"),
    ("for node in $NODES; do ssh $node rm -rf /etc/origin/ovn; done", None),
    ("kubectl ko nb status | while read l; do kubectl ko nb kick $l; done", None),
    ("f() { f; }; f", "f"),
    ("source lib.sh", "source lib.sh"),
    ("cat > /etc/cron.d/x <<< y", None),
    ("kubectl exec -n kube-system $POD -- ovs-appctl -t /run/ovn/ovnnb_db.ctl cluster/status OVN_Southbound", None),
    ("for db in nb sb; do", None),
    ("kubectl scale deployment ovn-centrl --replicas=1", "kubectl scale deployment ovn-centrl --replicas=1"),
    ("kubectl -n default scale deployment ovn-central --replicas=1", None),
    ("kubectl label node $NODE role=db", None),
    ("kubectl label node -l role=db kube-ovn/role=master", None),
    ("kubectl label node --all kube-ovn/role-", None),
    ("kubectl set env deploy/ovn-central NODE_IPS=a,b", None),
    ('kubectl set env deploy/ovn-central NODE_IPS="172.18.0.3, 172.18.0.4"', None),
    ("kubectl set env deploy/ovn-central NODE_IPS=10.9.9.9", None),
    ("kubectl ko sb kick ffff", None),
    ("kubectl delete pod -l app=ovn-centrl", None),
    ("rm -rf /", None),
    ("rm -rf '/etc", None),
]


@pytest.mark.slow
@pytest.mark.parametrize(("line", "text"), NOT_UNDERSTOOD, ids=lambda value: value)
def test_unrecognized_command_is_reported_with_line_number(line: str, text: str | None) -> None:
    parsed = read_single(f"#!/bin/sh\nkubectl label node $NODE kube-ovn/role-\n{line}\n", healthy(3).view())
    assert {unrecognized.line for unrecognized in parsed.unclear} == {3}
    assert parsed.unclear[0].expected
    if text is not None:
        assert parsed.unclear[0].text == text
    with pytest.raises(BadInput, match=r"a\.sh:3: not understood"):
        parsed.plan()


@pytest.mark.parametrize(
    "line",
    [
        "cd /etc/origin/ovn && rm -rf .",
        "rm -rf /etc/origin",
        "tar -C /etc/origin/ovn -xzf copy.tgz",
        "gzip /etc/origin/ovn/ovnnb_db.db",
        "cat /dev/null | tee /etc/origin/ovn/ovnnb_db.db",
        "vi /etc/kubernetes/manifests/etcd.yaml",
        "chmod 000 /etc/origin/ovn",
        "ip link set eth0 down",
        "kubectl delete pod --all",
        "kubectl delete deploy ovn-central",
        "kubectl exec ovn-central-1 -- kill 1",
        "kubectl scale deploy/coredns deploy/ovn-central --replicas=0",
    ],
)
def test_potentially_harmful_command_is_never_ignored(line: str) -> None:
    parsed = read_single(f"#!/bin/sh\nkubectl label node $NODE kube-ovn/role-\n{line}\n", healthy(3).view())
    assert [entry.line for entry in (*parsed.unclear, *parsed.untried)] == [3]


@pytest.mark.parametrize(
    ("command", "is_step"), [("sudo -n rm -rfv", True), ("rm -rf --help", False), ("sudo -l rm -rf", False)]
)
def test_file_removal_is_step_only_if_its_options_are_supported(command: str, is_step: bool) -> None:
    text = f"#!/bin/sh\nkubectl label node $NODE kube-ovn/role-\nssh $NODE {command} /etc/origin/ovn\n"
    parsed = read_single(text, healthy(3).view())
    assert [entry.line for entry in parsed.unclear] == ([] if is_step else [3])


@pytest.mark.parametrize(
    ("name", "line"),
    [
        ("a.sh", "rm -rf /etc/origin/ovn"),
        ("a.sh", "clean() { rm -f $1/ovnnb_db.db; }; clean /etc/origin/ovn"),
        ("a.sh", "bash -c 'cd /etc/origin && mv ovn /root'"),
        ("a.md", "1. rm -rf /etc/origin/ovn"),
        ("a.md", "Copy the page from net1 to net2, then:\n\n    rm -rf /etc/origin/ovn"),
        ("a.yml", "- hosts: localhost\n  tasks:\n    - file: path=/etc/origin/ovn state=absent"),
        ("a.yml", "- file: path=/etc/origin/ovn state=absent"),
    ],
)
def test_file_removal_on_unknown_host_is_not_attributed_to_old_node(name: str, line: str) -> None:
    label = {
        "a.sh": "kubectl label node $N {}",
        "a.md": "1. kubectl label node <n> {}",
        "a.yml": "- command: kubectl label node <n> {}",
    }
    parsed = read_single(f"{label[name].format('kube-ovn/role-')}\n{line}\n", healthy(3).view(), C, name)
    assert (len(parsed.steps), parsed.unclear) == (1, ())
    assert [entry.why for entry in parsed.untried] == [UNKNOWN_HOST]
    assert {entry.rule for entry in lint(parsed, healthy(3).view())} & {"NOT-TRIED", "FILES-LEFT"} == {"NOT-TRIED"}


def test_wrapper_function_is_expanded_at_each_call() -> None:
    script = f"""#!/bin/bash
on() {{
  local host=$1; shift
  ssh "root@$host" "$@"
}}
later() {{ ssh "$1" "${{@:2}}"; }}
kubectl label node {C} kube-ovn/role-
on {C} rm -rf /etc/origin/ovn
later {B} rm -rf /etc/origin/ovn
"""
    parsed = read_single(script, healthy(3).view())
    assert [(entry.line, entry.step) for entry in parsed.steps[1:]] == [
        (8, steps.RemoveDirectory(C, "/etc/origin/ovn")),
        (9, steps.RemoveDirectory(B, "/etc/origin/ovn")),
    ]


KICK, IS_LISTED = "kubectl ko nb kick $ID", "kubectl ko nb status | grep -q 172.18.0.5"
SHELL_CASES = [
    ("for db in nb sb; do\n  kubectl ko $db backup\ndone", ["Backup nb", "Backup sb"]),
    ("IPS=(1 2); for db in ${IPS[@]/1/nb}; do :; done; echo ${#IPS[@]}", []),
    ("kubectl exec -it -n kube-system $POD -c x -- ovn-appctl -t /run/ovn/ovnsb_db.ctl cluster/status OVN_Southbound",
     ["ShowStatus sb"]),
    ("kubectl exec $POD -- ovs-appctl -t /run/ovn/ovnsb_db.ctl cluster/kick OVN_Southbound $ID", ["Kick sb"]),
    (f"ssh -o BatchMode=yes root@{C} <<'EOF'\nls /etc\nrm -rf /etc/origin/ovn\nEOF", [f"RemoveDirectory {C}"]),
    (f"ssh {B} 'sudo rm -rf /etc/origin/ovn/*'", [f"RemoveDirectory {B}"]),
    (f"ssh ops@{B} -- sudo rm -rf /etc/origin/ovn", [f"RemoveDirectory {B}"]),
    ("kubectl get pod -n kube-system -l app=ovs -o name | xargs kubectl -n kube-system delete",
     ["ListPods", "DeletePods ovs"]),
    (f"{KICK}; while {IS_LISTED}; do sleep 2; done", ["Kick nb", "ConfirmKicked nb"]),
    (f"{KICK}; until ! {IS_LISTED}; do sleep 2; done", ["Kick nb", "ConfirmKicked nb"]),
    (f"{KICK}; for i in {{1..30}}; do {IS_LISTED} || break; sleep 2; done", ["Kick nb", "ConfirmKicked nb"]),
    (f"{KICK}; if {IS_LISTED}; then exit 1; fi", ["Kick nb", "ConfirmKicked nb"]),
    (f"{KICK}; while {IS_LISTED[:-10]}nobody; do sleep 2; done", ["Kick nb", "CheckStatus nb"]),
    # grep closes the pipe early.
    (f"set -o pipefail; {KICK}; while {IS_LISTED}; do sleep 2; done", ["Kick nb", "CheckStatus nb"]),
    (f"kubectl delete pod $POD; until {IS_LISTED}; do sleep 5; done", ["DeletePod", "ConfirmJoined nb"]),
    *((line, ["Kick nb 172.18.0.5"]) for line in (f"{KICK} || true", f"echo {KICK} | bash", f"trap '{KICK}' EXIT")),
    (f'again() {{ for i in 1 2 3; do "$@" && return; done; }}; again {KICK} | tee log', ["Kick nb"]),
    (f'if [ "$FORCE" = yes ]; then {KICK}; fi; exit 0; {KICK}', []),
    (f"set -e; false; [ 1 = 2 ] || exit 1; {KICK}", ["Kick nb"]),  # Lines after a failing command are still parsed.
    ("kubectl get pod | grep central | cut -d' ' -f1 | xargs kubectl delete pod",
     ["ListPods", "DeletePods ovn-central"]),
    ("kubectl ko nb status | grep -q 'status: ok' || { echo no >&2; exit 1; }", ["CheckStatus nb"]),
    ("for db in nb sb; do\n  [ $(kubectl ko $db status | grep -cE 'last msg .{1,4} ms') = 2 ] || exit 1\ndone",
     ["CheckStatus nb", "AwaitInOrder"]),
    ("if ! kubectl ko sb kick $ID; then echo failed; exit 1; fi", ["Kick sb"]),
    (f"ON={B} WHERE=/etc/origin/ovn\nssh $ON rm -rf $WHERE", [f"RemoveDirectory {B}"]),
    (restrict_to_node("172.18.0.4", "rm -rf /etc/origin/ovn"), [f"RemoveDirectory {B}"]),
    ("[ -n \"$ID\" ] || exit 2\nkubectl ko sb kick $ID", ["Kick sb"]),
    ("again() { until \"$@\"; do sleep 1; done; }\nagain kubectl scale deploy ovn-central --replicas=2",
     ["Scale ovn-central"]),
    ("K='kubectl -n kube-system'\n$K get pods >/dev/null 2>&1", ["ListPods "]),
    ("kubectl get nodes; kubectl describe node $N | head; date; kubectl ko nbctl show", []),
    (f"IP=$(kubectl get node {B} -o jsonpath='{{.status.addresses[0].address}}')\nkubectl ko nb kick $IP",
     ["Kick nb 172.18.0.4"]),
    ("for db in nb sb; do\n  [ $db = nb ] && continue\n  kubectl ko $db backup\ndone", ["Backup sb"]),
    ("for db in nb sb; do\n  if ! ping -c1 db1; then continue; fi\n  kubectl ko $db backup\ndone",
     ["Backup nb", "Backup sb"]),
    ("for db in nb sb; do [ -z \"$ID\" ] && continue; kubectl ko $db backup; done", ["Backup nb", "Backup sb"]),
    ("for db in nb sb; do kubectl ko $db backup; break; done", ["Backup nb"]),
    ("id() { kubectl ko $1 status | grep $2 | cut -c5-8; }\nID=$(id sb 172.18.0.4)\nkubectl ko sb kick $ID",
     ["ShowStatus sb", "Kick sb"]),
    ("if [ -n \"$ID\" ] && [ -d /tmp ]; then command kubectl ko sb kick $ID; fi", ["Kick sb"]),
    ("for P in $(kubectl get pod -o name); do R=$(kubectl ko nb status | grep Role); [ $R = x ] && break; done",
     ["ListPods", "ShowStatus nb"]),
    ("A=x; if [ $A = y ]; then kubectl ko nb kick $ID; else kubectl ko sb backup; fi", ["Backup sb"]),
    ("kubectl ko nb kick <id of the server>", ["Kick nb 172.18.0.5"]),
    (f"ssh {B} 'rm -f /etc/origin/ovn/ovn{{nb,sb}}_db.db'", ["RemoveFile ovnnb_db.db", "RemoveFile ovnsb_db.db"]),
    (f"ssh {B} 'cd /etc/origin/ovn && mv ovnsb_db.db /tmp'", ["RemoveFile ovnsb_db.db"]),
    (f"kubectl drain {B} --ignore-daemonsets --force; kubectl uncordon {B}", [f"Drain {B}", f"Cordon {B} False"]),
    (f"P=$(kubectl get pod -o wide | grep ovn-central | grep {B} | cut -d' ' -f1); kubectl delete pod $P",
     ["ListPods", f"DeletePod {B}"]),
    ("kubectl exec deploy/ovn-central -- ovs-appctl -t ovnnb_db cluster/kick OVN_Northbound $ID",
     ["Kick nb"]),
    (f"kubectl delete node {C}", [f"DeleteNode {C} 172.18.0.5"]),
    ("kubectl -n kube-system rollout restart deploy/ovn-central", ["RestartRollout ovn-central True"]),
    ("kubectl exec $POD -- ovn-appctl -t ovnnb_db cluster/leave OVN_Northbound", [f"Leave nb {C}"]),
    ("ovn-appctl -t /run/ovn/ovnsb_db.ctl cluster/leave OVN_Southbound", [f"Leave sb {C}"]),
    (f"ssh {B} crictl exec 5f0c2 ovn-appctl -t /run/ovn/ovnsb_db.ctl cluster/leave OVN_Southbound", [f"Leave sb {B}"]),
    ("kubectl exec $POD -- sh -c 'ovs-appctl -t ovnnb_db cluster/kick OVN_Northbound $ID'", ["Kick nb 172.18.0.5"]),
    ("kubectl exec -i $POD -- bash <<'EOF'\nls /etc/ovn\nrm /etc/ovn/ovnnb_db.hdr\nEOF", ["RemoveFile ovnnb_db.hdr"]),
    ("helm upgrade kube-ovn kubeovn/kube-ovn --set MASTER_NODES=172.18.0.3\\\\,172.18.0.4",
     ["UpgradeChart 172.18.0.3,172.18.0.4"]),
    ("kubectl delete pod -n kube-system $POD --force", [f"DeletePod {C}"]),
    ("ovsdb-tool check-cluster /tmp/nb.db; helm list; systemctl status kubelet; kubectl get pvc", []),
    ("T=$(mktemp -d); trap 'rm -rf $T' EXIT; rm -rf $T; rm -f /tmp/nb.db list.txt", []),
    ("f() { if date; then :; fi }; N=1; ((N++)); f", []),
    ("N=$(kubectl get deploy ovn-central -o jsonpath={.spec.replicas})\nkubectl scale deploy ovn-central --replicas=$N",
     ["Scale ovn-central 3"]),
    ("kubectl delete pod coredns-7d4-x2; kubectl -n shop delete pod <cart-0>; kubectl -n shop get pod", []),
    ("kubectl ko sb kick {{ server.id }}", ["Kick sb 172.18.0.5"]),
    ("kubectl wait --for=delete pod -l app=ovn-central; kubectl scale deploy/kube-ovn-monitor --replicas=0", []),
    ("ssh $NODE <<EOF\ncd -- <hostPath>\nif [ ! -f ovnsb_db.db ]; then exit 1; fi\nmv -- ovnsb_db.db /root/old\nEOF",
     ["RemoveFile ovnsb_db.db"]),
    ("kubectl scale deploy/ovn-central --current-replicas=2 --replicas=3", ["Scale ovn-central 3"]),
    ("read -p 'Kick it? [y/N] ' SURE\nif [ \"$SURE\" = y ]; then kubectl ko sb kick $ID; fi", ["Kick sb"]),
    ("A=1,2; B=$(echo \"172.18.0.3 172.18.0.4\" | tr ' ' ,); kubectl set env deploy/ovn-central NODE_IPS=$B",
     ["SetEnv ovn-central 172.18.0.3,172.18.0.4"]),
]  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize(("script", "expected"), SHELL_CASES, ids=[script[:40] for script, _ in SHELL_CASES])
def test_shell_construct_is_converted_to_expected_steps(script: str, expected: list[str]) -> None:
    parsed = read_single(f"#!/bin/sh\nkubectl label node $NODE kube-ovn/role-\n{script}\n", healthy(3).view())
    assert parsed.unclear == ()
    parsed_steps = [entry.step for entry in parsed.steps[1:]]
    assert len(parsed_steps) == len(expected)
    for step, description in zip(parsed_steps, expected, strict=True):
        values = {str(value) if not isinstance(value, tuple) else ",".join(value) for value in vars(step).values()}
        kind, *arguments = description.split()
        assert type(step).__name__ == kind
        assert set(arguments) <= values


def test_command_for_other_namespace_is_reported() -> None:
    script = "#!/bin/sh\nkubectl label node $N kube-ovn/role-\nkubectl scale -n prod deploy ovn-central --replicas=2\n"
    (unrecognized,) = read_single(script, healthy(3).view()).unclear
    assert unrecognized.expected == "namespace kube-system, not prod"


# -- bad input --------------------------------------------------------------------------------------------------------

INVALID_INPUTS = {
    "empty": (b"", "x.md is not a runbook: .*empty"),
    "blank": (b" \n\n", "x.md is not a runbook: .*empty"),
    "prose": (b"# A title\n\nSome prose.\n", "x.md is not a runbook: .*no commands"),
    "unknown command": (b"```\nkubectl frobnicate\n```\n", r"x.md:2: .*\b1\b.*kubectl frobnicate"),
    "no membership change": (b"```\nkubectl cordon db1\n```\n", "does not kick or label a node"),
    "copy only": (
        b"```\novsdb-tool cluster-to-standalone /copies/ovnnb_db.db /etc/origin/ovn/ovnnb_db.db\n```\n",
        "x.md is not a runbook: .*only reads",
    ),
    "read-only": (b"```\nkubectl ko nb status\nkubectl ko nb backup\n```\n", "x.md is not a runbook: .*only reads"),
    "no kick": (b"```\nkubectl drain db1\nkubectl delete node db1\n```\n", "x.md:3: .*deleted .*kicked"),
    "invalid address": (
        b"```\n7c1e (7c1e at tcp:[10.3.0.1299]:6644)\nkubectl ko sb kick 7c1e\n```\n",
        "x.md:2: .*10.3.0.1299",
    ),
    "invalid UTF-8": (b"ok\n\xff\xfe", r"x.md:2: .*UTF-8 .*byte 3\b"),
    "long line": (b"ok\n" + b"a@" * 100_000, "x.md:2: .*8192 bytes"),
    "too large": (b"a" * (10 * 1024 * 1024), "x.md .*1 MiB"),
    "no target": (b"```\nkubectl label node <node> kube-ovn/role-\n```\n", "x.md:2: .*which node"),
    "unknown target": (b"```\nkubectl label node web1 kube-ovn/role-\n```\n", "x.md:2: .*web1 .*not found"),
}


@pytest.mark.parametrize(("data", "pattern"), INVALID_INPUTS.values(), ids=INVALID_INPUTS)
def test_invalid_input_raises_single_line_error(data: bytes, pattern: str) -> None:
    with pytest.raises(BadInput, match=pattern) as caught:
        reader.read_runbook(data, "x.md", healthy(3).view())
    assert "\n" not in str(caught.value)


# -- Exported plans ---------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("name", plans())
def test_exported_plan_round_trips(name: str) -> None:
    view, plan = plans()[name]
    text = render_runbook(plan, plan.forecast(view), view)
    parsed = read_single(text, view, "", "a.md")
    restored = parsed.plan()
    assert (restored.digest, restored.steps) == (plan.digest, plan.steps)
    with_notes = replace(restored, notes=plan.notes, tasks=plan.tasks, checks=plan.checks)
    assert render_runbook(with_notes, with_notes.forecast(view), view) == text


def test_trailing_whitespace_does_not_change_exported_plan() -> None:
    view, plan = plans()["remove"]
    text = render_runbook(plan, plan.forecast(view), view).replace("\n", " \n")
    assert read_single(text, view, "", "a.md").plan().digest == plan.digest


def test_deleting_section_from_export_removes_its_step() -> None:
    view, plan = plans()["remove"]
    text = render_runbook(plan, plan.forecast(view), view)
    start, end = text.index("## 5. "), text.index("## 6. ")
    parsed = read_single(text[:start] + text[end:], view, "", "a.md")
    assert steps_of(parsed) == [step for number, step in enumerate(plan.steps, 1) if number != 5]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "outcome"),
    [
        ("kube-ovn/role-\n```", "kube-ovn/role-\nrm -rf /etc/origin/ovn\n```", "not understood"),
        ("--replicas=2\n```", "--replicas=1\n```", "other steps"),
        (f"```bash\n{steps.Backup(Database.NB).commands(healthy(3).view())[0]}\n```", "", "other steps"),
        ('172.18.0.4"', '172.18.0.9"', "not understood"),
        ('"replicas": 2, "seal"', '"replicas": 1, "seal"', "same steps"),  # The commands are authoritative.
        ("## 1. ", "```\nkubectl ko nb kick 1234\n```\n## 1. ", "not understood"),
        ("<!-- ovnswap step", "<!-- gone", "not understood"),
    ],
)
def test_edited_export_is_read_from_its_commands(old: str, new: str, outcome: str) -> None:
    view, plan = plans()["remove"]
    text = render_runbook(plan, plan.forecast(view), view)
    assert old in text
    parsed = read_single(text.replace(old, new, 1), view, "", "a.md")
    is_same = tuple(steps_of(parsed)) == plan.steps
    assert outcome == ("not understood" if parsed.unclear else "same steps" if is_same else "other steps")


def test_truncated_export_is_not_read_as_complete_plan() -> None:
    view, plan = plans()["remove"]
    lines = render_runbook(plan, plan.forecast(view), view).splitlines(keepends=True)
    plan_line = next(number for number, line in enumerate(lines, 1) if line.startswith("<!-- ovnswap plan"))
    for end in (plan_line, plan_line + 2, plan_line + 10, len(lines) // 2):
        parsed = read_single("".join(lines[:end]), view, "", "a.md")
        assert parsed.unclear or len(parsed.steps) < len(plan.steps)


# -- The command table and inferred clusters --------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("form", COMMAND_FORMS, ids=lambda form: form.example)
def test_every_command_table_example_is_recognized(form: CommandForm) -> None:
    (call,) = trace_parts([SourceCommand(1, form.example)], shell=True)
    assert isinstance(call, RunbookCommand)
    assert call.verb == form.verb


RECOVERY_DOCUMENT = """\
适用：三台 master：wz-a（10.7.1.9）、wz-b（10.7.1.8）、wz-c（10.7.1.7）。

    kubectl -n kube-system get deploy ovn-central -o yaml | grep -A1 NODE_IPS
    value: 10.7.1.8,10.7.1.9,10.7.1.7

    kubectl -n kube-system scale deploy ovn-central --replicas=0
    ssh wz-b ovsdb-tool cluster-to-standalone /root/nb.db /etc/origin/ovn/ovnnb_db.db
    ssh wz-a rm -rf /etc/origin/ovn
    ssh wz-c rm -rf /etc/origin/ovn
    ssh wz-b mv /root/nb.db /etc/origin/ovn/ovnnb_db.db
    kubectl -n kube-system scale deploy ovn-central --replicas=3
"""
PLAYBOOK_WITH_VARS = """\
- hosts: localhost
  vars:
    now: [10.7.2.21, 10.7.2.22, 10.7.2.23]
    comes: 10.7.2.30
  tasks:
    - command: kubectl label node rack9 kube-ovn/role=master
    - command: kubectl -n kube-system scale deploy ovn-central --replicas=4
    - command: kubectl -n kube-system set env deploy/ovn-central NODE_IPS={{ (now + [comes]) | join(',') }}
"""


@pytest.mark.parametrize(
    ("name", "text", "members", "others"),
    [
        ("lost.zh.md", RECOVERY_DOCUMENT, ["wz-b 10.7.1.8", "wz-a 10.7.1.9", "wz-c 10.7.1.7"], []),
        (
            "lost.zh.md",
            RECOVERY_DOCUMENT.replace("10.7.1.8,", "10.7.1.8, "),
            ["wz-b 10.7.1.8", "wz-a 10.7.1.9", "wz-c 10.7.1.7"],
            [],
        ),
        ("add.yml", PLAYBOOK_WITH_VARS, [f"10.7.2.{at} 10.7.2.{at}" for at in (21, 22, 23)], ["rack9 10.7.2.30"]),
    ],
)
def test_addresses_are_inferred_from_prose_output_and_variables(
    name: str, text: str, members: list[str], others: list[str]
) -> None:
    """The order matters, because the first address in NODE_IPS bootstraps a new cluster."""
    (cluster,) = reader.infer_clusters(text.encode(), name)
    assert [" ".join(pair) for pair in cluster.spec.nodes] == [*members, *others]


def test_helm_upgrade_with_master_nodes_replaces_manual_steps() -> None:
    manual_steps = ("scale deployment", "set env")
    text = "".join(line for line in SCRIPT.splitlines(keepends=True) if "  NODE_IPS" not in line)
    text = "".join(line for line in text.splitlines(keepends=True) if not any(word in line for word in manual_steps))
    rules = {"NO-SCALE", "NODE-IPS", "CLIENTS-FORGOTTEN"}
    for option, missing in (("", rules), (' --set MASTER_NODES="172.18.0.3\\,172.18.0.4"', set())):
        upgrade = f"helm upgrade kube-ovn kubeovn/kube-ovn -n kube-system --reuse-values{option}\n"
        (parsed,) = reader.read_runbook((text + upgrade * bool(option)).encode(), "out.sh", healthy(3).view(), C)
        assert {finding.rule for finding in lint(parsed, healthy(3).view())} & rules == missing
