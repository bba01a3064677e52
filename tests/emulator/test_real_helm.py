"""Compare ovnswap's reader of Helm values with real Helm 3 and Helm 4."""

import base64
import json
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest
from hypothesis import event, given, reject, seed, settings

from harness.emulator.helm.command import RejectedByHelm, UnsupportedHelmInput
from harness.emulator.helm.values import merge_values
from tests.support import helm
from tests.support.lab import real_kubernetes
from tests.support.lab.session import start_lab

pytestmark = [real_kubernetes.needs_real_kubernetes, pytest.mark.slow, pytest.mark.needs_api_server]

DEFAULTS = {"m": {"a": "default", "z": "default"}, "z": "default"}
FILES = {
    "one.yaml": b"a: 1\nm: {a: 1, b: [1, 2]}\n",
    "two.yaml": b"a: 2\nm: {b: [3], z: null}\n",
    "x,y.yaml": b"a: comma\n",
    "-": b"a: stdin\n",
}


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    helm.write_chart(path := tmp_path_factory.mktemp("helm"), DEFAULTS)
    return path


def drop_nulls(value: Any) -> Any:
    """Remove the nulls from maps. Helm keeps some of them, but a template treats them like missing keys."""
    if not isinstance(value, dict):
        return value
    return {key: drop_nulls(item) for key, item in value.items() if item is not None}


def to_json(values: Any) -> str:
    """Serialize ``values`` for a comparison in which true differs from 1."""
    return json.dumps(drop_nulls(values), sort_keys=True)


def read_with_ovnswap(arguments: Sequence[str], files: Mapping[str, bytes]) -> str:
    try:
        return to_json(merge_values(DEFAULTS, helm.read(arguments, files).values))
    except RejectedByHelm:
        return to_json(None)


def read_with_helm(directory: Path, arguments: Sequence[str], files: Mapping[str, bytes]) -> list[str]:
    return [to_json(helm.render_values(program, directory, arguments, files)) for program in helm.REAL_HELM.values()]


@pytest.mark.parametrize(
    "options",
    [
        "-f one.yaml -f two.yaml",
        "--values two.yaml --values=one.yaml",
        "-f=one.yaml,two.yaml",
        """-f '"x,y.yaml"'""",
        "-f one.yaml -f -",
        "--set a=3 -f one.yaml",
        "--set-literal a=5,6 --set-file a=one.yaml --set-string a=3 --set a=2 --set-json a=1",
        "--set-file a=one.yaml --set-string a=3",
        "--set-string a=3 --set a=2",
        "--set a=2 --set-json a=1",
        "--set z=null,m.a=null",
        "--set 'a=x\\,y,b={1,x},c\\.d=007,e=TRUE,f=9223372036854775808,g='",
        "-f one.yaml --set m.b[3]=x",
        "--set a[1].b=1,a[0][1]=2",
        """--set-json 'a={"b": [1, null]}, b="x,y",c='""",
        "--description --set --set a=1",
        "--set a=x,y",
        "--set a=x,y,b=1",
        "--set a={x",
        "--set a[-1]=x",
        "--set a[65537]=x",
        "--set a=1,a.b=2",
        "--set-json a=NaN",
        "--set",
        "--set a=x, y",
    ],
)
def test_reader_matches_helm_for_options(directory: Path, options: str) -> None:
    arguments = shlex.split(options)
    assert read_with_helm(directory, arguments, FILES) == [read_with_ovnswap(arguments, FILES)] * 2


def test_reader_matches_helm_4_for_json_object(directory: Path) -> None:
    arguments = ["--set-json", '{"m": {"b": 1}}', "-f", "one.yaml"]
    assert read_with_helm(directory, arguments, FILES) == [to_json(None), read_with_ovnswap(arguments, FILES)]


TEXT = "# Members\nMASTER_NODES: '10.0.0.1,10.0.0.2'  # Two.\nm:\n  b: 1\n"
SAVED_FILES = {
    "plain": TEXT.encode(),
    "BOM": TEXT.encode("utf-8-sig"),
    "CRLF": TEXT.replace("\n", "\r\n").encode(),
    "BOM and CRLF": TEXT.replace("\n", "\r\n").encode("utf-8-sig"),
    "CR": TEXT.replace("\n", "\r").encode(),
    "no final newline": TEXT.rstrip().encode(),
    "document markers": f"---\n{TEXT}...\n".encode(),
    "empty second document": f"{TEXT}---\n# End\n".encode(),
    "empty": b"",
    "only comments": b"# MASTER_NODES: 10.0.0.1\n",
    "helm get values": f"USER-SUPPLIED VALUES:\n{TEXT}".encode(),
    "indented": b"  a: 1\n  b: 2\n",
    "JSON": b'{\n\t"masterNodes": ["10.0.0.1"]\n}\n',
    "tab after colon": b"a:\t1\t\n",
    "tab as indent": b"m:\n\tb: 1\n",
    "no space after colon": b"MASTER_NODES:10.0.0.1\n",
    "no-break space": "a: 1\nb:\u00a02\n".encode(),
    "curly quotes": "a: \u201c10.0.0.1\u201d\n".encode(),
    "Chinese comment": "a: 1  # 节点\n".encode(),
    "duplicate key": b"m: {b: 1}\nm: {c: 2}\n",
    "folded": b"a: >-\n  10.0.0.1,\n  10.0.0.2\nb: |\n  1\n",
    "anchors": b"a: &a {x: 1, y: 1}\nb: {x: 2, <<: *a, y: 2}\nc: {<<: [{x: 3}, *a]}\n",
    "unknown anchor": b"a: *b\n",
    "scalars": b"a: [y, Off, 010, 08, 0o7, 1e3, 1_0, .5, 1.10, 2001-01-01, !!str 1]\nb: 1:0:0:0:0:0:0:1\non: 1\n2: x\n",
    "list": b"- a\n",
    "template": b"a: {{ members }}\n",
}


@pytest.mark.parametrize("name", SAVED_FILES)
def test_reader_matches_helm_for_saved_file(directory: Path, name: str) -> None:
    arguments, files = ["-f", "saved.yaml"], {"saved.yaml": SAVED_FILES[name]}
    assert read_with_helm(directory, arguments, files) == [read_with_ovnswap(arguments, files)] * 2


@pytest.mark.parametrize(
    "content",
    [TEXT.encode("utf-16"), TEXT.encode("utf-16-le"), "# caf\xe9\na: 1\n".encode("latin-1"), b"a: 1\n---\na: 2\n"],
    ids=["UTF-16", "UTF-16 without BOM", "Latin-1", "two documents"],
)
def test_reader_refuses_file_that_helm_rejects_or_reads_in_two_ways(directory: Path, content: bytes) -> None:
    arguments, files = ["-f", "saved.yaml"], {"saved.yaml": content}
    helm_3, helm_4 = read_with_helm(directory, arguments, files)
    assert helm_3 != helm_4 or helm_4 == to_json(None)
    with pytest.raises(UnsupportedHelmInput):
        helm.read(arguments, files)


@seed(129)
@settings(max_examples=max(100, settings().max_examples), deadline=None)
@given(arguments=helm.ARGUMENTS, files=helm.FILES)
def test_reader_matches_helm_for_random_options(directory: Path, arguments: list[str], files: dict[str, bytes]) -> None:
    try:
        expected = read_with_ovnswap(arguments, files)
    except UnsupportedHelmInput:
        reject()
    event("rejected" if expected == to_json(None) else "accepted")
    assert read_with_helm(directory, arguments, files) == [expected] * 2


@pytest.mark.parametrize("client", helm.REAL_HELM)
def test_reader_reuses_stored_values_like_helm(tmp_path: Path, client: str) -> None:
    helm.write_chart(tmp_path, {})
    upgrades = [
        "--set MASTER_NODES=10.0.0.1",
        "",
        "--reuse-values --set a=1",
        "--reset-then-reuse-values --set a=2",
        "--set a=3",
        "--reuse-values --set MASTER_NODES=10.0.0.2",
        "--reuse-values --set MASTER_NODES=",
        "--set MASTER_NODES=10.0.0.3",
        "--reuse-values --reset-values",
        "--set MASTER_NODES=10.0.0.4",
        "--reset-then-reuse-values --set MASTER_NODES=null",
        "--set MASTER_NODES=10.0.0.5",
        "--reuse-values --set MASTER_NODES=null",
    ]
    previous, real, expected = None, [], []
    with start_lab(tmp_path) as lab:
        for options in upgrades:
            command = f"HOME={tmp_path} {helm.REAL_HELM[client]} upgrade -i release {tmp_path}/chart {options} -o json"
            manifest = json.loads(lab.type(command).stdout)["manifest"]
            real.append(json.loads(base64.b64decode(manifest.split()[-1])).get("MASTER_NODES") or "")
            previous = helm.read(options.split()).after(previous)
            expected.append(",".join(previous.addresses))
    assert real == expected
