"""Tests that formatting added by terminals, chats and editors does not change the parsed cluster."""

import html
import re
import textwrap
from collections.abc import Callable

import pytest

from harness.cluster import ClusterView
from harness.errors import BadInput
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from tests.support.pasted.outputs import NB, NODE_TABLE, POD_TABLE, SB

PARTS = {"pods": POD_TABLE, "nodes": NODE_TABLE, "nb": NB, "sb": SB}


def read(**texts: str) -> ClusterView:
    return read_cluster([Text(name, content) for name, content in texts.items()]).view


def view_or_error(**texts: str) -> ClusterView | str:
    """Return the parsed view, or the error message if the input is rejected."""
    try:
        return read(**texts)
    except BadInput as error:
        return error.seen


PLAIN_VIEW = read(**PARTS)


def prefix_lines(prefix: str) -> Callable[[str], str]:
    return lambda text: "".join(f"{prefix}{line}" for line in text.splitlines(keepends=True))


def number_lines(form: str) -> Callable[[str], str]:
    return lambda text: "".join(
        form.format(number) + line for number, line in enumerate(text.splitlines(keepends=True), 1)
    )


def as_markdown_table(text: str) -> str:
    """Convert a kubectl table to Markdown, as web pages and chat clients do. Leave other text unchanged."""
    if "READY" not in text and "ROLES" not in text:
        return text
    rows = [re.split(r"\s{2,}", line) for line in text.splitlines()]
    rows.insert(1, ["---"] * len(rows[0]))
    return "\n".join(f"| {' | '.join(row)} |" for row in rows) + "\n"


def highlight_addresses(text: str) -> str:
    return re.sub(r"10\.44\.0\.2\d", "\x1b[01;31m\\1\x1b[K\\g<0>\x1b[m\x1b[K".replace("\\1", ""), text)


def wrap_at(width: int) -> Callable[[str], str]:
    def wrap(text: str) -> str:
        lines = (
            line[offset : offset + width] for line in text.split("\n") for offset in range(0, max(len(line), 1), width)
        )
        return "\n".join(lines)

    return wrap


FORMATS: dict[str, Callable[[str], str]] = {
    "windows": lambda text: text.replace("\n", "\r\n"),
    "old mac": lambda text: text.replace("\n", "\r"),
    "collapsed spaces": lambda text: re.sub(r"[ \t]+", " ", text),
    "tabs": lambda text: re.sub(r" {2,}", "\t", text),
    "non-breaking spaces": lambda text: text.replace(" ", "\u00a0"),
    "indented": lambda text: textwrap.indent(text, "        "),
    "empty lines between": lambda text: text.replace("\n", "\n\n"),
    "quoted": prefix_lines("> "),
    "quoted twice": prefix_lines("> > "),
    "bullets": prefix_lines("- "),
    "stars": prefix_lines("* "),
    "numbered": number_lines("{}. "),
    "cat -n": number_lines("{:6}\t"),
    "grep -n": number_lines("{}:"),
    "kubectl logs --timestamps": prefix_lines("2031-03-01T10:00:00.123456789Z "),
    "ts": prefix_lines("Mar 01 10:00:00 "),
    "a clock": prefix_lines("[10:00:00] "),
    "fenced": lambda text: f"Look:\n\n```console\n{text}```\n",
    "fence on the last line": lambda text: f"```\n{text.rstrip()}```\n",
    "fence without final newline": lambda text: f"```\n{text}```",
    "Markdown table": as_markdown_table,
    "HTML-escaped": html.escape,
    "Unicode arrows": lambda text: text.replace("->", "\u2192").replace("<-", "\u2190"),
    "grep --color": highlight_addresses,
    "colours without ESC": lambda text: highlight_addresses(text).replace("\x1b", ""),
    "cat -v": lambda text: highlight_addresses(text).replace("\x1b", "^["),
    "bracketed paste": lambda text: f"\x1b[?2004l\r{text}\x1b[?2004h",
    "wrapped at 80": wrap_at(80),
    "wrapped at 100": wrap_at(100),
    "wrapped at 132": wrap_at(132),
    "no final newline": str.rstrip,
}


@pytest.mark.parametrize("form", FORMATS)
def test_formatting_does_not_change_view(form: str) -> None:
    assert read(**{name: FORMATS[form](text) for name, text in PARTS.items()}) == PLAIN_VIEW


PROMPTS = [
    "$ ",
    "# ",
    "root@ctl-a:~# ",
    "[root@ctl-a ~]# ",
    "ctl-a:~ # ",
    "(prod|net-system) me@laptop:~/work$ ",
    "\x1b[32mme@laptop\x1b[0m:\x1b[34m~\x1b[0m$ ",
    "\u279c  ~ ",
    "\u276f ",
    "#> ",
    "PS C:\\Users\\me> ",
    "",
]
COMMANDS = {
    "pods": "kubectl -n kube-system get po -o wide | grep -v Completed",
    "nodes": "kubectl get no -o wide --show-labels",
    "nb": "kubectl ko nb status",
    "sb": "kubectl ko sb status",
}


@pytest.mark.parametrize("prompt", PROMPTS)
def test_terminal_session_is_parsed_with_any_prompt(prompt: str) -> None:
    other = f"{prompt}kubectl get ns\nNAME STATUS AGE\nkube-system Active 90d\n"
    log = other + "".join(f"{prompt}{COMMANDS[name]}\n{text}" for name, text in PARTS.items())
    assert read(log=f"{log}{prompt}\n") == PLAIN_VIEW


@pytest.mark.parametrize("order", [("sb", "nodes", "nb", "pods"), ("pods", "sb", "nb", "nodes")])
def test_inputs_may_be_reordered_or_repeated(order: tuple[str, ...]) -> None:
    mixed = read(**{name: PARTS[name] for name in order}, again=PARTS[order[0]] + PARTS[order[1]])
    assert set(mixed.reports) == set(PLAIN_VIEW.reports)
    assert (mixed.nodes, mixed.pods, mixed.workloads) == (PLAIN_VIEW.nodes, PLAIN_VIEW.pods, PLAIN_VIEW.workloads)


def test_all_namespaces_listing_determines_namespace() -> None:
    rows = POD_TABLE.splitlines(keepends=True)
    with_namespace = f"NAMESPACE     {rows[0]}" + "".join(f"net-system    {row}" for row in rows[1:])
    view = read(**PARTS | {"pods": with_namespace})
    assert view.namespace == "net-system"
    assert view.pods == PLAIN_VIEW.pods
    both = with_namespace + "".join(f"other         {row}" for row in rows[1:])
    with pytest.raises(BadInput, match="net-system, other"):
        read(**PARTS | {"pods": both})
    assert read_cluster([Text("a", both), Text("b", NB + SB)], namespace="other").view.namespace == "other"


@pytest.mark.slow
@pytest.mark.parametrize("kind", PARTS)
def test_output_wrapped_at_any_width_is_parsed_correctly_or_rejected(kind: str) -> None:
    """A truncated name or label must never reach the view."""
    results = {width: view_or_error(**PARTS | {kind: wrap_at(width)(PARTS[kind])}) for width in range(34, 300, 3)}
    rejected = {width for width, result in results.items() if isinstance(result, str) and kind in result}
    assert {width for width, result in results.items() if result != PLAIN_VIEW} == rejected
    assert len([width for width in rejected if width >= 60]) <= 2
