"""Words by which a line that nobody has parsed tells of a trouble, and what it is about: in English and Chinese."""

from __future__ import annotations

import re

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
"""Lines without any of this tell of nothing."""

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
    """``surely``: it has a word of trouble, or denies something; else also any word that may not be harmless."""
    if TROUBLE.search(remark) or _DENIES.search(remark):
        return True
    rest = _HARMLESS.sub(" ", re.sub(r"[\w.-]*[\d-][\w.-]*", " ", DATABASE.sub("-", remark), flags=re.ASCII))
    return not surely and re.search(rf"[a-z]{{2}}|[{_FOREIGN}]", rest, _FLAGS) is not None
