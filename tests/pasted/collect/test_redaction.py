"""Tests for ``--redact``, which replaces names and addresses while keeping the cluster file usable."""

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.pasted.collect import script
from harness.pasted.collect.redaction import redact
from tests.support.cli import error_message, ovnswap
from tests.support.collect.fake_kubectl import FakeKubectl, create_fake_kubectl
from tests.support.messages import mentions

pytestmark = pytest.mark.slow

NODES = (
    ("fra1-rack12.acme.example", "10.9.0.17"),
    ("fra1-rack1.acme.example", "10.9.0.20"),
    ("master", "10.9.0.30"),
    ("spare.acme.example", "10.9.1.2"),
)
SPEC = ClusterSpec(
    members=3,
    spares=1,
    nodes=NODES,
    namespace="acme-net",
    label=("acme.example/ovn", "acme-yes"),
    directory="/srv/acme/ovn",
    versions=V1_17_6,
)
AWKS = [name for name in ("mawk", "gawk", "original-awk", "busybox") if shutil.which(name)]
ERRORS = """$ kubectl -n acme-net exec ovn-central-1 -c ovn-central -- sh
error: Error from server: Get "https://api.acme.example:6443/x": dial tcp 10.9.0.17:10250: i/o timeout
error: Error from server (Forbidden): pods is forbidden: User "jo@acme.example" cannot list resource "pods"
error: acme broke
-rw-r--r-- 1 501 20 17 Nov 24 09:00 acme.bak
-rw-r--r-- 1 501 20 17 Nov 24 09:00 .ovnnb_db.db.~lock~
-rw-r--r-- 1 501 20 17 Nov 24 09:00 ovnnb_db.db.backup-acme
$ kubectl -n acme-net exec ovn-central-1 -c ovn-central -- ovn-appctl -T 10 -t /var/run/ovn/ovnnb_db.ctl \
cluster/status OVN_Northbound
tcp:[fd00:9::20]:6643 tcp:[fd00:9::3]:6643 tcp:[fd00:9:0:0:0:0:0:100]:6643 ssl:10.9.0.17:6643 12:34:56
Address: ssl:db-0.acme.example:6643
"""
END = "# end of ovnswap cluster file\n"


def add_output(file: str, output: str) -> str:
    return file.replace(END, output + END)


@pytest.fixture(scope="module")
def lab() -> Iterator[SimulatedExecutor]:
    with closing(SimulatedExecutor(SPEC)) as executor:
        yield executor


@pytest.fixture(scope="module")
def kubectl(lab: SimulatedExecutor, tmp_path_factory: pytest.TempPathFactory) -> FakeKubectl:
    fake = create_fake_kubectl(lab, tmp_path_factory.mktemp("kubectl"))
    for item in fake.objects:
        if item["kind"] == "DaemonSet":
            item["metadata"]["name"] = "acme-ovs"
            item["spec"]["template"]["spec"]["containers"][0]["image"] = "acme.example:5000/acme/kube-ovn:v1.13.15-acme"
    return fake


@pytest.fixture(scope="module")
def file(kubectl: FakeKubectl) -> str:
    process = kubectl.collect()
    assert process.returncode == 0, process.stderr
    return process.stdout


def test_redact_removes_all_names_and_addresses(file: str) -> None:
    redacted = redact(add_output(file, ERRORS), "cluster.txt")
    assert "acme" in file
    assert not re.search(r"acme|fra1|rack|spare|10\.9\.|fd00|\bjo\b|501", redacted)
    assert "error: i/o timeout" not in redacted
    assert "error: timeout\nerror: Forbidden\nerror: left out\n" in redacted
    assert "09:00 other\n" in redacted
    assert ".ovnnb_db.db.~lock~" in redacted
    assert "09:00 ovnnb_db.db.backup-1\n" in redacted
    assert (
        "tcp:[2001:db8::2]:6643 tcp:[2001:db8::1]:6643 tcp:[2001:db8::3]:6643 ssl:198.18.0.1:6643 12:34:56" in redacted
    )


def test_redacted_file_gives_equivalent_status(file: str, tmp_path: Path) -> None:
    """Placeholders preserve the order and equality of the values that they replace."""
    (tmp_path / "before").write_text(file)
    assert ovnswap("collect", "--redact", str(tmp_path / "before"), "-f", str(tmp_path / "after")).exit_code == 0
    before, after = (ovnswap("status", str(tmp_path / name), "-o", "json").stdout for name in ("before", "after"))
    names = {node: f"node-{n}" for n, node in enumerate(sorted(name for name, _ in NODES if name != "master"), 1)}
    names |= {address: f"198.18.0.{n}" for n, (_, address) in enumerate(NODES, 1)}
    names["acme-ovs"] = "name-03"
    for name in sorted(names, key=len, reverse=True):
        before = before.replace(name, names[name])
    assert strip_source_field(before) == strip_source_field(after)


def strip_source_field(text: str) -> str:
    return re.sub(r'"source": .*', "", text)


@pytest.mark.parametrize("awk", AWKS)
def test_redaction_is_identical_in_every_awk(awk: str, file: str) -> None:
    text = script()
    program, known = (re.search(rf"^{name}='(.*?)'$", text, re.M | re.S) for name in ("redaction", "known"))
    assert program is not None
    assert known is not None
    command = ["busybox", "awk"] if awk == "busybox" else [awk]
    env = {"known": known[1], "LC_ALL": "C", "PATH": os.environ["PATH"]}
    process = subprocess.run(
        [*command, program[1]], input=add_output(file, ERRORS), env=env, capture_output=True, text=True, check=True
    )
    assert process.stdout == redact(add_output(file, ERRORS), "cluster.txt")


def test_script_redacts_its_own_output(kubectl: FakeKubectl, file: str) -> None:
    process = kubectl.collect("--redact")
    assert process.returncode == 0, process.stderr
    timestamp = re.compile(r"^20\d\d-.*Z$", re.M)
    assert timestamp.sub("", process.stdout) == timestamp.sub("", redact(file, "cluster.txt"))


def test_redact_rejects_input_other_than_cluster_file(tmp_path: Path) -> None:
    (tmp_path / "pods").write_text("NAME READY\nacme 1/1\n")
    result = ovnswap("collect", "--redact", str(tmp_path / "pods"))
    assert result.exit_code == 2
    assert mentions(error_message(result), tmp_path / "pods", "sh collect.sh")
