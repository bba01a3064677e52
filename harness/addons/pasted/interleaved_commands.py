"""Lines between the looks at a cluster: commands that change something, what they print, and words about a fault."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from typing import NamedTuple

from harness.addons.cmdline.detect import begins
from harness.addons.pasted.command_effects import ALL, BOTH, NODES, NOTHING, SERVERS, Parts, databases, effects
from harness.addons.pasted.logs import is_told
from harness.addons.pasted.transcript import Section, Source

_RESULT = re.compile(
    r"(?:evicting )?(?P<kind>[a-z]+)(?:\.[\w.]+)?[/ ]\"?(?P<name>[\w.-]+)\"? (?:from \S+ namespace |already )?"
    r"(?:created|configured|(?:force )?deleted|patched|scaled|restarted|(?:un)?labell?ed|(?:un)?cordoned|drained|"
    r"evicted|(?:un)?tainted|edited|(?:env|image) updated|replaced|resumed|paused|rolled back)\b.*"
)
"""What kubectl prints when it has changed something."""
_KICKED = re.compile(r"started removal|sent removal request to leader\b.*|initiating transfer of leadership\b.*")
"""What ovsdb-server answers to ``cluster/kick`` and others (ovsdb/raft.c)."""
_DONE = re.compile(
    r"(?:evicting pod \S*ovn-central|[Rr]elease \"[^\"]*ovn[^\"]*\" (?:has been|uninstalled)|\[Step \d+/\d+\] |"
    r"(?:finish )?restore nb db file|removed '\S+/ovn/|The system (?:is going down|will (?:reboot|power off))|"
    r"Waiting for deployment \"ovn-central\" rollout).*"
)
"""What a drain, Helm, Kube-OVN's install.sh and plugin, ``rm -v``, a machine and a rollout print while they change."""
_LEAD = re.compile(
    r"(?P<prompt>(?:(?<![\d-])[%>]|[#$\u276f\u27a4\u00bb\u03bb\u2717]|\u279c +\S+)\s+|[\]~][#$]|\\\w*>)|"
    r"^[\s\d:.,/()*+-]*\s|^|[:`\u3000-\u9fff\uff00-\uffef]\s*|\b(?:ran|run|did|typed|executed|then) +|COMMAND="
)
"""What stands before a command: a prompt, the number of a list or of ``history``, or words that tell of it."""
_RUNS = re.compile(r"\./\S+\.sh\b|k -|(?:sudo |/usr/bin/)(?:k -|reboot|\S+\.sh$)")
_HAS_COMMANDS = re.compile(r"^ *(?:- )?(?:[Cc]ommand|Args|args):$|\"command\":", re.MULTILINE)
"""Marks the description of a pod: the commands in it are its containers', and nobody has typed them."""
_OTHER_POD = re.compile(r"(?!.*\bovn-central-)\s*(?:\S+\s+){1,2}\d+/\d+\s+[A-Za-z]\S*\s+\d+\b.*")
"""The row of a pod that has no database."""
_CRASHES = re.compile(
    r"\s*(?:\S+\s+)?(?:pod/)?(?:kube-ovn-controller|ovs-ovn|etcd|kube-(?:apiserver|scheduler|controller-manager))-\S+"
    r"\s+\d+/\d+\s+\S*BackOff\b"
)
"""The row of a pod that does not start, and that plans rely on: a client, or a part of Kubernetes."""
_COUNTED = re.compile(r"^\S+Z\|\d+\||\d\d:\d\d:\d\d|(?<![\w-])\d{4,}")
"""What differs between lines of a log that say the same: times, counters and ports."""
_LOGGED = re.compile(r"^\S+Z\|\d+\|")
"""The time and number of a line in a log of OVS."""
LONGEST = 1000
"""Most characters of a line that are looked at."""


class Between(NamedTuple):
    """A line that tells of a change or of a fault.

    ``parts`` of the cluster that it is about: their next look tells the result. ``about``: words that must name a node
    or pod of the cluster for the line to count; "" if it always counts. ``pod``: where the command ran, "" if unknown.
    ``lasts``: no later look settles it.
    """

    source: Source
    line: str
    parts: Parts
    about: str = ""
    pod: str = ""
    lasts: bool = False


def changes(section: Section) -> Iterator[Between]:
    """The section's command, if it changes something, and the changes in its output: commands behind any prompt or in a
    sentence, and what programs print when they have changed something."""
    typed = effects(section.command) if section.command else NOTHING
    if typed:
        yield Between(section.source(section.line - 1), section.command, typed)
    has_commands = _HAS_COMMANDS.search(section.text) is not None
    for number, line in section.lines():
        text = line.strip()
        if _KICKED.fullmatch(text) is not None:
            parts = databases(section.command)
        elif (found := _RESULT.fullmatch(text)) is not None:
            parts = frozenset({NODES}) if found["kind"] == "node" else NOTHING
            parts |= SERVERS if found["name"].startswith("ovn-central") else NOTHING
        elif "<none>" in text or _LOGGED.match(text) or (has_commands and line.startswith((" ", "- "))):
            continue
        else:
            parts = ALL if _DONE.fullmatch(text) else _typed_in(text)
        if parts - typed and "dry run" not in text:
            yield Between(section.source(number), text, parts)


def _typed_in(line: str) -> Parts:
    for lead in _LEAD.finditer(line[:LONGEST]):
        rest = re.split(r"[`\u3000-\u9fff\uff00-\uffef]", line[lead.end() :], maxsplit=1)[0].strip()
        is_command = lead["prompt"] or begins(rest) or _RUNS.match(rest) or (lead[0].strip() and rest.endswith(".sh"))
        if rest and is_command and (parts := effects(rest)):
            return parts
    return NOTHING


def troubles(section: Section, pod: str, understood: Collection[int]) -> Iterator[Between]:
    """The lines that tell of a fault, except those whose numbers are ``understood``; a remark in place of the command,
    or behind it, counts too."""
    remark = section.command.rpartition(" #")[2].strip()
    is_changed = section.line - 1 in understood
    if is_remark(remark) and not is_changed and not begins(remark):
        yield from _trouble(section.source(section.line - 1), remark, "", "")
    context = "" if understood or re.fullmatch(r"ssh \S+", section.command) else section.command
    last = {_COUNTED.sub("", line): (number, line[:LONGEST]) for number, line in section.lines()}
    for number, line in sorted(last.values()):  # logs say the same thousands of times
        if _CRASHES.match(line):
            yield Between(section.source(number), " ".join(line.split()), BOTH, lasts=True)
        elif number not in understood and _OTHER_POD.match(line) is None and not is_told(line) and HINT.search(line):
            for one in _trouble(section.source(number), line.strip(), context, pod):
                yield one._replace(lasts=False) if is_changed else one  # a look tells what came of the change


def _trouble(source: Source, line: str, command: str, pod: str) -> Iterator[Between]:
    """A line counts if it is grave, or tells of a trouble with the databases, a machine or something that has a name.
    A person's sentence about the databases counts whatever it says."""
    is_ours, is_said, both = DATABASE.search(line) is not None, is_remark(line), f"{command} {line}"
    if GRAVE.search(line) or (is_ours and is_said and tells_of_trouble(line, surely=False)):
        about = ""
    elif TROUBLE.search(line) or (is_said and tells_of_trouble(line, surely=True)):
        about = "" if DATABASE.search(both) or (is_said and MACHINE.search(line) and " logs " not in command) else both
    elif is_said and not line[0].isdigit() and tells_of_trouble(line, surely=False):
        about = line.split(maxsplit=1)[0] if line.isascii() else line  # a sentence about a node begins with its name
    else:
        return
    parts = databases(both) if DATABASE.search(both) else BOTH
    yield Between(source, line, parts, about, pod, lasts=is_ours and PASSING.search(line) is None)


# -- words by which a line tells of a fault, in English and Chinese ----------------------------------------------------

_FLAGS = re.IGNORECASE | re.ASCII
_FOREIGN = "\u00c0-\u024f\u0370-\u1fff\u3040-\ud7ff"
"""Letters that English does not have."""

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
TROUBLE = re.compile(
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
"""Words of a fault or a change."""
GRAVE = re.compile(
    r"I/O error|Input/output error|Read-only file system|Out of memory|\b100% packet loss|Active: (?:failed|inactive)|"
    r"^inactive$|^/dev/(?!loop|sr)\S+ .* (?:100|9[89])% |Kubelet stopped posting|Pressure +True\b|"
    r"NodeHas(?!No)\w+Pressure|"
    r"^Taints: +node.kubernetes.io/|\(Unauthorized\)|^ovn-[ns]b +<none>|\bkube-ovn\b.* (?:pending-\w+|failed) |"
    r"certificate has expired|^[ns]b db status *$|closed by remote host|^kube_ovn_db_status\b.* 0$"
)
"""What programs print of a fault that may be one of the cluster, whatever they name."""
PASSING = re.compile(
    r"connect|time[d ]*out|leader not exists|rom server|etcdserver|returned an error|\|[A-Z]{3,4}\||\.go:\d", _FLAGS
)
"""An error of a moment, or a line of a log: a later look tells how it is now."""
HINT = re.compile(
    rf"{GRAVE.pattern}|{TROUBLE.pattern}|[{_FOREIGN}]|\b[a-z']+ [a-z']+ [a-z']+\b|\S [a-z]+ [a-z]+$", _FLAGS
)
"""A quick filter: a line that has none of this can't tell of a fault."""

_OF_PROGRAMS = re.compile(r"\S  +\S|\t|[=|{}<>\"]|(?<!/)/\w|^[A-Z][\w ]*: +\S+$| --?[a-z]|^NAME(?:SPACE)? ")
_DENIES = re.compile(r"\b(?:not?|never|cannot|without|wrong|bad|odd|strange|decommission\w*)\b|n't\b|read-only", _FLAGS)
_HARMLESS = re.compile(
    r"\b(?:here|this|that|these|it|i|we|my|our|is|are|was|the|an?|of|and|on|in|for|from|to|as|all|both|now|then|next|"
    r"first|also|again|below|above|following|follows|see|looks?|check(?:ed|ing)?|show(?:s|ing)?|get|list|(?:db)?status|state|"
    r"output|result|logs?|current|cluster|databases?|db|pods?|nodes?|leader|ok|fine|good|healthy|normal|up|running|"
    r"ready|alive|step|ha(?:s|ve)|address|hi|hello|please|help|at|with|three|five|masters?|members?)\b|[下上]面|以下|如下|这|是|的|了|和|再|先|也|都|在|[查看]|检查|状态|输出|结果|"
    r"正常|健康|日志|信息|节点|集群|然后|接着|执行|当前|目前|一下|情况|命令|[南北]向|数据库|库|列表|一切|备份",
    _FLAGS,
)
"""Words of headings, and of sentences that say that all is well."""


def is_remark(line: str) -> bool:
    """Whether a person has written ``line``, and no program."""
    if re.search(f"[{_FOREIGN}]", line):
        return True
    return _OF_PROGRAMS.search(line) is None and len(re.findall(r"(?<!\S)[A-Za-z']{2,}[,.:!?]?(?!\S)", line)) >= 2


def tells_of_trouble(remark: str, *, surely: bool) -> bool:
    """Whether ``remark`` has a word of trouble or denies something; unless ``surely``, also whether it has any word
    that is not known to be harmless."""
    if TROUBLE.search(remark) or _DENIES.search(remark):
        return True
    rest = _HARMLESS.sub(" ", re.sub(r"[\w.-]*[\d-][\w.-]*", " ", DATABASE.sub("-", remark), flags=re.ASCII))
    return not surely and re.search(rf"[a-z]{{2}}|[{_FOREIGN}]", rest, _FLAGS) is not None
