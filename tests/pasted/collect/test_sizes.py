"""Tests that every source of a cluster view reports the file sizes, and the settings that must suit them."""

import re
from contextlib import closing
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import DATABASES, Database, sizes
from harness.cluster.liveness_probe import get_default_probe
from harness.cluster.northd import parse_probe_interval
from harness.cluster.preflight import Check
from harness.cluster.sizes import MIB, read_memory_limit
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.pasted.collect import script
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.diagnosis.conditions.size import detect_short_northd_probe
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.lab.session import needs_kubectl, start_lab

pytestmark = pytest.mark.slow

NB, SB = Database.NB, Database.SB


@pytest.fixture(scope="module")
def collected(tmp_path_factory) -> dict[str, str]:
    """A cluster file and its redacted form. The nth pod has n MiB of nb, 10n MiB of sb, and a limit of n GiB."""
    with closing(SimulatedExecutor(ClusterSpec(election_timer_ms=4000, versions=V1_17_6))) as lab:
        kubectl = create_fake_kubectl(lab, tmp_path_factory.mktemp("sizes"))
        view = lab.view()
    pods = {item["metadata"]["name"]: item for item in kubectl.objects if item["kind"] == "Pod"}
    for number, pod in enumerate(sorted(view.pods_of("ovn-central"), key=lambda pod: pod.node), 1):
        resources = {"limits": {"cpu": "3", "memory": f"{number}Gi"}, "requests": {"memory": "200Mi"}}
        pods[pod.name]["spec"]["containers"][0]["resources"] = resources
        if number > 1:  # The query fails in the first pod.
            (kubectl.path / pod.name / "northd-probe").write_text('"7000"\n')
        (kubectl.path / pod.name / "files").write_text(
            f"-rw-r----- 1 0 0 {number * MIB} Nov 24 08:10 ovnnb_db.db\n"
            f"-rw-r----- 1 0 0 {10 * number * MIB} Nov 24 08:10 ovnsb_db.db\n"
            f"-rw-r----- 1 0 0 {500 * MIB} Nov 24 08:10 ovnsb_db.db.backup\n"
        )
    return {"plain": kubectl.collect().stdout, "redacted": kubectl.collect("--redact").stdout}


@pytest.mark.parametrize("form", ["plain", "redacted"])
def test_cluster_file_has_sizes_timer_and_memory_limit(collected, form):
    view = read_cluster([Text("cluster.txt", collected[form])]).view
    assert sorted(report.file_bytes // MIB for report in view.reports) == [1, 2, 3, 10, 20, 30]
    assert (view.file_bytes(NB), view.file_bytes(SB)) == (3 * MIB, 30 * MIB)
    assert (view.election_timer_ms, view.memory_limit, view.northd_probe_ms) == (4000, 1024 * MIB, 7000)
    assert view.remarks == ()


@pytest.mark.parametrize("form", ["plain", "redacted"])
def test_cluster_file_has_liveness_probe(collected, form):
    settings = read_cluster([Text("cluster.txt", collected[form])]).view.workload("ovn-central").settings
    assert (settings.shows_probes, settings.liveness_probe) == (True, get_default_probe(V1_17_6.kube_ovn))


def test_sizes_are_read_from_listing_without_dates_as_lab_prints_it(collected):
    text, count = re.subn(r"(?m)^(-rw\S+ +\d+ +\S+ +\S+ +\d+) .* (\S+)$", r"\1 \2", collected["plain"])
    assert count
    assert read_cluster([Text("cluster.txt", text)]).view.file_bytes(SB) == 30 * MIB


def test_view_is_equal_but_has_unknown_sizes_if_input_omits_them(collected):
    text = re.sub(r"(?m)^-rw\S+ .* (\S+)$", r"\1", collected["plain"])
    text = re.sub(r',"resources":\{"limits":\{[^}]*\}\}', "", text)
    view = read_cluster([Text("cluster.txt", text)]).view
    assert (view.file_bytes(NB), view.file_bytes(SB), view.memory_limit) == (None, None, None)
    assert view == read_cluster([Text("cluster.txt", collected["plain"])]).view


@pytest.mark.parametrize(
    ("resources", "expected"),
    [
        ({"limits": {"memory": "1.5Gi"}}, 1536 * MIB),
        ({"limits": {"memory": "4G"}}, 4_000_000_000),
        ({"limits": {"memory": 1048576}}, MIB),
        ({"limits": {"memory": "0"}}, None),
        ({"limits": {"memory": "plenty"}}, None),
        ({"requests": {"memory": "1Gi"}}, None),
        ({"limits": ["memory"]}, None),
        (None, None),
    ],
)
def test_read_memory_limit_returns_bytes_or_none(resources, expected):
    assert read_memory_limit({"resources": resources}) == expected


@given(st.text(alphabet='0123456789.+-eEKMGi" \n', max_size=12) | st.text(max_size=12))
def test_parsers_return_number_or_none_for_any_text(text):
    limit, interval = read_memory_limit({"resources": {"limits": {"memory": text}}}), parse_probe_interval(text)
    assert limit is None or limit > 0
    assert interval is None or str(interval) in text


def test_kube_backend_reads_sizes_periodically_within_status_query(tmp_path, monkeypatch):
    pytest.importorskip("kubernetes")
    from harness.executors.kube.executor import FILE_SIZE_INTERVAL
    from tests.support.operations.backend_adapter import connect_kube_executor

    with closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6))) as lab:
        executor = connect_kube_executor(lab, tmp_path, monkeypatch)
        before = executor.view().file_bytes(NB)
        client = lab.client()
        client.start()
        lab.sleep(3)
        client.stop()
        executor.api.endings.clear()  # The adapter caches the output of the status script.
        assert executor.view().file_bytes(NB) == before > 0
        lab.sleep(FILE_SIZE_INTERVAL)
        view = executor.view()
        assert view.file_bytes(NB) > before
        assert all(report.file_bytes and report.status.storage == "ok" for report in view.reports)


@pytest.mark.parametrize(("min_modeled_mib", "expected"), [(0, 5000), (4, None)])
def test_kube_backend_reads_northd_probe_only_of_large_cluster(tmp_path, monkeypatch, min_modeled_mib, expected):
    pytest.importorskip("kubernetes")
    from tests.support.operations.backend_adapter import connect_kube_executor

    monkeypatch.setattr(sizes, "MIN_MODELED_MIB", min_modeled_mib)
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6))) as lab:
        executor = connect_kube_executor(lab, tmp_path, monkeypatch)
        assert [executor.view().northd_probe_ms for _ in range(2)] == [expected, expected]


@needs_kubectl
@pytest.mark.usefixtures("real_ovsdb")
def test_northd_probe_advice_removes_warning_on_real_servers(tmp_path):
    """The databases are small, so the test edits their sizes in the view."""

    def find_warnings() -> list[Check]:
        view = read_cluster([Text("cluster.txt", lab.type("sh", stdin=script()).stdout)]).view
        assert view.northd_probe_ms is not None
        reports = tuple(replace(report, file_bytes=200 * MIB) for report in view.reports)
        return detect_short_northd_probe.detect(replace(view, reports=reports))

    with start_lab(tmp_path, ClusterSpec(members=1, versions=V1_17_6), speed=2.0, backend="ovsdb") as lab:
        (warning,) = find_warnings()
        assert [lab.type(command).returncode for command in warning.commands] == [0]
        assert find_warnings() == []


@pytest.mark.usefixtures("real_ovsdb")
def test_ovsdb_backend_reports_size_of_real_file():
    with closing(executors.create("ovsdb", ClusterSpec(members=1, versions=V1_17_6))) as lab:
        (machine,) = (machine for machine in lab.machines if machine.name == "kube-ovn-control-plane")
        for database in DATABASES:
            before = len(machine.database_path(database).read_bytes())
            size = lab.view().file_bytes(database)
            assert 0 < before <= size <= len(machine.database_path(database).read_bytes())
