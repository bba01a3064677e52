"""Detect changes and faults in a terminal log: mutating commands, their output, and remarks about problems."""

import re
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from harness.pasted.command_effects import ALL, BOTH, NODES, NOTHING, SERVERS, Parts, changed_parts, mentioned_databases
from harness.pasted.logs import is_known_log_line
from harness.pasted.transcript import CommandSection, InputLocation
from harness.shell.cmdline.detect import starts_with_command

_RESULT = re.compile(
    r"(?:evicting )?(?P<kind>[a-z]+)(?:\.[\w.]+)?[/ ]\"?(?P<name>[\w.-]+)\"? (?:from \S+ namespace |already )?"
    r"(?:created|configured|(?:force )?deleted|patched|scaled|restarted|(?:un)?labell?ed|(?:un)?cordoned|drained|"
    r"evicted|(?:un)?tainted|edited|(?:env|image) updated|replaced|resumed|paused|rolled back)\b.*"
)
"""The confirmation that kubectl prints after a change."""
_KICKED = re.compile(r"started removal|sent removal request to leader\b.*|initiating transfer of leadership\b.*")
"""The replies of ovsdb-server to ``cluster/kick`` and similar commands (ovsdb/raft.c)."""
_DONE = re.compile(
    r"(?:evicting pod \S*ovn-central|[Rr]elease \"[^\"]*ovn[^\"]*\" (?:has been|uninstalled)|\[Step \d+/\d+\] |"
    r"(?:finish )?restore nb db file|removed '\S+/ovn/|The system (?:is going down|will (?:reboot|power off))|"
    r"Waiting for deployment \"ovn-central\" rollout).*"
)
"""Matches output that shows a cluster-wide change in progress.

It comes from ``kubectl drain``, Helm, Kube-OVN's install.sh or ``kubectl ko``, ``rm -v``, a shutdown or a rollout.
"""
_COMMAND_PREFIX = re.compile(
    r"(?P<prompt>(?:(?<![\d-])[%>]|[#$\u276f\u27a4\u00bb\u03bb\u2717]|\u279c +\S+)\s+|[\]~][#$]|\\\w*>)|"
    r"^[\s\d:.,/()*+-]*\s|^|[:`\u3000-\u9fff\uff00-\uffef]\s*|\b(?:ran|run|did|typed|executed|then) +|COMMAND="
)
"""Text that can precede a command: a prompt, a list or ``history`` number, or a word such as "ran"."""
_RUNS = re.compile(r"\./\S+\.sh\b|k -|(?:sudo |/usr/bin/)(?:k -|reboot|\S+\.sh$)")
_COMMAND_HEADING = re.compile(r" *(?:- )?(?:[Cc]ommand|Args|args):")
"""A line of a pod description. The commands in it belong to containers, and were not run by the user."""
_OTHER_POD = re.compile(r"(?!.*\bovn-central-)\s*(?:\S+\s+){1,2}\d+/\d+\s+[A-Za-z]\S*\s+\d+\b.*")
"""A table row for a pod other than ovn-central."""
_POD_HEADER = re.compile(r"\s*(?:NAMESPACE +)?NAME +READY +STATUS +RESTARTS [A-Z -]*$")
_CRASHES = re.compile(
    r"\s*(?:\S+\s+)?(?:pod/)?(?:kube-ovn-controller|ovs-ovn|etcd|kube-(?:apiserver|scheduler|controller-manager))-\S+"
    r"\s+\d+/\d+\s+\S*BackOff\b"
)
"""Matches a table row for a pod in BackOff that plans depend on, such as kube-ovn-controller or kube-apiserver."""
_VARYING_NUMBERS = re.compile(r"^\S+Z\|\d+\||\d\d:\d\d:\d\d|(?<![\w-])\d{4,}")
"""Timestamps, counters and ports, which are ignored when log lines are deduplicated."""
_LOGGED = re.compile(r"^\S+Z\|\d+\|")
"""The timestamp and sequence number of an OVS log line."""
MAX_LINE_LENGTH = 1000
"""The maximum number of characters to inspect in a line."""


class InterleavedLine(NamedTuple):
    """A line of pasted terminal output that shows a change to the cluster, or suggests a fault.

    Attributes:
        parts: The parts of the cluster that may be affected: nb, sb, the pods or the nodes. Newer output about these
            parts normally makes this line irrelevant.
        about: If not empty, the line is relevant only if this text names one of the cluster's nodes or pods. This
            filters out errors about unrelated objects.
        pod: The pod in which the command ran, or "" if unknown.
        lasts: Whether to report the line even if there is newer output, because that output would not show the fault.
    """

    source: InputLocation
    line: str
    parts: Parts
    about: str = ""
    pod: str = ""
    lasts: bool = False


def find_changes(section: CommandSection, json_spans: Sequence[tuple[int, int]]) -> Iterator[InterleavedLine]:
    """Yield the section's command if it changes the cluster, and any changes that its output shows.

    The output is searched for commands after any prompt or inside a sentence, and for confirmations of changes.
    ``json_spans`` are the offsets of valid JSON objects, in order. They are skipped, because their text is only data.
    """
    command_parts = changed_parts(section.command) if section.command else NOTHING
    if command_parts:
        yield InterleavedLine(section.source(section.line - 1), section.command, command_parts)
    lines = list(_lines_outside(section, json_spans))
    has_commands = '"command":' in section.text or any(_COMMAND_HEADING.fullmatch(line) for _, line in lines)
    for number, line in lines:
        text = line.strip()
        if _KICKED.fullmatch(text) is not None:
            parts = mentioned_databases(section.command)
        elif (match := _RESULT.fullmatch(text)) is not None:
            parts = frozenset({NODES}) if match["kind"] == "node" else NOTHING
            parts |= SERVERS if match["name"].startswith("ovn-central") else NOTHING
        elif "<none>" in text or _LOGGED.match(text) or (has_commands and line.startswith((" ", "- "))):
            continue
        else:
            parts = ALL if _DONE.fullmatch(text) else _embedded_command_effects(text)
        if parts - command_parts and "dry run" not in text:
            yield InterleavedLine(section.source(number), text, parts)


def _lines_outside(section: CommandSection, spans: Sequence[tuple[int, int]]) -> Iterator[tuple[int, str]]:
    """Yield the (line number, text) pairs of the text before, between and after ``spans``."""
    text, position, number = section.text, 0, section.line
    for start, end in (*spans, (len(text), len(text))):
        between = text[position:start]
        if between.strip(", \n"):
            yield from enumerate(between.split("\n"), number)
        position, number = end, number + text.count("\n", position, end)


def _embedded_command_effects(line: str) -> Parts:
    for lead in _COMMAND_PREFIX.finditer(line[:MAX_LINE_LENGTH]):
        rest = re.split(r"[`\u3000-\u9fff\uff00-\uffef]", line[lead.end() :], maxsplit=1)[0].strip()
        is_command = (
            lead["prompt"]
            or starts_with_command(rest)
            or _RUNS.match(rest)
            or (lead[0].strip() and rest.endswith(".sh"))
        )
        if rest and is_command and (parts := changed_parts(rest)):
            return parts
    return NOTHING


def find_fault_lines(section: CommandSection, pod: str, understood: Collection[int]) -> Iterator[InterleavedLine]:
    """Yield the lines of ``section`` that suggest a fault.

    ``understood`` holds the numbers of the lines that other parsers have handled, which are skipped. A user's comment
    on the command line itself is also checked. ``pod`` is the pod in which the command ran.
    """
    remark = section.command.rpartition(" #")[2].strip()
    is_changed = section.line - 1 in understood
    if is_remark(remark) and not is_changed and not starts_with_command(remark):
        yield from _classify_fault_line(section.source(section.line - 1), remark, "", "")
    context = "" if understood or re.fullmatch(r"ssh \S+", section.command) else section.command
    last = {_VARYING_NUMBERS.sub("", line): (number, line[:MAX_LINE_LENGTH]) for number, line in section.lines()}
    # Check only the last of each group of similar lines, because a log can repeat a message thousands of times.
    for number, line in sorted(last.values()):
        if _CRASHES.match(line):
            yield InterleavedLine(section.source(number), " ".join(line.split()), BOTH, lasts=True)
        elif (
            number not in understood
            and _OTHER_POD.match(line) is None
            and _POD_HEADER.match(line) is None
            and not is_known_log_line(line)
            and HINT.search(line)
        ):
            for fault_line in _classify_fault_line(section.source(number), line.strip(), context, pod):
                yield (
                    fault_line._replace(lasts=False) if is_changed else fault_line
                )  # If the command changed the cluster, later output shows the outcome and supersedes this line.


def _classify_fault_line(source: InputLocation, line: str, command: str, pod: str) -> Iterator[InterleavedLine]:
    """Yield ``line`` if it reports a severe error, or a problem with the databases, a machine or a named object.

    A user's remark about the databases is treated cautiously. It counts as a problem unless every word in
    it is known to be harmless.
    """
    is_about_database, is_user_remark, command_and_line = (
        DATABASE.search(line) is not None,
        is_remark(line),
        f"{command} {line}",
    )
    if SEVERE_ERROR.search(line) or (is_about_database and is_user_remark and mentions_problem(line, surely=False)):
        about = ""
    elif FAULT_WORD.search(line) or (is_user_remark and mentions_problem(line, surely=True)):
        about = (
            ""
            if DATABASE.search(command_and_line)
            or (is_user_remark and MACHINE.search(line) and " logs " not in command)
            else command_and_line
        )
    elif is_user_remark and not line[0].isdigit() and mentions_problem(line, surely=False):
        # The remark may be harmless. Keep it only if its first word (any word, in Chinese) names a node or pod.
        about = line.split(maxsplit=1)[0] if line.isascii() else line
    else:
        return
    parts = mentioned_databases(command_and_line) if DATABASE.search(command_and_line) else BOTH
    yield InterleavedLine(
        source, line, parts, about, pod, lasts=is_about_database and TRANSIENT_ERROR.search(line) is None
    )


# English and Chinese words that indicate a fault.

_FLAGS = re.IGNORECASE | re.ASCII
_FOREIGN = "\u00c0-\u024f\u0370-\u1fff\u3040-\ud7ff"
"""Ranges of non-English letters."""

DATABASE = re.compile(
    r"\bovn-central|\bovn-?[ns]b|\bovsdb|OVN_(?:North|South)|(?<![\w.-])(?:nb|sb)(?:ctl)?(?![\w-]|\.\w)|/etc/\S*ovn\b|"
    r"\b(?:north|south)-?bound|\braft\b|\bquorum\b|\bcluster/\w|etcdserver:|onnect(?:ion)? to the server\b|"
    r"rom server(?: \([STI]\w+\))?: |[南北]向|数据库|脑裂",
    _FLAGS,
)
MACHINE = re.compile(
    r"\b(?:masters?|control.plane|members?|leader|follower|machines?|nodes?|disks?|vm)(?:\b|\d)|机器|节点|主机|服务器|"
    r"虚拟?机|[磁硬]盘|集群|成员|第.台",
    _FLAGS,
)
FAULT_WORD = re.compile(
    r"\b(?<![/#.=-])(?:fail(?:ed|s|ing|ure)?|errors?|fatal|panic|inconsisten\w+|corrupt\w*|damaged?|lost|missing|"
    r"broken?|un(?:reachable|healthy|known|available|able)|refused|denied|timed? ?out|deadline exceeded|down|dead|died|"
    r"gone|full|off(?:line)?|shutoff|exited|crash\w*|oom\w*|evict\w*|(?:node)?not ?(?:ready|found|exists?)|stuck|hung|"
    r"no (?:space|leader|quorum|route)|hangs|kick(?:ed|s|ing)?|remov(?:ed|al|ing|es?)|delet(?:ed|ing|es?|ion)|"
    r"restor(?:ed|ing|es?)|terminat(?:ed(?!$)|ing)|swapped|reset|re-?(?:start|boot|install|buil|imag)\w*|wip(?:ed?|ing)|"
    r"format(?:ted|s)?|replac(?:ed|ing|es?)|mov(?:ed|ing|es?)|stop(?:ped|s|ping)?|kill(?:ed|s|ing)?|leaving|"
    r"power(?:ed)?off|shutdown|scal(?:ed|ing|es?)|upgrad\w+|migrat\w+|split.?brain|truncat\w+|rolled back|firing)"
    r"(?![\w=-]|\.\w| Count:| leading `)|"
    r"宕|[断掉停]电|[坏挂丢删踢损换]|故障|失败|异常|不[一正通了上可]|起不来|[没无]法|"
    r"重[装启建置]|恢复|还原|报错|错误|问题|[下离掉]线|[关死停]机|[扩缩]容|升级|迁移|移除|清[空理]|格式化|"
    r"超时|满了",
    _FLAGS,
)
"""Words that indicate a fault or a change."""
SEVERE_ERROR = re.compile(
    r"I/O error|Input/output error|Read-only file system|Out of memory|\b100% packet loss|Active: (?:failed|inactive)|"
    r"^inactive$|^/dev/(?!loop|sr)\S+ .* (?:100|9[89])% |Kubelet stopped posting|Pressure +True\b|"
    r"NodeHas(?!No)\w+Pressure|"
    r"^Taints: +node.kubernetes.io/|\(Unauthorized\)|^ovn-[ns]b +<none>|\bkube-ovn\b.* (?:pending-\w+|failed) |"
    r"certificate has expired|^[ns]b db status *$|closed by remote host|^kube_ovn_db_status\b.* 0$|"
    r"\bovsdb-tool: \S+: record \d+ (?!truncates log from|shows that)"
)
"""Program output that may indicate a cluster fault, regardless of which object it names."""
TRANSIENT_ERROR = re.compile(
    r"connect|time[d ]*out|leader not exists|rom server|etcdserver|returned an error|\|[A-Z]{3,4}\||\.go:\d", _FLAGS
)
"""Matches a transient error or a log line. Such a line is no longer relevant once there is newer output."""
HINT = re.compile(
    rf"{SEVERE_ERROR.pattern}|{FAULT_WORD.pattern}|[{_FOREIGN}]|\b[a-z']+ [a-z']+ [a-z']+\b|\S [a-z]+ [a-z]+$", _FLAGS
)
"""A fast first test for lines that may indicate a fault. A line that does not match needs no further checks."""

_PROGRAM_OUTPUT = re.compile(r"\S  +\S|\t|[=|{}<>\"]|(?<!/)/\w|^[A-Z][\w ]*: +\S+$| --?[a-z]|^NAME(?:SPACE)? ")
_NEGATION = re.compile(
    r"\b(?:not?|never|cannot|without|wrong|bad|odd|strange|decommission\w*)\b|n't\b|read-only", _FLAGS
)
_HARMLESS = re.compile(
    r"\b(?:here|this|that|these|it|i|we|my|our|is|are|was|the|an?|of|and|on|in|for|from|to|as|all|both|now|then|next|"
    r"first|also|again|below|above|following|follows|see|looks?|check(?:ed|ing)?|show(?:s|ing)?|get|list|(?:db)?status|state|"
    r"output|result|logs?|current|cluster|databases?|db|pods?|nodes?|leader|ok|fine|good|healthy|normal|up|running|"
    r"ready|alive|step|ha(?:s|ve)|address|hi|hello|please|help|at|with|three|five|masters?|members?)\b|[下上]面|以下|如下|这|是|的|了|和|再|先|也|都|在|[查看]|检查|状态|输出|结果|"
    r"正常|健康|日志|信息|节点|集群|然后|接着|执行|当前|目前|一下|情况|命令|[南北]向|数据库|库|列表|一切|备份",
    _FLAGS,
)
"""Words used in headings and in statements that the cluster is healthy."""


def is_remark(line: str) -> bool:
    """Return whether ``line`` appears to be written by a person rather than by a program."""
    if re.search(f"[{_FOREIGN}]", line):
        return True
    return _PROGRAM_OUTPUT.search(line) is None and len(re.findall(r"(?<!\S)[A-Za-z']{2,}[,.:!?]?(?!\S)", line)) >= 2


def mentions_problem(remark: str, *, surely: bool) -> bool:
    """Return whether a user's ``remark`` contains a word that indicates a fault, or a negation.

    If ``surely`` is false, also return true if it contains any word that is not known to be harmless.
    """
    if FAULT_WORD.search(remark) or _NEGATION.search(remark):
        return True
    rest = _HARMLESS.sub(" ", re.sub(r"[\w.-]*[\d-][\w.-]*", " ", DATABASE.sub("-", remark), flags=re.ASCII))
    return not surely and re.search(rf"[a-z]{{2}}|[{_FOREIGN}]", rest, _FLAGS) is not None
