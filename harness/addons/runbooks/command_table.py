"""The commands that a runbook may have, as a table: a form, an example of it, and what it means.

``docs/runbooks.md`` shows the same table; a test compares the two.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from itertools import takewhile
from operator import eq

from harness.addons.cmdline import detect as tools
from harness.addons.cmdline.normalize import bare, plain, with_namespace
from harness.addons.runbooks.formats.source_file import Heading
from harness.cluster import DATABASES

NAMES = tuple(name for database in DATABASES for name in (database.file, database.header))
"""What counts of the files in the databases' directory."""
RUNTIME = r"(?:(?:/var)?/run/(?:ovn|openvswitch)|/etc/(?:origin/)?openvswitch|/var/lib/openvswitch)(?:/\S*)?"
"""What running servers and agents need beside the databases."""
UNPLACED = "on which machine it is typed is not said, and a member that stays would lose its databases"
GOOD = "whether the file that takes its place is good can't be told"
NO_STEP = "no rule knows what it does to the members: only a run shows that"
_KNOWN = re.compile(
    r"kubectl (?:ko (?:[ns]b restore|reload|\w+ctl)|apply|create|replace|edit|run|debug|patch|set|annotate|rollout undo"
    r"|label (?!no)|delete|scale|cp|exec \S+ -- (?!.*cluster/))|(?!kubectl|ssh|sleep|(?:ba)?sh|\S*/|.*cluster/)"
)
"""Commands that are no steps, and no mistakes either, if their program is one that runbooks call."""
_PLACEHOLDER = re.compile(r"<[^<>]*>")
_NODE = r"(?P<node>(?!-)\S+)"
_DB = r"(?P<db>nb|sb)"
_REF = r"(?P<kind>deployments?|deploy|daemonsets?|ds)(?:\.apps)?[/ ](?P<name>[a-z0-9-]+)"
_TAKE = r"(?:rm -rf|mv)"
_FILE = r"(?:(?P<dir>\S+)/)?(?P<file>ovn[ns]b_db\.(?:db|hdr))(?: \S+)?"
_DIR = rf"(?!{RUNTIME}(?: |$))(?P<dir>\S+?)(?:/\*)?(?: \S+)?"
_FLAGS = r"(?: --?[\w-]+(?:=\S*)?)*"
_CONTROL = "ovs-appctl -t /var/run/ovn/ovnnb_db.ctl"
_IN_POD = (
    r"ov[sn]-appctl (?:-T ?\d+ |--timeout[= ]\d+ )?(?:-t ?|--target[= ])\S*ovn(?P<db>(?P<north>n)b|sb)_db(?:\.ctl)? "
    r"cluster/{} OVN_(?(north)North|South)bound"
)


@dataclass(frozen=True, slots=True)
class Form:
    """``verb`` names the meaning; ``pattern`` is matched against the words, options for namespaces taken out."""

    verb: str
    example: str
    pattern: str


FORMS: tuple[Form, ...] = (
    Form("list", "kubectl -n kube-system get pod -o wide | grep central", r"kubectl get (?:pods?|po)\b.*"),
    Form("status", "kubectl ko nb status", rf"kubectl ko {_DB} status"),
    Form(
        "status",
        f"kubectl exec -n kube-system <POD> -- {_CONTROL} cluster/status OVN_Northbound",
        rf"kubectl exec (?P<pod>\S+) -- {_IN_POD.format('status')}",
    ),
    Form("kick", "kubectl ko sb kick <ID>", rf"kubectl ko {_DB} kick (?P<id>\S+)"),
    Form(
        "kick",
        f"kubectl exec -n kube-system <POD> -- {_CONTROL} cluster/kick OVN_Northbound <ID>",
        rf"kubectl exec \S+ -- {_IN_POD.format('kick')} (?P<id>\S+)",
    ),
    Form("backup", "kubectl ko nb backup", rf"kubectl ko {_DB} backup"),
    Form(
        "backup",
        "kubectl exec -n kube-system <POD> -- ovsdb-tool cluster-to-standalone /tmp/nb.db /etc/ovn/ovnnb_db.db",
        r"(?:kubectl exec \S+ -- |ssh \S+ )?ovsdb-tool cluster-to-standalone (?!(?:/etc/\S*)?ovn[ns]b_db\.db )\S+ "
        rf"(?:\S*/)?ovn{_DB}_db\.db",
    ),
    Form(
        "unlabel",
        "kubectl label node <node> kube-ovn/role-",
        rf"kubectl label (?:node|nodes|no)[ /]{_NODE} (?P<key>[\w./-]+)-",
    ),
    Form(
        "label",
        "kubectl label node <node> kube-ovn/role=master",
        rf"kubectl label (?:node|nodes|no)[ /]{_NODE} (?P<key>[\w./-]+)=(?P<value>\S*)",
    ),
    Form(
        "scale",
        "kubectl scale deployment -n kube-system ovn-central --replicas=2",
        rf"kubectl scale {_REF} --replicas=(?P<count>\S+)",
    ),
    Form(
        "env",
        'kubectl set env deployment/ovn-central -n kube-system NODE_IPS="172.18.0.3,172.18.0.4"',
        rf"kubectl set env {_REF} (?P<variable>NODE_IPS|OVN_DB_IPS)=(?P<value>.*)",
    ),
    Form(
        "rollout",
        "kubectl rollout status deployment/ovn-central -n kube-system",
        rf"kubectl rollout status {_REF}(?: --timeout[= ]\S+)?",
    ),
    Form("pause", "kubectl rollout pause deployment/ovn-central", rf"kubectl rollout pause {_REF}"),
    Form("resume", "kubectl rollout resume deployment/ovn-central", rf"kubectl rollout resume {_REF}"),
    Form(
        "pod", "kubectl delete pod -n kube-system <POD>", rf"kubectl delete (?:pods?|po)[ /](?P<pod>(?!-)\S+){_FLAGS}"
    ),
    Form(
        "delete",
        "kubectl delete pod -n kube-system -lapp=ovs",
        r"kubectl delete (?:pods?|po) (?:-l ?|--selector[= ])app=(?P<app>[a-z0-9-]+)",
    ),
    Form("rmfile", "mv /etc/origin/ovn/ovnnb_db.db /tmp", rf"{_TAKE} {_FILE}"),
    Form("rmfile", "ssh <node> mv /etc/origin/ovn/ovnnb_db.db /tmp", rf"ssh {_NODE} {_TAKE} {_FILE}"),
    Form(
        "rmfile",
        "kubectl exec -n kube-system <POD> -- mv /etc/ovn/ovnnb_db.db /tmp",
        rf"kubectl exec (?P<pod>\S+) -- {_TAKE} {_FILE}",
    ),
    Form("rm", "rm -rf /etc/origin/ovn", rf"{_TAKE} {_DIR}"),
    Form("rm", "ssh <node> rm -rf /etc/origin/ovn", rf"ssh {_NODE} {_TAKE} {_DIR}"),
    Form("drain", "kubectl drain <node> --ignore-daemonsets", rf"kubectl drain {_NODE}{_FLAGS}"),
    Form("cordon", "kubectl cordon <node>", rf"kubectl cordon {_NODE}"),
    Form("uncordon", "kubectl uncordon <node>", rf"kubectl uncordon {_NODE}"),
    Form("forget", "kubectl delete node <node>", rf"kubectl delete (?:nodes?|no)[ /]{_NODE}{_FLAGS}"),
    Form(
        "restart", "kubectl rollout restart deployment/ovn-central -n kube-system", rf"kubectl rollout restart {_REF}"
    ),
    Form(
        "leave",
        f"kubectl exec -n kube-system <POD> -- {_CONTROL} cluster/leave OVN_Northbound",
        rf"kubectl exec (?P<pod>\S+) -- {_IN_POD.format('leave')}",
    ),
    Form(
        "chart",
        r"helm upgrade kube-ovn kubeovn/kube-ovn --set 'MASTER_NODES=172.18.0.3\,172.18.0.4'",
        r"helm upgrade (?=.*kube-?ovn)(?:.*MASTER_NODES=(?P<value>\S+)|(?!.* (?:-f|--values)\b)).*",
    ),
    Form(
        "unready",
        "kubectl wait -n kube-system pod/<POD> --for=condition=Ready=false --timeout=180s",
        r"kubectl wait (?:pods?|po)[/ ](?P<pod>\S+) --for=condition=Ready=false(?: --timeout[= ]\S+)?",
    ),
    Form("sleep", "sleep 60", r"sleep (?P<seconds>\d+(?:\.\d+)?)(?P<unit>[smh]?)"),
)

UNTRIED = "untried"
"""The verb of a command whose effect is known and can't be tried."""
LOOKS = ("list", "status")
"""Verbs that only show something."""
_LONGEST_MENTION = 16
"""Words of a command in a sentence."""
_ENDS = r"(?=[.,;:)!?。，；：）]*(?:\s|$))"
"""What follows a command in a sentence."""
_NAMES = ("node", "id", "pod", "dir")
"""Parts of a command that name something."""
_GENERIC = re.compile(r"pod|name|central|^<\w\w?>$", re.IGNORECASE)
"""In a placeholder for any pod."""


@dataclass(frozen=True, slots=True)
class Call:
    """One understood command: its form's verb and the parts that were matched."""

    verb: str
    line: int
    text: str
    parts: dict[str, str]
    namespace: str | None = None
    prose: str = ""
    output: tuple[str, ...] = ()
    seen: bool = False
    """Whether a person types it, who looks at what it prints."""

    def __getitem__(self, name: str) -> str:
        return self.parts.get(name) or ""

    @property
    def listed(self) -> str:
        """The list of members that the command writes, with commas between the addresses; "" if it writes none."""
        return self["value"].strip("{}").replace("\\,", ",") if self.verb in ("env", "chart") else ""

    @property
    def of_any_pod(self) -> bool:
        """Whether it may be about pods of another application, which has a namespace of its own."""
        shows, names = self.verb == "list", self.verb in ("pod", "unready")
        return (shows or (names and not _GENERIC.search(self["pod"]))) and "ovn" not in self.text


@dataclass(frozen=True, slots=True)
class Unclear:
    """A line that is not understood, and what was expected in its place."""

    line: int
    text: str
    expected: str
    fails: str = ""
    """Why the command is refused, or does harm, when it is typed there: it is understood, and wrong."""


@dataclass(frozen=True, slots=True)
class Untried:
    """A command that no step stands for; ``why`` says what is not known about it."""

    line: int
    text: str
    why: str


Found = Call | Heading | Unclear


def places(words: list[str]) -> bool:
    """Whether a command, wherever it is run, puts a database's file or directory in its place."""
    parent, _, name = words[-1].rstrip("/").rpartition("/")
    moves = "mv" in words[:-2] or "cp" in words[:-2]
    return moves and (name in NAMES or (name == "ovn" and parent not in ("", "/root", "/tmp")))


def understood(words: list[str], line: int, text: str, prose: str = "") -> Call | str:
    """The call that one command is, or why it is not understood: what was expected. ``text``: as it is written."""
    if places(words):
        return Call(UNTRIED, line, text, {"why": GOOD, "node": words[1] if words[0] == "ssh" else ""}, None, prose)
    said, namespace = with_namespace([_PLACEHOLDER.sub(lambda f: f[0].replace(" ", "-"), word) for word in words])
    for form in FORMS:
        found = re.fullmatch(form.pattern, " ".join(said))
        if found:
            parts = {name: value for name, value in found.groupdict().items() if value is not None}
            return Call(form.verb, line, text, parts, namespace, prose)
    is_known = tools.begins(" ".join(said)) or said[0] in ("ip", "iptables", "tar", "gzip", "tee", "chmod", "ovnswap")
    known = is_known and _KNOWN.match(" ".join(said))
    return Call(UNTRIED, line, text, {"why": NO_STEP}, namespace, prose) if known else _expected(said)


def spoken(text: str) -> str:
    """The changing command at the beginning of ``text``, which goes on with other words; "" if there is none.

    Its parts look like real ones, so that a sentence about a command is not taken for one.
    """
    words = text.split()[:_LONGEST_MENTION]
    said = " ".join(plain(bare(words)))
    for form in FORMS:
        if form.verb not in LOOKS and (found := re.match(form.pattern + _ENDS, said)):
            real = all(
                re.search(r"[\d<$./-]", value or "") for name, value in found.groupdict().items() if name in _NAMES
            )
            return " ".join(words) if real else ""
    return ""


def _expected(words: list[str]) -> str:
    """The form that is nearest: the one that shares most of its first words."""
    if words[:2] == ["kubectl", "exec"] and "--" not in words:
        return "-- before the command in the pod: without it kubectl takes the options behind it for its own"
    if words[:2] == ["kubectl", "label"]:
        return "the nodes by their names: whom a selector means can't be told"

    def shared(form: Form) -> int:
        return sum(takewhile(bool, map(eq, words, plain(form.example.split()))))

    best = max(FORMS, key=shared)
    is_near = shared(best) > (words[0] == "kubectl")
    return f"something like: {best.example}" if is_near else "a command of docs/runbooks.md"
