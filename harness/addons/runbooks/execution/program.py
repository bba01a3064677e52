"""What is run in a sandbox: a program or a page's commands, the files that it calls, and the cluster that they name."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from harness.addons.lab.kube.requests import Asked
from harness.addons.lab.sandbox.bubblewrap import OUTSIDE
from harness.addons.lab.state_dirs import own
from harness.addons.runbooks import infer_cluster as clusters
from harness.addons.runbooks import reader as runbook
from harness.addons.runbooks.formats import markdown as markdown_page
from harness.addons.runbooks.formats.embedded_scripts import script_in
from harness.addons.runbooks.formats.host_hints import EVERY, OWN
from harness.addons.runbooks.formats.source_file import INVENTORY, Typed, called, command_of, moved, read
from harness.addons.runbooks.player import READS
from harness.cluster.addresses import is_ip
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput

_HERE = re.compile(r"\b(kubectl|ssh|helm)\b")
"""Programs that the lab's nodes do not have: what is typed with them on a node works here, too."""
_BY_PATH = re.compile(
    rf"(?<![\w./}}!-])(?:/usr(?:/local)?|/snap)?/s?bin/(kubectl|helm|ssh|{'|'.join(OUTSIDE)})(?![\w.-])"
)
"""The path of a program that the lab has its own of."""
_NODE = re.compile(
    r"(?:^ssh (?:\S+@)?|\b(?:label|get|delete|annotate|taint|describe|patch) (?:nodes?|no)[ /]|nodeName=|/nodes/"
    r"|\b(?:drain|cordon|uncordon) )([a-z0-9][a-z0-9.-]*)(?: '?[\w./-]+?(-|=\S*)'?(?= |$))?"
)
"""A node in what was typed or asked for, and whether a label is taken from it or given to it."""


@dataclass(frozen=True, slots=True)
class Program:
    """``command`` runs the file ``path``. ``texts``: what it calls, by name below ``root``, and under "" its own text
    as it is run. ``shown``: the files and directories that it sees."""

    path: Path
    root: Path
    command: list[str]
    texts: dict[str, str]
    shown: dict[str, Path]
    here: str
    """The node on which it is typed."""
    numbers: Sequence[int] = ()
    """Of a page: its line for each line of the script."""
    anew: bool = False
    """Whether it is a page that builds the databases anew."""
    page: str = ""
    """The text of a page."""

    @classmethod
    def of(
        cls, path: Path, spec: ClusterSpec, arguments: Sequence[str] = (), data: bytes = b"", node: str = ""
    ) -> Program:
        """``data``: what counts of the file, if not all. ``node``: the one that it is played for; the tasks of a
        playbook are then typed as a page is. Raises :class:`BadInput` for a page without commands."""
        content, members = data.decode(errors="replace") or read(path), spec.node_names()[: spec.members]
        command, here, numbers, anew = command_of(path, content), node or members[0], list[int](), False
        if node and command[:1] == ["ansible-playbook"]:
            command, content = [], re.sub(r"(?m)^[ \t]*#.*$", "", content)  # on a page it may be a prompt
        content = script_in(content, path.name) or content
        page = "" if command else content.replace("\r\n", "\n")
        if not command:
            homes = [] if node else runbook.written_for(content.encode(), path.name)
            anew = bool(homes) and homes[0].verb == "recover"
            usual = spec.node_names()[-1] if homes and homes[0].verb == "add" else members[0 if anew else -1]
            here = node or next((one.node for one in homes if one.node in spec.node_names()), usual)
            content, numbers = script_of_page(page, path.name, here, members)
            command = ["bash", "/script/page.sh"]
        command[0] = "bash" if command[0] == "sh" else command[0]
        shown, texts = called(path, content)
        if command[0] == "ansible-playbook" and (inventory := next(filter(INVENTORY.fullmatch, shown), None)):
            command += ["-i", inventory, "-e", "ansible_python_interpreter={{ansible_playbook_python}}"]
        root = path.parents[2] if path.parent.parts[-2:] == (".github", "workflows") else path.parent
        return cls(path, root, [*command, *arguments], {"": content, **texts}, shown, here, numbers, anew, page)

    def played(self) -> tuple[Program, list[Typed]]:
        """The program as the player gets it, with the lines of a page where they are, and its parts."""
        if not self.page:
            return self, [Typed(1, moved(self.texts[""], self.shown))]
        parts = [one for one in markdown_page.parts(self.page) if isinstance(one, Typed) and not one.aside]
        lines = {one.line + at: line for one in parts for at, line in enumerate(one.text.split("\n"))}
        script = "\n".join(lines.get(at + 1, "") for at in range(max(lines)))
        command = ["bash", f"/script/{self.path.name}"]
        return replace(self, command=command, texts={**self.texts, "": script}, numbers=()), parts

    def mounts(self, folder: Path) -> list[str]:
        """bubblewrap's options that show it in /script. ``folder`` gets copies in which the paths of kubectl and of the
        called files, such as /opt/ovn/restart.sh, are those of the sandbox."""
        found = [word for name, one in self.shown.items() for word in ("--ro-bind", str(one), f"/script/{name}")]
        for number, (name, text) in enumerate(self.texts.items()):
            inside = moved(_BY_PATH.sub(r"/lab/programs/\1", text), self.shown)
            if not name or inside != text or text.startswith("#!"):
                (copy := folder / f"script{number}").write_text(inside, encoding="utf-8")
                copy.chmod(0o755)
                found += ["--ro-bind", str(copy), f"/script/{name or Path(self.command[1]).name}"]
        return [*found, "--chdir", "/script"]

    def placed(self, asked: Asked) -> Asked:
        """``asked`` with the one line that asked for it, and the name of its text: not a line of a function that only
        hands its arguments on. Where nobody has told the line, it is the one that has most of the words."""
        told = list[tuple[bool, int, str, int]]()
        for line, file in zip(asked.lines, asked.files or [""] * len(asked.lines), strict=False):
            main = not file or file == self.command[1]
            name = "" if main else next((one for one in self.texts if one and f"/{file}".endswith(f"/{one}")), None)
            if name is not None and 0 < line <= len(lines := self.texts[name].splitlines()):
                told.append((re.search(r"\$\{?[@*]", lines[line - 1]) is not None, len(told), name, line))
        if told:
            return replace(asked, lines=(min(told)[3],), files=(min(told)[2],))
        words = set(re.findall(r"[\w.-]{2,}", asked.typed or asked.what))
        verbs = words & {"kick", "backup", "status", "env", "ssh", "helm"} or {asked.by.rpartition(" ")[2]}
        best = (False, 0, 0, 0, "")
        for name, text in self.texts.items():
            values = dict(re.findall(r"(?m)^(\w+) *[:?]?= *(.*)$", text))  # a Makefile's variables
            for at, written in enumerate(text.splitlines(), 1):
                filled = re.sub(r"\$[({](\w+)[)}]", lambda one: values.get(one[1], ""), written.partition("#")[0])  # noqa: B023
                said = set(re.findall(r"[\w.-]{2,}", filled))
                best = max(
                    best, (verbs <= said and bool(said & words), len(said & words), -len(said - words), -at, name)
                )
        return replace(asked, lines=(-best[3],) if best[1] else (), files=(best[4],))

    def for_people(self, asked: Asked) -> Asked:
        """The result of :meth:`placed` with the line of the page, and with the file's path as people would type it."""
        lines = tuple(self.numbers[at - 1] for at in asked.lines) if self.numbers and not asked.file else asked.lines
        return replace(asked, lines=lines, files=(asked.file and str(self.root / asked.file),))


def script_of_page(content: str, name: str, node: str, members: Sequence[str]) -> tuple[str, list[int]]:
    """What a page says to type, as one script, and the page's line for each of its lines. Raises :class:`BadInput` if
    that is nothing.

    Files of databases are those of the nodes that the words above a command name, or of ``node``.
    """
    typed = [one for one in markdown_page.parts(content) if isinstance(one, Typed) and not one.aside]
    if not typed:
        raise BadInput(f"{name} has no commands", todo="begin a script with #!/bin/bash, or call it NAME.sh")
    found = [(0, line) for line in own("person.sh").splitlines()]
    for one in typed:
        where = {"": node, OWN: node, EVERY: " ".join(members)}.get(one.above, one.above.replace(",", " "))
        text, on_node = one.text, one.host and not _HERE.search(one.text)
        if on_node:
            text = f"ssh {shlex.quote(one.host)} {shlex.quote(one.text)}"
        found.append((one.line, f"export OVNSWAP_LAB_HERE={shlex.quote(one.host or where)}; sleep {READS}"))
        found += [(one.line + at * (not on_node), line) for at, line in enumerate(text.split("\n"))]
    found.append((0, "builtin exit 0"))  # a last look that finds nothing is no error of the page
    return "\n".join(line for _, line in found) + "\n", [number for number, _ in found]


def home_of(
    path: Path, spec: ClusterSpec, arguments: Sequence[str] = (), typed: Sequence[str] = (), verb: str = ""
) -> ClusterSpec:
    """The cluster that the program or page ``path`` is written for, with its names, addresses and ids; ``spec`` for one
    that names none, and where it is somebody's cluster already. ``arguments`` may name them, too, and what the program
    has ``typed`` in earlier runs. ``verb``: the one procedure of a page that is typed."""
    if spec.nodes:
        return spec
    content, homes = read(path), list[runbook.WrittenFor]()
    command = command_of(path, content)
    if not command:
        text, homes = content, runbook.written_for(content.encode(), path.name)
        homes = [one for one in homes if one.verb == verb] or homes
    else:
        content = script_in(content, path.name) or content
        others = called(path, content)[1]
        text = played = "\n".join([*others.values(), f"set -- {shlex.join(arguments)}" * bool(arguments), content])
        for number, word in enumerate(arguments, 1):
            text = re.sub(rf"\$(?:{number}\b|\{{{number}\b[^}}]*\}})", word.replace("\\", ""), text)
        hosts = "\n".join(one for name, one in others.items() if INVENTORY.match(name))
        typed = [*typed, *(f"ssh {name}" for name in re.findall(r"(?m)^\s*([a-z][a-z.-]*\d[\w.-]*):?(?: |$)", hosts))]
        with suppress(BadInput):  # a program need not be understood to be run
            if not typed and command[0] in ("bash", "sh", "ansible-playbook"):
                homes = runbook.written_for(played.encode(), "a.yml" if command[0].startswith("a") else "a.sh")
    usual = bool(command) or not homes
    with suppress(BadInput):
        homes = homes or runbook.written_for(_outline(text, typed).encode(), "a.sh")
    if not homes:
        return spec
    first, asked = homes[0].spec, {*zip(spec.node_names(), spec.addresses(), strict=True)}
    installed = replace(spec, namespace=first.namespace, label=first.label, directory=first.directory) == spec
    if (
        usual
        and installed
        and spec.members in (first.members, *range(4, 10))
        and not first.ids
        and asked >= {*first.nodes}
    ):
        return spec  # it has all that the program names, and its size or one that was chosen
    nodes = dict(zip(first.addresses(), first.node_names(), strict=True))
    for one in homes[1:]:
        if one.named and one.node not in nodes.values():
            unnamed = [at for at in first.addresses()[: first.members] if nodes[at] == at and one.verb != "add"]
            nodes[unnamed[-1] if unnamed else clusters.free([*nodes])] = one.node
    found = tuple((name, address) for address, name in nodes.items())
    return replace(first, nodes=found, spares=len(found) - first.members, versions=spec.versions, begin=spec.begin)


def hides_nodes(path: Path, home: ClusterSpec) -> bool:
    """Whether ``path`` may name nodes in variables, and ``home`` has nodes that it does not name."""
    content = read(path)
    if not command_of(path, content) and runbook.written_for(content.encode(), path.name):
        return False
    text = "\n".join([content, *called(path, content)[1].values()])
    uses = re.search(
        r"\b(?:label\W+nodes?|ssh|drain|cordon|delegate_to: *(?!localhost)|nodeName=|\w+_node\()\W*[${(A-Z]", text
    )
    return uses is not None and any(is_ip(name) or name not in text for name in home.node_names())


def named_nodes(typed: Sequence[str]) -> dict[str, str]:
    """The nodes that these commands and requests name, each with "-" or "=" if a label is taken or given."""
    found: dict[str, str] = {}
    for one in (one for text in typed for one in _NODE.finditer(text) if not is_ip(one[1])):
        found[one[1]] = found.get(one[1]) or ((one[2] or "")[:1] if "role" in one[0] else "")
    return found


def _outline(text: str, typed: Sequence[str]) -> str:
    """A script that says of its cluster what the program ``text`` does: its nodes with their parts, its last number of
    replicas, and its text as a here-document, for the addresses."""
    joined = re.sub(r"""(["']),\s*\1""", " ", text)  # a command as a list of words
    nodes = named_nodes([*typed, *re.findall(r"""\bkubectl [^"'\n]*""", joined)])
    lines = list[str]()
    for sign, pattern in (("-", r"\bkick\b|kube-ovn/role-"), ("=", r"label.*kube-ovn/role=|kube-ovn/role\W+ master")):
        if sign in nodes.values() or re.search(pattern, text):
            name = next(
                (name for wanted in (sign, "") for name in nodes if nodes[name] == wanted), f"<node{len(lines)}>"
            )
            nodes[name] = sign
            lines.append(f"kubectl label node {name} kube-ovn/role{sign}{'master' * (sign == '=')}")
    counts = re.findall(r"replicas\W{1,4}([1-9])\b", text) if lines else []
    lines += [f"kubectl scale deploy ovn-central --replicas={count}" for count in counts[-1:]]
    lines = lines or ["kubectl rollout restart deploy/ovn-central"]
    lines += [f"kubectl drain {name}" for name, sign in nodes.items() if not sign]
    return "\n".join([*lines, f": <<'_'\n{text}\n_\n"])
