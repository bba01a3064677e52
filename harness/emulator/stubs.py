"""Stubs for the programs of a team that a lab does not have, such as amtool (``--stub``).

The stubs belong to a whole command, because its analysis and all of its runs must find the same programs.
:func:`use_stubs` selects them. An object that is sent to a worker process stores them, and selects them again there.
"""

import posixpath
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from harness.shell.interpreter import ProgramCall

_SHELL_SOURCE = """\
#!/bin/bash
# Keep a pipe open without reading it. Its writer must not get SIGPIPE, and an enclosing loop may need the data.
if [ -p /dev/stdin ]; then ( /bin/sleep 5 <&0 >/dev/null 2>&1 & ); fi
(
  exec 3<>"/dev/tcp/127.0.0.1/$OVNSWAP_LAB_CLOCK" &&
    { printf 'stub %d %s\\n' $(($# + 1)) "$OVNSWAP_LINES" && printf '%s\\0' "${0##*/}" "$@"; } >&3 && read -r _ <&3
) 2>/dev/null || :
"""
_PYTHON_SOURCE = """\
#!/usr/bin/env python3
import contextlib, os, socket, sys
words = [os.path.basename(sys.argv[0]), *sys.argv[1:]]
request = f"stub {len(words)} {os.environ.get('OVNSWAP_LINES', '')}\\n" + "".join(f"{word}\\0" for word in words)
with contextlib.suppress(KeyError, OSError):
    with socket.create_connection(("127.0.0.1", int(os.environ["OVNSWAP_LAB_CLOCK"]))) as lab:
        lab.sendall(os.fsencode(request))
        lab.recv(1)
"""
"""The starts of a stub's script in a sandbox. They report the call to the lab, unless its environment was cleared."""


@dataclass(frozen=True, slots=True)
class Stub:
    """A replacement for the program ``name`` that prints ``output`` and succeeds."""

    name: str
    output: str = ""

    def __str__(self) -> str:
        return f"{self.name}={self.output}" if self.output else self.name

    @property
    def _text(self) -> str:
        return self.output.removesuffix("\n") + "\n" if self.output else ""

    async def run(self, call: ProgramCall) -> int:
        """Run the stub in the built-in interpreter."""
        call.write(self._text)
        return 0

    def build_source(self, *, for_sandbox: bool) -> str:
        """Return the stub as a script. Its language matches its name, so that ``python3 NAME.py`` also works."""
        if self.name.endswith(".py"):
            return f"{_PYTHON_SOURCE}print({self._text!r}, end='')\n"
        if not for_sandbox:  # The interpreter finds the stub by its name, and records the call.
            return f'#!/bin/bash\n{self.name} "$@"\n'
        return f"{_SHELL_SOURCE}printf %s {shlex.quote(self._text)}\n"

    def as_dict(self) -> dict[str, Any]:
        """Return the form for JSON output."""
        return {"name": self.name, "output": self.output}


_selected: ContextVar[tuple[Stub, ...]] = ContextVar("stubs", default=())


def get_stubs() -> tuple[Stub, ...]:
    """Return the stubs that the enclosing :func:`use_stubs` block selected."""
    return _selected.get()


@contextmanager
def use_stubs(stubs: Sequence[Stub]) -> Iterator[None]:
    """Use ``stubs`` for every script that is analyzed or run in the ``with`` block."""
    token = _selected.set(tuple(stubs))
    try:
        yield
    finally:
        _selected.reset(token)


def replace_stubbed_files(texts: Mapping[str, str], stubs: Sequence[Stub]) -> dict[str, str]:
    """Return ``texts`` with each stubbed file replaced, so that ``bash FILE`` runs the stub in the interpreter."""
    sources = {stub.name: stub.build_source(for_sandbox=False) for stub in stubs}
    return {path: sources.get(posixpath.basename(path), text) for path, text in texts.items()}


def describe_stubs(stubs: Sequence[Stub]) -> str:
    """Return the phrase that lists ``stubs`` in a verdict."""
    return f"stubbed: {', '.join(stub.name for stub in stubs)}"
