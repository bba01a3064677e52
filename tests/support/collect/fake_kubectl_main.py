"""The ``get`` command of the fake kubectl. It writes its output to a file, which the caller caches."""

import json
import sys
from pathlib import Path
from typing import Any

from tests.support.collect.go_template import render

KINDS = {"deployment": "Deployment", "daemonset": "DaemonSet", "statefulset": "StatefulSet"}
KINDS |= {"node": "Node", "pod": "Pod"}


def main() -> None:
    """Render the matching objects. The arguments are the objects file, the output file and kubectl's arguments."""
    objects, output_file, *arguments = sys.argv[1:]
    options: dict[str, str] = {}
    kinds: list[str] = []
    rest = iter(arguments[arguments.index("get") + 1 :])
    for argument in rest:
        if argument in ("-n", "-o", "-l", "--field-selector"):
            options[argument] = next(rest)
        elif argument != "-A":
            kinds = [KINDS[kind] for kind in argument.split(",")]
    matching = [item for item in json.loads(Path(objects).read_text()) if _matches(item, kinds, options)]
    text = render(options["-o"].removeprefix("go-template="), {"kind": "List", "items": matching})
    Path(output_file).write_text(text)


def _matches(item: dict[str, Any], kinds: list[str], options: dict[str, str]) -> bool:
    meta = item["metadata"]
    name = options.get("--field-selector", "").removeprefix("metadata.name=")
    apps = options.get("-l", "").removeprefix("app in ").strip("()").split(",")
    return (
        item["kind"] in kinds
        and meta.get("namespace") in (None, options.get("-n", meta.get("namespace")))
        and name in ("", meta["name"])
        and (apps == [""] or meta["labels"].get("app") in apps)
    )


if __name__ == "__main__":
    main()
