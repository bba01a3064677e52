"""The text that terminals, tickets and CI systems add around a cluster file."""

from collections.abc import Callable
from random import Random

Wrapping = Callable[[str], str]


def _prefix_lines(prefix: Callable[[int], str]) -> Wrapping:
    return lambda text: "".join(f"{prefix(number)}{line}\n" for number, line in enumerate(text.splitlines(), 1))


def _format_clock(seconds: int) -> str:
    return f"09:{seconds // 60 % 60:02}:{seconds % 60:02}"


WRAPPINGS: dict[str, Wrapping] = {
    "blank line": lambda text: f"\n{text}",
    "SSH": lambda text: (
        f"Warning: Permanently added 'jump' (ED25519) to the list of known hosts.\n{text}Connection to jump closed.\n"
    ),
    "prompt": lambda text: f"ops@jump:~$ cat cluster.txt\n{text}ops@jump:~$ \n",
    "stderr": lambda text: f"{text}collect: done. To analyze the output, run: ovnswap status FILE\n",
    "earlier date": lambda text: f"$ date -u +%FT%TZ\n2019-03-04T05:06:07Z\n{text}",
    "long banner": lambda text: "  Authorized use only.\n" * 80 + text,
    "fence": lambda text: f"```console\n{text}```\n",
    "ticket": lambda text: f"Here is the file:\n\n~~~\n{text}~~~\n\nThanks!\n",
    "spaces": _prefix_lines(lambda _: "    "),
    "tab": _prefix_lines(lambda _: "\t"),
    "quote": _prefix_lines(lambda _: "> "),
    "line numbers": _prefix_lines(lambda number: f"{number:6}\t"),
    "GitHub": _prefix_lines(lambda number: f"2024-02-03T{_format_clock(number)}.1234567Z "),
    "gh run view": _prefix_lines(lambda number: f"audit\tCollect\t2024-02-03T{_format_clock(number)}.1234567Z "),
    "Jenkins": _prefix_lines(lambda number: f"[2044-02-03T{_format_clock(number)}.123Z] "),
    "ts": _prefix_lines(lambda number: f"{'Jan 31' if number < 90 else 'Feb  1'} {_format_clock(number)} "),
    "color": _prefix_lines(lambda _: "\x1b[0m"),
    "CRLF": lambda text: "".join(f"{line}\r\n" for line in text.splitlines()),
    "trimmed": lambda text: "".join(f"{line.rstrip()}\n" for line in text.splitlines()),
}


def choose_wrappings(seed: str) -> list[list[str]]:
    """Return random sequences of up to three names, which together use every wrapping once."""
    names = Random(seed).sample(list(WRAPPINGS), len(WRAPPINGS))
    return [names[start : start + 3] for start in range(0, len(names), 3)]


def wrap(text: str, names: list[str]) -> str:
    """Apply the named wrappings, innermost first."""
    for name in names:
        text = WRAPPINGS[name](text)
    return text
