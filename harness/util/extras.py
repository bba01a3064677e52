"""Build the command that installs an extra, such as ``lab``, with the tool that installed ovnswap."""

import json
import sys
from importlib.metadata import PackageNotFoundError, distribution
from pathlib import Path
from shlex import quote
from urllib.parse import unquote, urlsplit


def install_command(extra: str) -> str:
    """Return the shell command that installs ``extra``.

    uv and pipx are detected by their files in the virtual environment (``uv-receipt.toml``, ``pipx_metadata.json``).
    Both replace the installed extras, so their commands always include ``kube`` and ``lab``.
    """
    for marker_file, tool in (("uv-receipt.toml", "uv tool install"), ("pipx_metadata.json", "pipx install")):
        if Path(sys.prefix, marker_file).is_file():
            return f"{tool} --force {quote(_requirement(','.join(sorted({'kube', 'lab', extra}))))}"
    return f"{quote(sys.executable)} -m pip install {quote(_requirement(extra))}"


def _requirement(extras: str) -> str:
    """Return the requirement specifier for ovnswap with ``extras``.

    Use a direct reference if ovnswap was installed from a directory or a repository (PEP 610, direct_url.json), because
    it is then not available from a package index.
    """
    name = f"ovnswap[{extras}]"
    try:
        source = json.loads(distribution("ovnswap").read_text("direct_url.json") or "{}")
    except PackageNotFoundError:
        return name
    url = source.get("url", "")
    if "vcs_info" in source:
        return f"{name} @ {source['vcs_info']['vcs']}+{url}"
    if "dir_info" in source:
        return f"{unquote(urlsplit(url).path)}[{extras}]"
    return f"{name} @ {url}" if url else name
