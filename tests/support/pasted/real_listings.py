"""List a database directory with the real GNU and BusyBox ``ls``. Run this module to record the listings again."""

import json
import os
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

from tests.support.paths import TRANSCRIPTS_DIR

RECORDING = TRANSCRIPTS_DIR.parent / "directory_listings.json"
SIZES = {"ovnnb_db.db": 73_412_905, "ovnsb_db.db": 1_934_567_012, "ovnnb_db.hdr": 412}
LOCALES = ("en_US", "zh_CN", "ja_JP", "ko_KR", "de_DE", "de_CH", "fr_FR", "ru_RU", "vi_VN", "ar_EG")
UNKNOWN_UNIT = "ls -l --block-size=1M"
_TIME_STYLES = ("full-iso", "long-iso", "iso", "locale", "posix-long-iso", "+%s", "'+%A %e %B %Y, %X'")
_GNU = (
    *(f"ls {size} --time-style={style}" for size in ("-l", "-lh") for style in _TIME_STYLES),
    *(f"ls {options}" for options in ("-l", "-lh", "-l --si", "-alF", "-lisn", "-og", "-lQ", "-C", "-m")),
    "ls -l --color=always",
    'ls -l --block-size="\'1"',
    "ls -l --block-size=MB",
    UNKNOWN_UNIT,
)
_BUSYBOX = tuple(f"busybox ls {options}" for options in ("-l", "-lh", "-lnA", "-l --full-time", "-lis", "-C"))


def generate_listings(folder: Path, locales: Sequence[str]) -> dict[str, str]:
    """Return the output of each command, which is given without its directory. Compile ``locales`` into ``folder``."""
    directory = folder / "ovn"
    directory.mkdir()
    for name, size in SIZES.items():
        (directory / name).touch()
        os.truncate(directory / name, size)
    os.utime(directory / "ovnnb_db.db", (1_583_140_000, 1_583_140_000))  # ls has another date format for old files.
    commands = [*_GNU, *_BUSYBOX]
    for locale in locales:
        subprocess.run(["localedef", "-i", locale, "-f", "UTF-8", folder / f"{locale}.UTF-8"], check=True)
        commands += [f"LC_ALL={locale}.UTF-8 {command}" for command in _GNU]
    environment = {"PATH": os.environ["PATH"], "LOCPATH": str(folder), "TZ": "UTC"}
    return {
        command: subprocess.check_output(["sh", "-c", command], cwd=directory, env=environment, encoding="utf-8")
        for command in commands
    }


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        listings = generate_listings(Path(temporary), LOCALES)
    RECORDING.write_text(json.dumps(listings, ensure_ascii=False, indent=0) + "\n", "utf-8")
