"""The download of the pinned kind binary. The tests with the real pytest-kind use an HTTP server on loopback."""

import hashlib
import platform
import socket
import subprocess
import threading
from collections.abc import Iterator
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

import pytest

from harness.errors import BadInput
from harness.executors.kind import kind_release

BINARY = b"#!/bin/sh\necho pinned kind\n"


@pytest.fixture(autouse=True)
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Pin the checksum of ``BINARY`` on an arm64 machine, and return the directory for downloads."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    monkeypatch.delenv(kind_release.URL_VARIABLE, raising=False)
    monkeypatch.setattr(platform, "machine", lambda: "aarch64")
    monkeypatch.setitem(kind_release.CHECKSUMS, "arm64", hashlib.sha256(BINARY).hexdigest())
    return tmp_path / "cache" / "ovnswap" / "bin"


@pytest.fixture
def served_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Start an HTTP server as the mirror, and yield the path of the file that it serves."""
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=str(tmp_path))) as server:
        monkeypatch.setenv(kind_release.URL_VARIABLE, f"http://127.0.0.1:{server.server_port}/release")
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield tmp_path / "release"
        server.shutdown()
        thread.join()


def test_download_selects_architecture_and_repeats_only_if_cached_file_is_damaged(monkeypatch) -> None:
    urls = []
    monkeypatch.setattr(kind_release, "_fetch", lambda url, path: (urls.append(url), path.write_bytes(BINARY)))
    path = kind_release.ensure_pinned_kind(print)
    assert kind_release.ensure_pinned_kind(print) == path
    assert urls == [
        f"https://github.com/kubernetes-sigs/kind/releases/download/{kind_release.VERSION}/kind-linux-arm64"
    ]
    path.write_bytes(BINARY[:-1])
    assert kind_release.ensure_pinned_kind(print).read_bytes() == BINARY


def test_download_is_refused_for_architecture_without_release(monkeypatch) -> None:
    monkeypatch.setattr(platform, "machine", lambda: "riscv64")
    with pytest.raises(BadInput, match="riscv64"):
        kind_release.ensure_pinned_kind(print)


def test_download_reports_unwritable_cache(tmp_path: Path) -> None:
    (tmp_path / "cache").touch()
    with pytest.raises(BadInput, match="XDG_CACHE_HOME"):
        kind_release.ensure_pinned_kind(print)


@pytest.mark.needs_libraries
def test_pytest_kind_downloads_executable_binary(served_file: Path, cache: Path) -> None:
    served_file.write_bytes(BINARY)
    path = kind_release.ensure_pinned_kind(print)
    assert subprocess.check_output([path]) == b"pinned kind\n"
    assert list(cache.iterdir()) == [path]


@pytest.mark.needs_libraries
@pytest.mark.parametrize(("content", "expected"), [(BINARY + b"echo other\n", "SHA-256"), (None, "404")])
def test_pytest_kind_download_leaves_no_file_if_wrong_or_missing(served_file, cache, content, expected) -> None:
    if content is not None:
        served_file.write_bytes(content)
    with pytest.raises(BadInput, match=expected):
        kind_release.ensure_pinned_kind(print)
    assert list(cache.iterdir()) == []


@pytest.mark.needs_libraries
def test_pytest_kind_download_times_out_if_server_never_responds(cache: Path, monkeypatch) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        monkeypatch.setenv(kind_release.URL_VARIABLE, f"http://127.0.0.1:{server.getsockname()[1]}/release")
        monkeypatch.setattr(kind_release, "DOWNLOAD_TIMEOUT", 2.0)
        with pytest.raises(BadInput, match="timed out"):
            kind_release.ensure_pinned_kind(print)
    assert list(cache.iterdir()) == []
