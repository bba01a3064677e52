"""Find the commands of a program that would change the cluster, but that no run has reached.

A run shows only what a program does on one cluster. A watchdog does nothing on a healthy cluster, and ``make`` runs
only the first target. This module searches the source text, so that such a program is not reported as harmless. It
cannot find a command whose words are computed at run time.

A call graph shows which functions of a shell script and its libraries may be called, and from where.
"""

import re
import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from harness.errors import BadInput, ExitCode
from harness.runbooks.formats.embedded_scripts import extract_embedded_script
from harness.runbooks.formats.source_file import (
    MAX_LINE_BYTES,
    encode_placeholders,
    find_called_files,
    interpreter_command,
)
from harness.shell.cmdline import bash_grammar

if TYPE_CHECKING:
    from tree_sitter import Node

_WORD = re.compile(r"[\w.-]+")


class Effect(Enum):
    """The effect of a command on the cluster. All except ``OTHER_CHANGE`` can destroy data or quorum by themselves."""

    REMOVES_MEMBER = auto()
    REMOVES_FILES = auto()
    STOPS_ALL_MEMBERS = auto()
    OTHER_CHANGE = auto()
    CHANGES_VERSION = auto()
    STOPS_MACHINE = auto()
    DRAINS_NODE = auto()
    RESTARTS_POD = auto()


_STOPS = frozenset((Effect.STOPS_MACHINE, Effect.DRAINS_NODE, Effect.RESTARTS_POD))
_OPTIONS = r"(?:-\S+ (?:[^-\s]\S* )?)*"
_KUBECTL = rf"(?:\b(?:kubectl|kc?)[ (]|\$[({{]?[Kk]\w*[)}}]? ){_OPTIONS}"
"""The start of a kubectl command, which may be called through a short wrapper or a variable."""
_COMMAND_START = (
    rf"(?:^@?|[;&|] ?|\b(?:then|else|do|sudo|nohup|systemctl|sh|ssh {_OPTIONS}(?:\S*{{{{.*?}}}}|\S+)) (?:-\S+ )*"
    r"|\b(?:shell|command|raw|cmd): (?:[|>]-? )?| -- |\bchroot \S+ |^\w*(?:ssh|remote|run|on)\w* \$\S+ |\bssh\(\w+, )"
)
"""The text before a program's name. It distinguishes the command ``reboot`` from the same word in a message."""
_MAY_NAME_MEMBER = re.compile(r"central|-leader|crictl|^(?!.*(?:ovs|controller|cni|pinger|monitor|Pending)).*[$`{,]")
"""A command that names an ovn-central pod, or that computes the name of a pod that may be one."""
_DATABASE_PATH = (
    r"(?:(?:\S*/)?ovn(?:[ns]b|[*?{$\[])[^\s/]*\.db|(?:\S*/)?ovn[ns]b_db\.?\*"
    r"|/(?:etc|var/lib)/(?:\S+/)?ovn(?:/(?:ovn\S*)?\*(?:\.db)?|/)?)(?![^\s;&|)\],])"
)
_DIRECTORY = r"/(?:etc|var/lib)/(?:[\w-]+/)?ovn"
_OVERWRITE = re.compile(rf"(?:(?<!>)> ?|\bof=|\bcp /dev/null ){_DIRECTORY}/ovn[^\s/]*_db\.db(?![\w.-])")
_PATTERNS = {
    Effect.REMOVES_MEMBER: re.compile(r"\bcluster/(?:kick|leave)\b|\bko \S+ kick\b"),
    Effect.REMOVES_FILES: re.compile(
        rf"\b(?:rm|unlink|shred|truncate) (?:[^\s;&|]+ )*?{_DATABASE_PATH}|\bmv (?:-\S+ )*{_DATABASE_PATH} \S"
        rf"|\bfind {_DATABASE_PATH} .*-(?:delete|exec (?:rm|mv))\b|\bko nb restore\b|{_OVERWRITE.pattern}"
        rf"|\bcd {_DIRECTORY}/? ?(?:&&|;) (?:sudo )?rm (?:-\S+ )*(?:\./)?\*(?:\.db)?(?![^\s;&|)])"
    ),
    Effect.STOPS_ALL_MEMBERS: re.compile(
        r"\bscale (?=.*\bovn-central\b).*--replicas[= ]0\b|\bko reload\b"
        r"|\bdelete (?:-\S+ (?:[^-\s]\S* )?)*(?:deploy\S*[ /](?:.* )?ovn-central\b"
        r"|(?!.*nodeName=)pods? [^$`]*app=ovn-central\b)"
    ),
    Effect.CHANGES_VERSION: re.compile(r"\bset image .*ov[ns]|\bhelm upgrade (?=.*kube-?ovn).*(?:--version\b|tag=)"),
    Effect.STOPS_MACHINE: re.compile(
        rf"{_COMMAND_START}(?:/\S*/)?(?:reboot|poweroff|halt|shutdown(?! -c)|init [06])"
        r"(?= ?(?:$|[;&|)\],>])| (?:[-+$\d#]|now\b|\w+[:=]|[A-Z]+$|fi\b|sleep |echo |exit\b))"
        rf"|\btalosctl {_OPTIONS}(?:reboot|shutdown|reset|upgrade)(?![\w-])"
    ),
    Effect.DRAINS_NODE: re.compile(rf"{_KUBECTL}drain "),
    Effect.RESTARTS_POD: re.compile(
        rf"{_KUBECTL}(?:delete {_OPTIONS}(?:po(?:ds?)?\b|\$\{{?(?i:pod)\b)|rollout restart .*\bovn-central\b)"
        r"|\bcrictl stop "
    ),
    Effect.OTHER_CHANGE: re.compile(
        r"\bkubectl (?:-\S+ (?:[^-\s]\S* )?)*(?:delete (?:-\S+ (?:[^-\s]\S* )?)*(?:po|no)|label no|drain "
        r"|(?:scale|patch|set env|rollout (?:restart|undo)) .*\bovn-central\b)|\bhelm upgrade .*kube-?ovn"
        r"|\bovnswap apply (?!stop\b)"
    ),
}
_PRINTS = re.compile(r"[@\s-]*(?:echo|printf|logger|log\w*|die|warn|usage|print|name:|msg:)(?![\w-])")
"""The start of a statement that only prints its arguments, which may be advice that quotes a command."""
_ASSIGNMENT = re.compile(r"(?m)^[ \t]*(?:(?:export|local|readonly) )?(\w+) *[:?]?= *([^\n#]{1,200})$")
_VARIABLE = re.compile(r"\$[({]?(\w+)[)}]?")
_MAKE_RULE = re.compile(r"([^\s#:=][^#:=]*)::?(?!=)(.*)")
_MAX_WORDS = 100
"""The number of words of a command that are searched. The limit bounds the time that the patterns can take."""
_MAX_NAMED_LINES = 10
_MAX_GOALS = 200
"""The number of make targets that are searched for one that runs a command. The limit bounds the search time."""


@dataclass(frozen=True, slots=True)
class ChangingCommand:
    """A command in the source text that changes the cluster.

    Attributes:
        file: The path of the called file that contains the command, or "" for the program itself.
        lines: The lines that the command spans.
        is_shell: Whether the command is in a shell script. Only shells report exactly which lines have run.
        is_selected: False if the command belongs to a make target that does not run.
        goal: A make target that runs the command, or "" if none is known.
        calls: The statements that call the shell function that contains the command, also through other functions.
    """

    file: str
    lines: range
    text: str
    effects: frozenset[Effect]
    is_shell: bool
    is_selected: bool = True
    goal: str = ""
    calls: tuple[ChangingCommand, ...] = ()

    @property
    def is_destructive(self) -> bool:
        effects = self.effects - {Effect.OTHER_CHANGE}
        if effects == {Effect.RESTARTS_POD}:
            return _MAY_NAME_MEMBER.search(self.text) is not None
        return bool(effects)

    @property
    def is_stop(self) -> bool:
        """Whether the command only stops a machine or its pods. Lint cannot evaluate that without a run."""
        return self.effects <= _STOPS

    def has_run(self, lines: Collection[tuple[str, int]], effects: Collection[Effect]) -> bool:
        """Return whether a run reached this command.

        For a shell script, the command must be among the executed (file, line) pairs in ``lines``. Other programs do
        not report their lines, so all of the command's effects must be among the run's ``effects``.
        """
        if self.is_shell:
            return any((self.file, line) in lines for line in self.lines)
        return self.is_selected and all(effect in effects for effect in self.effects)


class UnreachedChanges(BadInput):
    """A program has commands that change the cluster, but none of them ran, so it cannot be evaluated."""

    exit_code = ExitCode.INCONCLUSIVE


def describe_lines(commands: Sequence[ChangingCommand]) -> str:
    """Return the locations of ``commands``, such as "line 8, line 3 of lib.sh"."""
    places = [f"line {command.lines[0]}{command.file and f' of {command.file}'}" for command in commands]
    more = len(places) - _MAX_NAMED_LINES
    return ", ".join(places[:_MAX_NAMED_LINES]) + (f" and {more} more" if more > 0 else "")


def advise_reaching(path: Path, command: ChangingCommand, arguments: Sequence[str] = ()) -> str:
    """Return advice on how to test a command that the program ``path`` did not run with ``arguments``."""
    if command.is_selected:
        return "select this branch with arguments after --, or copy it to a separate file and check that file"
    words = ["ovnswap", "gate", str(path), "--", *arguments, command.goal or "TARGET"]
    return f"check this target by name: {shlex.join(words)}"


def advise_matching_hosts(patterns: Sequence[str]) -> str:
    """Return advice for a playbook whose plays for the host ``patterns`` were skipped."""
    names = ", ".join(f"'{pattern}'" for pattern in patterns)
    return f"no hosts matched {names}, so add a file named inventory next to the playbook"


def find_effects(command: str) -> frozenset[Effect]:
    """Return the effects of a command, which may be written as a shell command or as a list of arguments."""
    words = re.sub(r"""["'],\s*f?|["']|\\\n""", lambda match: " " * (len(match[0]) > 1), command).split()
    text = " ".join(words[:_MAX_WORDS])[:MAX_LINE_BYTES]
    effects = {effect for effect, pattern in _PATTERNS.items() if pattern.search(text)}
    if Effect.STOPS_ALL_MEMBERS in effects:
        effects.discard(Effect.RESTARTS_POD)
    return frozenset(effects - {Effect.OTHER_CHANGE} or effects)


def find_changing_commands(path: Path, content: str, arguments: Sequence[str] = ()) -> list[ChangingCommand]:
    """Return the commands that change the cluster, in the program ``path`` and in the shell scripts that it calls.

    Return [] for a document. If ``arguments`` select a make target or a subcommand, the user has chosen what to check,
    so the other targets or subcommands are left out.
    """
    program = "".join(interpreter_command(path, content)[:1])
    content = extract_embedded_script(content, path.name) or content
    if program == "make":
        return [*_scan_makefile(content, arguments, find_called_files(path, content)[1] if path.is_file() else {})]
    if program in ("bash", "sh"):
        called = find_called_files(path, content)[1] if path.is_file() else {}
        return [*_scan_shell_scripts(content, called)]
    if not program or any(re.search(rf"""["']{re.escape(word)}["']""", content) for word in arguments[:1]):
        return []
    return [*(_scan_playbook(content) if program == "ansible-playbook" else _scan_other_program(content))]


def _find_variables(text: str) -> dict[str, str]:
    return {name: value.strip().strip("\"'") for name, value in _ASSIGNMENT.findall(text) if "$(kubectl" not in value}


def _expand(text: str, variables: Mapping[str, str]) -> str:
    """Replace the variables that have a known value, including one level of variables in those values."""
    for _ in range(2):
        text = _VARIABLE.sub(lambda match: variables.get(match[1], match[0]), text[:MAX_LINE_BYTES])
    return text


def _scan_shell_scripts(content: str, called: Mapping[str, str]) -> Iterator[ChangingCommand]:
    code = {name: re.sub(r"(?m)^\s*#.*$", "", text) for name, text in {"": content, **called}.items()}
    whole = "\n".join(code.values())
    variables, mentions = _find_variables(whole), set(re.findall(r"[\w.-]+", whole))
    statements, changes = list[Statement](), list[tuple[Statement, frozenset[Effect]]]()
    for name, text in {"": content, **called}.items():
        is_script = interpreter_command(Path(name), text)[:1] in (["bash"], ["sh"])
        if name and not (is_script and Path(name).name in mentions):
            statements.append(Statement(name, "", range(1, 2), name, code[name]))  # Settings may name a function.
            continue
        for function, node, is_command in _walk_statements(bash_grammar.parse(encode_placeholders(text)).root_node):
            source, lines = bash_grammar.node_source(node), range(node.start_point.row + 1, node.end_point.row + 2)
            statements.append(Statement(name, function, lines, " ".join(source.split()), _find_callable_text(source)))
            only_prints = _PRINTS.match(source) and not _overwrites_database(node)
            if is_command and not only_prints and (effects := find_effects(_expand(source, variables))):
                changes.append((statements[-1], effects))
    graph = CallGraph(statements)

    @cache
    def list_calls(function: str) -> tuple[ChangingCommand, ...]:
        calls = graph.list_calls(function)
        return tuple(ChangingCommand(call.file, call.lines, call.source, frozenset(), is_shell=True) for call in calls)

    for statement, effects in changes:
        if graph.is_called(statement.function):
            calls = list_calls(statement.function)
            yield ChangingCommand(
                statement.file, statement.lines, statement.source, effects, is_shell=True, calls=calls
            )


def _find_callable_text(source: str) -> str:
    """Return the parts of a statement that may name a function. ``kubectl ko nb kick`` does not call ``kick``."""
    substitution = re.search(r"[$<>]\(|`", source)
    start = substitution.start() if substitution else len(source)
    words, nested = source[:start], source[start:]
    if re.match(r'(?:ssh|kubectl|kc?|"?\$\{?(?i:kubectl|kc?)\}?"?) ', words):
        words = words.split()[0]
    elif _PRINTS.match(words):
        words = re.split(r"""["']""", words)[0]
    return f"{words} {nested}"


def _walk_statements(root: Node) -> Iterator[tuple[str, Node, bool]]:
    """Yield (enclosing function, node, whether it is a command) for the commands and the words between them."""
    nodes = [("", root)]
    while nodes:
        function, node = nodes.pop()
        name, body = node.child_by_field_name("name"), node.child_by_field_name("body")
        has_heredoc = any(child.type == "heredoc_redirect" for child in node.children)
        is_remote_script = has_heredoc and body is not None and re.search(r"\b(?:ssh|(?:ba)?sh)\b", _source(body))
        if node.type == "function_definition" and name is not None:
            key = _make_function_key(bash_grammar.node_source(name))
            nodes += [(key, child) for child in reversed(node.children) if child != name]
        elif node.type == "command" or is_remote_script or _overwrites_database(node):
            yield function, node, True
        elif node.children:
            nodes += [(function, child) for child in reversed(node.children)]
        elif node.is_named and node.type != "comment":
            yield function, node, False


def _overwrites_database(node: Node) -> bool:
    return any(child.type == "file_redirect" and _OVERWRITE.search(_source(child)) for child in node.children)


def _source(node: Node) -> str:
    return bash_grammar.node_source(node)[:MAX_LINE_BYTES]


def _join_continued_lines(content: str, continues: str) -> Iterator[tuple[range, str]]:
    """Yield the line numbers and text of each logical line. ``continues`` lists the continuation characters."""
    parts = list[str]()
    for number, line in enumerate([*content.split("\n"), ""], 1):
        parts.append("" if line.lstrip().startswith("#") else line.removesuffix("\\"))
        if not (parts[-1] and line.rstrip().endswith(tuple(continues))):
            yield range(number - len(parts) + 1, number + 1), " ".join(parts)
            parts = []


def _scan_other_program(content: str) -> Iterator[ChangingCommand]:
    """Search a program, usually in Python, line by line. Skip docstrings, which often quote commands."""
    code = re.sub(r'(?ms)^[ \t]*""".*?"""', lambda match: "\n" * match[0].count("\n"), content)
    for lines, text in _join_continued_lines(code, "\\,(["):
        if not _PRINTS.match(text) and (effects := find_effects(text)):
            yield ChangingCommand("", lines, " ".join(text.split()), effects, is_shell=False)


def find_changing_tasks(path: Path, content: str) -> list[ChangingCommand]:
    """Return all tasks of a playbook that change the cluster, or [] if the file is not a playbook."""
    is_playbook = interpreter_command(path, content)[:1] == ["ansible-playbook"] and "hosts:" in content
    return [*_scan_playbook(content, only_optional=False)] if is_playbook else []


def _scan_playbook(content: str, *, only_optional: bool = True) -> Iterator[ChangingCommand]:
    """Yield the changing commands of a playbook, by default only of tasks that may be skipped, as with ``when``.

    Each task is searched as one command, because YAML can fold a command over several lines.
    """
    has_blocks, first = re.search(r"(?m)^[ -]*(?:block|handlers):", content) is not None, 1
    for task in re.split(r"(?m)^(?= *- [\w.]+:)", content):
        lines = range(first, first + max(1, task.count("\n")))
        first += task.count("\n")
        text = " ".join(line for line in task.split("\n") if not (_PRINTS.match(line) or line.lstrip()[:1] == "#"))
        effects = find_effects(text)
        if re.search(r"(?m)^[ -]*(?:ansible\.\w+\.)?reboot: *(?:$|[{#]|\w+=)", task):
            effects |= {Effect.STOPS_MACHINE}
        if effects and (has_blocks or not only_optional or re.search(r"\b(?:when:|never\b)", text)):
            yield ChangingCommand("", lines, " ".join(text.split()), effects, is_shell=False)


def _read_makefile(name: str, content: str, unread: dict[str, str]) -> Iterator[tuple[str, range, str]]:
    """Yield the file, line numbers and text of each logical line of a Makefile, following its includes.

    ``unread`` holds the text of the files that can be included. Each is removed from it when it is read.
    """
    for lines, text in _join_continued_lines(content, "\\"):
        yield name, lines, text
        for pattern in text.split()[1:] if re.match(r" *[-s]?include ", text) else ():
            for included in [other for other in unread if fnmatchcase(other, pattern.removeprefix("./"))]:
                yield from _read_makefile(included, unread.pop(included, ""), unread)


def _scan_makefile(content: str, arguments: Sequence[str], called: Mapping[str, str]) -> Iterator[ChangingCommand]:
    logical_lines = list(_read_makefile("", content, dict(called)))
    content = "\n".join(text for _, _, text in logical_lines)
    variables, targets = _find_variables(content), list[str]()
    needs, recipes = dict[str, list[str]](), list[tuple[list[str], str, range, str]]()
    for file, lines, written in logical_lines:
        text = _expand(written, variables)
        if written.startswith("\t"):
            recipes.append((targets, file, lines, written))
            for target in targets if re.search(r"\$[({]MAKE\b|\bmake ", text) else ():
                needs[target] += text.split()
            for target in targets:
                needs[target] += [f".{name}" for name in re.findall(r"\$[({](?:call +)?([\w-]+)", written)]
        elif macro := re.match(r"define +([\w-]+)", written):
            targets = [f".{macro[1]}"]  # A macro runs if a selected recipe uses it, like a prerequisite.
            needs.setdefault(targets[0], [])
        elif rule := _MAKE_RULE.match(text):
            targets, (prerequisites, _, recipe) = rule[1].split(), rule[2].partition(";")
            recipes.append((targets, file, lines, recipe))
            for target in targets:
                needs.setdefault(target, []).extend(prerequisites.split())
    goals = [word for word in arguments if not word.startswith("-") and "=" not in word]
    default = re.findall(r"(?m)^\.DEFAULT_GOAL *:?= *(\S+)", content)[-1:]
    first = [target for target in needs if target[0] != "." and "%" not in target][:1]
    selected = _select_targets(goals or default or first, needs)
    for owners, file, lines, recipe in recipes:
        is_selected = bool(selected.intersection(owners))
        commands = (part for part in re.split(r";|&&|\|\|", _expand(recipe, variables)) if not _PRINTS.match(part))
        effects = frozenset(effect for command in commands for effect in find_effects(command))
        if effects and (is_selected or not goals):
            goal, text = "" if is_selected else _find_goal(owners, needs), " ".join(recipe.split())
            yield ChangingCommand(file, lines, text, effects, is_shell=False, is_selected=is_selected, goal=goal)


def _select_targets(goals: Sequence[str], needs: Mapping[str, Sequence[str]]) -> set[str]:
    """Return the targets, pattern rules and macros that make runs for ``goals``. ``needs`` has their prerequisites."""
    selected, pending = set[str](), [*goals]
    patterns = [target for target in needs if "%" in target]
    while pending:
        name = pending.pop()
        matches = [name, *(target for target in patterns if fnmatchcase(name, target.replace("%", "*")))]
        for target in (target for target in matches if target in needs and target not in selected):
            selected.add(target)
            pending += needs[target]
    return selected


def _find_goal(owners: Sequence[str], needs: Mapping[str, Sequence[str]]) -> str:
    """Return a goal that runs the recipe of the targets ``owners``, or "" if there is none.

    Prefer the goal that runs the most other targets, because a helper target is usually only part of a procedure.
    """
    names = [target for target in needs if target[0] != "." and "%" not in target][:_MAX_GOALS]
    selections = {name: _select_targets([name], needs) for name in names}
    goals = [name for name in names if selections[name].intersection(owners)]
    return max(goals, key=lambda name: len(selections[name]), default="")


@dataclass(frozen=True, slots=True)
class Statement:
    """A command, or a word outside a command, such as the value of an assignment.

    Attributes:
        file: The path of the called file that contains the statement, or "" for the program itself.
        function: The key of the enclosing function, or "" at the top level.
        callable_text: The parts of ``source`` that may name a function.
    """

    file: str
    function: str
    lines: range
    source: str
    callable_text: str


def _make_function_key(name: str) -> str:
    """Return the word by which calls of a function are found. For ``lib::stop``, that is ``stop``."""
    return "".join(_WORD.findall(name)[-1:])


class CallGraph:
    """The calls between shell functions. Any mention counts as a call, because ``trap`` and wrappers take names."""

    def __init__(self, statements: Iterable[Statement]) -> None:
        by_function: dict[str, list[Statement]] = {}
        for statement in statements:
            by_function.setdefault(statement.function, []).append(statement)
        # The program may select its own functions by a computed name, so all of its statements may run.
        callers = [key for key, body in by_function.items() if not key or any(not item.file for item in body)]
        visited = set(callers)
        self._calls: dict[str, list[Statement]] = {}
        while callers:
            caller = callers.pop()
            for statement in by_function[caller]:
                for word in dict.fromkeys(_WORD.findall(statement.callable_text)):
                    if word not in by_function or word == caller:
                        continue
                    self._calls.setdefault(word, []).append(statement)
                    if word not in visited:
                        visited.add(word)
                        callers.append(word)

    def is_called(self, function: str) -> bool:
        return not function or function in self._calls

    def list_calls(self, function: str) -> list[Statement]:
        """Return the statements that call ``function``, also through other functions."""
        calls, pending, visited = list[Statement](), [function], {function}
        while pending:
            for call in self._calls.get(pending.pop(), ()):
                calls.append(call)
                if call.function not in visited:
                    visited.add(call.function)
                    pending.append(call.function)
        return calls
