"""Emulate ``ovsdb-tool show-log`` without ``-m``, which lists a file's records but not its rows."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any

from fake_raft.file import scan_records
from fake_raft.file_records import NO_EID


def show_log(content: bytes) -> str:
    """Return the output of OVS 3.1.0 for a clustered database file."""
    output = ""
    for body in scan_records(content)[0]:
        record: dict[str, Any] = {name: value for name, (value, _) in body.members.items() if value != NO_EID}
        output += f"record {body.record}:\n"
        output += "".join(
            f" {label}: {formatter(record[name])}\n"
            for name, (label, formatter) in _FIELD_FORMATTERS.items()
            if name in record
        )
        schema, changes = record.get("data") or record.get("prev_data") or (None, dict[str, Any]())
        if schema is not None:
            summary = f'"{schema["name"]}", version="{schema["version"]}", cksum="{schema.get("cksum", "")}"'
            output += f" {'prev_' if 'prev_data' in record else ''}schema: {summary}\n"
        if "_date" in changes:
            output += f" {datetime.fromtimestamp(changes['_date'] / 1000, UTC):%Y-%m-%d %H:%M:%S.%f}"[:-3]
        output += f' "{changes["_comment"]}"\n' if "_comment" in changes else "\n"
    return output


def _format_servers(servers: Mapping[str, str]) -> str:
    return ", ".join(f'{sid[:4]}("{address}")' for sid, address in sorted(servers.items()))


def _abbreviate_uuid(uuid: str) -> str:
    return uuid[:4]


_FIELD_FORMATTERS: Mapping[str, tuple[str, Callable[[Any], str]]] = {
    "comment": ("comment", '"{}"'.format),
    "name": ("name", "\"{}'".format),
    "local_address": ("local address", '"{}"'.format),
    "server_id": ("server_id", _abbreviate_uuid),
    "cluster_id": ("cluster_id", _abbreviate_uuid),
    "remote_addresses": ("remote_addresses", " ".join),
    "prev_index": ("prev_index", str),
    "prev_term": ("prev_term", str),
    "prev_servers": ("prev_servers", _format_servers),
    "prev_eid": ("prev_eid", _abbreviate_uuid),
    "term": ("term", str),
    "index": ("index", str),
    "servers": ("servers", _format_servers),
    "eid": ("eid", _abbreviate_uuid),
    "vote": ("vote", _abbreviate_uuid),
    "note": ("note", '"{}"'.format),
    "commit_index": ("commit_index", str),
    "leader": ("leader", _abbreviate_uuid),
}
"""The label and formatter of each record field, in output order."""
