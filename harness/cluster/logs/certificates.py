"""The openssl commands that check a member's certificates, and the parser for their output. They read no key."""

from __future__ import annotations

import re

from harness.cluster.logs.evidence import CERTIFICATE_FILES, ChainCheck

MIN_VALID_SECONDS = 3600
"""The time for which the certificates must remain valid, so that they do not expire during a change."""

_CERTIFICATE, _BUNDLE = CERTIFICATE_FILES
_FILES = f"-CAfile {_BUNDLE} -untrusted {_CERTIFICATE} {_CERTIFICATE}"
DATE_COMMAND = f"openssl x509 -noout -enddate -in {_CERTIFICATE}"
CHAIN_COMMAND = f"openssl verify {_FILES}"
"""Verifies the chain with every CA in the bundle, as OVS does. ``openssl x509`` would read only the first."""
FUTURE_CHAIN_COMMAND = f"openssl verify -attime $(($(date +%s) + {MIN_VALID_SECONDS})) {_FILES}"
DIGEST_COMMAND = f"sha256sum {_BUNDLE}"


def parse_chain_check(output: str, pod: str, place: str, *, is_future: bool) -> ChainCheck | None:
    """Parse the output of ``openssl verify``. Return None if it has no result, for example if openssl is missing."""
    if (failure := re.search(r"(?m)^error \d+ at \d+ depth lookup: ?(\w[^\r\n]{0,200})", output)) is not None:
        return ChainCheck(pod, place, failure[1].strip(), is_future)
    return ChainCheck(pod, place, "", is_future) if re.search(r"(?m)cert: OK\r?$", output) else None


def parse_bundle_digest(output: str) -> str:
    """Return the digest of the CA bundle in the output of sha256sum, or ""."""
    match = re.search(r"(?m)^([0-9a-f]{64}) [ *]\S*cacert\r?$", output)
    return match[1] if match is not None else ""
