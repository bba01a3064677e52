"""Tests for the reader of ``helm upgrade``. ``emulator/test_real_helm.py`` compares it with real Helm."""

import shlex
from dataclasses import replace

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from harness.emulator.helm.command import HelmError, RejectedByHelm, UnsupportedHelmInput
from harness.emulator.helm.options import SET_OPTIONS
from harness.emulator.helm.upgrade import replace_member_list
from harness.gate.report.verdict import relies_on_stored_values
from tests.support import helm
from tests.support.views import healthy

V1, V2, COPY = "kubeovn/kube-ovn", "oci://mirror/charts/kube-ovn-v2", "./vendor/kube-ovn-v2"
VIEW = healthy(3).view()
A, B = "10.0.0.1", "10.0.0.2"


def describe(options: str, chart: str = V1, view=VIEW) -> str:
    return str(helm.read(shlex.split(options), chart=chart).describe_unsimulated(view))


@pytest.mark.parametrize(
    ("chart", "options", "addresses"),
    [
        (V1, f"--set 'MASTER_NODES={A}\\,{B}'", (A, B)),
        (V1, f"--set masterNodes={{{A}}}", ()),
        (V1, f"--set MASTER_NODES={A} --set MASTER_NODES=null", ()),
        (V1, f"--set other.MASTER_NODES={A} --description MASTER_NODES={A}", ()),
        (V2, f"--set masterNodes={{{A},{B}}}", (A, B)),
        (V2, f"--set masterNodes[1]={B}", (B,)),
        (V2, f"--set-literal masterNodes={A},{B}", (A, B)),
        (V2, f"--set MASTER_NODES={A}", ()),
        ("./kube-ovn-v2-v1.16.2.tgz", f"--set MASTER_NODES={A}", ()),
        ("charts/kube-ovn/", f"--set masterNodes={A}", ()),
        (COPY, f"--set MASTER_NODES={A}", ()),
        (COPY, f"--set masterNodes={{{A}}}", (A,)),
    ],
)
def test_upgrade_takes_members_from_key_of_its_chart(chart: str, options: str, addresses: tuple[str, ...]) -> None:
    assert helm.read(shlex.split(options), chart=chart).addresses == addresses


@pytest.mark.parametrize(
    ("chart", "options", "error"),
    [
        (V1, f"--set MASTER_NODES={A},{B}", RejectedByHelm),
        (V1, f"--set MASTER_NODES={{{A},{B}}}", RejectedByHelm),  # The template needs a string.
        (V1, "-f absent.yaml", UnsupportedHelmInput),
        (V1, "--set-file MASTER_NODES=absent.txt", UnsupportedHelmInput),
        (V1, "--post-renderer ./patch", UnsupportedHelmInput),
        (V1, "--reuse-value", UnsupportedHelmInput),
        ("./cni", f"--set MASTER_NODES={A}", UnsupportedHelmInput),
        ("acme/platform", f"--set kube-ovn.MASTER_NODES={A}", UnsupportedHelmInput),
    ],
)
def test_upgrade_raises_if_rejected_or_unknown(chart: str, options: str, error: type[HelmError]) -> None:
    with pytest.raises(error):
        helm.read(shlex.split(options), chart=chart)


@pytest.mark.parametrize(
    ("chart", "assignment"),
    [
        (V1, "OVN_DIR=/data/ovn"),
        (V1, "OVN_DIR=null"),
        (V1, "namespace=network"),
        (V1, "MASTER_NODES_LABEL=ovn=true"),
        (V1, "OVN_CENTRAL_MODE=single"),
        (V1, "installMode=dataPlaneOnly"),
        (V1, "networking.ENABLE_SSL=true"),
        (V1, "networking.TLS_CURVE_PREFERENCES={X25519}"),
        (V2, "networking.tlsCurvePreferences={X25519}"),
        (V1, "ovn-central.hcp.enabled=true"),
        (V1, "ovn-central.limits.memory=64Mi"),
        (V1, "ovn-central.nodeSelector.infra="),
        (V1, "ovn-central.tolerations=null"),
        (V1, "ovn-central.addedInLaterRelease=1"),
        (V2, "ovsOvn.ovnDirectory=/data/ovn"),
        (V2, "masterNodesLabels.infra="),
        (V2, "central.extraEnv[0].name=DB_NB_PORT"),
        (COPY, "ovsOvn.ovnDirectory=/data/ovn"),
    ],
)
def test_value_that_affects_central_is_not_simulated(chart: str, assignment: str) -> None:
    name = assignment.partition("=")[0].partition("[")[0].removesuffix(".infra")
    assert name in describe(f"--set {assignment}", chart)


@pytest.mark.parametrize(("chart", "name"), [(V1, "networking.TLS_MIN_VERSION"), (V2, "networking.tlsMinVersion")])
@pytest.mark.parametrize(("release", "is_change"), [("v1.17.4", True), ("v1.17.5", False)])
def test_tls_13_is_change_only_before_it_became_default(chart: str, name: str, release: str, is_change: bool) -> None:
    assert (name in describe(f"--set {name}=TLS13", chart, healthy(3).kube_ovn(release).view())) == is_change


@pytest.mark.parametrize(
    ("chart", "options"),
    [
        (V1, "--set OVN_DIR=/etc/origin/ovn/,namespace=kube-system,MASTER_NODES_LABEL=kube-ovn/role=master"),
        (V1, "--set ovn-central.limits.cpu=3 --set-string networking.PROBE_INTERVAL=180000"),
        (V1, "--set func.ENABLE_LB=false,kube-ovn-pinger.limits.cpu=1,global.images.natgateway.tag=dev"),
        (V1, "--set global.registry.address=docker.io/kubeovn,ovn-central.hcp.replicas=5"),
        (V1, "--set ovsOvn.ovnDirectory=/data/ovn"),
        (V2, "--set OVN_DIR=/data/ovn"),
        (V2, "--set central.labels.team=net,central.image.tag= --set-json 'central.extraEnv=[],central.podLabels={}'"),
    ],
)
def test_harmless_value_is_accepted(chart: str, options: str) -> None:
    assert describe(options, chart) == ""


@pytest.mark.parametrize(
    ("options", "is_changed"),
    [
        ("", False),
        ("--reuse-values --set a=1", False),
        ("--set OVN_DIR=/data/ovn", False),
        ("--set a=1", True),
        ("--reset-values", True),
        ("--reuse-values --set OVN_DIR=/etc/origin/ovn", True),
    ],
)
def test_default_directory_is_change_if_cluster_uses_another(options: str, is_changed: bool) -> None:
    assert ("OVN_DIR" in describe(options, view=replace(VIEW, directory="/data/ovn"))) is is_changed


@pytest.mark.parametrize(
    ("chart", "key", "option", "is_simulated"),
    [
        (V2, "example.org/ovn", "--reuse-values", False),
        (V2, "example.org/ovn", "--reset-then-reuse-values", True),
        (V2, "kube-ovn/role", "--reuse-values", True),
        (V1, "example.org/ovn", "--reuse-values", True),
    ],
)
def test_reuse_values_is_not_simulated_for_chart_v2_with_custom_label(
    chart: str, key: str, option: str, is_simulated: bool
) -> None:
    assert (describe(f"{option} --set a=1", chart, replace(VIEW, label=(key, "true"))) == "") is is_simulated


@pytest.mark.parametrize(("chart", "option"), [(V1, "--reuse-values"), (V2, "--reset-then-reuse-values")])
def test_advice_recommends_option_that_keeps_custom_label(chart: str, option: str) -> None:
    view = replace(VIEW, label=("example.org/ovn", "true"))
    assert option in describe("--set a=1", chart, view).split()
    assert describe(f"--set a=1 {option}", chart, view) == ""


@pytest.mark.parametrize(("release", "is_changed"), [("v1.12.35", True), ("v1.13.15", False)])
def test_replica_count_matters_only_in_v1_12(release: str, is_changed: bool) -> None:
    view = replace(VIEW, versions=replace(VIEW.versions, kube_ovn=release))
    assert bool(describe("--set replicaCount=1", view=view)) is is_changed
    assert describe("--set replicaCount=3", view=view) == ""


def test_replace_member_list_keeps_other_assignments() -> None:
    argument = replace_member_list("--set=a=1,masterNodes={x,y},b=2", [A, B])
    assert helm.read([argument]).values == {"a": 1, "masterNodes": f"{A},{B}", "b": 2}


@pytest.mark.parametrize(
    ("command", "relies"),
    [
        (f"upgrade kube-ovn {V1}", True),
        (f"upgrade kube-ovn {V1} \\\n  -f a.yaml --reuse-values", True),
        ('upgrade "$RELEASE" "$CHART" --reset-then-reuse-values', True),
        (f"upgrade kube-ovn {V1} \\\n  -f a.yaml", False),
        (f"upgrade kube-ovn {V1} --reuse-values --set MASTER_NODES={A}", False),
        ("upgrade shop ./shop", False),
    ],
)
def test_reliance_on_stored_values_is_detected(command: str, relies: bool) -> None:
    assert relies_on_stored_values(f"helm {command}\n".encode()) is relies


def join_tokens(*tokens: str) -> st.SearchStrategy[str]:
    names = ("MASTER_NODES", "masterNodes", "central", "ovn-central", "global", "networking", "OVN_DIR", "namespace")
    return st.lists(st.sampled_from([*tokens, *names]) | st.text(max_size=2), max_size=12).map("".join)


OPTIONS = st.tuples(st.sampled_from([*SET_OPTIONS, "values"]), join_tokens(*'.,=[]{}\\"01', "null", "a.yaml", "="))
YAML = join_tokens(": ", "\n", "\n  ", "- ", "&a ", "*a", "<<: ", "---\n", "!x ", "? ", "1e999", "0x", *"[]{},'1")
ALIAS_BOMB = "a0: &a0 [x]\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}, *a{n}]\n" for n in range(40))


@pytest.mark.slow
@settings(max_examples=max(500, settings().max_examples), deadline=None)
@given(
    options=st.lists(OPTIONS, max_size=2),
    content=YAML.map(str.encode) | st.binary(max_size=20) | st.just(b""),
    chart=st.sampled_from([V1, V2, COPY]),
)
@example(options=[], content=ALIAS_BOMB.encode(), chart=V1)
@example(options=[], content=b"a: " + b"[" * 5000, chart=V1)
@example(options=[], content=b"a: " + b"9" * 5000, chart=V1)
@example(options=[("set", "a" + "[0]" * 5000 + "=1")], content=b"", chart=V1)
@example(options=[("set-json", "central=" + '{"a":' * 900 + "1" + "}" * 900)], content=b"", chart=V2)
@example(options=[("set-json", '{"central":' + '{"a":' * 900 + "1" + "}" * 901)], content=b"", chart=V2)
def test_reader_raises_only_helm_error(options: list[tuple[str, str]], content: bytes, chart: str) -> None:
    arguments = ["-f", "a.yaml", *(f"--{name}={text}" for name, text in options)]
    try:
        upgrade = helm.read(arguments, {"a.yaml": content}, chart)
    except HelmError as error:
        message = str(error)
    else:
        message = str(upgrade.after(upgrade).describe_unsimulated(VIEW))
    assert not message or " -> " in message or "version change" in message
