"""Interprets shell code command by command: puts variables in, and keeps track of the node on which each is typed.

A command whose meaning depends on something that the file does not tell is kept as not understood.
"""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from harness.cluster import CENTRAL, Database
from harness.cluster.addresses import mentioned
from harness.runbook import commands
from harness.runbook.binding import ANY_POD
from harness.runbook.commands import LOOKS, Call
from harness.runbook.places import Place, Places, opened, passed
from harness.runbook.shell_syntax import commands_in, everything, name_of, outermost, part
from harness.runbook.shell_words import Unread, Words, check_length, hidden, source
from harness.runbook.source_file import Heading
from harness.runbook.written_files import harmless
from harness.shell import grammar
from harness.shell.options import bare, each_target, plain
from harness.shell.quiet import silent

if TYPE_CHECKING:
    from tree_sitter import Node, Tree

ALONE = "a command that stands alone: what happens after || or in the background can't be told"
MOST = 32
"""Times that a loop may run, and functions that may call each other."""
LONGEST = 20_000
"""The most statements that are interpreted, counting repetitions in loops; a long script has a thousand."""


class TooLong(Exception):
    """More than :data:`LONGEST`."""


_SYSTEM_FILE = re.compile(
    r">\|?\s*['\"]?/(?!dev/(null|tty|std)|(tmp|root|home|mnt|backup|var/log|var/tmp|var/backups)/)"
)
_UNREAD = "shell that can be read: is something not closed here?"
BEFORE = f"<replicas@{CENTRAL}>"
"""How many replicas ovn-central has when a script looks."""
COUNTED = r"grep .*-\w*c|wc -l"
"""Matches a pipe that counts lines."""
_REPLICAS = re.compile(r" get deploy\S*[ /](\S+) .*\.spec\.replicas\b")
_PICKED = re.compile(r"(?:spec\.nodeName=|\bget nodes?[ /]|grep (?:-\S+ )*)([\w.<>@ -]+?)(?= |$|,)|(<[^<>]*>)")
_LOOK_UP = "a plain value, or ID=$(kubectl ko nb status | ... $IP ...)"


@dataclass(frozen=True, slots=True)
class Unclear:
    """A line that is not understood, and what was expected in its place."""

    line: int
    text: str
    expected: str
    fails: str = ""
    """Why the command is refused, or does harm, when it is typed there: it is understood, and wrong."""


Found = Call | Heading | Unclear


_ENDS = re.compile(r"\b(fi|done|esac)[ \t](?=[ \t]*\})")
_COMMENT = re.compile(r"^<<(?=-? ?['\"]?\w)", re.MULTILINE)
"""What bash takes and its grammar does not: ``fi }``, and a here-document that is nobody's, as a long comment."""


def parsed(text: str) -> Tree:
    """``text`` by bash's own grammar, with placeholders as words."""
    return grammar.parse(_ENDS.sub(r"\1;", _COMMENT.sub(": <<", hidden(text))))


def whole(text: str) -> bool:
    """Whether ``text`` is all of a command: nothing in it still has to be closed."""
    return not text.endswith("\\") and not parsed(text).root_node.has_error


class Next(Exception):
    """``continue``: the loop goes on with its next word."""


class Last(Next):
    """``break``"""


class CommandLine(ABC):
    """Reads one text after another, as one shell would: what one of them sets is known in the next.

    ``page``: somebody types it, who may log in to a node and out again. ``errexit``: a command that fails ends it, as
    after ``set -e``.
    """

    def __init__(self, page: bool, *, errexit: bool = False) -> None:
        self.found: list[Found] = []
        self._page = page
        self._words = Words(self._substituted)
        self._functions: dict[str, tuple[Node, int]] = {}
        self._places = Places()
        self._base, self._depth, self._prose = 0, 0, ""
        self._left = LONGEST
        self._looping = False
        self._errexit = errexit
        self._answers: set[str] = set()
        """Variables that the operator has typed."""

    def read(self, text: str, line: int, prose: str = "", host: str = "", above: str | None = None) -> None:
        """Interpret ``text``, which begins at ``line``; ``host`` is the node on which it is typed, if known, and
        ``above`` the one on which the words above it are."""
        if above is not None:
            self._places.outside = above
        kept = self._base, self._prose, replace(self._places)
        self._base, self._prose = line, prose
        if host:
            self._places.enter(Place(host))
        root = parsed(text).root_node
        self._sequence(root.children)
        for node in root.children:
            if any(part.is_missing for part in everything(node)):
                self._unclear(node, _UNREAD)
        self._base, self._prose = kept[:2]
        if host:
            self._places = kept[2]

    def _sequence(self, nodes: Sequence[Node]) -> None:
        ended = False
        for at, node in enumerate(nodes):
            if not node.is_named or node.type == "comment":
                continue
            self._left -= 1
            if self._left < 0:
                raise TooLong
            if ended and node.type != "function_definition":
                return self._unclear(node, "nothing behind exit: it is never run")
            if at + 1 < len(nodes) and nodes[at + 1].type == "&":
                self._unclear(node, ALONE)
            else:
                self._statement(node, checked=self._errexit)
            ended = name_of(node) == "exit" and not self._page
        return None

    @abstractmethod
    def _statement(self, node: Node, *, checked: bool = False) -> None:
        """Add what one statement makes. ``checked``: if it fails, the script ends."""

    def _unclear(self, node: Node, expected: str) -> None:
        lines = source(node).splitlines()
        self.found.append(Unclear(self._line(node), next(iter(lines), ""), expected))

    def _line(self, node: Node) -> int:
        return self._base + node.start_point.row

    def _tried(self, nodes: Sequence[Node], *, errexit: bool = False) -> list[Found]:
        """What ``nodes`` would add, without adding it."""
        kept, variables, before = self.found, dict(self._words.variables), self._errexit
        self.found, self._errexit = [], errexit
        with suppress(Next):
            self._sequence(nodes)
        found, self.found = self.found, kept
        self._words.variables, self._errexit = variables, before
        return found

    # -- one command --

    def _simple(self, node: Node) -> None:
        """A command, or something that only sets a variable or tests one."""
        match node.type:
            case "command":
                self._run(self._command(node), node)
            case "redirected_statement":
                self._redirected(node)
            case "variable_assignment" | "variable_assignments" | "declaration_command":
                self._assign(node)
            case "test_command":
                self._looked_up(node)
            case "unset_command":
                for child in node.named_children:
                    self._words.variables.pop(source(child), None)
            case "binary_expression" | "unary_expression" | "postfix_expression":  # ((COUNT++))
                for child in everything(node):
                    if child.type in ("variable_name", "word"):
                        self._words.variables.pop(source(child), None)
            case _:
                raise Unread(_UNREAD)

    def _command(self, node: Node) -> list[str]:
        """The words of the command, without redirections and variables that are set for it alone."""
        others = ("variable_assignment", "file_redirect", "herestring_redirect")
        return [word for one in node.named_children if one.type not in others for word in self._words.fields(one)]

    def _run(self, words: list[str], node: Node, document: tuple[str, int] | None = None) -> None:
        """``document``: what stands in a here-document for it, and its line."""
        words = bare(words)
        if words and words[0] in self._functions:
            return self._call(words[0], words[1:], (self._line(node), source(node)))
        if words[:1] == ["set"]:
            self._errexit |= any(re.fullmatch(r"-\w*e\w*|errexit", word) for word in words)
        if words[:1] == ["cd"]:
            self._places.change(words[-1] if len(words) > 1 else "-")
        if not words or (document is None and silent(words)) or (words[0] == "cat" and document):
            return None
        name = words[0]
        if name == "ssh":
            self._remote(words[1:], node, document)
        elif name in ("bash", "sh", "eval") and (document or "-c" in words or name == "eval"):
            given = words[words.index("-c") + 1 :] if "-c" in words else [" ".join(words[1:])]
            if not given:
                raise Unread("a command behind -c")
            self.read(*(document or (given[0], self._line(node))))
        elif name == "trap":
            if self._tried(parsed(" ".join(words[1:2])).root_node.children):
                raise Unread("a trap that only says something or removes files of its own")
        elif not self._steers(words):
            self._typed(words, node, document)
        return None

    def _steers(self, words: list[str]) -> bool:
        """Run a command that only changes the shell's state, such as ``cd``; returns whether it was one."""
        match words[0]:
            case "read" | "mapfile" | "readarray":
                self._answers |= {"REPLY", *words[1:]}
                for word in words[1:]:
                    self._words.variables.pop(word, None)
            case "continue" | "break" if self._looping:
                raise Next if words[0] == "continue" else Last
            case "shift":
                self._positional(list(self._words.variables.get("@", ())[1:]))
            case "exit" | "logout" if self._page:
                self._places.leave()
            case "exit" | "logout" | "return":
                pass
            case _:
                return False
        return True

    def _typed(self, words: list[str], node: Node, document: tuple[str, int] | None) -> None:
        """A command that reaches the cluster, or opens a shell there."""
        if (place := opened(words)) is not None:
            self._entered(place, document)
        elif (inside := passed(words)) is not None:
            self._within(Place(inside[0], pod=True), inside[1], self._line(node))
        else:
            self._add(words, node, document)

    def _entered(self, place: Place, document: tuple[str, int] | None) -> None:
        """A shell in a pod: for a here-document, or for the lines that follow on a page."""
        if document is not None:
            self._within(place, *document)
        elif self._page:
            self._places.enter(place)
        else:
            raise Unread("kubectl exec POD -- COMMAND: a script does not type into a shell that it opens")

    def _within(self, place: Place, text: str, line: int) -> None:
        before = replace(self._places)
        self._places.enter(place)
        self.read(text, line, self._prose)
        self._places = before

    def _add(self, words: list[str], node: Node, document: tuple[str, int] | None) -> None:
        line, text = self._line(node), source(node)
        for typed in (one for every in self._places.typed(words) for one in each_target(every)):
            if silent(typed) or harmless(typed):
                continue
            call = commands.understood(typed, line, text, self._prose)
            if isinstance(call, str) or document is not None:
                raise Unread(call if isinstance(call, str) else "a command without a here-document")
            self.found.append(call)

    def _call(self, name: str, arguments: list[str], caller: tuple[int, str]) -> None:
        if self._depth >= MOST:
            raise Unread("a function that does not call itself")
        body, base = self._functions[name]
        kept = {key: value for key, value in self._words.variables.items() if key.isdigit() or key == "@"}
        before, looping, mark = self._base, self._looping, len(self.found)
        self._looping = False  # continue is for the loops in it
        self._base, self._depth = base, self._depth + 1
        self._positional(arguments)
        self._statement(body)
        self._base, self._depth, self._looping = before, self._depth - 1, looping
        made = [one for one in self.found[mark:] if isinstance(one, Call)]
        if len({one.line for one in made}) == 1:  # it wraps a command: what is done, and where, stands in the call
            called = [replace(one, line=caller[0], text=caller[1]) for one in made]
            self.found[mark:] = [*called, *(one for one in self.found[mark:] if one not in made)]
        self._positional([])
        self._words.variables.pop("@")
        self._words.variables.update(kept)

    def _positional(self, arguments: list[str]) -> None:
        variables = self._words.variables
        for key in [key for key in variables if key.isdigit()]:
            del variables[key]
        variables.update({str(number): (value,) for number, value in enumerate(arguments, 1)})
        variables["@"] = tuple(arguments)

    def _remote(self, words: list[str], node: Node, document: tuple[str, int] | None) -> None:
        """``ssh [options] [user@]NODE [command]``"""
        rest = list(words)
        while rest and rest[0].startswith("-"):
            option = rest.pop(0)
            if len(option) == 2 and option[1] in "BbcDEeFIiJLlmOoPpQRSWw":
                rest = rest[1:]
        if not rest:
            raise Unread("a node behind ssh")
        host, text = rest[0].rpartition("@")[2], " ".join(rest[1 + (rest[1:2] == ["--"]) :])
        if re.fullmatch(r"(sudo )?(-\S+ )*((ba)?sh( -\w+)*)?", text) and document is not None:
            self.read(*document, self._prose, host)
        elif text and document is None:
            self.read(text, self._line(node), self._prose, host)
        elif self._page and document is None:
            self._places.enter(Place(host))
        else:
            raise Unread("ssh NODE COMMAND")

    def _redirected(self, node: Node) -> None:
        body, document = node.child_by_field_name("body"), None
        for one in node.children_by_field_name("redirect"):
            if one.type == "heredoc_redirect":
                document = self._document(one)
            elif one.type == "file_redirect" and _SYSTEM_FILE.search(source(one)):
                raise Unread("a command that writes no file of the system")
        if body is None:
            return
        if document is not None and body.type == "command":
            self._run(self._command(body), body, document)
        else:
            self._statement(body)

    def _document(self, node: Node) -> tuple[str, int]:
        parts = {child.type: child for child in node.named_children}
        if set(parts) - {"heredoc_start", "heredoc_body", "heredoc_end", "file_redirect"}:
            raise Unread("a here-document without a pipe")
        body = parts.get("heredoc_body")
        if body is None:
            return "", self._line(node)
        return self._words.document(node), self._line(body)

    # -- values --

    def _assign(self, node: Node) -> None:
        if node.type != "variable_assignment":
            for child in node.named_children:
                if child.type == "variable_assignment":
                    self._assign(child)
            return
        key, value = source(part(node, "name")), node.child_by_field_name("value")
        if value is None:
            found: tuple[str, ...] = ("",)
        elif value.type == "array":
            found = tuple(word for child in value.named_children for word in self._words.fields(child))
        else:
            found = (self._words.assigned(value, key),)
        old = self._words.variables.get(key, ()) if any(child.type == "+=" for child in node.children) else ()
        check_length((*old, *found))
        self._words.variables[key] = (*old, *found) if value and value.type == "array" else ("".join((*old, *found)),)

    def _holds(self, node: Node) -> bool | None:
        """Whether ``[ ... ]`` is true, where it compares what the file has set; None if that can't be told."""
        inner = node.named_children[0] if node.type == "test_command" and node.named_children else None
        if inner is None or inner.type not in ("binary_expression", "unary_expression"):
            return None
        operator = next((child.type for child in inner.children if child.type in ("=", "==", "!=")), "")
        compared = [child for child in inner.named_children if child.type != "test_operator"]
        values = [self._words.text(child) for child in compared] if operator else []
        if len(values) != 2 or any(re.search(r"[<*?]", value) for value in values):
            return None
        return (values[0] == values[1]) is (operator != "!=")

    def _looked_up(self, node: Node) -> None:
        """Of ``[ ... ]`` and a loop's list only what they look up may be a step."""
        for child in [node] if node.type == "command_substitution" else outermost(node, "command_substitution"):
            found = self._tried(child.named_children)
            if not all(map(looks, found)):
                raise Unread("a look, where its answer is used")
            self.found += found

    def _substituted(self, node: Node, name: str) -> str:
        """What ``$(...)`` prints for the variable ``name``, as far as it is known. A look at the cluster in it becomes
        a step."""
        inner = [child for child in node.named_children if child.type != "comment"]
        printed = self._printed(inner)
        if printed is not None:
            return printed
        found = self._tried(inner)
        for one in found:
            if not looks(one):
                raise Unread(one.expected if isinstance(one, Unclear) else "a look, where its answer is used")
        if name != "value" and "last msg" in source(node) and re.search(COUNTED, source(node)):
            self.found += [replace(one, verb="healthy") for one in found if isinstance(one, Call)]
            return f"<{name}>"
        self.found += found
        typed = [one for child in inner for one in commands_in(child)]
        about = self._about(typed)
        if "status" in verbs_of(found) and not any("Role" in self._command(one)[1:] for one in typed):
            if not about:
                raise Unread(_LOOK_UP)
            # An id is of one database: it stands for the server's address there, as kick takes that too.
            database = next(Database(one["db"]) for one in found if isinstance(one, Call) and one.verb == "status")
            return f"tcp:[{mentioned(about)[0]}]:{database.raft_port}" if mentioned(about) else f"<{name}#{database}>"
        if about:
            return f"<{name}>" if about.startswith("<") and "@" not in about else f"<{name}@{about.strip('<>')}>"
        if any(name_of(one) in ("kubectl", "ssh") for one in typed):
            counted = _REPLICAS.search(" ".join(plain(self._command(typed[0]))))
            if counted is None:
                raise Unread(_LOOK_UP)
            return BEFORE if counted[1] == CENTRAL else f"<{name}>"
        return f"<{name}>"

    def _about(self, typed: Sequence[Node]) -> str:
        """The address, placeholder or node that commands pick out of what they show."""
        if len(typed) == 1 and (called := self._functions.get(name_of(typed[0]))) and self._depth < MOST:
            kept, self._depth = dict(self._words.variables), self._depth + 1
            self._positional(self._command(typed[0])[1:])
            about = self._about(commands_in(called[0]))
            self._words.variables, self._depth = kept, self._depth - 1
            return about
        words = [word for one in typed for word in self._command(one)]
        text = " ".join(words)
        if found := mentioned(re.sub(r"\\(?=[.\[\]])", "", text)):
            return found[0]
        picked = [one[2] or one[1] for one in _PICKED.finditer(text) if one[2] or one[1][0] != "-"]
        return next((one for one in picked if one not in ANY_POD), picked[0] if picked else "")

    def _printed(self, nodes: Sequence[Node]) -> str | None:
        """What ``echo LIST | tr ' ' ,`` and ``mktemp`` print; None for other commands."""
        if not nodes or any(node.type != "variable_assignment" for node in nodes[:-1]):
            return None
        typed = list(commands_in(nodes[-1]))
        if typed and name_of(typed[0]) == "mktemp":
            return "/tmp/new"
        if not typed or name_of(typed[0]) != "echo":
            return None
        before = dict(self._words.variables)
        for node in nodes[:-1]:
            self._assign(node)
        text = " ".join(word for word in self._command(typed[0])[1:] if word not in ("-n", "-e"))
        self._words.variables = before
        for one in typed[1:]:
            match self._command(one):
                case ["tr", old, new] if len(old) == len(new) == 1:
                    text = text.replace(old, new)
                case _:
                    raise Unread("a plain value")
        return text


def verbs_of(found: Sequence[Found]) -> set[str]:
    return {one.verb for one in found if isinstance(one, Call)}


def looks(one: Found) -> bool:
    return isinstance(one, Call) and one.verb in LOOKS
