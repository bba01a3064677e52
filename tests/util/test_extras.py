"""Tests that the command for installing a missing extra matches how ovnswap was installed."""

import json
import sys
from importlib.metadata import PackageNotFoundError
from pathlib import Path

import pytest

from harness.util import extras

GIT = {"url": "https://example.org/ovnswap.git", "vcs_info": {"vcs": "git", "commit_id": "0" * 40}}
WHEEL = {"url": "file:///tmp/ovnswap-0.1.0-py3-none-any.whl", "archive_info": {}}


class Installed:
    def __init__(self, source: dict[str, object] | None) -> None:
        self._source = source

    def read_text(self, name: str) -> str | None:
        assert name == "direct_url.json"
        return None if self._source is None else json.dumps(self._source)


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        (None, "/usr/bin/python3 -m pip install 'ovnswap[lab]'"),
        (GIT, "/usr/bin/python3 -m pip install 'ovnswap[lab] @ git+https://example.org/ovnswap.git'"),
        (WHEEL, "/usr/bin/python3 -m pip install 'ovnswap[lab] @ file:///tmp/ovnswap-0.1.0-py3-none-any.whl'"),
        (
            {"url": "file:///home/me/a%20clone", "dir_info": {"editable": True}},
            "/usr/bin/python3 -m pip install '/home/me/a clone[lab]'",
        ),
    ],
)
def test_install_command_uses_original_source_with_pip(
    source: dict[str, object] | None, expected: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys, "executable", "/usr/bin/python3")
    monkeypatch.setattr(extras, "distribution", lambda _name: Installed(source))
    assert extras.install_command("lab") == expected


@pytest.mark.parametrize(
    ("note", "tool"), [("uv-receipt.toml", "uv tool install"), ("pipx_metadata.json", "pipx install")]
)
def test_install_command_reinstalls_uv_or_pipx_tool_with_all_user_extras(
    note: str, tool: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    (tmp_path / note).touch()
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    monkeypatch.setattr(extras, "distribution", lambda _name: Installed(GIT))
    expected = f"{tool} --force 'ovnswap[cluster,kube,lab] @ git+https://example.org/ovnswap.git'"
    assert extras.install_command("cluster") == expected


def test_install_command_uses_package_name_if_not_installed(monkeypatch: pytest.MonkeyPatch) -> None:
    def missing(_name: str) -> Installed:
        raise PackageNotFoundError

    monkeypatch.setattr(extras, "distribution", missing)
    assert extras.install_command("kube").endswith("-m pip install 'ovnswap[kube]'")
