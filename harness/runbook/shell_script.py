"""Turns shell code into the commands that it runs: loops are written out, functions put in, waits recognised."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from harness.runbook import commands
from harness.runbook.commands import AGAIN, LOOKS, Call
from harness.runbook.places import Place
from harness.runbook.shell_interpreter import ALONE, COUNTED, MOST, CommandLine, Last, Next, Unclear, looks, verbs_of
from harness.runbook.shell_syntax import (
    LEAVE,
    agreed,
    breaks,
    commands_in,
    is_negative,
    is_sanity,
    is_test,
    name_of,
    outermost,
    part,
)
from harness.runbook.shell_words import Unread, source
from harness.runbook.source_file import Heading
from harness.shell.quiet import is_filter
from harness.util.shell import MACHINE

if TYPE_CHECKING:
    from tree_sitter import Node

_CONDITION = "commands without a condition: whether these run can't be told"
_LEAVES = "a loop that goes on in every case: whether what follows runs can't be told"
_ONCE = "a command that is typed once: after one that has worked, the next may fail or do harm"
_WAIT = "a loop that waits: until LOOK; do sleep 5; done"


def _seen(look: str, *, there: bool) -> str:
    """What a condition on a status tells: whether every member is ``healthy``, or whether the one that is asked
    ``answers``; "" for others.

    ``status: ok`` and ``cluster member`` are about one server (kubectl-ko; ovsdb/raft.c), and are printed with another
    one dead. The leader says when it last heard from each member, but not of one that it has never heard, and OVS
    before 2.15 says nothing: so they have to be counted.
    """
    if "last msg" in look:
        return "healthy" if there and re.search(COUNTED, look) else "answers"
    return "answers" if there and re.search(r"grep.*(\bok\b|cluster member)", look) else ""


class Reader(CommandLine):
    """Recognises constructs of several commands, such as a loop that waits."""

    def _statement(self, node: Node, *, checked: bool = False) -> None:
        compound = {
            "list": self._list,
            "pipeline": self._pipeline,
            "for_statement": self._for,
            "c_style_for_statement": self._for,
            "while_statement": self._while,
            "if_statement": self._if,
            "case_statement": self._case,
            "function_definition": self._define,
        }
        mark = len(self.found)
        try:
            if checked and node.type in ("pipeline", "test_command") and _seen(source(node), there=True):
                self._awaited(node, until=True, once=True)
            elif node.type in ("compound_statement", "do_group", "subshell"):
                self._sequence(node.children)
            elif node.type == "negated_command":
                self._statement(node.named_children[0])
            elif node.type in compound:
                compound[node.type](node)
            else:
                self._simple(node)
        except Unread as error:
            del self.found[mark:]
            self._unclear(node, str(error))

    def _define(self, node: Node) -> None:
        self._functions[source(part(node, "name"))] = part(node, "body"), self._base

    def _list(self, node: Node) -> None:
        """``a && b`` and ``a || b``."""
        left, right = (child for child in node.named_children if child.type != "comment")
        operator = next(child.type for child in node.children if not child.is_named)
        holds = self._holds(left)
        if holds is not None:
            return self._statement(right) if holds is (operator == "&&") else None
        if operator == "&&":
            if self._stops(right) and not self._tried([right]):
                if self._looping and not all(map(looks, self._tried([left]))):
                    raise Unread(_ONCE)  # it is typed until it works
                return self._awaited(left, until=False, once=True)
            if name_of(right) in LEAVE:
                return self._leaves(left)
            tests = is_test(left) or name_of(left) in ("test", "grep")
            if tests and self._tried([right]) and not self._goes_well(left):
                raise Unread(_CONDITION)
            self._statement(left)
            return self._statement(right)
        if self._stops(right):
            return self._awaited(left, until=True, once=True)
        if verbs_of(self._tried([right])) == {"rm"} and not self._tried([left]):
            self._prose = source(left)
            return self._statement(right)
        if self._tried([right]) or any(not looks(one) for one in self._tried([left])):
            raise Unread(ALONE)
        return self._statement(left)

    def _stops(self, node: Node) -> bool:
        """Whether it ends the script, and does nothing else but say so."""
        if node.type in ("compound_statement", "subshell", "do_group"):
            inner = [child for child in node.named_children if child.type != "comment"]
            return bool(inner) and self._stops(inner[-1])
        name = name_of(node)
        return name in ("exit", "return") or (name in self._functions and self._stops(self._functions[name][0]))

    def _pipeline(self, node: Node) -> None:
        first, *rest = (child for child in node.named_children if child.type != "comment")
        behind = [self._command(one) if one.type == "command" else [source(one)] for one in rest]
        is_handed_on = behind and behind[-1][:1] == ["xargs"] and first.type == "command"
        if is_handed_on and (deleted := commands.deleted(self._command(first), behind)):
            return self._add(deleted, node, None)
        calls = self._tried([first])
        unclear = next((one for one in calls if isinstance(one, Unclear)), None)
        if unclear is not None:
            raise Unread(unclear.expected)
        if not all(is_filter(words) for words in behind) or not all(map(looks, calls)):
            raise Unread("a command without a pipe: only what status, get and the like show may go through one")
        return self._statement(first)

    def _for(self, node: Node) -> None:
        body, name = part(node, "body"), node.child_by_field_name("variable")
        values = node.children_by_field_name("value")
        if node.children[0].type == "select":
            raise Unread(_CONDITION)
        counted = [re.match(r"\$\(seq |\{\d+\.\.", source(value)) for value in values]
        if name is None or (counted and all(counted)):
            return self._tries(body)
        for value in values:
            self._looked_up(value)
        kept = dict(self._words.variables)
        self._words.variables[source(name)] = (f"<{source(name)}>",)
        before, self._looping = self._looping, True
        tried = self._tried(body.children, errexit=self._errexit)
        shown = [one for one in tried if getattr(one, "expected", "") != _LEAVES]
        self._looping = before
        if all(
            looks(one) or verbs_of([one]) == {"answers"} for one in shown
        ):  # the loop only looks, so its list does not matter
            for changed in outermost(body, "variable_assignment"):
                self._words.variables.pop(source(part(changed, "name")), None)
            everywhere = any(re.search(r"get po.*ovn-central", source(value)) for value in values)
            looked = ("status", "answers") if self._page else ("answers",)
            calls = (one for one in shown if isinstance(one, Call))
            self.found += [replace(one, verb="healthy") if everywhere and one.verb in looked else one for one in calls]
            return None
        self._words.variables = kept
        words = self._listed(values)
        self._looping = True
        for word in words:
            self._words.variables[source(name)] = (word,)
            try:
                self._sequence(body.children)
            except Last:
                break
            except Next:
                continue
        self._looping = before
        return None

    def _listed(self, values: Sequence[Node]) -> list[str]:
        """The words that a loop goes through: written out, or the one that the script is given."""
        words = [word for value in values for word in self._words.fields(value)]
        words = words or list(self._words.variables.get("@", ("<@>",)))
        unknown = [word for word in words if word.startswith("<")]
        plain = not any(re.match(r"\$\{?[A-Za-z]", source(value)) for value in values)
        if len(words) > MOST or len(unknown) > 1 or (unknown and not plain):
            raise Unread("a list that is written out: how often this runs, and for whom, can't be told")
        return words

    def _while(self, node: Node) -> None:
        """A loop that looks until a condition is true."""
        body = part(node, "body")
        conditions = [one for one in node.children_by_field_name("condition") if one.is_named]
        if len(conditions) != 1:
            raise Unread("one condition")
        if source(conditions[0]) in ("true", ":") or (conditions[0].type == "test_command" and any(breaks(body))):
            return self._tries(body)
        if any(not isinstance(one, Call) or one.verb != "sleep" for one in self._tried(body.children)):
            raise Unread(_WAIT)
        return self._awaited(conditions[0], until=node.children[0].type == "until")

    def _tries(self, body: Node) -> None:
        """A loop with a last attempt: ``LOOK && break``, and otherwise only a pause."""
        found = list(breaks(body))
        rest = [child for child in body.children if child.is_named and child not in [one for one, _, _ in found]]
        if len(found) != 1 or any(not isinstance(one, Call) or one.verb != "sleep" for one in self._tried(rest)):
            raise Unread(_WAIT)
        _, condition, until = found[0]
        self._awaited(condition, until=until)

    def _awaited(self, node: Node, *, until: bool, once: bool = False) -> None:
        """A condition that must succeed (or fail) before the script goes on. ``once``: it is tried once, and otherwise
        the script ends."""
        calls = self._tried([node])
        for one in calls:
            if isinstance(one, Unclear):
                raise Unread(one.expected)
        about = self._about(commands_in(node))
        there = until is not is_negative(node)
        if "status" in verbs_of(calls) and (verb := _seen(source(node), there=there)):
            self.found += [replace(one, verb=verb) for one in calls if isinstance(one, Call)]
        elif len(calls) == 1 and isinstance(calls[0], Call) and calls[0].verb == "status" and about:
            self.found.append(
                replace(calls[0], verb="joined" if there else "gone", parts={**calls[0].parts, "id": about})
            )
        elif once or all(isinstance(one, Call) and one.verb in (*LOOKS, *(AGAIN if until else ())) for one in calls):
            self._statement(node)
        else:
            raise Unread(_ONCE)

    def _if(self, node: Node) -> None:
        conditions = [one for one in node.children_by_field_name("condition") if one.is_named]
        inner = [one for one in node.named_children if one not in conditions and one.type != "comment"]
        clauses = [one for one in inner if one.type in ("elif_clause", "else_clause")]
        then = [one for one in inner if one not in clauses]
        if len(conditions) != 1:
            raise Unread("one condition")
        if machine := MACHINE.fullmatch(source(conditions[0])):
            self._places.enter(Place(machine[1]))
            self._sequence(then)
            return self._places.leave()
        holds = self._holds(conditions[0])
        if holds is not None and (holds or not clauses or clauses[0].type == "else_clause"):
            return self._sequence(then if holds else clauses[0].children if clauses else [])
        if not any(self._tried(list(one.named_children)) for one in clauses):
            if not self._tried(then):
                return self._guard(conditions[0], then)
            if not is_test(conditions[0]) or self._goes_well(conditions[0]):
                self._statement(conditions[0])
                return self._sequence(then)
        raise Unread(_CONDITION)

    def _leaves(self, condition: Node) -> None:
        """A condition under which a loop is left, or goes on with its next word: only one for what went wrong is false
        in every run that goes well."""
        if not is_negative(condition):
            raise Unread(_LEAVES)
        self._awaited(condition, until=False, once=True)

    def _goes_well(self, condition: Node) -> bool:
        """Whether a condition is true in every run that goes well; who is asked says yes then."""
        if condition.type == "list" and any(child.type == "&&" for child in condition.children):
            return all(map(self._goes_well, condition.named_children))
        return is_sanity(condition) or agreed(condition) in self._answers

    def _guard(self, condition: Node, then: list[Node]) -> None:
        """An ``if`` that only ends the script, or sets a variable that is not set."""
        if then and self._stops(then[-1]):
            return self._awaited(condition, until=False, once=True)
        if then and name_of(then[-1]) in LEAVE:
            return self._leaves(condition)
        self._statement(condition)
        before = dict(self._words.variables)
        self._sequence(then)
        self._words.variables.update(before)
        return None

    def _case(self, node: Node) -> None:
        """A ``case``: the branch that is taken, if the value is known; otherwise every branch is a procedure of its
        own."""
        about = self._words.text(part(node, "value"))
        branches = []
        for item in (child for child in node.named_children if child.type == "case_item"):
            patterns = item.children_by_field_name("value")
            body = [child for child in item.children if child not in patterns]
            names = [source(pattern).strip("'\"") for pattern in patterns]
            if not about.startswith("<") and (about in names or "*" in names):
                return self._sequence(body)
            branches.append((item, body, self._tried(body)))
        acting = [(item, body, verbs_of(found)) for item, body, found in branches if found]
        kinds = ["add" if "label" in verbs else "remove" for _, _, verbs in acting]
        if len(kinds) > 1 and len(set(kinds)) < len(kinds):
            raise Unread(_CONDITION)
        for item, body, _ in acting:
            self.found.append(Heading(self._line(item), source(item).partition(")")[0]))
            self._sequence(body)
        return None
