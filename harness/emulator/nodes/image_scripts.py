"""Report the checksums of the scripts in a lab's Kube-OVN image. The lab has the checksums, but not the files."""

from harness.cluster.kube_ovn_scripts import SCRIPT_PATHS, find_checksums
from harness.shell.file_tools import checksum
from harness.shell.interpreter import ProgramCall


async def run_sha256sum(release: str, call: ProgramCall) -> int:
    """Implement ``sha256sum`` in a container of Kube-OVN ``release``."""
    if not call.words or not all(word in SCRIPT_PATHS for word in call.words):
        return await checksum(call)
    checksums, code = find_checksums(release), 0
    for path in call.words:
        if SCRIPT_PATHS[path] in checksums:
            call.write(f"{checksums[SCRIPT_PATHS[path]]}  {path}\n")
        else:
            code = call.fail(f"{path}: No such file or directory")
    return code
