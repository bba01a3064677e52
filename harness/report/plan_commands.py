"""The commands of a plan as they must be typed when their step comes.

Earlier steps have replaced pods and changed the members by then, so pods are looked up by node, and only nodes that
have a server at that point are asked. What a plan does not know, such as the label that places ovn-central
(``MASTER_NODES_LABEL`` of Kube-OVN's chart), is looked up, too. All forms of a plan use these lines.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact
from harness.procedures.steps import AwaitInOrder, Label, Step, Unlabel
from harness.procedures.steps.command_lines import in_each_pod, storage_line
from harness.procedures.steps.projection import foreseen
from harness.report.wording import condition, split_comment, stays_as_typed, typed_on
from harness.util.quoting import Expression, clean, word

_DELETION = re.compile(r"kubectl delete pod -n \S+ [^-\s<]\S*")
PLACING = (
    "{{with .spec.template.spec}}{{$other := true}}{{with .affinity.nodeAffinity}}"
    "{{range .requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms}}{{range .matchExpressions}}"
    "{{$other = false}}{{.key}}={{range .values}}{{.}}{{end}} {{end}}{{end}}{{end}}"
    '{{if $other}}{{range $key, $value := .nodeSelector}}{{if ne $key "kubernetes.io/os"}}'
    "{{$key}}={{$value}} {{end}}{{end}}{{end}}{{end}}"
)
"""Go template that prints ``KEY=VALUE`` of the label that Kube-OVN's chart places ovn-central by (MASTER_NODES_LABEL):
charts write it into the node affinity, older ones into the nodeSelector, where others may stand, too."""
_POD_ON = re.compile("\0([^\0]*)\0")


@dataclass(frozen=True, slots=True)
class CommandLine:
    """One line. ``by_hand``: why a script can't run it (another node, a condition, something to fill in), or "";
    ``until``: what must be seen before the next line, or, from "if" or "then" on, what to do before it."""

    command: str
    until: str = ""
    by_hand: str = ""


def typed_steps(steps: Iterable[Step], view: ClusterView) -> tuple[tuple[CommandLine, ...], ...]:
    """What to type for each step, in order. ``view`` is what the plan was made from."""
    steps = tuple(steps)
    typed = zip(steps, typed_lines(steps, view), strict=True)
    return tuple(tuple(_typed(step, line) for line in lines) for step, lines in typed)


def typed_lines(steps: Iterable[Step], view: ClusterView) -> tuple[tuple[str, ...], ...]:
    """What to type for each step as plain lines, each with what to look for as a comment."""
    steps = tuple(steps)
    is_page = _is_page(steps)
    found: list[tuple[str, ...]] = []
    for step, now in zip(steps, foreseen(steps, view), strict=True):
        lines, knows_label = step.commands(now), now.knows(Fact.LABEL) and now.knows(Fact.LABELLED)
        if isinstance(step, Label | Unlabel) and not is_page and not knows_label:
            # The nodes with the label are listed afterwards: a wrong one would get a member's pod, and a member without
            # the label can't come back.
            added = isinstance(step, Label)
            names = [node.name for node in now.labelled() if node.name != step.node] + [step.node] * added
            lines = (lines[0] if now.knows(Fact.LABEL) else _label(step.node, added), _having(now, names))
        elif not found and not is_page:  # the first step also asks for what the plan does not know
            pods = len([pod for pod in now.pods_of(CENTRAL) if pod.active and pod.node is not None])
            for database in () if now.knows(Fact.STORAGE) else DATABASES:
                asked = in_each_pod(now.namespace, storage_line(now, database, "$p", Expression("$p")))
                lines += (f"{asked}  # until each of {pods} lines ends with status: ok",)
            lines += () if knows_label else (_having(now, [node.name for node in now.labelled()]),)
        found.append(tuple(_look_up(lines, view)))
    return tuple(found)


def undone(steps: Iterable[Step], view: ClusterView) -> tuple[str, ...]:
    """The command that takes each step back, with pods and labels looked up as in :func:`typed_lines`."""
    steps = tuple(steps)
    is_page = _is_page(steps)

    def undo(step: Step, now: ClusterView) -> str:
        line = step.undo(now)
        if isinstance(step, Label | Unlabel) and not is_page and not view.knows(Fact.LABEL):
            line = _label(step.node, isinstance(step, Unlabel))
        return clean("; ".join(_look_up([line], view)))

    return tuple(undo(step, now) for step, now in zip(steps, foreseen(steps, view), strict=True))


def _is_page(steps: Sequence[Step]) -> bool:
    """Whether ``steps`` are the documentation's procedure, which is printed unchanged: our own ones begin with a
    check."""
    return not any(isinstance(step, AwaitInOrder) for step in steps)


def _typed(step: Step, line: str) -> CommandLine:
    command, comment = split_comment(line)
    comment = comment.removeprefix("and ")
    where = f"on {clean(node)}" if (node := typed_on(step, command)) else ""
    where = comment if where and comment.startswith(f"{where}, ") else where  # it says more exactly where on the node
    hint = ", ".join(filter(None, (where, condition(step))))
    hint = hint or ("" if stays_as_typed(command) else "fill in what stands in <> first")
    until = "" if hint or comment.startswith(("longest Ready", "only ", "about ")) else comment.removeprefix("until ")
    if not until and not hint and _DELETION.match(command):
        until = "its replacement is Ready, and both databases are in order"
    return CommandLine(command.rstrip(), until, f"{hint} ({comment})" if hint and not node and comment else hint)


# -- what a plan does not know --------------------------------------------------------------------------------------


def _look_up(lines: Iterable[str], view: ClusterView) -> Iterator[str]:
    """``lines``, with a line that looks up a pod or the label above the first line that needs it. Names of pods can't
    be known beforehand, because earlier steps replace them."""
    known, label = None, False
    for line in lines:
        if "$label" in line and not label:
            label = True
            where = f"deployment {CENTRAL} -n {word(view.namespace)}"
            yield f"label=$(kubectl get {where} -o go-template='{PLACING}')"
        if (found := _POD_ON.search(line)) is not None and found[1] != known:
            known = found[1]
            chosen = f"-l app={CENTRAL} --field-selector {word(f'spec.nodeName={known},status.phase=Running')}"
            name = "-o 'jsonpath={.items[0].metadata.name}'"
            yield f"pod=$(kubectl get pod -n {word(view.namespace)} {chosen} {name})"
        yield _POD_ON.sub('"$pod"', line)


def _having(view: ClusterView, names: Sequence[str]) -> str:
    chosen = word("=".join(view.label)) if view.knows(Fact.LABEL) else '"$(echo $label | tr " " ,)"'
    return f"kubectl get node -l {chosen} -o wide  # until only {clean(', '.join(names))} have it"


def _label(node: str, added: bool) -> str:
    """The command that gives ``node`` ovn-central's label, or takes it away. It fails where several labels place
    ovn-central, and where the platform would give the label back (:func:`harness.cluster.placement.is_reserved`)."""
    edit = "/ ./d" if added else r"/ ./d; /kubernetes\.io\//d; /k8s\.io\//d; s/=.*/-/"
    look = "if that fails: ovnswap explain platform-label"
    return f"""kubectl label node {word(node)} $(echo "$label" | sed '{edit}')  # {look}"""
