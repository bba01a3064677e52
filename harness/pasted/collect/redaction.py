"""Replace the names and addresses in a saved cluster file (``ovnswap collect --redact``).

The awk program in ``collect.sh`` does the replacing. It removes all unknown output, but relies on the script's own
commands and objects. A saved file may have been edited or extended, so this module first rejects any others.
"""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from functools import cache

from harness.cluster.kube_ovn_scripts import CHECKSUM_COMMAND
from harness.errors import BadInput
from harness.pasted.collect import VERSION, script
from harness.pasted.node_files import HEADING
from harness.pasted.node_output import END, update_checksums
from harness.pasted.unwrap import END_MARKER, TRAILER, Collection, UnwrappedText, has_text, unwrap

_HEADER = re.compile(r"# ovnswap cluster file, version \d+(, with end marker)?( \(ovnswap status FILE\))?")
_LAST_LINE = "# end of ovnswap cluster file"
_NAME = r"[\w.-]+"
_APPCTL = r"ov[sn]-appctl -T 10 -t /var/run/ovn/ovn[ns]b_db\.ctl"
_COMMAND_IN_POD = "|".join(
    (
        r"sh",
        rf"{_APPCTL} cluster/status OVN_(North|South)bound",
        rf"{_APPCTL} ovsdb-server/get-db-storage-status OVN_(North|South)bound",
        r"ovn-nbctl --no-leader-only --timeout=5 --if-exists get NB_Global \. options:northd_probe_interval",
        r"ls -lnA /etc/ovn",
        r"df -B 1K --output=avail /etc/ovn",
        re.escape(" ".join(CHECKSUM_COMMAND)),
        r"ovsdb-server --version",
        r"tail -n \d+ /var/log/ovn/ovsdb-server-[ns]b\.log",
        r"openssl x509 -noout -enddate -in /var/run/tls/(ca)?cert",
        r"openssl verify (-attime \d+ )?-CAfile /var/run/tls/cacert -untrusted /var/run/tls/cert /var/run/tls/cert",
        r"sha256sum /var/run/tls/cacert",
        r"ovsdb-tool check-cluster /etc/ovn/ovn[ns]b_db\.db",
        r"ovsdb-client list-dbs MEMBERS",
    )
)
_OBJECTS = rf"node|-n {_NAME} deployment,daemonset(,statefulset)?|-n {_NAME} pod -l 'app in \([\w.,-]+\)'"
_SCRIPT_COMMAND = re.compile(
    "|".join(
        (
            r"\$ date -u \+%Y-%m-%dT%H:%M:%SZ",
            rf"\$ kubectl (version|get ({_OBJECTS}))( -o json)?",
            rf"\$ kubectl -n {_NAME} exec {_NAME} -c ovn-central -- ({_COMMAND_IN_POD})",
            rf"\$ kubectl -n {_NAME} logs {_NAME} -c {_NAME} --tail=\d+( --previous)?",
            rf"\$ kubectl -n {_NAME} get pod {_NAME} -o go-template=MESSAGES",
            rf"\$ {HEADING}",
        )
    ),
    re.ASCII,
)
_LIST_START = '{"kind":"List","items":['
_OBJECT_START = re.compile(r'\{"kind":"(Deployment|DaemonSet|StatefulSet|Node|Pod)","metadata":')
_MAPS_OF_NAMES = ("labels", "nodeSelector")
"""The fields whose keys the user chooses. The awk program replaces those keys, and keeps all others."""


def redact(text: str, name: str) -> str:
    """Return a cluster file with its names and addresses replaced.

    Raise :class:`BadInput` for any other input, because names cannot be identified reliably in it.
    """
    found = unwrap(text)
    if found is None or any(collection.version > VERSION for collection in found.collections):
        raise BadInput(
            f"cannot redact {name}, because it is not a cluster file from `ovnswap collect`",
            why="names cannot be identified reliably in other formats",
            todo="create a cluster file: sh collect.sh >cluster.txt",
        )
    original = "".join(f"{line}\n" for line in _select_script_output(found, name))
    return update_checksums(original, _run_awk(original))


def _select_script_output(found: UnwrappedText, name: str) -> Iterator[str]:
    """Yield the lines that the two scripts printed. Raise :class:`BadInput` for a line with any other content.

    Such a line is not simply omitted, because it may show a change or a fault that affects the verdict.
    """
    lines = [line.rstrip() for line in found.lines]
    collected = {index for item in found.collections for index in range(item.start, item.output_end)}
    headers = {collection.start for collection in found.collections}
    last_lines = {_find_last_line(lines, collection) for collection in found.collections}
    is_in_node_files = is_in_list = False
    for index, line in enumerate(lines):
        is_in_node_files = is_in_node_files or line == f"$ {HEADING}"
        if not has_text(line):
            if not line and index in collected and index <= max(last_lines):
                yield line
            continue
        if index in headers:
            is_accepted = _HEADER.fullmatch(line) is not None
        elif index in collected or is_in_node_files:
            is_accepted = _is_redactable(line, is_in_list=is_in_list)
            is_truncated = index in last_lines and not END_MARKER.search(line)
            if not is_accepted and is_truncated:
                continue  # The file is truncated, so no command uses this incomplete line.
        elif TRAILER.search(line):
            continue
        else:
            is_accepted = False
        if not is_accepted:
            raise BadInput(
                f"cannot redact {name}, because line {index + 1} is not output of collect.sh or node-files.sh",
                why="names and passwords cannot be identified reliably in other text",
                todo="in a copy of the file, delete the added text but keep the script's own, and then redact the copy",
            )
        is_in_node_files = is_in_node_files and not END.match(line)
        is_in_list = line.startswith('{"kind":')
        yield line


def _find_last_line(lines: list[str], collection: Collection) -> int:
    return max(index for index in range(collection.start, collection.output_end) if lines[index])


def _is_redactable(line: str, *, is_in_list: bool) -> bool:
    """Check that ``line`` is a command or an object from the scripts, or else output, which awk reduces."""
    if END_MARKER.search(line):
        return line == _LAST_LINE
    if line.startswith("$ "):
        return _SCRIPT_COMMAND.fullmatch(line) is not None
    if line.startswith('{"kind":'):
        return line == _LIST_START or _is_collected_object(line)
    # A placeholder between two objects would make their list invalid.
    return not is_in_list or line.startswith("]}")


def _is_collected_object(line: str) -> bool:
    # The awk program splits a line at its quotes, so it would misread an escaped one.
    if not _OBJECT_START.match(line) or '\\"' in line:
        return False
    try:
        return _has_only_collected_fields(json.loads(line.removesuffix(",").replace("<no value>", "null")))
    except ValueError, RecursionError:
        return False


def _has_only_collected_fields(value: object) -> bool:
    if isinstance(value, list):
        return all(map(_has_only_collected_fields, value))
    if not isinstance(value, dict):
        return True
    if not value.keys() <= _list_script_words():
        return False
    return all(_has_only_collected_fields(item) for key, item in value.items() if key not in _MAPS_OF_NAMES)


@cache
def _list_script_words() -> frozenset[str]:
    """Return the words of collect.sh. They include every field that it saves, and reveal nothing about a cluster."""
    return frozenset(re.findall(r"[\w./-]+", script()))


def _run_awk(text: str) -> str:
    known, program = (re.search(rf"^{part}='(.*?)'$", script(), re.M | re.S) for part in ("known", "redaction"))
    assert known is not None, "collect.sh defines both variables"
    assert program is not None
    awk = shutil.which("awk")
    if awk is None:
        raise BadInput(
            "awk not found",
            why="redaction needs it",
            todo="install awk, or redact while collecting: sh collect.sh --redact",
        )
    env = {**os.environ, "known": known[1], "LC_ALL": "C"}
    done = subprocess.run([awk, program[1]], input=text.encode(), env=env, stdout=subprocess.PIPE, check=True)
    return done.stdout.decode(errors="surrogateescape")
