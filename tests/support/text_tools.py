"""Generate awk, sed and grep commands, and compare the lab's built-in tools with the real programs.

A built-in tool must print the same text and exit with the same code, or else decline the command. The generators also
produce syntax that the lab does not implement. Run ``python -m tests.support.text_tools --first 1000 --count 2000``.
"""

import argparse
import shlex
import subprocess
from collections import Counter
from dataclasses import dataclass
from random import Random

from harness.emulator.operator_shell import run_to_completion
from harness.shell.coreutils import standard_programs
from harness.shell.filesystem import FileTree, ProcessFiles
from harness.shell.interpreter import Shell, Streams, read_nothing

TOOLS = ("awk", "sed", "grep")
SAME, DECLINED, DIFFERENT = "same", "declined", "different"
_WORDS = (
    *("a", "b", "ab", "aab", "Ab", "abc", "a1", "d", "t", "0", "1", "10", "9", "010", "1.50", "-3", "1e3", "3e4a"),
    *("", "Role:", "tcp:[10.0.0.1]:6643", "(self)", "a|b", "a,b", "a*", "^a$", "a+b", "a\\b", "/a/", "a\tb", "{1}"),
)
_ATOMS = (
    *("a", "a", "b", "b", "ab", "1", "0", ".", ".", " ", ":", ",", "[ab]", "[^a]", "[0-9]", "[a-c]", "[^ ]", "[]a]"),
    *("[[:digit:]]", "[[:space:]]", "[[:alpha:]]", r"\.", r"\[", r"\*", r"\\"),
)
_RARE_ATOMS = (r"\d", r"\w", r"\s", r"\t", r"[\t]", r"[\.]", r"[\d]", r"\/", "[[:punct:]]", "[a|b]", "[a&&b]")


class Generator:
    """The parts of one command. All choices come from ``seed``."""

    def __init__(self, seed: int) -> None:
        self._random = Random(seed)

    def pick(self, *choices: str) -> str:
        return self._random.choice(choices)

    def sometimes(self, probability: float, *choices: str) -> str:
        return self.pick(*choices) if self._random.random() < probability else ""

    def build_input(self) -> str:
        lines = [
            self.sometimes(0.1, " ") + " ".join(self._random.choices(_WORDS, k=self._random.randint(0, 4)))
            for _ in range(self._random.randint(1, 7))
        ]
        return "\n".join(lines) + self.sometimes(0.9, "\n")

    def build_regex(self, *, extended: bool = True, is_gnu: bool = True, depth: int = 0) -> str:
        """Return a regular expression. ``is_gnu`` allows intervals and word boundaries, which mawk does not have."""
        escape, text = "" if extended else "\\", ""
        for _ in range(self._random.randint(1, 3)):
            if not depth and self.sometimes(0.15, "group"):
                text += f"{escape}({self.build_regex(extended=extended, is_gnu=is_gnu, depth=1)}{escape})"
            else:
                text += self.sometimes(0.05, *_RARE_ATOMS) or self.pick(*_ATOMS)
            intervals = (f"{escape}{{1,2{escape}}}", f"{escape}{{2{escape}}}", "*?") if is_gnu else ()
            text += self.sometimes(0.35, "*", "*", f"{escape}+", f"{escape}?", *intervals)
            text += "" if extended else self.sometimes(0.05, "+", "|", "(", "^a", "$a", "{1}")
        if depth:
            return text + self.sometimes(0.4, f"{escape}|a", f"{escape}|ab")
        starts, ends = (("^", "^", r"\<", r"\b"), ("$", "$", r"\>", r"\b")) if is_gnu else (("^",), ("$",))
        text = self.sometimes(0.2, *starts) + text + self.sometimes(0.2, *ends)
        return text + self.sometimes(0.15, f"{escape}|ab", f"{escape}|1")

    def build_grep(self) -> list[str]:
        syntax = self.pick("-E", "-E", "-G", "-G", "-F")
        flags = ("-v", "-c", "-o", "-o", "-q", "-i", "-w", "-x", "-n", "-m1", "-m2", "-A1", "-B1", "-A0")
        arguments = [syntax, *self._random.sample(flags, self._random.randint(0, 3))]
        for _ in range(2 if self.sometimes(0.15, "two") else 1):
            arguments += ["-e", self.pick(*_WORDS) if syntax == "-F" else self.build_regex(extended=syntax == "-E")]
        return arguments

    def build_sed(self) -> list[str]:
        options = [option for option in ("-n", "-E") if self.sometimes(0.4, option)]
        commands = [self._build_sed_command(extended="-E" in options) for _ in range(self._random.randint(1, 3))]
        if self.sometimes(0.15, "block"):
            commands[-1] = f"{self._build_address(extended='-E' in options)}{{ {commands[-1]}; }}"
        return [*options, "; ".join(commands)]

    def _build_address(self, *, extended: bool) -> str:
        def build() -> str:
            return self.sometimes(0.02, "0", "//") or self.pick(
                *"1234$", *[f"/{self.build_regex(extended=extended)}/"] * 3
            )

        return build() + self.sometimes(0.4, f",{build()}") + self.sometimes(0.15, "!")

    def _build_sed_command(self, *, extended: bool) -> str:
        address, regex = self._build_address(extended=extended), self.build_regex(extended=extended)
        if self.sometimes(0.4, "simple"):
            return address + self.pick("p", "p", "d", "d", "q")
        new = self.sometimes(0.1, r"\U&", r"\0", r"\&", r"\n", r"\/", "\\\\") or self.pick("", "x", "<&>", "&&")
        new += r"[\1]" if ("(" if extended else r"\(") in regex else ""
        sign, flags = self.pick(*"///#|"), self.sometimes(0.04, "2", "I") or self.pick("", "g", "g", "p", "gp")
        return f"{self.sometimes(0.3, address)}s{sign}{regex}{sign}{new}{sign}{flags}"

    def build_awk(self) -> list[str]:
        options = self.sometimes(0.3, "-F:", "-F,", "-F|", r"-F\t", "-F[][]", "-F[:,]+", "-F(a|b)", "-Fa*").split()
        options += self.sometimes(0.3, "-v x=10", "-v x=1e1", "-v x=a", "-v OFS=-", "-v RS=a").split()
        rules = []
        for _ in range(self._random.randint(1, 2)):
            pattern = self.pick("", "", "BEGIN", "END", f"({self._build_value(1)})")
            statements = [self._build_statement() for _ in range(self._random.randint(1, 2))]
            rules.append(f"{pattern} {{ {'; '.join(statements)}; print {self._build_value(1)}, x }}")
        return [*options, " ".join(rules)]

    def _build_statement(self) -> str:
        value, regex = self._build_value(2), self.build_regex(is_gnu=False)
        new = self.sometimes(0.05, r'"\\&"') or self.pick('""', '"x"', '"<&>"')
        separator = self.pick(f"/{regex}/", "/./", '"."', '" "')
        rare = ('RS = ""', "NF = 2", "NR = 5", 'OFMT = "%.2f"', 'FS = ""', "n[i++] += 1", "x = n", "print 2 ^ 3")
        return self.sometimes(0.05, *rare) or self.pick(
            f"print {value}",
            f"x = {value}",
            f"x += {value}",
            f"$2 = {value}; print",
            f"n[{value}]++; print (1 in n)",
            f'printf "{self.pick("%s", "%d", "%5s", "%-3d", "%.2f", "%03d", "%s %s", "%x")}|", {value}',
            f"print {self.pick('sub', 'gsub')}(/{regex}/, {new}{self.sometimes(0.3, ', $1', ', x')}); print",
            f"print split($0, p, {separator}), p[1], p[2]",
            f"if ({value}) {self.pick('next', 'exit', 'exit 0', 'exit 3', 'exit -1', 'x++', 'print')}",
            "for (i = NF; i > 0; i--) x = x $i",
            self.pick('OFS = "-"', 'FS = ":"', 'ORS = "|"', "$1 = $1"),
        )

    def _build_value(self, depth: int) -> str:
        if not depth or self.sometimes(0.25, "simple"):
            common = ("$0", "$1", "$1", "$2", "$NF", "$9", "NF", "NR", "x", "0", "1", "2", "10", '"a"', '"10"', '""')
            return self.sometimes(0.1, "1.5", "1e3", "FNR", "/a/", "0.00001", "123456.75", "x++") or self.pick(*common)
        left, right = self._build_value(depth - 1), self._build_value(depth - 1)
        return self.pick(
            f"({left} {self.pick('+', '-', '*', '%')} {right})",
            f"({left} {self.pick('==', '!=', '<', '>=')} {right})",
            f"({left} {self.pick('==', '!=', '<', '>=')} {right})",
            f"({left} {self.pick('&&', '||')} {right})",
            f"(({left}) ({right}))",
            f"(!{left} ? {right} : 7)",
            f"({left} {self.pick('~', '!~')} /{self.build_regex(is_gnu=False)}/)",
            f"{self.pick('length', 'int', 'toupper')}({left})",
            f"substr({left}, {self.pick('0', '1', '2', '1.5')}{self.sometimes(0.5, ', 2', ', -1')})",
            f"index({left}, {right})",
        )


@dataclass(frozen=True, slots=True)
class Comparison:
    """A command line with its input, and the exit code and output of the real and of the built-in tool."""

    script: str
    real: tuple[int, str]
    built_in: tuple[int, str] | None
    """The value is None if the built-in tool declined the command."""
    real_error: str = ""

    @property
    def outcome(self) -> str:
        return DECLINED if self.built_in is None else SAME if self.built_in == self.real else DIFFERENT


def compare(command: list[str], text: str) -> Comparison:
    """Run ``command`` on the input ``text`` with the real program and with the built-in one."""
    real = subprocess.run(command, input=text.encode(), capture_output=True, timeout=60, check=False)
    script = f"printf %s {shlex.quote(text)} | {shlex.join(command)}"
    output, unsupported = bytearray(), list[str]()
    shell = Shell(standard_programs(None, "here", str), ProcessFiles(FileTree()), {}, unsupported.append)
    code = run_to_completion(shell.run(script, Streams(output.extend, bytearray().extend, read_nothing)))
    built_in = None if unsupported else (code, output.decode())
    return Comparison(script, (real.returncode, real.stdout.decode()), built_in, real.stderr.decode(errors="replace"))


def generate(tool: str, seed: int) -> tuple[list[str], str]:
    """Return a random command of ``tool``, and its input."""
    generator = Generator(seed)
    build = {"awk": generator.build_awk, "sed": generator.build_sed, "grep": generator.build_grep}[tool]
    return [tool, *build()], generator.build_input()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--count", type=int, default=1000, help="the number of commands for each tool")
    options = parser.parse_args()
    has_difference = False
    for tool in TOOLS:
        outcomes = Counter[str]()
        for seed in range(options.first, options.first + options.count):
            comparison = compare(*generate(tool, seed))
            outcomes[comparison.outcome] += 1
            if comparison.outcome == DIFFERENT:
                has_difference = True
                print(f"seed {seed}: {comparison.script!r}\n  real: {comparison.real}\n  lab:  {comparison.built_in}")
        print(f"{tool}: {', '.join(f'{outcomes[name]} {name}' for name in (SAME, DECLINED, DIFFERENT))}", flush=True)
    return int(has_difference)


if __name__ == "__main__":
    raise SystemExit(main())
