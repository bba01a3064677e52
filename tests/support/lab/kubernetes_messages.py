"""Regenerate ``harness/emulator/server/messages.txt`` from the protobuf tags of Kubernetes' Go types.

This requires ``go``, and uses the Kubernetes version recorded in ``harness/emulator/kube/schemas.json``.
"""

import json
import re
import subprocess
from collections import Counter
from pathlib import Path

from harness.emulator.kube.schemas import load_schemas
from tests.support.paths import ROOT

SCALAR_TYPES = {"string": "string", "bool": "bool", "int32": "int", "int64": "int", "[]byte": "bytes", "UID": "string"}
SCALAR_TYPES |= {"Time": "time", "MicroTime": "micro", "Quantity": "quantity", "IntOrString": "either"}
SCALAR_TYPES |= {"RawExtension": "raw", "FieldsV1": "raw"}
FIELD = re.compile(r'^\t(?:\w+ +)?(\S+) +`.*?json:"([^"]*)".*?protobuf:"\w+,(\d+)', re.MULTILINE)
EXTRA_KINDS = ("autoscaling/v1/Scale", "policy/v1/Eviction", "authentication/v1/TokenRequest")
RELEASE = str(load_schemas()["release"]).replace("v1.", "v0.")


def download_module(name: str) -> Path:
    command = ["go", "mod", "download", "-json", f"k8s.io/{name}@{RELEASE}"]
    return Path(json.loads(subprocess.run(command, capture_output=True, check=True).stdout)["Dir"])


def main() -> None:
    kinds = [["core", *entry.split("/")][-3:] for entry in (*load_schemas()["resources"], *EXTRA_KINDS)]
    api, sources = (
        download_module("api"),
        {"meta": (download_module("apimachinery") / "pkg/apis/meta/v1/types.go").read_text()},
    )
    for group, version in sorted({(group.partition(".")[0], version) for group, version, _ in kinds}):
        source = "".join(entry.read_text() for entry in (api / group / version).glob("types*.go"))
        sources[group] = source + sources.get(group, "")  # Searches find the newer version first.
    messages: dict[tuple[str, str], list[str]] = {}

    def resolve_type(group: str, go_type: str) -> str:
        if go_type in SCALAR_TYPES:
            return SCALAR_TYPES[go_type]
        if outer := re.match(r"\*|\[\]|map\[[\w.]+\]", go_type):
            return {"*": "", "[]": "[]"}.get(outer[0], "{}") + resolve_type(group, go_type[outer.end() :])
        if "." in go_type:
            package, name = go_type.split(".")
            return resolve_type("meta" if package == "metav1" else "core", name)
        declaration = re.search(
            rf"^type {go_type} (?:struct \{{(\}}|.*?^\}})|(?:= )?(\S+))", sources[group], re.M | re.S
        )
        assert declaration is not None, (group, go_type)
        if declaration[2]:
            return resolve_type(group, declaration[2])
        if (group, go_type) not in messages:
            messages[group, go_type] = []
            for kind, tag, number in FIELD.findall(declaration[1]):
                optional = "?" * ("omitempty" in tag and not kind.startswith("*"))
                messages[group, go_type].append(
                    f"{number} {tag.partition(',')[0] or '-'} {resolve_type(group, kind)}{optional}"
                )
        return f"{group}.{go_type}"

    for group, _, kind in (*kinds, ("meta", "v1", "DeleteOptions")):
        if sources[group.partition(".")[0]]:
            resolve_type(group.partition(".")[0], kind)
    name_counts = Counter(name for _, name in messages)
    text = "".join(f"{group}.{name}: {', '.join(fields)}\n" for (group, name), fields in sorted(messages.items()))
    text = re.sub(r"\w+\.(\w+)", lambda entry: entry[0] if name_counts[entry[1]] > 1 else entry[1], text)
    path = ROOT / "harness" / "emulator" / "server" / "messages.txt"
    head = "".join(line for line in path.read_text().splitlines(keepends=True) if line.startswith("#"))
    path.write_text(re.sub(r"v0\.[\d.]*\d", RELEASE, head) + text)


if __name__ == "__main__":
    main()
