"""Add the simulator's C extensions to the wheel if ``OVNSWAP_BUILD`` is ``compiled``.

The hatch-mypyc plugin is not used, because it puts each extension next to its source, where every import would load it.
``harness/util/compiled.py`` explains why only ``rehearse`` and ``gate`` may do that.
"""

import os
import sys
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


def is_compiled_build() -> bool:
    """Return whether the user asked for a compiled wheel. Exit if OVNSWAP_BUILD has an unknown value."""
    kind = os.environ.get("OVNSWAP_BUILD") or "pure"
    if kind not in ("pure", "compiled"):
        sys.exit(f"invalid OVNSWAP_BUILD {kind!r} -> use pure (the default) or compiled")
    return kind == "compiled"


class WheelBuildHook(BuildHookInterface):
    def dependencies(self) -> list[str]:
        return self.config["compiler-dependencies"] if is_compiled_build() else []

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if not is_compiled_build():
            return
        if version == "editable":
            sys.exit("an editable install cannot be compiled -> unset OVNSWAP_BUILD, and run make compiled")
        sys.path.insert(0, self.root)
        from bench.compile import build_for_wheel
        from harness.util.compiled import WHEEL_FOLDER

        self.folder = tempfile.TemporaryDirectory()
        extensions = Path(self.folder.name, "extensions")
        build_for_wheel(extensions)
        build_data["force_include"][str(extensions)] = WHEEL_FOLDER
        build_data.update(pure_python=False, infer_tag=True)

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        if is_compiled_build():
            self.folder.cleanup()
