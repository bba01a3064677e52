"""Real certificates and CA bundles, with programs that read them in place of the files in /var/run/tls."""

import shlex
import shutil
import subprocess
from pathlib import Path

from tests.support.collect.fake_kubectl import SCRIPT_CHECKSUMS

BUNDLES = [
    (("expired", "current"), "current", []),
    (("current", "expired"), "expired", ["certificate-expired"]),
    (("current",), "other", ["certificate-invalid"]),
]
"""The CAs in ``cacert``, the CA that signs ``cert``, and the expected findings."""


def install_certificates(directory: Path, programs: Path, bundle: tuple[str, ...], issuer: str) -> None:
    """Write ``key``, ``cert`` and ``cacert`` to ``directory``, and wrappers that read them to ``programs``."""
    directory.mkdir()
    (directory / "ca.ext").write_text("basicConstraints=critical,CA:TRUE\n")

    def openssl(arguments: str) -> None:
        subprocess.run(["openssl", *arguments.split()], cwd=directory, check=True, capture_output=True)

    def request(name: str, key: str) -> None:
        openssl(f"req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {key} -subj /CN={name} -out request")

    for name in dict.fromkeys((*bundle, issuer)):
        request(name, f"{name}.key")
        days = -1 if name == "expired" else 900
        openssl(f"x509 -req -in request -signkey {name}.key -days {days} -extfile ca.ext -out {name}.pem")
    request("member", "key")
    openssl(f"x509 -req -in request -CA {issuer}.pem -CAkey {issuer}.key -set_serial 7 -days 90 -out cert")
    (directory / "cacert").write_text("".join((directory / f"{name}.pem").read_text() for name in bundle))
    for name in ("openssl", "sha256sum"):
        script = f'for word; do shift; set -- "$@" "${{word#/var/run/tls/}}"; done\nexec {shutil.which(name)} "$@"\n'
        (programs / name).write_text(f"#!/bin/sh\n{SCRIPT_CHECKSUMS}cd {shlex.quote(str(directory))} || exit\n{script}")
        (programs / name).chmod(0o755)
