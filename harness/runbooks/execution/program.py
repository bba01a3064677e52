"""The program or runbook to execute, the files that it uses, and the cluster that it is written for."""

import ast
import os
import re
import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import lru_cache
from pathlib import Path

from harness.cluster.addresses import is_ip
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import ClusterSpec
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.running_labs import read_bundled_file
from harness.emulator.sandbox.bubblewrap import EXTERNAL_PROGRAMS
from harness.emulator.sandbox.program_paths import mount_stubs, rewrite_stub_paths
from harness.emulator.script_paths import SCRIPT_ROOT, choose_script_directory, count_parents, join_path
from harness.emulator.stubs import get_stubs
from harness.errors import BadInput
from harness.runbooks import infer_cluster, reader
from harness.runbooks.formats import markdown
from harness.runbooks.formats.embedded_scripts import extract_embedded_script
from harness.runbooks.formats.hosts import EVERY_MEMBER, TARGET_NODE
from harness.runbooks.formats.source_file import (
    INVENTORY_FILE_PATTERN,
    SourceCommand,
    decode_placeholders,
    find_called_files,
    interpreter_command,
    read_bytes,
    read_script,
    rewrite_script_paths,
)
from harness.runbooks.operator_checks import CHANGING_COMMAND, CHECK_ALL_MEMBERS, REMOVES_MEMBER, TOLERATED_ERROR
from harness.runbooks.player import READING_SECONDS
from harness.runbooks.stated_nodes import (
    add_new_nodes,
    apply_stated_nodes,
    apply_stated_size,
    pair_names_with_addresses,
)
from harness.shell.cmdline.arguments import find_changed_nodes
from harness.util.decoding import decode_text, decode_utf8

_LOCAL_PROGRAMS = re.compile(r"\b(kubectl|ssh|helm|ovnswap)\b")
"""Programs that the lab's nodes lack. Commands that use them run locally instead of on the node."""
_CALL_BY_PATH_PATTERN = re.compile(
    rf"(?<![\w./}}!-])(?:/usr(?:/local)?|/snap)?/s?bin/(kubectl|helm|ssh|ovnswap|{'|'.join(EXTERNAL_PROGRAMS)})(?![\w.-])"
)
"""The absolute path of a program that the lab replaces with its own version."""
_REBOOT_MODULE = re.compile(r"\breboot:|\b(?:action|module): *[\w.]*reboot\b")
_BATCH_OF_HOSTS = re.compile(r"""(?m)^[ -]*serial:(?! *["']?1["']? *(?:#|\r?$))""")
"""A play's batch size, unless it is one host."""
_DEFAULT_ANSIBLE_FORKS = 5
_NODE_ARGUMENT_PATTERN = re.compile(
    r"(?:^ssh (?:\S+@)?|\b(?:label|get|delete|annotate|taint|describe|patch) (?:nodes?|no)[ /]|nodeName=|/nodes/"
    r"|\b(?:drain|cordon|uncordon|(?:check|apply) stop) )([a-z0-9][a-z0-9.-]*)(?: '?[\w./-]+?(-|=\S*)'?(?= |$))?"
)
"""A node name in a command or API request, and the suffix that shows whether a label is removed or added."""


@dataclass(frozen=True, slots=True)
class PreparedProgram:
    """A script or runbook that is ready to run with the command line ``command``.

    ``file_contents`` holds the text of the other files that the program refers to, by their path relative to ``root``.
    Its key "" holds the text of the program itself. ``visible_paths`` maps the relative path of each file or directory
    that the program may read to its real path.
    """

    path: Path
    root: Path
    command: list[str]
    file_contents: dict[str, str]
    visible_paths: dict[str, Path]
    current_node: str
    """The node on which the commands run."""
    source_line_numbers: Sequence[int] = ()
    """For a runbook, the source line number of each line of the generated script."""
    rebuilds_databases: bool = False
    """Whether this is a runbook that rebuilds the databases."""
    runbook_text: str = ""
    """The runbook's text, or "" for a program."""

    @classmethod
    def from_file(
        cls, path: Path, spec: ClusterSpec, arguments: Sequence[str] = (), data: bytes = b"", node: str = ""
    ) -> PreparedProgram:
        """Prepare the file ``path`` for execution. Raise :class:`BadInput` for a runbook without commands.

        If ``data`` is given, it is used instead of the file's content. ``node`` is the node that the procedure removes,
        adds or repairs. If it is given, an Ansible playbook is not run with Ansible. Its tasks are converted to shell
        commands instead, like the commands of a runbook.
        """
        data = data or read_bytes(path)
        content, members = decode_text(data, str(path)), spec.node_names()[: spec.members]
        command, here, numbers, rebuilds = interpreter_command(path, content), node or members[0], list[int](), False
        if node and command[:1] == ["ansible-playbook"]:
            # Remove comments, because the runbook parser may treat # as a prompt.
            command, content = [], re.sub(r"(?m)^[ \t]*#.*$", "", content)
        elif command:
            content = decode_utf8(data, str(path))
        content = extract_embedded_script(content, path.name) or content
        page = "" if command else content.replace("\r\n", "\n")
        if not command:
            inferences = [] if node else reader.infer_clusters(content.encode(), path.name)
            rebuilds = bool(inferences) and inferences[0].verb == PlanVerb.RECOVER
            default_node = (
                spec.node_names()[-1]
                if inferences and inferences[0].verb == PlanVerb.ADD
                else members[0 if rebuilds else -1]
            )
            here = node or next(
                (inferred.node for inferred in inferences if inferred.node in spec.node_names()), default_node
            )
            address = spec.address(here) if here in members else ""
            content, numbers = runbook_to_script(page, path.name, here, members, address)
            command = ["bash", "/script/page.sh"]
        command[0] = "bash" if command[0] == "sh" else command[0]
        visible, texts = find_called_files(path, content)
        command[1] = command[1].replace(SCRIPT_ROOT, choose_script_directory(visible), 1)
        if command[0] == "ansible-playbook" and (
            inventory := next(filter(INVENTORY_FILE_PATTERN.fullmatch, visible), None)
        ):
            command += ["-i", inventory, "-e", "ansible_python_interpreter={{ansible_playbook_python}}"]
        root = path.parents[2] if path.parent.parts[-2:] == (".github", "workflows") else path.parent
        return cls(path, root, [*command, *arguments], {"": content, **texts}, visible, here, numbers, rebuilds, page)

    @property
    def directory(self) -> str:
        """The program's directory inside the lab, which is also its initial working directory."""
        return choose_script_directory(self.visible_paths)

    def for_interpreter(self) -> tuple[PreparedProgram, list[SourceCommand]]:
        """Return this program and its commands in the form that the built-in interpreter runs.

        The commands of a runbook keep their original line numbers.
        """
        # The interpreter gets only the files that were read, so only those may determine the program's directory.
        depth = max(map(count_parents, self.file_contents))
        visible = {name: path for name, path in self.visible_paths.items() if count_parents(name) <= depth}
        command = ["bash", f"{choose_script_directory(visible)}/{self.path.name}", *self.command[2:]]
        program = replace(self, command=command, visible_paths=visible)
        if not self.runbook_text:
            return program, [SourceCommand(1, rewrite_script_paths(self.file_contents[""], visible))]
        parts = [
            part
            for part in markdown.parse_runbook_parts(self.runbook_text)
            if isinstance(part, SourceCommand) and not part.aside
        ]
        lines = {part.line + at: line for part in parts for at, line in enumerate(part.text.split("\n"))}
        script = "\n".join(lines.get(at + 1, "") for at in range(max(lines)))
        return replace(program, file_contents={**self.file_contents, "": script}, source_line_numbers=()), parts

    def mount_options(self, folder: Path) -> list[str]:
        """Return the bubblewrap options that mount the program and the files that it uses at /script.

        A script may call kubectl or another script by an absolute path, such as /opt/ovn/restart.sh, that does not
        exist in the sandbox. Such a script is copied to ``folder`` with these paths corrected, and the copy is mounted
        instead of the original.
        """
        options = [
            word
            for name, source in self.visible_paths.items()
            for word in ("--ro-bind", str(source), join_path(self.directory, name))
        ]
        for number, (name, text) in enumerate(self.file_contents.items()):
            rewritten = rewrite_script_paths(_CALL_BY_PATH_PATTERN.sub(r"/lab/programs/\1", text), self.visible_paths)
            rewritten = rewrite_stub_paths(rewritten, get_stubs())
            if self.command[0] == "ansible-playbook":  # Tasks read a copy of the node's file (see inside/programs.py).
                rewritten = rewritten.replace("/proc/sys/kernel/random/boot_id", "/run/boot_id")
            if not name or rewritten != text or text.startswith("#!"):
                (copy := folder / f"script{number}").write_text(rewritten, encoding="utf-8")
                copy.chmod(0o755)
                options += ["--ro-bind", str(copy), join_path(self.directory, name or Path(self.command[1]).name)]
        # A reboot or a pod deletion waits for its target, so a single fork would hide that they are concurrent.
        if any(_REBOOT_MODULE.search(text) or _BATCH_OF_HOSTS.search(text) for text in self.file_contents.values()):
            options += ["--setenv", "ANSIBLE_FORKS", str(_DEFAULT_ANSIBLE_FORKS)]
        return [*options, *mount_stubs(get_stubs(), folder, self.visible_paths), "--chdir", self.directory]

    def find_file_name(self, file: str) -> str | None:
        """Return the key in ``file_contents`` for the path ``file`` from a call stack, or None if it is unknown."""
        if not file or file == self.command[1]:
            return ""
        directory = self.directory
        names = {join_path(directory, name): name for name in self.file_contents if name}
        if (path := join_path(directory, file)) in names:
            return names[path]
        # After a cd, the path is relative to an unknown directory.
        return next((name for name in names.values() if path.endswith(f"/{name.lstrip('./')}")), None)

    def locate_request(self, request: RecordedRequest) -> RecordedRequest:
        """Return the API request ``request`` with its call stack reduced to the one file and line that issued it.

        Avoid lines in wrapper functions that only forward their arguments. If the request has no call stack, choose the
        line that shares the most words with the request.
        """
        candidates = list[tuple[bool, int, str, int]]()
        for line, file in zip(request.lines, request.files or [""] * len(request.lines), strict=False):
            name = self.find_file_name(file)
            if name is not None and 0 < line <= len(lines := self.file_contents[name].splitlines()):
                is_wrapper = re.search(r"\$\{?[@*]", lines[line - 1]) is not None
                if self.command[0].startswith("python"):
                    is_wrapper |= line in _find_python_wrapper_lines(self.file_contents[name])
                candidates.append((is_wrapper, len(candidates), name, line))
        if candidates:
            _, _, name, line = min(candidates)
            if name.endswith((".yml", ".yaml")) or (not name and self.command[0] == "ansible-playbook"):
                line = _find_line_in_task(self.file_contents[name], line, request.typed or request.what)
            return replace(request, lines=(line,), files=(name,))
        request_words = set(re.findall(r"[\w.-]{2,}", request.typed or request.what))
        verbs = request_words & {"kick", "backup", "status", "env", "ssh", "helm"} or {
            request.client_name.rpartition(" ")[2]
        }
        best = (False, 0, 0, 0, "")
        for name, text in self.file_contents.items():
            values = dict(re.findall(r"(?m)^(\w+) *[:?]?= *(.*)$", text))  # Makefile variables.
            for at, written in enumerate(text.splitlines(), 1):
                filled = re.sub(r"\$[({](\w+)[)}]", lambda match: values.get(match[1], ""), written.partition("#")[0])  # noqa: B023
                line_words = set(re.findall(r"[\w.-]{2,}", filled))
                best = max(
                    best,
                    (
                        verbs <= line_words and bool(line_words & request_words),
                        len(line_words & request_words),
                        -len(line_words - request_words),
                        -at,
                        name,
                    ),
                )
        return replace(request, lines=(-best[3],) if best[1] else (), files=(best[4],))

    def quote_source(self, stack: Sequence[tuple[str, int]]) -> RecordedRequest:
        """Return the location and the source text of the call stack ``stack``, which has (file, line) pairs."""
        files, lines = zip(*stack, strict=True)
        located = self.locate_request(RecordedRequest(0.0, "", "", lines=lines, files=files))
        source = self.file_contents[located.file].splitlines()[located.line - 1].strip() if located.line else ""
        return self.to_display_location(replace(located, typed=decode_placeholders(source)))

    def to_display_location(self, request: RecordedRequest) -> RecordedRequest:
        """Return ``request``, a result of :meth:`locate_request`, with the location that the user knows.

        A line of the script generated from a runbook becomes the runbook's own line. The name of a called file becomes
        its path outside the sandbox.
        """
        lines = (
            tuple(self.source_line_numbers[at - 1] for at in request.lines)
            if self.source_line_numbers and not request.file
            else request.lines
        )
        return replace(request, lines=lines, files=(request.file and os.path.normpath(self.root / request.file),))


@lru_cache(maxsize=8)
def _find_python_wrapper_lines(source: str) -> frozenset[int]:
    """Return the lines of the functions that receive a command from their caller, such as ``kubectl(*args)``."""
    lines = set[int]()
    with suppress(SyntaxError, ValueError, RecursionError):
        for function in (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.FunctionDef)):
            names = {parameter.arg for parameter in function.args.args}
            if function.args.vararg or names & {"cmd", "command"}:
                lines.update(range(function.lineno, (function.end_lineno or function.lineno) + 1))
    return frozenset(lines)


def _find_line_in_task(playbook: str, first: int, command: str) -> int:
    """Return the line that shares the most words with ``command``, in the Ansible task that starts at ``first``."""
    lines, words = playbook.splitlines()[first - 1 :], set(re.findall(r"[\w.-]{2,}", command))
    indent = len(lines[0]) - len(lines[0].lstrip())
    scores = dict[int, int]()
    for number, line in enumerate(lines, first):
        code = line.partition("#")[0]
        if number > first and code[: indent + 1].strip():
            break
        if code.strip() and not code.lstrip(" -").startswith("name:"):
            scores[number] = len(words.intersection(re.findall(r"[\w.-]{2,}", code)))
    return max(scores, key=lambda number: scores[number], default=first)


def runbook_to_script(
    content: str, name: str, node: str, members: Sequence[str], address: str = ""
) -> tuple[str, list[int]]:
    """Convert a runbook's commands to one script, and return it with the source line number of each script line.

    A command that uses database files acts on the nodes that the text above it names. If the text names none, the
    command acts on ``node``, whose IP is ``address``. Raise :class:`BadInput` if the runbook has no commands.
    """
    commands = [
        command
        for command in markdown.parse_runbook_parts(content)
        if isinstance(command, SourceCommand) and not command.aside
    ]
    if not commands:
        raise BadInput(
            f"no commands found in {name}", todo="if it is a script, start it with #!/bin/bash or name it NAME.sh"
        )
    script_lines = [(0, line) for line in read_bundled_file("person.sh").splitlines()]
    script_lines.append((0, f"changing_command={shlex.quote(CHANGING_COMMAND)}"))
    script_lines.append((0, f"tolerated_error={shlex.quote(TOLERATED_ERROR)}"))
    if any(REMOVES_MEMBER.search(command.text) for command in commands):
        script_lines.append((0, f"departing_address={shlex.quote(address)}"))
    for command in commands:
        if command.prose.strip():
            script_lines.append((0, f"is_check_requested={'yes' if CHECK_ALL_MEMBERS.search(command.prose) else ''}"))
        where = {"": node, TARGET_NODE: node, EVERY_MEMBER: " ".join(members)}.get(
            command.mentioned_hosts, command.mentioned_hosts.replace(",", " ")
        )
        text, on_node = command.text, command.host and not _LOCAL_PROGRAMS.search(command.text)
        if on_node:
            text = f"ssh {shlex.quote(command.host)} {shlex.quote(command.text)}"
        script_lines.append(
            (command.line, f"export OVNSWAP_LAB_HERE={shlex.quote(command.host or where)}; sleep {READING_SECONDS}")
        )
        script_lines += [(command.line + at * (not on_node), line) for at, line in enumerate(text.split("\n"))]
    # Ignore the exit code of the last command, which is often a grep that is expected to match nothing.
    script_lines.append((0, "builtin exit 0"))
    return "\n".join(line for _, line in script_lines) + "\n", [number for number, _ in script_lines]


def infer_program_cluster(
    path: Path,
    spec: ClusterSpec,
    arguments: Sequence[str] = (),
    commands: Sequence[str] = (),
    verb: str = "",
    *,
    is_size_stated: bool = False,
    new_nodes: Mapping[str, str] | None = None,
) -> ClusterSpec:
    """Infer the cluster that the file ``path`` is written for, including names, addresses and server IDs.

    Return ``spec`` unchanged if it already lists nodes, or if the file names no nodes. Node names can also come from
    the script's ``arguments``, and from the ``commands`` that it executed in earlier runs. If a runbook has several
    procedures, ``verb`` selects one by its operation, such as ``remove``.

    If ``is_size_stated`` is set, or ``spec`` does not have the default size, the file supplies only the names. Raise
    :class:`BadInput` if it needs more members.

    ``new_nodes`` maps the name of each stated new node to its address, or to "". With new nodes, the size counts as
    stated, because the text cannot show it.
    """
    new_nodes = dict(new_nodes or {})
    if spec.nodes:
        return add_new_nodes(spec, new_nodes)
    content, inferences = read_script(path), list[infer_cluster.InferredCluster]()
    command = interpreter_command(path, content)
    if not command:
        text, inferences = content, reader.infer_clusters(content.encode(), path.name)
        inferences = [inferred for inferred in inferences if inferred.verb == verb] or inferences
    else:
        content = extract_embedded_script(content, path.name) or content
        others = find_called_files(path, content)[1]
        text = full_script = "\n".join([*others.values(), f"set -- {shlex.join(arguments)}" * bool(arguments), content])
        for number, word in enumerate(arguments, 1):
            text = re.sub(rf"\$(?:{number}\b|\{{{number}\b[^}}]*\}})", word.replace("\\", ""), text)
        hosts = "\n".join(other_text for name, other_text in others.items() if INVENTORY_FILE_PATTERN.match(name))
        commands = [
            *commands,
            *(f"ssh {name}" for name in re.findall(r"(?m)^\s*([a-z][a-z.-]*\d[\w.-]*):?(?: |$)", hosts)),
        ]
        with suppress(BadInput):  # A program can be run even if it cannot be parsed.
            if not commands and command[0] in ("bash", "sh", "ansible-playbook"):
                inferences = reader.infer_clusters(
                    full_script.encode(), "a.yml" if command[0].startswith("a") else "a.sh"
                )
    can_use_default = bool(command) or not inferences
    with suppress(BadInput):
        inferences = inferences or reader.infer_clusters(_build_outline_script(text, commands).encode(), "a.sh")
    if not inferences:
        return add_new_nodes(spec, new_nodes)
    text = "\n".join([text, *commands])
    inferences[0] = pair_names_with_addresses(inferences[0], text)
    first = inferences[0].spec
    if new_nodes:
        sized = apply_stated_nodes(inferences[0], spec.members, new_nodes, text, path.name)
        return replace(sized, versions=spec.versions, begin=spec.begin)
    if is_size_stated or spec.members != ClusterSpec().members:
        first = apply_stated_size(inferences[0], spec.members, text, path.name)
        can_use_default |= not first.nodes
    is_installed = replace(spec, namespace=first.namespace, label=first.label, directory=first.directory) == spec
    has_nodes = {*zip(spec.node_names(), spec.addresses(), strict=True)} >= {*first.nodes}
    if can_use_default and is_installed and has_nodes and spec.members == first.members and not first.ids:
        return spec
    nodes = dict(zip(first.addresses(), first.node_names(), strict=True))
    for inferred in inferences[1:]:
        if inferred.has_named_target and inferred.node not in nodes.values():
            unnamed = [
                at for at in first.addresses()[: first.members] if nodes[at] == at and inferred.verb != PlanVerb.ADD
            ]
            nodes[unnamed[-1] if unnamed else infer_cluster.next_free_address([*nodes])] = inferred.node
    node_pairs = tuple((name, address) for address, name in nodes.items())
    return replace(
        first, nodes=node_pairs, spares=len(node_pairs) - first.members, versions=spec.versions, begin=spec.begin
    )


def may_hide_node_names(path: Path, original_spec: ClusterSpec) -> bool:
    """Return whether the program ``path`` may use node names that cannot be found in its text.

    This is the case if the program passes a variable where a node name is expected, and its text does not name every
    node of the cluster ``original_spec``. That cluster is then only a guess.
    """
    content = read_script(path)
    if not interpreter_command(path, content) and reader.infer_clusters(content.encode(), path.name):
        return False
    text = "\n".join([content, *find_called_files(path, content)[1].values()])
    uses = re.search(
        r"\b(?:(?:label|get|annotate)\W+nodes?|ssh|drain|cordon|delegate_to: *(?!localhost)|nodeName=|\w+_node\()"
        r"\W*[${(A-Z]",
        text,
    )
    uses = uses or re.search(r"(?is)ovnswap.{0,40}?\bapply\b(?!\W+stop)", text)
    # In Python, any argument may be a variable, so every command that takes a node counts.
    if interpreter_command(path, content)[:1] == ["python3"]:
        uses = uses or re.search(r"""["' ](?:label\W+nodes?|ssh|drain|cordon)["' ]|\w+_node\(""", text)
    return uses is not None and any(is_ip(name) or name not in text for name in original_spec.node_names())


def find_named_nodes(commands: Sequence[str]) -> dict[str, str]:
    """Return the node names that occur in ``commands``, each with a sign for the change of its role label.

    The sign is "-" if a command removes the label, "=" if a command adds it, and "" otherwise.
    """
    nodes: dict[str, str] = {}
    for match in (match for text in commands for match in _NODE_ARGUMENT_PATTERN.finditer(text) if not is_ip(match[1])):
        nodes[match[1]] = nodes.get(match[1]) or ((match[2] or "")[:1] if "role" in match[0] else "")
    for text in commands:
        for name, sign in zip(find_changed_nodes(text), "-=", strict=True):
            if name and not is_ip(name):
                nodes[name] = nodes.get(name) or sign
    return nodes


def _build_outline_script(text: str, commands: Sequence[str]) -> str:
    """Summarize the program ``text``, which may be in any language, as a shell script for cluster inference.

    The script has a kubectl command for each node that the program labels, unlabels or otherwise names, and one for its
    last replica count. ``text`` is appended as a here-document, so that its addresses are found too.
    """
    joined = re.sub(r"""(["']),\s*\1""", " ", text)  # Join commands that are written as argument lists.
    nodes = find_named_nodes([*commands, *re.findall(r"""\b(?:kubectl|ovnswap) [^"'\n]*""", joined)])
    lines = list[str]()
    for sign, pattern in (("-", r"\bkick\b|kube-ovn/role-"), ("=", r"label.*kube-ovn/role=|kube-ovn/role\W+ master")):
        if sign in nodes.values() or re.search(pattern, text):
            name = next(
                (name for expected_sign in (sign, "") for name in nodes if nodes[name] == expected_sign),
                f"<node{len(lines)}>",
            )
            nodes[name] = sign
            lines.append(f"kubectl label node {name} kube-ovn/role{sign}{'master' * (sign == '=')}")
    # The number in "replicas + 1" or "replicas >= 3" is not a replica count.
    counts = re.findall(r"replicas(?! *[-+<>])\W{1,4}([1-9])\b", text) if lines else []
    lines += [f"kubectl scale deploy ovn-central --replicas={count}" for count in counts[-1:]]
    lines = lines or ["kubectl rollout restart deploy/ovn-central"]
    lines += [f"kubectl drain {name}" for name, sign in nodes.items() if not sign]
    return "\n".join([*lines, f": <<'_'\n{text}\n_\n"])
