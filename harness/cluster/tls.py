"""Determine whether Kube-OVN uses TLS, and check a member's certificates with openssl commands that read no key."""

import re

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.evidence import CERTIFICATE_FILES, ChainCheck

MIN_VALID_SECONDS = 3600
"""The time for which the certificates must remain valid, so that they do not expire during a change."""

_CERTIFICATE, _BUNDLE = CERTIFICATE_FILES
_FILES = f"-CAfile {_BUNDLE} -untrusted {_CERTIFICATE} {_CERTIFICATE}"
DATE_COMMAND = f"openssl x509 -noout -enddate -in {_CERTIFICATE}"
CHAIN_COMMAND = f"openssl verify {_FILES}"
"""Verifies the chain with every CA in the bundle, as OVS does. ``openssl x509`` would read only the first."""
FUTURE_CHAIN_COMMAND = f"openssl verify -attime $(($(date +%s) + {MIN_VALID_SECONDS})) {_FILES}"
DIGEST_COMMAND = f"sha256sum {_BUNDLE}"


def is_tls_enabled(view: ClusterView) -> bool | None:
    """Return whether ovn-central has ENABLE_SSL set, as start-db.sh reads it, or None if the input does not show it."""
    central = view.workload(CENTRAL)
    environments = [central.env] if central is not None else []
    environments += [pod.env for pod in view.pods_of(CENTRAL) if pod.active]
    return next((env["ENABLE_SSL"] not in ("", "false") for env in environments if "ENABLE_SSL" in env), None)


def find_real_tls(view: ClusterView) -> bool | None:
    """Return whether the user's cluster uses TLS, or None if that is unknown.

    A lab never has ENABLE_SSL set, so its view says nothing about the cluster that it stands for.
    """
    has_tls = is_tls_enabled(view)
    return has_tls if has_tls or view.from_input else None


def parse_chain_check(output: str, pod: str, place: str, *, is_future: bool) -> ChainCheck | None:
    """Parse the output of ``openssl verify``. Return None if it has no result, for example if openssl is missing."""
    if (failure := re.search(r"(?m)^error \d+ at \d+ depth lookup: ?(\w[^\r\n]{0,200})", output)) is not None:
        return ChainCheck(pod, place, failure[1].strip(), is_future)
    return ChainCheck(pod, place, "", is_future) if re.search(r"(?m)cert: OK\r?$", output) else None


def parse_bundle_digest(output: str) -> str:
    """Return the digest of the CA bundle in the output of sha256sum, or ""."""
    match = re.search(r"(?m)^([0-9a-f]{64}) [ *]\S*cacert\r?$", output)
    return match[1] if match is not None else ""
