"""Build the TLS settings for an API server, with the same certificate checks as kubectl."""

import os
import re
import ssl
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager

from harness.executors.kube.credentials import Credential
from harness.executors.kube.kubeconfig import Context
from harness.util.decoding import decode_text

_PEM_CERTIFICATE_PATTERN = re.compile(rb"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)


def read_ca_certificates(context: Context) -> str:
    """Return the cluster's CA certificates in PEM format, or "" if the kubeconfig names none."""
    content = context.cluster.read_pem("certificate-authority")
    # Extract only the certificates, because the ssl module rejects non-ASCII comments between them.
    certificates = _PEM_CERTIFICATE_PATTERN.findall(content)
    if content and not certificates:
        raise context.cluster.invalid_entry_error("certificate-authority contains no PEM certificate")
    return decode_text(b"\n".join(certificates), f"the certificate-authority of {context.cluster.file}")


def create_context(context: Context, credential: Credential) -> ssl.SSLContext:
    """Return an SSL context that verifies the server's certificate chain and host name.

    It does not set ``VERIFY_X509_STRICT``, which is the default since Python 3.13. That flag rejects certificates
    without key identifiers. Long-lived clusters have such certificates, and kubectl accepts them.
    """
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.minimum_version = ssl.TLSVersion.TLSv1_2
    tls.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # The kubeconfig's CA can be an intermediate CA.
    tls.hostname_checks_common_name = False
    if context.cluster.get_bool("insecure-skip-tls-verify"):
        tls.check_hostname = False
        tls.verify_mode = ssl.CERT_NONE
    elif trusted := read_ca_certificates(context):
        try:
            tls.load_verify_locations(cadata=trusted)
        except ssl.SSLError, TypeError:
            raise context.cluster.invalid_entry_error("certificate-authority contains an invalid certificate") from None
    else:
        tls.load_default_certs()
    if credential.certificate:
        with private_file(credential.certificate + b"\n" + credential.key) as path:
            try:
                tls.load_cert_chain(path, password="")  # Without a password, OpenSSL would prompt for one.
            except ssl.SSLError:
                problem = "the client certificate and key are invalid, encrypted, or do not match"
                raise context.user.invalid_entry_error(problem) from None
    return tls


@contextmanager
def private_file(content: bytes) -> Iterator[str]:
    """Yield the path of a temporary file with ``content``, because the ssl module reads keys only from files.

    On Linux the file has no name, so the key is not left on disk if the process is killed.
    """
    if sys.platform != "linux":  # Other systems cannot reopen a file that has no name.
        with tempfile.NamedTemporaryFile() as named:
            named.write(content)
            named.flush()
            yield named.name
        return
    # Python lacks memfd_create if it was built for glibc before 2.27, as conda-forge's is.
    has_memfd = hasattr(os, "memfd_create")
    with open(os.memfd_create("kubeconfig"), "w+b") if has_memfd else tempfile.TemporaryFile(dir="/dev/shm") as file:
        file.write(content)
        file.flush()
        yield f"/proc/self/fd/{file.fileno()}"
