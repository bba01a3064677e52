"""Read one context from kubeconfig files, with kubectl's rules (client-go, ``tools/clientcmd``).

The loader of the Python package ``kubernetes`` is not used. It ignores impersonation, requires a valid
``current-context``, and continues without credentials if a plugin fails.

Errors name fields and files but never quote values, because any value can be a credential.
"""

import base64
import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

import yaml

from harness.errors import BadInput
from harness.util import limits
from harness.util.decoding import decode_text
from harness.util.files import read_bounded

IN_CLUSTER = "in-cluster"
"""The context name that selects the service account of the pod in which ovnswap runs."""

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
DEFAULT_SOURCE = "KUBECONFIG or ~/.kube/config"


@dataclass(frozen=True, slots=True)
class KubeconfigEntry:
    """A mapping in a kubeconfig, such as a cluster or a user. ``label`` identifies it in error messages."""

    label: str
    file: Path
    values: Mapping[str, Any] = field(repr=False)

    def invalid_entry_error(self, problem: str) -> BadInput:
        """Return the error for a problem with this entry."""
        return BadInput(f"invalid {self.label} in {self.file}", why=problem, todo="correct the kubeconfig")

    def get_string(self, key: str) -> str:
        """Return a scalar field, or "" if it is not set."""
        value = self.values.get(key)
        if isinstance(value, dict | list):
            raise self.invalid_entry_error(f"{key} must be a string")
        return "" if value is None else str(value)

    def get_bool(self, key: str) -> bool:
        """Return a Boolean field, or False if it is not set."""
        value = self.values.get(key)
        if not isinstance(value, bool | None):
            raise self.invalid_entry_error(f"{key} must be true or false")
        return bool(value)

    def get_strings(self, key: str) -> list[str]:
        """Return a field that is a list of strings."""
        items = self.values.get(key) or []
        if not isinstance(items, list) or not all(isinstance(item, str) for item in items):
            raise self.invalid_entry_error(f"{key} must be a list of strings")
        return items

    def get_mapping(self, key: str) -> KubeconfigEntry:
        """Return a field that is a mapping. It is empty if the field is not set."""
        value = self.values.get(key) or {}
        if not isinstance(value, dict):
            raise self.invalid_entry_error(f"{key} must be a mapping")
        return KubeconfigEntry(self.label, self.file, value)

    def get_mappings(self, key: str) -> list[KubeconfigEntry]:
        """Return a field that is a list of mappings."""
        items = self.values.get(key) or []
        if not isinstance(items, list) or not all(isinstance(item, dict) for item in items):
            raise self.invalid_entry_error(f"{key} must be a list of mappings")
        return [KubeconfigEntry(self.label, self.file, item) for item in items]

    def read_file(self, key: str) -> bytes:
        """Read the file that ``key`` names. A relative path starts at the kubeconfig's directory."""
        try:
            return read_bounded(self.file.absolute().parent / self.get_string(key), limits.KUBECONFIG)
        except (OSError, ValueError) as error:
            reason = error.strerror if isinstance(error, OSError) else "invalid path"
            raise self.invalid_entry_error(f"cannot read the file named by {key}: {reason}") from None

    def read_pem(self, key: str) -> bytes:
        """Return the PEM content of ``KEY-data`` or of the file named by ``KEY``. It is empty if neither is set."""
        if data := self.get_string(f"{key}-data"):
            try:
                return base64.b64decode("".join(data.split()), validate=True)
            except ValueError:
                raise self.invalid_entry_error(f"{key}-data is not base64") from None
        return self.read_file(key) if self.get_string(key) else b""


@dataclass(frozen=True, slots=True)
class Context:
    """A context with its cluster and user. ``files`` are the kubeconfig files that were merged."""

    name: str
    source: str
    files: tuple[Path, ...]
    cluster: KubeconfigEntry
    user: KubeconfigEntry
    namespace: str = ""

    @property
    def server(self) -> str:
        """The API server's URL, without a trailing slash."""
        url = self.cluster.get_string("server")
        try:
            parts = urlsplit(url)
            is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
        except ValueError:
            is_valid = False
        if not is_valid:
            raise self.cluster.invalid_entry_error("server must be a URL that starts with https:// or http://")
        if "@" in url:
            raise self.cluster.invalid_entry_error(
                "credentials in the server URL are not supported; move them to the user"
            )
        return f"{parts.scheme}://{parts.netloc}{parts.path}".rstrip("/")

    @property
    def is_tls(self) -> bool:
        return self.server.startswith("https:")

    @property
    def impersonation(self) -> tuple[tuple[str, str], ...]:
        """The headers for the user's ``as``, ``as-uid``, ``as-groups`` and ``as-user-extra``. Names can repeat."""
        user, extra = self.user, self.user.get_mapping("as-user-extra")
        headers = [("Impersonate-Uid", uid) for uid in [user.get_string("as-uid")] if uid]
        headers += [("Impersonate-Group", group) for group in user.get_strings("as-groups")]
        for key in extra.values:
            headers += [(f"Impersonate-Extra-{quote(str(key), safe='')}", value) for value in extra.get_strings(key)]
        if name := user.get_string("as"):
            headers.insert(0, ("Impersonate-User", name))
        elif headers:
            raise user.invalid_entry_error("as-uid, as-groups and as-user-extra require as")
        if not all(value.isprintable() for _, value in headers):
            raise user.invalid_entry_error("an impersonation field contains a control character")
        return tuple(headers)

    def reload(self) -> Context:
        """Return this context with the credentials that its files contain now.

        Keep the current credentials if the files are unreadable, or if the context now has another server, user or
        impersonation. A run must not switch clusters or roles.
        """
        # Do not reload a kubeconfig that came from a pipe, because a pipe can be read only once.
        if not self.files or not all(file.is_file() for file in self.files):
            return self
        try:
            new = _select_context(self.files, self.name, self.source)
            if (new.server, new.user.label, new.impersonation) == (self.server, self.user.label, self.impersonation):
                return replace(self, user=new.user)
        except BadInput:
            pass
        return self


def load(kubeconfig: Path | None, context: str | None) -> Context:
    """Read ``context`` from ``kubeconfig``, which defaults to the files in KUBECONFIG and then to ~/.kube/config.

    Raises :class:`BadInput` if there is no valid kubeconfig, or if the context is not given or not found.
    """
    if context == IN_CLUSTER:
        return _in_cluster()
    source = DEFAULT_SOURCE if kubeconfig is None else str(kubeconfig)
    files = _find_files(kubeconfig)
    if not files:
        raise BadInput(
            f"no kubeconfig at {source}", why="file not found", todo="use --kubeconfig FILE, or set KUBECONFIG"
        )
    return _select_context(files, context, source)


def _find_files(kubeconfig: Path | None) -> tuple[Path, ...]:
    listed = str(kubeconfig or os.environ.get("KUBECONFIG") or "~/.kube/config")
    names = [listed] if os.path.exists(listed) else listed.split(os.pathsep)
    return tuple(Path(name) for name in dict.fromkeys(map(os.path.expanduser, names)) if os.path.exists(name))


def _find_current_context(documents: Sequence[KubeconfigEntry]) -> str:
    return next(filter(None, (document.get_string("current-context") for document in documents)), "")


def _select_context(files: Sequence[Path], name: str | None, source: str) -> Context:
    documents = [_parse(file) for file in files]
    contexts, clusters, users = (_merge_entries(documents, kind) for kind in ("context", "cluster", "user"))
    choices = f"use --context NAME with one of: {', '.join(contexts) or 'none'}"
    if not name:
        current = _find_current_context(documents)
        hint = f" (kubectl's current context is {current})" if current in contexts else ""
        why = "ovnswap never uses current-context, so that it cannot change a cluster by accident"
        raise BadInput(f"no context specified{hint}", why=why, todo=choices)
    if name not in contexts:
        raise BadInput(f"context {name!r} not found in kubeconfig {source}", todo=choices)
    entry = contexts[name]
    cluster, user = entry.get_string("cluster"), entry.get_string("user")
    if cluster not in clusters:
        raise entry.invalid_entry_error(f"cluster {cluster!r} not found")
    user_entry = users.get(user, KubeconfigEntry("user", entry.file, {}))
    context = Context(name, source, tuple(files), clusters[cluster], user_entry, entry.get_string("namespace"))
    if user and user not in users and context.is_tls:
        raise entry.invalid_entry_error(f"user {user!r} not found")
    return context


def _merge_entries(documents: Sequence[KubeconfigEntry], kind: str) -> dict[str, KubeconfigEntry]:
    """Return the contexts, clusters or users by name. The first file that defines a name takes precedence."""
    merged: dict[str, KubeconfigEntry] = {}
    for document in documents:
        entries: dict[str, KubeconfigEntry] = {}
        for item in document.get_mappings(f"{kind}s"):
            name = item.get_string("name")
            if name in entries:
                raise document.invalid_entry_error(f"{kind} {name!r} is defined twice")
            entries[name] = KubeconfigEntry(f"{kind} {name!r}", document.file, item.get_mapping(kind).values)
        merged |= {name: entry for name, entry in entries.items() if name not in merged}
    return merged


def _parse(file: Path) -> KubeconfigEntry:
    def invalid(why: str) -> BadInput:
        return BadInput(f"{file} is not a valid kubeconfig", why=why, todo="correct it, or use --kubeconfig FILE")

    try:
        content = decode_text(read_bounded(file, limits.KUBECONFIG), str(file))
    except OSError as error:
        raise BadInput(
            f"cannot read the kubeconfig {file}",
            why=str(error.strerror),
            todo="use --kubeconfig FILE with a readable file",
        ) from None
    try:
        try:
            values = json.loads(content)  # PyYAML rejects JSON that is indented with tabs.
        except ValueError:
            values = next(yaml.safe_load_all(content), None)
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        # Report only the line number. PyYAML's own message quotes the line, which can contain a token.
        mark = getattr(error, "problem_mark", None)
        raise invalid("invalid YAML" + (f" at line {mark.line + 1}" if mark else "")) from None
    if not isinstance(values, dict | None):
        raise invalid("it is not a YAML mapping")
    return KubeconfigEntry("kubeconfig", file, values or {})


def _in_cluster() -> Context:
    host, port = (os.environ.get(f"KUBERNETES_SERVICE_{part}", "") for part in ("HOST", "PORT"))
    token = SERVICE_ACCOUNT / "token"
    if not (host and port and token.is_file()):
        why = f"KUBERNETES_SERVICE_HOST, KUBERNETES_SERVICE_PORT or {token} is missing"
        seen = f"context {IN_CLUSTER} requires a pod with a service account"
        raise BadInput(seen, why=why, todo="use --context with a context of your kubeconfig")
    server = f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"
    cluster = KubeconfigEntry("service account", token, {"server": server, "certificate-authority": "ca.crt"})
    user = KubeconfigEntry("service account", token, {"tokenFile": token.name})
    return Context(IN_CLUSTER, "the pod's service account", (), cluster, user)
