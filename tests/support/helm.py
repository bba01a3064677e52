"""Read Helm commands in tests, with ovnswap's reader and with real Helm."""

import base64
import json
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from hypothesis import strategies as st

from harness.emulator.helm.command import parse_helm_command
from harness.emulator.helm.options import SET_OPTIONS
from harness.emulator.helm.upgrade import ChartUpgrade, read_upgrade
from tests.support.lab.real_kubernetes import INSTALL_DIR

REAL_HELM = {"Helm 3": INSTALL_DIR / "clients/oldest/bin/helm", "Helm 4": INSTALL_DIR / "clients/newest/bin/helm"}
_TEMPLATE = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: values}\ndata:\n  json: {{ toJson .Values | b64enc }}\n"


def read(
    arguments: Sequence[str], files: Mapping[str, bytes] | None = None, chart: str = "kubeovn/kube-ovn"
) -> ChartUpgrade:
    """Read an upgrade of ``chart`` with the further ``arguments``."""
    return read_upgrade(parse_helm_command(["upgrade", "kube-ovn", chart, *arguments]), (files or {}).get)


def write_chart(directory: Path, defaults: Mapping[str, Any]) -> None:
    """Create the chart ``directory/chart``, whose only object holds its values."""
    (directory / "chart/templates").mkdir(parents=True)
    (directory / "chart/Chart.yaml").write_text("apiVersion: v2\nname: chart\nversion: 1.0.0\n")
    (directory / "chart/values.yaml").write_text(json.dumps(defaults))
    (directory / "chart/templates/values.yaml").write_text(_TEMPLATE)


def render_values(helm: Path, directory: Path, arguments: Sequence[str], files: Mapping[str, bytes]) -> Any:
    """Return the values that ``helm template`` passes to the chart, or None if it fails. The file ``-`` is stdin."""
    for name, content in files.items():
        (directory / name).write_bytes(content)
    result = subprocess.run(
        [helm, "template", "release", "./chart", *arguments],
        cwd=directory,
        env={"HOME": str(directory)},
        input=files.get("-", b""),
        capture_output=True,
        check=False,
        timeout=120,
    )
    return None if result.returncode else json.loads(base64.b64decode(result.stdout.split()[-1]))


_KEYS = st.sampled_from(["a", "b", "m"])
_SCALARS = ["1", "0", "007", "-3", "x", "true", "False", "null", "", "1.5", "10.0.0.1", "y", "1e3", "0x1f", "fd00::1"]
_PATHS = st.builds(
    lambda first, rest: first + "".join(rest),
    _KEYS,
    st.lists(st.sampled_from([".a", ".b", ".a", "[0]", "[1]", "\\.a"]), max_size=2),
)
_SET_VALUES = st.sampled_from([*_SCALARS, "x\\,y", "{x,1}", "{}", "a=b", " x", "one.yaml"])
_JSON_VALUES = st.sampled_from(["1", '"x,y"', "null", "", "[1, {}]", '{"a": {"b": null}}', " true ", "{}"])
_YAML_VALUES = st.recursive(
    st.sampled_from([*_SCALARS, "'1'", "~", "[x, 2]", "[]", "1:2:3", "2001-01-01"]),
    lambda values: st.dictionaries(_KEYS, values, max_size=2),
    max_leaves=4,
)


def _format_yaml(values: Mapping[str, Any], indent: str = "") -> str:
    lines = []
    for key, value in values.items():
        is_section = isinstance(value, dict) and value
        text = "\n" + _format_yaml(value, indent + "  ") if is_section else f" {value}\n"
        lines.append(f"{indent}{key}:{text}")
    return "".join(lines)


@st.composite
def _draw_option(draw: st.DrawFn) -> list[str]:
    option = draw(st.sampled_from([*SET_OPTIONS, "set", "set", "values", "values", "values"]))
    if option == "values":
        text = draw(st.sampled_from(["one.yaml", "two.yaml", "two.yaml,one.yaml"]))
        return draw(st.sampled_from([["-f", text], ["--values", text], [f"--values={text}"], [f"-f{text}"]]))
    values = {"set-json": _JSON_VALUES, "set-file": st.just("one.yaml")}.get(option, _SET_VALUES)
    text = ",".join(draw(st.lists(st.builds("{}={}".format, _PATHS, values), min_size=1, max_size=2)))
    if draw(st.integers(0, 4)) == 4:  # Add a typo.
        at = draw(st.integers(0, len(text)))
        text = text[:at] + draw(st.sampled_from([*",.=[]{}\\ "])) + text[at:]
    return draw(st.sampled_from([[f"--{option}", text], [f"--{option}={text}"]]))


ARGUMENTS = st.lists(_draw_option(), min_size=1, max_size=4).map(
    lambda options: [word for words in options for word in words]
)
"""Options that set overlapping values, and that may use the files in :data:`FILES`."""
_FILE = st.dictionaries(_KEYS, _YAML_VALUES, max_size=3).map(lambda values: _format_yaml(values).encode())
FILES = st.fixed_dictionaries({"one.yaml": _FILE, "two.yaml": _FILE})
