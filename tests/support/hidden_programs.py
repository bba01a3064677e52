"""Run a test as if OVS and OVN were not installed."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

_PREFIXES = ("ovs", "ovn-")
_SYSTEM_DIRECTORIES = ("/bin", "/sbin", "/usr")


@contextmanager
def hide_installed_ovs() -> Iterator[None]:
    """Keep ``shutil.which`` in this process from finding the system's programs. It still finds a test's own stubs."""
    original = shutil.which

    def which(*arguments, **options):
        found = original(*arguments, **options)
        if found is None or not Path(found).name.startswith(_PREFIXES):
            return found
        is_installed = any(Path(found).is_relative_to(directory) for directory in _SYSTEM_DIRECTORIES)
        return None if is_installed else found

    with mock.patch.object(shutil, "which", which):
        yield
