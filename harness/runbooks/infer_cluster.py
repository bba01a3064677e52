"""Infer the cluster that a runbook is written for, so that a matching lab can be created.

Node names, addresses, server IDs, the namespace, the node label and the database directory come from the file. A member
without a name is named after its address. If the file kicks a server ID without showing its address, the ID is assumed
to belong to the departing member.
"""

import ipaddress
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import count, pairwise

from harness.cluster import DATABASES, Database
from harness.cluster.addresses import is_ip, split_list
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import ClusterSpec, ServerId, find_duplicate_node
from harness.runbooks.command_table import RunbookCommand
from harness.runbooks.name_mapping import ExampleCluster, is_placeholder
from harness.runbooks.sections import ProcedureSection
from harness.runbooks.to_steps import find_target

CENTRAL_LABEL_KEYS = ("kube-ovn/role", "node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")
"""The label keys by which Kube-OVN's charts select ovn-central nodes (MASTER_NODES_LABEL in the chart values)."""
DEFAULT_SPEC = ClusterSpec()
_EXAMPLE_NODES_BY_ADDRESS = dict(
    zip(replace(DEFAULT_SPEC, members=9).addresses(), replace(DEFAULT_SPEC, members=9).node_names(), strict=True)
)
"""The node names of the example cluster in the Kube-OVN documentation, by address."""
_NODE_NAME_PATTERN = re.compile(r"[a-z0-9]([-.a-z0-9]*[a-z0-9])?")
_DATABASE_DIRECTORY_PATTERN = re.compile(
    r"(?!/etc/ovn/[^/]*$)(/.*)/ovn[ns]b_db\.db|(?!(?:/var)?/(?:run|log|tmp)/|/etc/ovn$)((?:/.*)?/ovn)"
)
"""Extracts a node's database directory from the path of a database file or of the directory itself."""
MAX_OTHER_MEMBERS = 8
DEFAULT_OTHER_MEMBERS = 2
"""The default number of members other than the target node."""
_IPV4_PATTERN = r"(?<![\w.])(?!0\.|127\.|255\.)(?:\d{1,3}\.){3}\d{1,3}(?!\w|\.\d|/\d)"
_ADDRESS_LIST_PATTERN = re.compile(
    rf"{_IPV4_PATTERN}(?:(?:[ \t\\\"'`,、，和]|\band\b|\n[ \t]*(?=[-\"'])-?){{1,24}}{_IPV4_PATTERN})+"
)
"""An address list in a command, a sentence, or a bash, Python or YAML array."""
_HOST_NAME_PATTERN = r"(?<![\w.$/=-])((?=[a-z.-]*[\d-])[a-z][a-z0-9.-]*[a-z0-9])(?![\w-])"
_HOST_ADDRESS_PATTERNS = (
    re.compile(rf"(?a){_HOST_NAME_PATTERN}(?:[^\w\n]{{1,12}}|[ \t]+ansible_host=)(?P<address>{_IPV4_PATTERN})"),
    re.compile(rf"(?a)(?P<address>{_IPV4_PATTERN})[ \t|(（]{{1,12}}{_HOST_NAME_PATTERN}"),
)
"""A host name next to its address. A name must contain a digit or dash to be distinguishable from other words."""
_NO_NAME = re.compile(r"(?:kube-)?ov[ns]|kube-system|v\d")
_NEW, _OLD = r"new|join|add|come|新", r"old|leav|remov|dead|gone|旧|下线"


@dataclass(frozen=True, slots=True)
class MentionedNodes:
    """The nodes and addresses in a file's text, including prose, tables, output, variables and constants.

    Attributes:
        nodes: Addresses by node name.
        address_lists: The address lists, in file order.
        unlisted_addresses: The addresses outside any list, each with the text that precedes it.
    """

    nodes: dict[str, str]
    address_lists: tuple[tuple[str, ...], ...]
    unlisted_addresses: dict[str, str]

    @classmethod
    def from_text(cls, text: str) -> MentionedNodes:
        nodes: dict[str, str] = {}
        for match in (pair_match for pattern in _HOST_ADDRESS_PATTERNS for pair_match in pattern.finditer(text)):
            name, address = next(group for group in match.groups() if group != match["address"]), match["address"]
            is_known = name in nodes or address in nodes.values()
            if is_ip(address) and not (
                is_known or _NO_NAME.match(name) or _ADDRESS_LIST_PATTERN.match(text, match.start("address"))
            ):
                nodes[name] = address
        lists = (
            tuple(dict.fromkeys(filter(is_ip, re.findall(_IPV4_PATTERN, list_match[0]))))
            for list_match in _ADDRESS_LIST_PATTERN.finditer(text)
        )
        rest, unlisted = _ADDRESS_LIST_PATTERN.sub(" ", text), dict[str, str]()
        for match in re.finditer(_IPV4_PATTERN, rest):
            if is_ip(match[0]):
                unlisted.setdefault(match[0], rest[max(0, match.start() - 40) : match.start()].rpartition("\n")[2])
        return cls(nodes, tuple(addresses for addresses in lists if len(addresses) > 1), unlisted)

    @property
    def addresses(self) -> list[str]:
        """The addresses that most likely belong to the members.

        These are the addresses of the longest list in the file, or of the first such list if there is a tie. A file
        without lists yields the addresses that appear next to node names, if there are at least two.
        """
        if self.address_lists:
            return [*max(self.address_lists, key=len)]
        return [*self.nodes.values()] if len(self.nodes) > 1 else []

    def guess_target_address(self, *, is_joining: bool, other: str = "") -> str:
        """Guess the address of the joining node if ``is_joining`` is set, or else of the departing node.

        Return "" if there is no candidate. A replacement involves two nodes. If the address of one is already known,
        pass it as ``other``, so that other candidates are preferred.
        """
        keywords, opposite = (_NEW, _OLD) if is_joining else (_OLD, _NEW)
        unlisted = {
            address: context.lower() for address, context in self.unlisted_addresses.items() if address != other
        }
        described = [
            at for at, context in unlisted.items() if re.search(keywords, context) and not re.search(opposite, context)
        ]
        listed = self.addresses
        differ = [
            at for at in listed if at != other and any(at not in address_list for address_list in self.address_lists)
        ]
        # Ignore addresses outside the members' /16 network, which often belong to name servers.
        network = ".".join([*listed[0].split(".")[:2], ""]) if listed else ""
        unnamed = [at for at in unlisted if at not in self.nodes.values() and at.startswith(network)]
        if candidates := [*described, *(unnamed if len(unnamed) == 1 else ()), *differ]:
            return candidates[0]
        if not (is_joining and listed):
            return ""
        numbers = [int(ipaddress.ip_address(at)) for at in listed]
        put_first = len(listed) > 2 and sorted(numbers) == [*numbers[1:], numbers[0]]
        return listed[0 if put_first else -1]


@dataclass(frozen=True, slots=True)
class InferredCluster:
    """The cluster that one procedure of a runbook is written for.

    The procedure starts at line ``line``. ``verb`` is its operation, such as ``remove``, and ``node`` is the node that
    it acts on. ``is_cluster_specific`` is true if the procedure cannot be mapped to another cluster. That is the case
    for a replacement. It is also the case if the file uses addresses or server IDs, but has no listing that shows their
    nodes.
    """

    verb: str
    line: int
    node: str
    spec: ClusterSpec
    is_cluster_specific: bool
    has_named_target: bool = False
    """Whether the target node's name comes from the file."""

    @property
    def is_consistent(self) -> bool:
        """Whether a lab can be created. If two roles got the same address, they also have the same name."""
        return not find_duplicate_node(self.spec)

    def describe(self) -> str:
        """Describe the cluster's nodes and its non-default settings."""
        pairs = tuple(zip(self.spec.node_names(), self.spec.addresses(), strict=True))
        labels = [address if name == _name_from_address(address) else f"{name} {address}" for name, address in pairs]
        settings = [self.spec.namespace] * (self.spec.namespace != DEFAULT_SPEC.namespace)
        settings += [f"label {self.spec.label[0]}"] * (self.spec.label != DEFAULT_SPEC.label)
        settings += [self.spec.directory] * (self.spec.directory != DEFAULT_SPEC.directory)
        spares = labels[self.spec.members :]
        members = f"members {', '.join(labels[: self.spec.members])}"
        return "; ".join([members, *([f"other nodes {', '.join(spares)}"] if spares else []), *settings])

    def retarget(self, text: str, spec: ClusterSpec, node: str) -> tuple[str, ClusterSpec]:
        """Rewrite the runbook ``text`` so that it applies to the node ``node`` in the cluster ``spec``.

        Return the new text, and a copy of ``spec`` that uses the server IDs from the file. The file's remaining members
        are mapped to those of ``spec`` by position. If ``spec`` has more members, they are added to each address list
        that names all remaining members. The ovn-central replica count is adjusted by the difference in size. Text that
        is already written for this node and cluster is returned unchanged.
        """
        mentioned = {at for at in self.spec.addresses() if re.search(rf"(?<![\w.]){re.escape(at)}\b", text)}
        if spec.nodes and (self.node == node if self.has_named_target else mentioned <= {*spec.addresses()}):
            return text, spec
        names = {self.node: node}
        file_members, lab_members = (
            [name for name in cluster_spec.node_names()[: cluster_spec.members] if name != excluded]
            for cluster_spec, excluded in ((self.spec, self.node), (spec, node))
        )
        names |= zip(file_members, lab_members, strict=False)
        if self.verb != PlanVerb.ADD:
            names |= zip(self.spec.node_names()[self.spec.members :], spec.node_names()[spec.members :], strict=False)
        addresses = {self.spec.address(old): spec.address(new) for old, new in names.items()}
        others, mapping = [*map(self.spec.address, file_members)], names | addresses

        def map_list(match: re.Match[str]) -> str:
            separator = "\\," if "\\," in match[0] else ","
            items = match[0].split(separator)
            if not (items[1:] and {*others} <= {*items}):
                return separator.join(mapping.get(item, item) for item in items)
            mapped = [mapping[item] for item in items if item in mapping]
            last = max(
                (at for at, mapped_item in enumerate(mapped, 1) if mapped_item in map(spec.address, lab_members)),
                default=0,
            )
            return separator.join([*mapped[:last], *map(spec.address, lab_members[len(others) :]), *mapped[last:]])

        word = "|".join(map(re.escape, sorted({*mapping, *others}, key=len, reverse=True)))
        text = re.sub(rf"(?<![A-Za-z0-9_.-])(?:{word})(?:\\?,(?:{word}))*(?![A-Za-z0-9_-]|\.\d)", map_list, text)
        extra_members = spec.members - self.spec.members
        text = re.sub(
            r"(?m)^(?=.*ovn-central)(.*replicas\W+)([1-9])",
            lambda count_match: f"{count_match[1]}{int(count_match[2]) + extra_members}",
            text,
        )
        ids = (
            ServerId(server_id.database, addresses[server_id.address], server_id.begins)
            for server_id in self.spec.ids
            if server_id.address in addresses
        )
        return text, replace(spec, ids=tuple(ids))


def infer_installation(calls: Sequence[RunbookCommand]) -> ClusterSpec:
    """Return the default cluster with the namespace, label and directory that the commands use."""
    namespaces = (call.namespace for call in calls if not call.may_target_other_pods)
    namespace_counts = Counter(namespace for namespace in namespaces if namespace and not is_placeholder(namespace))
    labels = [call for call in calls if call.verb in ("label", "unlabel") and call["key"] in CENTRAL_LABEL_KEYS]
    labels.sort(key=lambda call: (CENTRAL_LABEL_KEYS.index(call["key"]), call.verb == "unlabel"))
    label = DEFAULT_SPEC.label
    if labels and labels[0]["key"] != label[0]:
        label = labels[0]["key"], labels[0]["value"]
    matches = (_DATABASE_DIRECTORY_PATTERN.fullmatch(call["dir"].rstrip("/")) for call in calls)
    return replace(
        DEFAULT_SPEC,
        namespace=namespace_counts.most_common(1)[0][0] if namespace_counts else DEFAULT_SPEC.namespace,
        label=label,
        directory=next((match[1] or match[2] for match in matches if match), DEFAULT_SPEC.directory),
    )


def infer_procedure_cluster(
    section: ProcedureSection, example: ExampleCluster, default_spec: ClusterSpec, text: str, *, first: bool
) -> InferredCluster:
    """Infer the cluster at the start of the procedure ``section``.

    ``text`` is the whole file, and ``example`` holds the kubectl listings and Raft statuses shown in it. They describe
    the cluster before the file's first procedure, so they may be outdated for later ones. ``first`` is true if
    ``section`` is the first procedure. ``default_spec`` provides the default settings.
    """
    mentioned = MentionedNodes.from_text(text)
    pairs = {**mentioned.nodes, **example.nodes}
    target_name, kicked = find_target(section, example.ids)
    example_addresses = list(dict.fromkeys([*example.nodes.values(), *example.ids.values()]))
    lists = [_parse_addresses(call.address_list) for call in section.calls]
    listed = list(dict.fromkeys(address for entry in lists for address in entry))
    ids = [digits for database in DATABASES for digits in _kicked_ids(section.calls, database)]
    node_arguments = map(_find_node, section.calls)
    named_nodes = [
        name for name in dict.fromkeys(node_arguments) if not is_ip(name) and _NODE_NAME_PATTERN.fullmatch(name)
    ]
    if not (listed or kicked or ids or named_nodes or example_addresses or mentioned.addresses):
        spec = replace(default_spec, members=_count_other_members(section) + (section.verb != PlanVerb.ADD), spares=1)
        node = spec.node_names()[
            0 if section.verb == PlanVerb.RECOVER else spec.members - (section.verb != PlanVerb.ADD)
        ]
        return InferredCluster(section.verb, section.line, node, spec, False)
    if section.verb == PlanVerb.REPAIR and not target_name:
        rebuilt = (_find_node(call) for call in section.calls if call.verb in ("leave", "rmfile"))
        target_name = next((name for name in rebuilt if name in named_nodes), "")
    new, new_address = section.newcomer, ""
    address = pairs.get(target_name) or kicked or _infer_target_address(section, example)
    if section.verb == PlanVerb.REPLACE:
        fresh = [entry for entry in listed if example_addresses and entry not in example_addresses]
        new_address = (
            pairs.get(new) or next(iter(fresh), "") or mentioned.guess_target_address(is_joining=True, other=address)
        )
    if not address and not listed and section.verb in (PlanVerb.ADD, PlanVerb.REMOVE, PlanVerb.REPLACE):
        address = mentioned.guess_target_address(is_joining=section.verb == PlanVerb.ADD, other=new_address)
    known_addresses = list(listed) if listed or example_addresses else mentioned.addresses
    known_addresses = (
        []
        if kicked and not listed and not mentioned.address_lists and kicked not in known_addresses
        else known_addresses
    )
    if (
        section.verb == PlanVerb.REMOVE
        and {*listed} < {*mentioned.addresses}
        and not {*mentioned.addresses} <= {*example.members}
    ):
        example_addresses += mentioned.addresses * bool(listed)  # The prose names more members than any command does.
    for entry in example_addresses if first or not listed else ():
        known_addresses = known_addresses if entry in known_addresses else _insert_address(known_addresses, entry)
    known_addresses = [entry for entry in known_addresses if entry != new_address]
    members, address = _infer_members(
        section,
        known_addresses,
        address,
        from_commands=bool(listed or (mentioned.address_lists and not example_addresses)),
        new_address=new_address,
    )
    spares = (
        [address]
        if section.verb == PlanVerb.ADD
        else [new_address or next_free_address(members)]
        if section.verb == PlanVerb.REPLACE
        else []
    )
    names = {
        at: name for name, at in pairs.items() if at in (*members, *spares) or name in (*named_nodes, *example.nodes)
    }
    names |= {spares[0]: new} if new in named_nodes and spares else {}
    names = _assign_names(target_name, named_nodes, address, members, names)
    non_members = [(name, entry) for entry, name in names.items() if entry not in (*members, *spares)]
    spec = replace(
        default_spec,
        members=len(members),
        spares=len(spares) + len(non_members),
        nodes=(*((names.get(entry, _name_from_address(entry)), entry) for entry in (*members, *spares)), *non_members),
        ids=_infer_server_ids(section, address, members, example),
    )
    literal = section.verb == PlanVerb.REPLACE or (not example.nodes and bool(listed or kicked or ids))
    return InferredCluster(
        section.verb, section.line, names.get(address, _name_from_address(address)), spec, literal, bool(target_name)
    )


def _find_node(call: RunbookCommand) -> str:
    """Return the node that a command names, directly or through the lookup of its pod, or ""."""
    return call["node"] or "".join(re.findall(r"<\w+@(.+)>", call["pod"]))


def _count_other_members(section: ProcedureSection) -> int:
    """Return the number of members other than the target node."""
    scaled = _final_replicas(section)
    if scaled is None:
        return DEFAULT_SPEC.members if section.verb == PlanVerb.ADD else DEFAULT_OTHER_MEMBERS
    return min(MAX_OTHER_MEMBERS, max(1, scaled - (section.verb != PlanVerb.REMOVE)))


def _parse_addresses(value: str) -> tuple[str, ...]:
    return tuple(item for item in split_list(value) if is_ip(item))


def _infer_target_address(section: ProcedureSection, example: ExampleCluster) -> str:
    """Infer the target node's address from the differences between address lists. Return "" if it is ambiguous."""
    lists = [call for call in section.calls if call.address_list]
    central = [
        _parse_addresses(call.address_list)
        for call in [candidate for candidate in lists if candidate["variable"] != "OVN_DB_IPS"] or lists
    ]
    if not central or not central[-1]:
        return ""
    last, scaled = central[-1], _final_replicas(section)
    dropped = [member for member in dict.fromkeys([*example.members, *example.ids.values()]) if member not in last]
    dropped = dropped or [member for member in central[0] if member not in last]
    if section.verb != PlanVerb.ADD:
        if section.verb in (PlanVerb.REMOVE, PlanVerb.REPLACE) and len(dropped) == 1:
            return dropped[0]
        return last[-1] if section.verb == PlanVerb.REMOVE and scaled is not None and len(last) == scaled + 1 else ""
    awaited = [call["id"] for call in section.calls if call.verb == "joined" and call["id"] in last]
    before = set(central[0]) if len(central) > 1 else set()
    new = [address for address in last if before and address not in before]
    if scaled is not None and len(last) == scaled - 1 and not awaited:
        return ""
    return next(iter([*awaited, *new]), last[-1])


def _final_replicas(section: ProcedureSection) -> int | None:
    """Return ovn-central's final replica count, or None if it is not set to a positive number."""
    counts = [call["count"] for call in section.calls if call.verb == "scale" and call["name"] == "ovn-central"]
    return int(counts[-1]) if counts and counts[-1].isdigit() and int(counts[-1]) else None


def _infer_members(
    section: ProcedureSection, known: Sequence[str], address: str, *, from_commands: bool, new_address: str
) -> tuple[list[str], str]:
    """Return the initial members, in NODE_IPS order where known, and the target node's address.

    ``known`` holds the member addresses found in the file. ``from_commands`` is true if they come from address lists
    that the procedure sets. Such lists describe the end state, so they exclude a departing member. ``new_address``
    is the address of a replacement's new node, or "".
    """
    members = [member for member in known if section.verb != PlanVerb.ADD or member != address]
    if not members or members == [address]:
        others = _count_other_members(section) + (section.verb == PlanVerb.RECOVER and not address)
        members = list(replace(DEFAULT_SPEC, members=others).addresses())
        # Give the other members the addresses just below the target's, or just above it if too few are below.
        if address:
            at = ipaddress.ip_address(address)
            first = -others if int(at) % 256 > others else 1
            members = [str(at + step) for step in range(first, first + others)]
    if section.verb == PlanVerb.ADD:
        return members, address or next_free_address([*known, *members])
    while (
        from_commands
        and section.verb == PlanVerb.REMOVE
        and len(members) - (address in members) < (_final_replicas(section) or 0)
    ):
        # The runbook scales ovn-central to more replicas than there would be members after the removal. The cluster
        # must therefore have a member whose address the runbook does not mention, so assign it an unused address.
        members = _insert_address(members, next_free_address([*members, address] if address else members))
    if (
        not address
        and (known or section.verb == PlanVerb.RECOVER)
        and (not from_commands or section.verb not in (PlanVerb.REMOVE, PlanVerb.REPLACE))
    ):
        # Assume that a recovery targets the first node of NODE_IPS, which bootstraps the new cluster. Assume that any
        # other procedure targets the last node.
        return members, members[0 if section.verb == PlanVerb.RECOVER else -1]
    address = address or next_free_address([*members, new_address] if new_address else members)
    return (members if address in members else _insert_address(members, address)), address


def _insert_address(addresses: Sequence[str], new: str) -> list[str]:
    """Insert ``new`` in numeric order if ``addresses`` is sorted. Otherwise, append it."""
    numbers = [_address_sort_key(address) for address in addresses]
    if numbers != sorted(numbers):
        return [*addresses, new]
    return sorted([*addresses, new], key=_address_sort_key)


def _address_sort_key(address: str) -> tuple[int, int]:
    parsed = ipaddress.ip_address(address)
    return parsed.version, int(parsed)


def next_free_address(taken: Sequence[str]) -> str:
    """Return an address that is not in ``taken``.

    Prefer a gap of exactly one address, such as .4 between .3 and .5. Otherwise, use the address after the highest.
    """
    return next(_free_addresses(taken)) if taken else DEFAULT_SPEC.addresses()[0]


def _free_addresses(taken: Sequence[str]) -> Iterator[str]:
    """Yield addresses that are not in ``taken``: first those in gaps of exactly one address, then higher addresses."""
    ordered = sorted(
        {ipaddress.ip_address(address) for address in taken}, key=lambda current: (current.version, int(current))
    )
    yield from (str(current + 1) for current, after in pairwise(ordered) if int(after) - int(current) == 2)
    yield from (str(ordered[-1] + offset) for offset in count(1))


def _name_from_address(address: str) -> str:
    """Derive a name from the address of a node that the file does not name."""
    return address.replace(":", "-").strip("-")


def _assign_names(
    target_name: str, named: Sequence[str], address: str, members: Sequence[str], names: dict[str, str]
) -> dict[str, str]:
    """Return the mapping ``names``, from address to node name, extended with the node names in ``named``.

    ``target_name`` is assigned to ``address``. The other names that have no address yet are assigned to the unnamed
    members by position, and then to unused addresses.
    """
    if target_name:
        names[address] = target_name
    # If all names are from the example cluster of the Kube-OVN documentation, take the missing names from it too.
    is_example = {*names.values(), *named} <= set(_EXAMPLE_NODES_BY_ADDRESS.values())
    if is_example:
        others = {at: name for at, name in _EXAMPLE_NODES_BY_ADDRESS.items() if name not in (*names.values(), *named)}
        names = {**{at: others[at] for at in (*members, address) if at in others}, **names}
    unused = [member for member in members if member not in names and member != address]
    if address in members and address not in names:
        # The target was not recognized, but it may be one of the named nodes. That node must not become a spare.
        unused.append(address)
    others_free, assigned = _free_addresses([*members, *names, address]), {*names.values()}
    for name in named:
        if name not in assigned:
            names[unused.pop(0) if unused else next(others_free)] = name
            assigned.add(name)
    if is_example:
        # The target may have taken the name of another example node, which then needs one of the remaining names.
        free_names = (name for name in _EXAMPLE_NODES_BY_ADDRESS.values() if name not in assigned)
        names |= zip((at for at in unused if at in _EXAMPLE_NODES_BY_ADDRESS), free_names, strict=False)
    return names


def _infer_server_ids(
    section: ProcedureSection, address: str, members: Sequence[str], example: ExampleCluster
) -> tuple[ServerId, ...]:
    """Return the members' server IDs from the Raft statuses that the file shows.

    If the file kicks an ID that no status shows, the ID is assigned to the departing member at ``address``. Any further
    unknown IDs are assigned to other members.
    """
    server_ids: list[ServerId] = []
    for database in DATABASES:
        ids_by_address = {
            at: digits for (id_database, digits), at in reversed(example.ids.items()) if id_database is database
        }
        kicked = _kicked_ids(section.calls, database)
        ids_by_address |= {
            at: digits for digits in kicked if (at := example.ids.get((database, digits[:4]))) is not None
        }
        others = [member for member in (address, *members) if member not in ids_by_address]
        elsewhere = {digits for (id_database, digits) in example.ids if id_database is not database}
        elsewhere |= {server_id.begins[:4] for server_id in server_ids}
        for digits in kicked:
            if (database, digits[:4]) not in example.ids and digits[:4] not in elsewhere and others:
                ids_by_address[others.pop(0)] = digits
        server_ids += [ServerId(database, at, digits) for at, digits in ids_by_address.items() if at in members]
    return tuple(server_ids)


def _kicked_ids(calls: Iterable[RunbookCommand], database: Database) -> list[str]:
    """Return the distinct server IDs that are kicked from ``database``."""
    arguments = (call["id"].lower() for call in calls if call.verb == "kick" and call["db"] == database.value)
    return [
        argument for argument in dict.fromkeys(arguments) if re.fullmatch(r"[0-9a-f]{1,8}(-[0-9a-f-]{0,27})?", argument)
    ]
