"""The table of recognized runbook commands, each with an action name (``verb``), an example and a pattern.

``ovnswap explain supported-commands`` prints the examples.
"""

import re
from dataclasses import dataclass, replace
from itertools import takewhile
from operator import eq

from harness.cluster import DATABASES
from harness.emulator.helm.chart import CHART_FILES
from harness.emulator.helm.command import RejectedByHelm, UnsupportedHelmInput, parse_helm_command
from harness.emulator.helm.upgrade import ChartUpgrade, read_upgrade
from harness.emulator.helm.values import SHOWN_VALUES_VARIABLE
from harness.runbooks.formats.source_file import Heading
from harness.shell.cmdline import detect
from harness.shell.cmdline.effects import describe_version_change
from harness.shell.cmdline.normalize import normalize_command, split_namespace, strip_wrappers
from harness.shell.filesystem import NoFile, as_bytes
from harness.shell.interpreter import Shell

DATABASE_FILE_NAMES = tuple(name for database in DATABASES for name in (database.file, database.header))
"""The names of the nb and sb database files, and of the copies of their Raft headers that the start script saves."""
RUNTIME_PATHS = r"(?:(?:/var)?/run/(?:ovn|openvswitch)|/etc/(?:origin/)?openvswitch|/var/lib/openvswitch)(?:/\S*)?"
"""Paths other than the database directory that running servers and ovs-ovn pods need."""
UNKNOWN_HOST = (
    "the runbook does not say on which node this runs, and a remaining member would lose its databases if it ran there"
)
UNVERIFIED_FILE = "ovnswap cannot check the database file that this command installs"
PLUGIN_RESTORE = "the effect of the plugin's restore depends on the Kube-OVN release and on the first node's file"
REBUILD_REASONS = (UNVERIFIED_FILE, PLUGIN_RESTORE)
"""The ``why`` values of unsimulated commands that restore a database.

Such a command marks a procedure as a recovery.
"""
NO_MATCHING_RULE = "no lint rule covers this command, and no lab could run it"
_KNOWN_WITHOUT_STEP = re.compile(
    r"kubectl (?:ko (?:[ns]b restore|reload|\w+ctl)|apply|create|replace|edit|run|debug|patch|set|annotate|rollout undo"
    r"|label (?!no)|delete|scale|cp|exec \S+ -- (?!.*cluster/))|(?!kubectl|ssh|sleep|(?:ba)?sh\b|\S*/|.*cluster/)"
)
"""Matches commands that have no corresponding step, but are valid if their program is a known one.

They are reported as not simulated rather than as not understood.
"""
_SET_IMAGE = re.compile(r"kubectl set image (?:\S+ )*?[\w*-]+=(?P<image>\S+).*")
PLACEHOLDER_PATTERN = re.compile(r"<[^<>]*>")
_NODE_PATTERN = r"(?P<node>(?!-)\S+)"
_DATABASE_PATTERN = r"(?P<db>nb|sb)"
_WORKLOAD_REFERENCE_PATTERN = r"(?P<kind>deployments?|deploy|daemonsets?|ds)(?:\.apps)?[/ ](?P<name>[a-z0-9-]+)"
_REMOVE_COMMAND_PATTERN = r"(?:rm -rf|mv)"
_FILE = r"(?:(?P<dir>\S+)/)?(?P<file>ovn[ns]b_db\.(?:db|hdr))(?: \S+)?"
_DIRECTORY_PATTERN = rf"(?!{RUNTIME_PATHS}(?: |$))(?P<dir>\S+?)(?:/\*)?(?: \S+)?"
_FLAGS_PATTERN = r"(?: --?[\w-]+(?:=\S*)?)*"
_APPCTL_EXAMPLE = "ovs-appctl -t /var/run/ovn/ovnnb_db.ctl"
_IN_POD = (
    r"ov[sn]-appctl (?:-T ?\d+ |--timeout[= ]\d+ )?(?:-t ?|--target[= ])\S*ovn(?P<db>(?P<north>n)b|sb)_db(?:\.ctl)? "
    r"cluster/{} OVN_(?(north)North|South)bound"
)


@dataclass(frozen=True, slots=True)
class CommandForm:
    """One way to write a supported command.

    ``verb`` names the action, such as ``kick``. ``pattern`` is matched against the command line without its namespace
    options.
    """

    verb: str
    example: str
    pattern: str


COMMAND_FORMS: tuple[CommandForm, ...] = (
    CommandForm("list", "kubectl -n kube-system get pod -o wide | grep central", r"kubectl get (?:pods?|po)\b.*"),
    CommandForm("status", "kubectl ko nb status", rf"kubectl ko {_DATABASE_PATTERN} status"),
    CommandForm(
        "status",
        f"kubectl exec -n kube-system <POD> -- {_APPCTL_EXAMPLE} cluster/status OVN_Northbound",
        rf"kubectl exec (?P<pod>\S+) -- {_IN_POD.format('status')}",
    ),
    CommandForm("kick", "kubectl ko sb kick <ID>", rf"kubectl ko {_DATABASE_PATTERN} kick (?P<id>\S+)"),
    CommandForm(
        "kick",
        f"kubectl exec -n kube-system <POD> -- {_APPCTL_EXAMPLE} cluster/kick OVN_Northbound <ID>",
        rf"kubectl exec \S+ -- {_IN_POD.format('kick')} (?P<id>\S+)",
    ),
    CommandForm("backup", "kubectl ko nb backup", rf"kubectl ko {_DATABASE_PATTERN} backup"),
    CommandForm(
        "backup",
        "kubectl exec -n kube-system <POD> -- ovsdb-tool cluster-to-standalone /tmp/nb.db /etc/ovn/ovnnb_db.db",
        r"(?:kubectl exec \S+ -- |ssh \S+ )?ovsdb-tool cluster-to-standalone (?!(?:/etc/\S*)?ovn[ns]b_db\.db )\S+ "
        rf"(?:\S*/)?ovn{_DATABASE_PATTERN}_db\.db",
    ),
    CommandForm(
        "backup",
        "kubectl exec -n kube-system <POD> -- ovsdb-client backup unix:/var/run/ovn/ovnnb_db.sock OVN_Northbound",
        rf"(?:kubectl exec \S+ -- |ssh \S+ )?ovsdb-client (?:-\S+ )*backup unix:\S*ovn{_DATABASE_PATTERN}_db\.sock.*",
    ),
    CommandForm(
        "unlabel",
        "kubectl label node <node> kube-ovn/role-",
        rf"kubectl label (?:node|nodes|no)[ /]{_NODE_PATTERN} (?P<key>[\w./-]+)-",
    ),
    CommandForm(
        "label",
        "kubectl label node <node> kube-ovn/role=master",
        rf"kubectl label (?:node|nodes|no)[ /]{_NODE_PATTERN} (?P<key>[\w./-]+)=(?P<value>\S*)",
    ),
    CommandForm(
        "scale",
        "kubectl scale deployment -n kube-system ovn-central --replicas=2",
        rf"kubectl scale {_WORKLOAD_REFERENCE_PATTERN} --replicas=(?P<count>\S+)",
    ),
    CommandForm(
        "env",
        'kubectl set env deployment/ovn-central -n kube-system NODE_IPS="172.18.0.3,172.18.0.4"',
        rf"kubectl set env {_WORKLOAD_REFERENCE_PATTERN} (?P<variable>NODE_IPS|OVN_DB_IPS)=(?P<value>.*?)"
        r"(?: --containers=(?P<container>\S+))?",
    ),
    CommandForm(
        "rollout",
        "kubectl rollout status deployment/ovn-central -n kube-system",
        rf"kubectl rollout status {_WORKLOAD_REFERENCE_PATTERN}(?: --timeout[= ]\S+)?",
    ),
    CommandForm(
        "pause", "kubectl rollout pause deployment/ovn-central", rf"kubectl rollout pause {_WORKLOAD_REFERENCE_PATTERN}"
    ),
    CommandForm(
        "resume",
        "kubectl rollout resume deployment/ovn-central",
        rf"kubectl rollout resume {_WORKLOAD_REFERENCE_PATTERN}",
    ),
    CommandForm(
        "pod",
        "kubectl delete pod -n kube-system <POD>",
        rf"kubectl delete (?:pods?|po)[ /](?P<pod>(?!-)\S+){_FLAGS_PATTERN}",
    ),
    CommandForm(
        "delete",
        "kubectl delete pod -n kube-system -lapp=ovs",
        r"kubectl delete (?:pods?|po) (?:-l ?|--selector[= ])app=(?P<app>[a-z0-9-]+)",
    ),
    CommandForm("rmfile", "mv /etc/origin/ovn/ovnnb_db.db /tmp", rf"{_REMOVE_COMMAND_PATTERN} {_FILE}"),
    CommandForm(
        "rmfile",
        "ssh <node> mv /etc/origin/ovn/ovnnb_db.db /tmp",
        rf"ssh {_NODE_PATTERN} {_REMOVE_COMMAND_PATTERN} {_FILE}",
    ),
    CommandForm(
        "rmfile",
        "kubectl exec -n kube-system <POD> -- mv /etc/ovn/ovnnb_db.db /tmp",
        rf"kubectl exec (?P<pod>\S+) -- {_REMOVE_COMMAND_PATTERN} {_FILE}",
    ),
    CommandForm("rm", "rm -rf /etc/origin/ovn", rf"{_REMOVE_COMMAND_PATTERN} {_DIRECTORY_PATTERN}"),
    CommandForm(
        "rm",
        "ssh <node> rm -rf /etc/origin/ovn",
        rf"ssh {_NODE_PATTERN} {_REMOVE_COMMAND_PATTERN} {_DIRECTORY_PATTERN}",
    ),
    CommandForm("drain", "kubectl drain <node> --ignore-daemonsets", rf"kubectl drain {_NODE_PATTERN}{_FLAGS_PATTERN}"),
    CommandForm("cordon", "kubectl cordon <node>", rf"kubectl cordon {_NODE_PATTERN}"),
    CommandForm("uncordon", "kubectl uncordon <node>", rf"kubectl uncordon {_NODE_PATTERN}"),
    CommandForm(
        "forget", "kubectl delete node <node>", rf"kubectl delete (?:nodes?|no)[ /]{_NODE_PATTERN}{_FLAGS_PATTERN}"
    ),
    CommandForm(
        "restart",
        "kubectl rollout restart deployment/ovn-central -n kube-system",
        rf"kubectl rollout restart {_WORKLOAD_REFERENCE_PATTERN}",
    ),
    CommandForm(
        "leave",
        f"kubectl exec -n kube-system <POD> -- {_APPCTL_EXAMPLE} cluster/leave OVN_Northbound",
        rf"kubectl exec (?P<pod>\S+) -- {_IN_POD.format('leave')}",
    ),
    CommandForm(
        "removed",
        "kubectl exec -n kube-system <POD> -- ovsdb-client wait unix:/var/run/ovn/ovnnb_db.sock OVN_Northbound removed",
        r"(?:kubectl exec (?P<pod>\S+) -- )?ovsdb-client (?:-\S+ )*wait "
        r"unix:\S*ovn(?P<db>(?P<north>n)b|sb)_db\.sock OVN_(?(north)North|South)bound removed",
    ),
    CommandForm(
        "chart",
        r"helm upgrade kube-ovn kubeovn/kube-ovn -n kube-system --reuse-values "
        r"--set 'MASTER_NODES=172.18.0.3\,172.18.0.4'",
        r"helm upgrade .*kube-?ovn.*",  # This only finds mentions in prose. _parse_helm_command parses commands.
    ),
    CommandForm(
        "unready",
        "kubectl wait -n kube-system pod/<POD> --for=condition=Ready=false --timeout=180s",
        r"kubectl wait (?:pods?|po)[/ ](?P<pod>\S+) --for=condition=Ready=false(?: --timeout[= ]\S+)?",
    ),
    CommandForm("sleep", "sleep 60", r"sleep (?P<seconds>\d+(?:\.\d+)?)(?P<unit>[smh]?)"),
)

UNSIMULATED_VERB = "untried"
"""The action name of a command that is recognized but cannot be simulated."""
READ_ONLY_VERBS = ("list", "status")
"""The action names of read-only commands."""
_MAX_MENTION_WORDS = 16
"""The maximum number of words in a command that is embedded in a sentence."""
_COMMAND_END = r"(?=[.,;:)!?。，；：）]*(?:\s|$))"
"""A lookahead for the end of a command inside a sentence."""
_NAME_GROUPS = ("node", "id", "pod", "dir")
"""The named regex groups in :data:`COMMAND_FORMS` that capture a node, a server ID, a pod or a directory."""
_GENERIC_POD_NAME_PATTERN = re.compile(r"pod|name|central|^<\w\w?>$", re.IGNORECASE)
"""Matches a pod name that may refer to ovn-central: it contains "central", or is a generic placeholder like <POD>."""


@dataclass(frozen=True, slots=True)
class RunbookCommand:
    """A recognized command of a runbook.

    Attributes:
        verb: The action name, such as ``kick``.
        parts: The arguments that the command's pattern captured, by group name. ``command["node"]`` returns one.
        prose: The runbook's text above the command.
        output: The example output that the runbook shows below the command.
    """

    verb: str
    line: int
    text: str
    parts: dict[str, str]
    namespace: str | None = None
    prose: str = ""
    output: tuple[str, ...] = ()
    seen: bool = False
    """Whether an operator runs the command manually and reads its output."""
    upgrade: ChartUpgrade | None = None
    """The options and values of a Helm upgrade, unless Helm rejects it."""

    def __getitem__(self, name: str) -> str:
        return self.parts.get(name) or ""

    @property
    def address_list(self) -> str:
        """The comma-separated member addresses that the command sets, or "" if it sets none."""
        return self["value"] if self.verb in ("env", "chart") else ""

    @property
    def may_target_other_pods(self) -> bool:
        """Whether the command may refer to another application's pods, which can be in a different namespace."""
        shows, names = self.verb == "list", self.verb in ("pod", "unready")
        return (shows or (names and not _GENERIC_POD_NAME_PATTERN.search(self["pod"]))) and "ovn" not in self.text


@dataclass(frozen=True, slots=True)
class UnrecognizedLine:
    """An unrecognized or invalid line, with a description of what was expected."""

    line: int
    text: str
    expected: str
    fails: str = ""
    """The reason why the command would fail or cause damage, if it is recognized but wrong."""
    is_mention: bool = False
    """Whether the file may only mention the command, for example in a sentence. No lab runs such a command."""
    is_interpreter_limit: bool = False
    """Whether the interpreter reached its limit on loops or on the size of a value at this line."""
    exceeded_limit: str = ""
    """The limit at which the analysis stopped. The line itself may be valid, and ``expected`` then holds the advice."""

    def describe(self, width: int) -> str:
        """Return the problem, with at most ``width`` characters of the line."""
        if self.exceeded_limit:
            return f"limit exceeded: {self.exceeded_limit}"
        return f"not understood: {self.text[:width]}"

    def format_fix(self, alternative: str = "") -> str:
        """Return the fix. ``alternative`` suggests a run, which would reach a limit of the interpreter again."""
        fix = self.expected if self.exceeded_limit else f"expected {self.expected}"
        return fix if self.is_interpreter_limit else fix + alternative


@dataclass(frozen=True, slots=True)
class UnsimulatedCommand:
    """A command that has no corresponding step. ``why`` explains what is unknown about its effect.

    If the command overwrites a database file, ``file`` is its name, and ``node`` is its node if the runbook names one.
    """

    line: int
    text: str
    why: str
    node: str = ""
    file: str = ""


type ParsedLine = RunbookCommand | Heading | UnrecognizedLine


def installs_database_file(argv: list[str]) -> bool:
    """Return whether a command moves or copies a database file or directory into place, on any host."""
    parent, _, name = argv[-1].rstrip("/").rpartition("/")
    moves = any(program in argv[:-2] for program in ("mv", "cp", "install"))
    return moves and (name in DATABASE_FILE_NAMES or (name == "ovn" and parent not in ("", "/root", "/tmp")))


def _find_destination(argv: list[str]) -> dict[str, str]:
    """Return the directory (``into``) and the name (``installs``) of the file that a copy or move creates."""
    directory, _, name = argv[-1].rstrip("/").rpartition("/")
    if name not in DATABASE_FILE_NAMES:
        directory, name = argv[-1].rstrip("/"), argv[-2].rpartition("/")[2]
    return {"into": directory, "installs": name}


def _parse_helm_command(argv: list[str], command: RunbookCommand, shell: Shell | None) -> RunbookCommand:
    """Return ``command`` as an upgrade of the chart, or unchanged if lint cannot determine its effect."""
    try:
        upgrade = _read_traced_upgrade(argv[1:], shell)
    except RejectedByHelm as error:
        return replace(command, verb="chart", parts={"error": f"{error.problem}: {error.cause}", "fix": error.fix})
    except UnsupportedHelmInput as error:
        return replace(command, parts={"why": str(error)})
    if upgrade is None:
        return command
    return replace(command, verb="chart", parts={"value": ",".join(upgrade.addresses)}, upgrade=upgrade)


def parse_command(
    argv: list[str], line: int, text: str, prose: str = "", *, shell: Shell | None = None
) -> RunbookCommand | str:
    """Parse a command into a :class:`RunbookCommand`, or return a description of what was expected.

    ``text`` is the command as written in the file. ``shell`` provides the files that the command reads.
    """
    if installs_database_file(argv):
        pod = re.search(r"<POD@([^<>]+)>", " ".join(argv))
        parts = {"why": UNVERIFIED_FILE, "node": argv[1] if argv[0] == "ssh" else pod[1] if pod else ""}
        return RunbookCommand(UNSIMULATED_VERB, line, text, parts | _find_destination(argv), None, prose)
    normalized, namespace = split_namespace(
        [PLACEHOLDER_PATTERN.sub(lambda f: f[0].replace(" ", "-"), word) for word in argv]
    )
    if normalized[:4] == ["kubectl", "ko", "nb", "restore"]:
        return RunbookCommand(UNSIMULATED_VERB, line, text, {"why": PLUGIN_RESTORE}, namespace, prose)
    if normalized[:1] == ["helm"] and "upgrade" in normalized:
        unsimulated = RunbookCommand(UNSIMULATED_VERB, line, text, {"why": NO_MATCHING_RULE}, namespace, prose)
        return _parse_helm_command(normalized, unsimulated, shell)
    for form in COMMAND_FORMS:
        match = re.fullmatch(form.pattern, " ".join(normalized))
        if match:
            parts = {name: value for name, value in match.groupdict().items() if value is not None}
            return RunbookCommand(form.verb, line, text, parts, namespace, prose)
    if image := _SET_IMAGE.fullmatch(" ".join(normalized)):
        why = describe_version_change("the image", image["image"])
        return RunbookCommand(UNSIMULATED_VERB, line, text, {"why": why}, namespace, prose)
    is_known = detect.starts_with_command(" ".join(normalized)) or normalized[0] in (
        "ip",
        "iptables",
        "tar",
        "gzip",
        "tee",
        "chmod",
        "ovnswap",
    )
    is_valid = is_known and _KNOWN_WITHOUT_STEP.match(" ".join(normalized))
    return (
        RunbookCommand(UNSIMULATED_VERB, line, text, {"why": NO_MATCHING_RULE}, namespace, prose)
        if is_valid
        else _describe_expected(normalized)
    )


def extract_mentioned_command(text: str) -> str:
    """Return the leading words of ``text`` if they start with a mutating command, or "" otherwise.

    Each node, ID, pod or directory argument must contain a digit or punctuation, as real names and placeholders do.
    Otherwise, a sentence such as "kubectl drain evicts the pods" would be mistaken for a command.
    """
    words = text.split()[:_MAX_MENTION_WORDS]
    normalized = " ".join(normalize_command(strip_wrappers(words)))
    for form in COMMAND_FORMS:
        if form.verb not in READ_ONLY_VERBS and (match := re.match(form.pattern + _COMMAND_END, normalized)):
            has_real_names = all(
                re.search(r"[\d<$./-]", value or "")
                for name, value in match.groupdict().items()
                if name in _NAME_GROUPS
            )
            return " ".join(words) if has_real_names else ""
    return ""


def _describe_expected(argv: list[str]) -> str:
    """Describe what was expected instead of the unrecognized command ``argv``, for an error message.

    The description usually quotes the supported example that shares the most leading words with ``argv``.
    """
    if argv[:2] == ["kubectl", "exec"] and "--" not in argv:
        return (
            "`--` before the command to run in the pod, because kubectl otherwise parses that command's "
            "options as its own"
        )
    if argv[:2] == ["kubectl", "label"]:
        return "explicit node names, because ovnswap cannot determine which nodes a selector matches"

    def shared(form: CommandForm) -> int:
        return sum(takewhile(bool, map(eq, argv, normalize_command(form.example.split()), strict=False)))

    best = max(COMMAND_FORMS, key=shared)
    is_near = shared(best) > (argv[0] == "kubectl")
    if is_near and best.example.startswith("kubectl ko "):
        return f"a command such as: {best.example} (since Kube-OVN v1.17: {best.example.replace(' ko ', ' ko db ')})"
    return (
        f"a command such as: {best.example}"
        if is_near
        else "a supported command (see ovnswap explain supported-commands)"
    )


def _read_traced_upgrade(arguments: list[str], shell: Shell | None) -> ChartUpgrade | None:
    """Read an upgrade of Kube-OVN that runs in ``shell``. Raise :class:`HelmError` if it cannot be read.

    Return None for another Helm command, or if the member list may be in a file that ``shell`` does not have. Only a
    run in the lab can check such a command.
    """
    command = parse_helm_command(arguments)
    if not command.upgrades_kube_ovn or command.is_read_only:
        return None
    missing = list[str]()
    chart_files = [f"{command.chart}/{name}" for name in CHART_FILES]

    def read_file(name: str) -> bytes | None:
        try:
            if shell is not None:
                return as_bytes(shell.files.read(name))
        except NoFile:
            pass
        if name in chart_files:
            return None
        missing.append(name)
        return b""

    shown_values = shell.variables.get(SHOWN_VALUES_VARIABLE, "") if shell is not None else ""
    upgrade = read_upgrade(command, read_file, shown_values)
    if not missing:
        return upgrade
    # A missing file may override the other files, but not the options or the values that the runbook shows.
    upgrade = read_upgrade(command, lambda name: read_file(name) if name in chart_files else b"", shown_values)
    return replace(upgrade, keeps_installation=True) if upgrade.addresses else None
