"""Compare the lab's workloads with the record of Kube-OVN's rendered charts, and test the tool that writes it."""

import copy
import json
import subprocess
from dataclasses import replace
from pathlib import Path
from string import Template

import pytest

from ci.upstream import chart_comparison, charts
from ci.upstream.chart_comparison import SIMPLIFICATIONS, build_lab_workloads, compare, list_unexpected
from ci.upstream.chart_facts import REFUSAL_PREFIX
from ci.upstream.chart_record import read_record, write_record
from ci.upstream.chart_rendering import RenderingFailed, find_helm
from ci.upstream.chart_variants import CHARTS, VARIANTS
from fake_kube import kube_ovn
from fake_kube.profile import kube_ovn_profile
from harness.cluster.kube_ovn_releases import NEWEST_KUBE_OVN, parse_release

RECORD = read_record()
VERSIONS = {(version.chart, release): version for version in RECORD for release in version.revisions}
RELEASE = "v1.17.6"


def has_differences(release: str) -> bool:
    return any(list_unexpected(chart, release, VERSIONS[chart, release].rendering) for chart in CHARTS)


@pytest.mark.parametrize("chart", CHARTS)
@pytest.mark.parametrize("newest", NEWEST_KUBE_OVN)
def test_lab_matches_chart_of_every_examined_release(newest: str, chart: str) -> None:
    minor, last_patch = parse_release(newest)
    assert (chart, newest) in VERSIONS, "run: python -m ci.upstream.charts CHECKOUT --record"
    for release in (f"v1.{minor}.{patch}" for patch in range(last_patch + 1)):
        if (version := VERSIONS.get((chart, release))) is not None:  # Some patch numbers have no tag.
            assert [*map(str, list_unexpected(chart, release, version.rendering))] == [], release


def test_every_simplification_is_still_needed() -> None:
    releases = (charts.FIRST_RELEASE, NEWEST_KUBE_OVN[-1])
    differing = {
        (difference.workload, difference.fact)
        for chart in CHARTS
        for release in releases
        for difference in compare(chart, release, VERSIONS[chart, release].rendering)
    }
    assert {(name, fact) for each in SIMPLIFICATIONS for name in each.workloads for fact in each.facts} == differing


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ('"periodSeconds": 15', '"periodSeconds": 10'),
        ('"initialDelaySeconds": 30', '"initialDelaySeconds": 60'),
        ('"maxSurge": 0, "maxUnavailable": 1', '"maxSurge": 1, "maxUnavailable": 1'),
        ('{"effect": "NoExecute", "operator": "Exists"},', ""),
        ('"OVN_DB_IPS"', '"DB_IPS"'),
        ('"$directory"', '"/etc/origin/ovn"'),
        ('"kubernetes.io/hostname"', '"topology.kubernetes.io/zone"'),
        ('"name": "openvswitch"', '"name": "ovs"'),
        ('"component": "network", ', ""),
    ],
)
def test_comparison_finds_mutated_manifest(monkeypatch: pytest.MonkeyPatch, old: str, new: str) -> None:
    text = kube_ovn._CHART_TEMPLATE.template
    assert old in text
    monkeypatch.setattr(kube_ovn, "_CHART_TEMPLATE", Template(text.replace(old, new, 1)))
    assert has_differences(RELEASE)


@pytest.mark.parametrize("release", ["v1.15.39", RELEASE])
@pytest.mark.parametrize(
    "flag",
    [
        *("affinity", "agents_see_databases", "chart_v2_repeats_label", "has_hostpath_init", "has_ic_controller"),
        *("liveness_failures", "monitor_uses_affinity", "ovs_surge", "sets_version_compatibility"),
    ],
)
def test_comparison_finds_mutated_profile(monkeypatch: pytest.MonkeyPatch, flag: str, release: str) -> None:
    profile = kube_ovn_profile(release)
    mutant = replace(profile, **{flag: not getattr(profile, flag)})
    monkeypatch.setattr(chart_comparison, "kube_ovn_profile", lambda _: mutant)
    assert has_differences(release)


def test_refused_layout_is_accepted_only_before_its_release() -> None:
    rendering = copy.deepcopy(VERSIONS[CHARTS[0], RELEASE].rendering)
    for workloads in rendering.values():
        workloads["ovn-central"]["containers"] = ["ovn-central", "ovn-nb", "ovn-sb", "ovn-northd"]
    assert list_unexpected(CHARTS[0], "master", rendering), "ovnswap would accept this layout"
    for workloads in rendering.values():
        workloads["ovn-central"]["readByOvnswap"] = f"{REFUSAL_PREFIX}separate containers"
    assert list_unexpected(CHARTS[0], "master", rendering) == []
    assert list_unexpected(CHARTS[0], "v1.18.0", rendering)


# -- the command, with real Helm and charts that are generated from the lab's workloads -------------------------------


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """Return a repository whose release matches the lab, and whose branch ``changed`` has a slower probe."""
    try:
        find_helm()
    except RenderingFailed as error:
        pytest.skip(str(error))
    root = tmp_path / "checkout"

    def git(*arguments: str) -> None:
        identity = ("-c", "user.name=test", "-c", "user.email=test@example.org")
        subprocess.run(["git", "-C", root, *identity, *arguments], check=True, capture_output=True)

    def commit_charts(probe_period: int) -> None:
        for chart in CHARTS:
            (root / "charts" / chart / "templates").mkdir(parents=True, exist_ok=True)
            (root / "charts" / chart / "Chart.yaml").write_text(f"apiVersion: v2\nname: {chart}\nversion: 1.17.6\n")
            text = format_template(chart).replace('"periodSeconds": 15', f'"periodSeconds": {probe_period}')
            (root / "charts" / chart / "templates" / "workloads.yaml").write_text(text)
        git("add", ".")
        git("commit", "-m", "charts")

    root.mkdir()
    git("init")
    commit_charts(probe_period=15)
    git("tag", RELEASE)
    git("switch", "-c", "changed")
    commit_charts(probe_period=20)
    return root


def format_template(chart: str) -> str:
    """Return a template that selects the workloads of a variant by the number of nodes that it looks up."""
    lines = []
    for variant in VARIANTS:
        lines.append(f'{{{{ if eq (len (get (lookup "v1" "Node" "" "") "items")) {len(variant.addresses)} }}}}')
        for item in build_lab_workloads(chart, RELEASE, variant):
            lines += [
                "---",
                f"kind: {item['kind']}",
                *(f"{key}: {json.dumps(item[key])}" for key in ("metadata", "spec")),
            ]
        lines.append("{{ end }}")
    return "\n".join(lines)


@pytest.mark.slow
def test_command_records_release_and_fails_for_changed_branch(
    checkout: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    record = tmp_path / "record.json"
    write_record([], record)
    assert charts.main([str(checkout), "--record"], record) == 0, capsys.readouterr()
    assert charts.main([str(checkout), "--record", "changed"], record) == 1
    assert "periodSeconds=20" in capsys.readouterr().out
    assert [(version.chart, version.revisions) for version in read_record(record)] == [
        (chart, (RELEASE,)) for chart in CHARTS
    ]
    assert charts.main([str(checkout), "missing"], record) == 1


def test_problems_include_difference_from_record() -> None:
    version = VERSIONS[CHARTS[0], RELEASE]
    assert charts.list_problems(version, version) == []
    assert len(charts.list_problems(version, VERSIONS[CHARTS[0], charts.FIRST_RELEASE])) == 1
