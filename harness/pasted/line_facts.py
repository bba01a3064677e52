"""Extract single-line facts: NODE_IPS, replica counts, versions and directory listings.

A listing is the output of GNU or BusyBox ``ls``, of which only names and sizes are read. Dates are never parsed,
because their form depends on the locale and on ``--time-style``.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from harness.cluster import CENTRAL, DATABASES, northd
from harness.cluster.addresses import is_ip, split_list
from harness.pasted.transcript import CommandSection, InputLocation, ParsedCommand, without_uncertain_origin

# -- NODE_IPS --------------------------------------------------------------------------------------------------------

_VALUE = r"[\"']?(?P<value>[0-9a-fA-F][0-9a-fA-F.:, ]*?|[a-z0-9][a-z0-9.-]*(?:,[a-z0-9.-]+)+)[\"']?,?\s*"
"""A list of addresses, or a list of at least two host names. A single word is more likely to be prose."""
_NODE_IPS = re.compile(rf"(?:.*[\s\"'-])?NODE_IPS[\"']?\s*[:=]\s*{_VALUE}")
_NAME = re.compile(r".*\"?name\"?:\s*[\"']?NODE_IPS[\"']?,?\s*")
_WITHOUT_VALUE = re.compile(r"\s*NODE_IPS[:=]\s*")
_VALUE_LINE = re.compile(rf"[\s>|-]*\"?value\"?:\s*{_VALUE}")

_MAX_FILE_BYTES = 10**11
"""The limit of a file's size. No server could load a larger file, and simulating it would take too long."""
_DATABASE_FILES = tuple(database.file for database in DATABASES)
_LONG = re.compile(r"(?:[0-9]\S*\s+){0,2}(?P<type>[-dlbcps])[-rwxsStT]{9}[.+@]?\s+[0-9]+\s+(?P<columns>\S+\s.+)")
_TOTAL = re.compile(r"[^\s0-9.]+(?: [^\s0-9.]+)? [0-9][0-9.,'\s]*[A-Za-z]{0,3}")
_FILE_NAME = re.compile(r"[\w.~+-][\w.~+:-]*(?<!:)")
_ABSENT = re.compile(r"ls: .*No such file or directory")
_BYTES = re.compile(r"([0-9]{1,3}(?:[.,'\s][0-9]{3}){1,3}|[0-9]{1,11})\s")
_ROUNDED = re.compile(r"([0-9]{1,9}(?:[.,][0-9])?)([kKMG])(i?B)?\s")
_OTHER_UNIT = re.compile(r"""(?:--block-size|BLOCK_SIZE)[= ](?!["'\\]*1["']*(?:\s|$))""")


def node_ips(section: CommandSection, parsed_command: ParsedCommand) -> Iterator[tuple[InputLocation, tuple[str, ...]]]:
    """Yield the Deployment's NODE_IPS from an object, ``kubectl describe``, a variable or JSONPath output.

    An empty value yields (). A pod's value is ignored because it may be outdated. A value in a command is ignored
    because it may not have taken effect. Invalid entries are kept, because the diagnosis reports them.
    """
    if "NODE_IPS" not in section.text + section.command or {"pod", "pods", "po"}.intersection(parsed_command.words):
        return
    lines = section.lines()
    for position, (number, line) in enumerate(lines):
        if "NODE_IPS" not in line and "NODE_IPS" not in section.command:
            continue
        match = None if "set env" in line else _NODE_IPS.fullmatch(line)
        if match is None and _NAME.fullmatch(line) is not None and position + 1 < len(lines):
            match = _VALUE_LINE.fullmatch(lines[position + 1][1])
        if match is None and "jsonpath" in section.command:
            match = re.fullmatch(rf"\s*{_VALUE}", line)
        if match is not None and (addresses := split_list(match["value"])):
            yield section.source(number), addresses
        elif _WITHOUT_VALUE.fullmatch(line) and not any(
            re.match(r"\s*[0-9]", below) for _, below in lines[position + 1 : position + 2]
        ):
            yield section.source(number), ()


_NOT_IN_NODE_IPS = re.compile(r"host ip \S+ not in env NODE_IPS (?P<value>[0-9a-fA-F.:,]+)")


def pods_node_ips(section: CommandSection) -> Iterator[tuple[InputLocation, tuple[str, ...]]]:
    """Yield the NODE_IPS that a pod logs when it fails because its address is not listed (dist/images/start-db.sh)."""
    for number, line in section.lines() if "not in env NODE_IPS" in section.text else ():
        if (match := _NOT_IN_NODE_IPS.search(line)) is not None and all(map(is_ip, split_list(match["value"]))):
            yield section.source(number), split_list(match["value"])


_SSL = re.compile(r"\bENABLE_SSL\b[\"']?(?: is set to|\s*[:=]|,?\s+\"?value\"?:)\s*[\"']?(true|false)\b")


def enable_ssl(section: CommandSection) -> list[str]:
    """Return the ENABLE_SSL values from variables and from pod startup logs (dist/images/start-db.sh)."""
    return _SSL.findall(section.text) if "ENABLE_SSL" in section.text else []


_NORTHD_PROBE_COMMAND = re.compile(rf" get {re.escape(northd.PROBE_INTERVAL_OPTION)}$")


def northd_probe_intervals(section: CommandSection) -> list[int]:
    """Return ovn-northd's probe interval in milliseconds, if the command of ``section`` has printed it."""
    is_query = _NORTHD_PROBE_COMMAND.search(section.command) is not None
    interval = northd.parse_probe_interval(section.text) if is_query else None
    return [] if interval is None else [interval]


_FREE_SPACE_COMMAND = " -- df -B 1K --output=avail /etc/ovn"
_FREE_KIB = re.compile(r"^ *([0-9]{1,18}) *$", re.MULTILINE)


class FreeSpace(NamedTuple):
    """The available bytes on the database disk of ``pod``. ``size`` is None if ``df`` has failed."""

    source: InputLocation
    pod: str
    size: int | None


def read_free_space(section: CommandSection, command: ParsedCommand) -> Iterator[FreeSpace]:
    """Yield the result of the ``df`` command that collect.sh runs, if ``section`` has it."""
    if section.command.endswith(_FREE_SPACE_COMMAND):
        match = _FREE_KIB.search(section.text)
        yield FreeSpace(section.source(), command.pod, int(match[1]) * 1024 if match else None)


_SCALED = re.compile(r"(?=.*\bscale\b)(?=.*\bovn-central\b).*--replicas[= ](\d{1,4})\b")
_DESIRED = re.compile(r"^Name: +ovn-central\n(?:(?!Name:).*\n)*?Replicas: +(\d{1,4}) desired", re.MULTILINE)


def replicas(section: CommandSection) -> Iterator[tuple[InputLocation, int]]:
    """Yield ovn-central's desired replica count from a successful ``kubectl scale`` or from ``kubectl describe``."""
    scaled = _SCALED.match(section.command) if "ovn-central scaled" in section.text else None
    if match := scaled or (" desired |" in section.text and _DESIRED.search(section.text)):
        yield section.source(), int(match[1])


# -- releases --------------------------------------------------------------------------------------------------------

_SERVER_VERSION = re.compile(r"Server Version:.{0,300}?v(?P<major>[0-9]{1,2})\.(?P<minor>[0-9]{1,3})\.")
_OVS = re.compile(
    r"(?:ovsdb-server|ov[sn]-appctl|ovs-vswitchd|ovs-vsctl) \(Open vSwitch\) ([0-9]+\.[0-9]+\.[0-9]+)"
    r"|Open vSwitch Library ([0-9]+\.[0-9]+\.[0-9]+)"
)
_IMAGE = re.compile(r"/kube-ovn(?:-[a-z]+)?:(v[0-9]+\.[0-9]+\.[0-9]+)")


@dataclass(slots=True)
class Releases:
    """The versions found in the input. ``kube_ovn`` may have several different versions during an upgrade."""

    kubernetes: tuple[int, int] | None = None
    ovs: str = ""
    kube_ovn: list[str] = field(default_factory=list)

    def read(self, section: CommandSection) -> None:
        if (match := _SERVER_VERSION.search(section.text)) is not None:
            self.kubernetes = int(match["major"]), int(match["minor"])
        if "Open vSwitch" in section.text and (match := _OVS.search(section.text)) is not None:
            self.ovs = match[1] or match[2]
        if "/kube-ovn" in section.text:
            for match in _IMAGE.finditer(section.text):
                line = section.text[section.text.rfind("\n", 0, match.start()) + 1 : match.start()]
                if re.search(r"\b(?:docker|nerdctl|crictl|helm|podman)\b(?!\.io)", line) is None:
                    self.kube_ovn.append(match[1])

    def read_pod_image(self, pod: Mapping[str, Any]) -> None:
        """Record the Kube-OVN version from the image of a pod's ovn-central container, if it has one."""
        for container in pod["spec"]["containers"]:
            image = _IMAGE.search(str(container.get("image", "")))
            if container.get("name") == CENTRAL and image is not None:
                self.kube_ovn.append(image[1])

    def read_version_object(self, version: Mapping[str, Any]) -> None:
        """Record the Kubernetes version from the output of ``kubectl version -o json``."""
        match = re.match(r"v([0-9]{1,2})\.([0-9]{1,3})\.", str((version.get("serverVersion") or {}).get("gitVersion")))
        if match is not None:
            self.kubernetes = int(match[1]), int(match[2])


# -- files -----------------------------------------------------------------------------------------------------------

_OPTION_VALUE = r"""(?:[\w%+:.,/-]|\\.|'[^']*'|"[^"]*")+"""
_LIST_OPTIONS = (
    rf"(?: -[1AabCcFGghikLlmNnopQqrSstUuvXx]+| --time-style {_OPTION_VALUE}| --[\w-]+(?:={_OPTION_VALUE})?)*"
)
_LIST_PROGRAM = rf"(?:sudo |env |busybox |[A-Z_]+={_OPTION_VALUE} )*(?:/usr/bin/|/bin/)?l[sl]"
_LIST_COMMAND = re.compile(
    rf"""(?:(?P<exec>[^|;]* exec [^|;]* )|ssh (?:-\w+ )*\S+ )?['"]?{_LIST_PROGRAM}{_LIST_OPTIONS}"""
    rf""" (?P<directory>(?:/[\w.-]+)*/[\w-]+)/?{_LIST_OPTIONS}['"]?(?: 2>&1)?"""
)
"""Matches an ``ls`` command that lists a whole directory.

A command with a file name, a glob or a pipe does not match, because files that it omits would seem to be missing.
"""


@dataclass(frozen=True, slots=True)
class DirectoryListing:
    """The output of ``ls`` for a directory, in a pod or on a host. ``sizes`` has the bytes of each file."""

    source: InputLocation
    directory: str
    names: tuple[str, ...]
    pod: str
    host: str
    sizes: Mapping[str, int] = field(default_factory=dict)
    skipped: tuple[SkippedLine, ...] = field(default=(), kw_only=True)

    @property
    def has_failed(self) -> bool:
        """Whether ``ls`` reported an error, or none of its output was recognized."""
        return any(not self.names or line.text.startswith("ls: ") for line in self.skipped)


def parse_directory_listing(section: CommandSection, parsed_command: ParsedCommand) -> DirectoryListing | None:
    """Parse the output of ``ls`` for a database directory. Return None for any other command."""
    match = _LIST_COMMAND.fullmatch(section.command)
    directory = match["directory"] if match is not None and (parsed_command.pod or not match["exec"]) else ""
    if "ovn" not in directory or directory.startswith(("/var/log/", "/var/run/", "/run/")):
        return None
    origin = without_uncertain_origin(section, parsed_command)
    files = _read_listing(section)
    names, skipped = tuple(sorted(files.names)), tuple(files.skipped)
    return DirectoryListing(section.source(), directory, names, origin.pod, origin.host, files.sizes, skipped=skipped)


class SkippedLine(NamedTuple):
    """A line of a listing that was not read completely."""

    source: InputLocation
    text: str
    cause: str


@dataclass(slots=True)
class ListedFiles:
    """The names in a listing, the sizes in bytes, and the lines that were not read."""

    names: set[str] = field(default_factory=set)
    sizes: dict[str, int] = field(default_factory=dict)
    skipped: list[SkippedLine] = field(default_factory=list)


def _read_listing(section: CommandSection) -> ListedFiles:
    """Return the files that the ``ls`` command of ``section`` has printed."""
    lines = [(number, line.strip()) for number, line in section.lines() if line.strip()]
    is_long = any(_LONG.fullmatch(line) for _, line in lines)
    files = ListedFiles()
    for number, line in lines:
        if _TOTAL.fullmatch(line) or _ABSENT.match(line):
            continue
        names = [_strip_decoration(word) for word in line.split()]
        if (entry := _LONG.fullmatch(line)) is not None:
            cause = _add_entry(files, entry, section.command)
        elif not is_long and all(map(_FILE_NAME.fullmatch, names)):
            files.names.update(names)
            continue
        else:
            files.names.update(name for name in names if name in _DATABASE_FILES)
            cause = "not recognized as an entry of the directory listing"
        if cause:
            files.skipped.append(SkippedLine(section.source(number), line, cause))
    files.names -= {".", ".."}
    return files


def find_unused_entries(section: CommandSection) -> Iterator[SkippedLine]:
    """Yield the ``ls -l`` entries of database files in ``section``, whose command is not a supported listing."""
    for number, line in section.lines() if "b_db.db" in section.text else ():
        if _strip_decoration(line.strip()).endswith(_DATABASE_FILES) and _LONG.fullmatch(line.strip()):
            cause = "this entry does not follow a command such as ssh NODE ls -l DIRECTORY"
            yield SkippedLine(section.source(number), line.strip(), cause)


def _strip_decoration(word: str) -> str:
    """Remove the quotes and the type indicator that options such as ``-Q`` and ``-F`` add to a name."""
    return word.rstrip("*/@=|,").strip("'\"")


def _add_entry(files: ListedFiles, entry: re.Match[str], command: str) -> str:
    """Add an entry of a long listing to ``files``. Return the reason if a part of it was not read, or else ""."""
    columns = entry["columns"].partition(" -> ")[0].split()
    name = _strip_decoration(columns[-1])
    if name not in (".", "..") and not any(map(str.isalpha, name)):
        return "file name not found"
    is_repeated = name in files.names  # Names with spaces can have the same last word.
    files.names.add(name)
    size = _parse_size(" ".join(columns[_count_owner_columns(command) :]), command)
    if entry["type"] == "-" and size is not None and size < _MAX_FILE_BYTES and not is_repeated:
        files.sizes[name] = size
        return ""
    files.sizes.pop(name, None)
    return f"the size of {name} was not read, so size warnings may be missing" if name in _DATABASE_FILES else ""


def _count_owner_columns(command: str) -> int:
    """Return the number of columns between the link count and the size."""
    options = re.split(r"\bl[sl](?= )", command, maxsplit=1)[-1]
    letters = "".join(re.findall(r" -(\w+)", options))
    has_group = "o" not in letters and "G" not in letters and "--no-group" not in options
    return sum(("g" not in letters, has_group, "--author" in options))


def _parse_size(text: str, command: str) -> int | None:
    """Return the size in bytes with which ``text`` starts, or None if it has no size with a known unit."""
    if (rounded := _ROUNDED.match(text)) is not None:
        base = 1000 if rounded[3] == "B" or re.search(r"--si\b", command) else 1024
        exponent = "KMG".index(rounded[2].upper()) + 1
        return int(float(rounded[1].replace(",", ".")) * base**exponent)
    exact = _BYTES.match(text)
    if exact is None or _OTHER_UNIT.search(command):
        return None
    return int(re.sub(r"\D", "", exact[1]))
