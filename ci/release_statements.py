"""The lines of pages and scripts that state the default or the newest examined releases.

``make regenerate`` rewrites them from the code, and ``tests/repository/test_regenerate.py`` checks them. Do not list
a line that describes a measurement or the behavior of one release.
"""

import re
from collections.abc import Mapping

from harness.cluster.kube_ovn_releases import NEWEST_KUBE_OVN, NEWEST_KUBERNETES
from harness.cluster.spec import TODAY

_ALL_VERSIONS = "Kubernetes {kubernetes}, Kube-OVN {kube_ovn}, OVS {ovs}"
STATEMENTS = (
    ("README.md", f"tested: 3 members on {_ALL_VERSIONS}"),
    ("README.zh.md", f"tested: 3 members on {_ALL_VERSIONS}"),
    ("ci/lab.sh", "DEFAULT_RELEASE={kube_ovn}"),
    ("docs/explanation/design.md", "the source of Kubernetes 1.20 to {newest_kubernetes}"),
    ("docs/explanation/design.md", "from v1.10.0 up to {newest_kube_ovn}"),
    ("docs/how-to/rehearse.md", "tested: Kube-OVN {kube_ovn}; Kubernetes {kubernetes}"),
    ("docs/reference/python-api.md", "Sets the release. The default is {kube_ovn}"),
    ("docs/reference/rehearsals.md", "default releases: Kubernetes {kubernetes}, Kube-OVN {kube_ovn} and OVS {ovs}"),
)
"""Each file with a template for its statement. The fields are the keys of :data:`CURRENT_VALUES`."""

CURRENT_VALUES = {
    "kubernetes": "{}.{}".format(*TODAY.kubernetes),
    "kube_ovn": TODAY.kube_ovn,
    "ovs": TODAY.ovs,
    "newest_kubernetes": "{}.{}".format(*NEWEST_KUBERNETES),
    "newest_kube_ovn": f"{', '.join(NEWEST_KUBE_OVN[:-1])} and {NEWEST_KUBE_OVN[-1]}",
}
_VERSION = r"v?\d+(?:\.\d+)+"
_VERSION_LIST = rf"{_VERSION}(?:(?:, | and ){_VERSION})*"


def update_statement(text: str, template: str, values: Mapping[str, str] = CURRENT_VALUES) -> str:
    """Return ``text`` with ``values`` in each match of ``template``. Raise ValueError if there is no match."""
    fixed_parts = re.split(r"\{\w+\}", template)
    pattern = _VERSION_LIST.join(map(re.escape, fixed_parts))
    updated, count = re.subn(pattern, template.format_map(values), text)
    if count == 0:
        raise ValueError(f"statement {template!r} not found -> update its template in ci/release_statements.py")
    return updated
