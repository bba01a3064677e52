"""A failed write leaves no broken file, and a successful one changes only the content."""

import json
import os
import stat
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.util.output_files import append_text, write_atomically, write_private, write_user_file
from tests.support.full_disk import full_disk


@pytest.mark.parametrize("write", [write_atomically, write_private, write_user_file, append_text])
@pytest.mark.parametrize("has_hard_link", [False, True])
def test_full_disk_keeps_old_content(write: Callable[[Path, str], None], has_hard_link: bool, tmp_path: Path) -> None:
    (path := tmp_path / "report").write_text("old")
    if has_hard_link:
        os.link(path, tmp_path / "link")
    before = set(tmp_path.iterdir())

    with pytest.raises(OSError) as raised, full_disk(8):
        write(path, "a longer new content")

    assert raised.value.filename == str(path)
    assert (path.read_text(), set(tmp_path.iterdir())) == ("old", before)


@pytest.mark.parametrize("write", [write_atomically, write_private, write_user_file])
def test_full_disk_leaves_no_new_file(write: Callable[[Path, str], None], tmp_path: Path) -> None:
    with pytest.raises(OSError), full_disk(2):
        write(tmp_path / "report", "content")

    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("link", [os.link, os.symlink])
@pytest.mark.parametrize("content", ["a", "a longer content"])
def test_user_file_keeps_links_and_mode(link: Callable[[Path, Path], None], content: str, tmp_path: Path) -> None:
    (path := tmp_path / "plan.sh").write_text("old")
    path.chmod(0o751)
    link(path, tmp_path / "link")

    write_user_file(tmp_path / "link", content)

    assert (path.read_text(), stat.S_IMODE(path.stat().st_mode)) == (content, 0o751)


def test_user_file_is_written_in_read_only_directory(tmp_path: Path) -> None:
    (path := tmp_path / "plan").write_text("old")
    tmp_path.chmod(0o500)
    try:
        write_user_file(path, "new")
    finally:
        tmp_path.chmod(0o700)

    assert path.read_text() == "new"


def test_descriptor_path_reaches_open_file(tmp_path: Path) -> None:
    with (tmp_path / "stdout").open("w+") as file:
        write_user_file(Path(f"/dev/fd/{file.fileno()}"), "new")

        assert file.read() == "new"


def test_longest_file_name_can_be_written(tmp_path: Path) -> None:
    write_user_file(path := tmp_path / ("n" * 255), "new", is_private=True)

    assert (path.read_text(), stat.S_IMODE(path.stat().st_mode)) == ("new", 0o600)


def test_invalid_file_name_survives_in_json(tmp_path: Path) -> None:
    name = os.fsdecode(b"k\xf6ln\\\xff.txt")

    write_atomically(path := tmp_path / "receipt.json", json.dumps(name, ensure_ascii=False))

    assert json.loads(path.read_bytes()) == name
