"""Read the file of a runbook or program, and the files that it refers to.

A runbook consists of headings, and of commands with the output shown below them. An operator runs those commands by
hand, whereas a program is executed as a whole. A program may read only some of the files that it refers to.
"""

import os
import posixpath
import re
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from harness.emulator.helm.chart import CHART_FILES
from harness.emulator.script_paths import choose_script_directory, count_parents, join_path
from harness.errors import BadInput
from harness.export.cluster_identity import remove_cluster_check
from harness.runbooks.formats.embedded_scripts import extract_embedded_script
from harness.shell.cmdline import bash_grammar
from harness.util import limits
from harness.util.decoding import UndecodableFile, decode_text, decode_utf8, preview_text
from harness.util.files import read_bounded
from harness.util.phrases import count_noun

MAX_LINE_BYTES = 8192
"""The maximum line length in bytes. An exported step has a few hundred."""
MAX_CALLED_FILE_BYTES, MAX_CALLED_FILES = 200_000, 200
"""Limits on the files that a script refers to: the size of each in bytes, and the number of files that are read."""
INVENTORY_FILE_PATTERN = re.compile(r"(?:inventory|hosts)(?:\.\w+)?")
PLACEHOLDER_OPEN, PLACEHOLDER_CLOSE, _BLANK = "\ue000", "\ue001", "\ue002"
"""Unicode private-use characters that stand for the brackets and spaces of a ``<placeholder>`` in shell code."""
_PLACEHOLDER_PATTERN = re.compile(r"(?<!<)<([^\s<>()&|;$`'\"=][^<>()&|;\n]*)(?<!\s)>")
_TEMPLATE_VARIABLE_PATTERN = re.compile(r"\{\{-? *[.(\[]*([\w.]+)(?:[ |\[][^{}\n]*)?\}\}")

_WORD = re.compile(r"\$?[\w./-]+")
_COMPUTED_PREFIX = re.compile(r"^(?:\$\w+)?/*")
"""The start of a path whose directory is only known at run time, as in ``$ROOT/lib`` or ``$(dirname "$0")/lib``."""
_PARENT_DIRECTORY = re.compile(r"\.\.(?:/\.\.)*/?")
_COMMENT = re.compile(r"(?:^|\s)#(?:\s.*|[^\"']*)$")
_DOCUMENT_SUFFIXES = (".adoc", ".html", ".md", ".pdf", ".rst")


class NotARunbook(BadInput):
    """The file was read completely and has no commands that change a cluster."""


@dataclass(slots=True)
class SourceCommand:
    """A command that starts at ``line``, with the ``prose`` above it and the ``output`` below it.

    Attributes:
        host: The host named in the prompt.
        aside: "" for a command that is meant to be run. If the text may only mention the command, this is advice on how
            the author can make clear that it should be run.
        runs_in_own_shell: Whether a tool such as Ansible runs the command in a separate shell. No operator reads the
            output of such a command.
        mentioned_hosts: The machines named in the preceding text (see :mod:`.hosts`).
        is_output_checked: Whether a tool repeats the command until its output meets a condition outside ``text``.
    """

    line: int
    text: str
    prose: str = ""
    host: str = ""
    aside: str = ""
    runs_in_own_shell: bool = False
    mentioned_hosts: str = ""
    output: list[tuple[int, str]] = field(default_factory=list)
    is_output_checked: bool = False


@dataclass(frozen=True, slots=True)
class Heading:
    line: int
    text: str


def encode_placeholders(text: str) -> str:
    """Encode each ``<placeholder>`` and ``{{ name }}`` as one shell word, so that < and > are not redirections."""
    text = _TEMPLATE_VARIABLE_PATTERN.sub(lambda match: f"<{match[1]}>", text)
    return _PLACEHOLDER_PATTERN.sub(
        lambda match: PLACEHOLDER_OPEN + match[1].replace(" ", _BLANK) + PLACEHOLDER_CLOSE, text
    )


def decode_placeholders(text: str) -> str:
    """Restore the ``<placeholder>`` syntax that :func:`encode_placeholders` encoded."""
    return text.replace(PLACEHOLDER_OPEN, "<").replace(PLACEHOLDER_CLOSE, ">").replace(_BLANK, " ")


def is_complete_command(text: str) -> bool:
    """Return whether ``text`` is a syntactically complete shell command."""
    return not text.endswith("\\") and not bash_grammar.parse(encode_placeholders(text)).root_node.has_error


def decode(data: bytes, name: str) -> str:
    """Decode a runbook. Raise :class:`BadInput` if it is empty, too large or not text, or has an overlong line.

    The cluster check of ``ovnswap plan`` is removed from a document, because it would reject every lab.
    """
    limits.RUNBOOK.check(name, len(data))
    text = decode_text(data, name).replace("\r\n", "\n")
    _reject_carriage_return_separators(text, name)
    if not text.strip():
        raise NotARunbook(
            f"{name} is not a runbook: it is empty", todo="pass a document or script that contains commands"
        )
    if text.lstrip()[:9].lower().startswith(("<!doctype", "<html")):
        # Drop these HTML elements, because they hold no runbook text and often exceed the line length limit.
        for element in ("head", "script", "style", "svg", "nav", "footer"):
            kept, at, closing = [], 0, f"</{element}>"
            while (start := text.find(f"<{element}", at)) >= 0 and (end := text.find(closing, start)) >= 0:
                kept += [text[at:start], "\n" * text.count("\n", start, end)]
                at = end + len(closing)
            text = "".join([*kept, text[at:]])
    for number, line in enumerate(text.split("\n"), 1):
        if len(line.encode()) > MAX_LINE_BYTES:
            raise BadInput(f"{name}:{number}: the line is longer than {MAX_LINE_BYTES} bytes", todo="split the line")
    return text if is_shell(text, name) else remove_cluster_check(text)


def _reject_carriage_return_separators(text: str, name: str) -> None:
    """Raise :class:`UndecodableFile` if only carriage returns separate the lines, so that all of them read as one."""
    if "\r" in text.strip() and "\n" not in text.strip():
        raise UndecodableFile(
            f"{name}:1: the lines end with a carriage return instead of a line feed",
            why="bash reads the whole file as one line",
            todo="save the file with Unix line endings",
        )


def require_unix_line_endings(data: bytes, name: str) -> None:
    """Raise :class:`UndecodableFile` for a shell script with other line endings. Documents may have CRLF.

    :func:`decode` converts CRLF, so a run of its result would test another script than the one that bash runs.
    """
    text = preview_text(data)
    if not is_shell(text, name) or interpreter_command(Path(name), text)[:1] not in (["bash"], ["sh"]):
        return
    _reject_carriage_return_separators(text, name)
    for number, line in enumerate(text.split("\n"), 1):
        if line.endswith("\r"):
            raise UndecodableFile(
                f"{name}:{number}: the line ends with a carriage return",
                why="bash treats it as part of the last word",
                todo="save the file with Unix line endings",
            )


def find_encoding_problem(data: bytes, text: str, name: str) -> tuple[int, str] | None:
    """Return (line, description) if a script's encoding or line endings would break bash. Editors hide these.

    Return None if there is no such problem or the file is not a script.
    """
    if not is_shell(text, name):
        return None
    if data.startswith((BOM_UTF16_LE, BOM_UTF16_BE)):
        return 1, "the script is encoded as UTF-16"
    ends = [number for number, line in enumerate(data.split(b"\n"), 1) if line.endswith(b"\r")]
    if ends:
        return ends[0], f"the script has {count_noun(len(ends), 'line')} ending with a carriage return"
    return (1, "the script starts with a byte order mark") if data.startswith(BOM_UTF8) else None


def is_shell(text: str, name: str) -> bool:
    has_shebang = text.startswith("#!") and "ansible-playbook" not in text.partition("\n")[0]
    return name.endswith((".sh", ".bash")) or has_shebang


def interpreter_command(path: Path, content: str) -> list[str]:
    """Return the command line that runs a script in the sandbox, or [] for a runbook."""
    if extract_embedded_script(content, path.name):
        return ["bash", f"/script/{path.name}"]
    if content.startswith("#!"):
        words = content.splitlines()[0][2:].split()
        name = words[1] if words and words[0].endswith("/env") and len(words) > 1 else words[0] if words else ""
        program = {"python": "python3", "sh": "sh", "dash": "sh"}.get(Path(name).name, Path(name).name)
        return [program, f"/script/{path.name}"]
    if path.suffix == ".mk" or path.name.lower() in ("makefile", "gnumakefile"):
        return ["make", f"--file=/script/{path.name}"]  # Runs the first target.
    interpreters = {
        ".sh": "bash",
        ".bash": "bash",
        ".py": "python3",
        ".yml": "ansible-playbook",
        ".yaml": "ansible-playbook",
    }
    return [interpreters[path.suffix], f"/script/{path.name}"] if path.suffix in interpreters else []


def _read_called_file(path: Path) -> str | None:
    """Return the text of a file that a program refers to, or None for a data file that is not UTF-8 text.

    Raise :class:`UndecodableFile` for such a script or YAML file, because its commands or values would go unchecked.
    """
    try:
        return decode_utf8(read_bytes(path), os.path.relpath(path))
    except UndecodableFile:
        if is_program(str(path)):
            raise
        return None


def find_called_files(
    path: Path, content: str, *, read: Callable[[Path], str | None] = _read_called_file
) -> tuple[dict[str, Path], dict[str, str]]:
    """Find the files in the repository of ``path`` that the script ``content`` refers to.

    Return two mappings by name: the real path of each file or directory, and the text of each file that was read. Names
    are relative to the script's directory, and can start with ``../``. References are followed transitively, for
    example to libraries, manifests and roles. For a playbook, its variable files and inventory are included. Hidden
    files are skipped. Outside a Git repository, only the files below the script's directory are found.
    """
    references = FileReferences(path)
    if interpreter_command(path, preview_file(path) if path.exists() else content)[:1] == ["ansible-playbook"]:
        inventories = filter(INVENTORY_FILE_PATTERN.fullmatch, sorted(references.siblings))
        content += " ".join([" group_vars host_vars", *inventories])
    paths, texts, unread = dict[str, Path](), dict[str, str](), [("", content)]
    while unread:
        source, text = unread.pop()
        if references.add_parent_directories(source, text):
            # A library can define the directory that an earlier file uses.
            unread = [("", content), *texts.items()]
        for name in references.find(source, text):
            if name in paths:
                continue
            paths[name] = (references.directory / name).resolve()
            for file_name, file in _list_source_files(name, paths[name]):
                is_readable = references.can_read(file_name) and file.is_file()
                fits = is_readable and file.stat().st_size < MAX_CALLED_FILE_BYTES and len(texts) < MAX_CALLED_FILES
                if fits and (called_text := read(file)) is not None:
                    unread.append((file_name, texts.setdefault(file_name, called_text)))
    return paths, texts


def _list_source_files(name: str, path: Path) -> list[tuple[str, Path]]:
    """Return the name and path of the file ``path``, or of each relevant file if it is a directory.

    These are Ansible's YAML files or else the shell scripts, and a Helm chart's Chart.yaml and values.yaml.
    """
    if not path.is_dir():
        return [(name, path)]
    is_ansible = name.lstrip("./").startswith(("roles/", "group_vars", "host_vars", "inventory"))
    files = sorted(path.rglob("*.y*ml" if is_ansible else "[!.]*.sh"))
    if (path / "Chart.yaml").is_file():
        files += [path / file for file in CHART_FILES]
    return [(str(name / file.relative_to(path)), file) for file in files]


def rewrite_script_paths(text: str, names: Iterable[str]) -> str:
    """Rewrite absolute paths of the files ``names``, such as /opt/ovn/restart.sh, to their location in /script."""
    names = list(names)
    alternatives = "|".join(map(re.escape, names)) or r"\0"
    directories = r"(?<![\w./})\"-])/(?:opt|srv|root|home|usr/local|etc)(?:/[\w.-]+)*?"
    return re.sub(rf"{directories}/({alternatives})(?![\w.-])", rf"{choose_script_directory(names)}/\1", text)


def read_script(path: Path) -> str:
    """Return the text of a script. Carriage returns are kept, because bash treats them as part of a word."""
    return decode_text(read_bytes(path), str(path))


def preview_file(path: Path) -> str:
    """Return the approximate text of any file, to search it for references to other files."""
    return preview_text(read_bytes(path))


def read_bytes(path: Path) -> bytes:
    """Return the content of a script or program. Raises :class:`BadInput` if it is too large."""
    return read_bounded(path, limits.PROGRAM)


def _find_repository(directory: Path) -> Path:
    """Return the root of the Git repository that contains ``directory``, or ``directory`` if there is none."""
    for parent in (directory, *directory.parents):
        if os.path.exists(parent / ".git"):
            return parent
    return directory


class FileReferences:
    """The resolver for the paths in the script ``path`` and in its files. All names are relative to ``directory``."""

    def __init__(self, path: Path) -> None:
        self._script = path.resolve()
        parent = self._script.parent
        self.directory = parent.parents[1] if parent.parts[-2:] == (".github", "workflows") else parent
        self._repository = _find_repository(self.directory)
        self._depth = len(self.directory.relative_to(self._repository).parts)
        self.siblings = {entry.name for entry in self.directory.iterdir() if not entry.name.startswith(".")}
        self.siblings.discard(path.name)
        self._bases = ["."]
        """The directories that a variable may hold, or that may be the working directory."""

    def add_parent_directories(self, name: str, text: str) -> bool:
        """Record the parents that the file ``name`` computes, as in ``ROOT=$DIR/..``. Return whether any is new."""
        before = len(self._bases)
        for word in _list_code_words(text):
            literal = _COMPUTED_PREFIX.sub("", word)
            base = join_path(posixpath.dirname(name), literal)
            if _PARENT_DIRECTORY.fullmatch(literal) and base not in self._bases:
                self._bases.append(base)
        return len(self._bases) > before

    def find(self, name: str, text: str) -> Iterator[str]:
        """Yield the readable files and directories that ``text``, the content of the file ``name``, refers to."""
        bases = list(dict.fromkeys([*self._bases, posixpath.dirname(name) or "."]))
        code_words = _list_code_words(text)
        for word in dict.fromkeys(_WORD.findall(text)):
            # Each file that is read also affects the inferred cluster, so a comment must not add distant files.
            matches = list(self._match_whole_path(word, bases)) if word in code_words else []
            bare = word.lstrip("$./-")
            yield from matches or filter(self.can_read, self._match_siblings(bare))
            if bare and "roles" in self.siblings:
                yield from filter(self.can_read, [f"roles/{bare.removeprefix('roles/')}"])

    def can_read(self, name: str) -> bool:
        """Return whether ``name`` exists inside the repository and is not hidden, also after resolving links."""
        if _is_hidden(name) or count_parents(name) > self._depth or not os.access(self.directory / name, os.R_OK):
            return False
        target = (self.directory / name).resolve()
        # A directory that contains the script would expose everything else too, including .git.
        if self._script.is_relative_to(target):
            return False
        if target.is_relative_to(self.directory):
            return True
        return target.is_relative_to(self._repository) and not _is_hidden(os.path.relpath(target, self.directory))

    def _match_whole_path(self, word: str, bases: list[str]) -> Iterator[str]:
        literal = _COMPUTED_PREFIX.sub("", word)
        # A script names documents in its messages, and their commands are not part of it.
        if not literal.strip("./") or literal.endswith(_DOCUMENT_SUFFIXES):
            return
        for base in bases:
            name = join_path(base, literal)
            # A plain word such as "backup" is usually not a path, even if a directory has that name.
            is_path = "/" in word or os.path.isfile(f"{self.directory}/{name}")
            if is_path and name != "roles" and self.can_read(name):  # Only the roles that a playbook names count.
                yield name

    def _match_siblings(self, word: str) -> Iterator[str]:
        """Yield each end of the path ``word`` that starts next to the script, such as lib/a.sh for opt/ovn/lib/a.sh."""
        parts = word.split("/")
        for at, part in enumerate(parts):
            if part in self.siblings and part != "roles":
                yield posixpath.normpath("/".join(parts[at:]))


def _list_code_words(text: str) -> dict[str, None]:
    """Return the distinct words outside comments, in order."""
    return dict.fromkeys(word for line in text.split("\n") for word in _WORD.findall(_COMMENT.sub("", line)))


def _is_hidden(name: str) -> bool:
    return any(part.startswith(".") and part != ".." for part in name.split("/"))


def is_program(name: str) -> bool:
    """Return whether the file ``name`` is an executable program, such as a script or a playbook."""
    return bool(_interpreter_for(name))


def can_interpret(name: str) -> bool:
    """Return whether the built-in interpreter can run the file, which is true for runbooks and shell scripts."""
    return _interpreter_for(name)[:1] in ([], ["bash"], ["sh"])


def _interpreter_for(name: str) -> list[str]:
    if not Path(name).is_file():
        return []
    with Path(name).open("rb") as file:
        return interpreter_command(Path(name), preview_text(file.read(limits.RUNBOOK.size)))


def read_file_start(name: str, alternative: str = "") -> bytes:
    """Return the content of the file ``name``, truncated to one byte more than the limit for a runbook.

    Raise :class:`BadInput` if the file is unreadable. The text ``alternative`` is appended to the suggested fix.
    """
    try:
        with Path(name).open("rb") as file:
            content = file.read(limits.RUNBOOK.size + 1)
    except OSError as error:
        raise BadInput(f"{name}: {error.strerror or error}", todo=f"pass a readable file{alternative}") from None
    return content


def is_saved_plan(content: bytes) -> bool:
    """Return whether a file claims to be a plan in JSON or YAML. The plan may still be invalid."""
    text = preview_text(content).lstrip()
    if text.startswith("{"):
        return bool(re.search(r'"kind"\s*:\s*"Plan"', text))
    is_mapping = re.match(r"(?:(?:[#%].*|---)?\r?\n)*\w+:", text) is not None
    return is_mapping and all(
        re.search(rf"(?m)^{key}", text) for key in (r"apiVersion: *\W?ovnswap/", r"kind: *\W?Plan\b")
    )
