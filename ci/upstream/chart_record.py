"""Read and write the record of the rendered charts, with which the tests compare the lab without a checkout.

Most versions of a chart render the same workloads, so the record stores each distinct set of facts once.
"""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path

from ci.upstream.chart_facts import Facts
from ci.upstream.chart_rendering import Rendering

RECORD_PATH = Path(__file__).with_name("chart_record.json")


@dataclass(frozen=True, slots=True)
class ChartVersion:
    """One version of a chart's files, the revisions that have it, and the workloads that it renders."""

    chart: str
    checksum: str
    revisions: tuple[str, ...]
    rendering: Rendering


def read_record(path: Path = RECORD_PATH) -> list[ChartVersion]:
    record = json.loads(path.read_text(encoding="utf-8"))
    renderings = {
        key: {
            variant: {name: record["facts"][facts_key] for name, facts_key in workloads.items()}
            for variant, workloads in rendering.items()
        }
        for key, rendering in record["renderings"].items()
    }
    return [
        ChartVersion(row["chart"], checksum, tuple(row["releases"].split()), renderings[row["rendering"]])
        for checksum, row in record["versions"].items()
    ]


def write_record(versions: Sequence[ChartVersion], path: Path = RECORD_PATH) -> None:
    all_facts: dict[str, Facts] = {}
    renderings: dict[str, Facts] = {}
    rows = {}
    for version in versions:
        keys = {
            variant: {name: _store(all_facts, facts) for name, facts in sorted(workloads.items())}
            for variant, workloads in version.rendering.items()
        }
        releases = " ".join(version.revisions)
        rows[version.checksum] = {"chart": version.chart, "releases": releases, "rendering": _store(renderings, keys)}
    sections = {"versions": rows, "renderings": renderings, "facts": all_facts}
    # One line for each entry keeps the diff of a new release short.
    texts = (
        f'"{name}": {{\n' + ",\n".join(f' "{key}": {json.dumps(entry)}' for key, entry in entries.items()) + "\n}"
        for name, entries in sections.items()
    )
    path.write_text("{\n" + ",\n".join(texts) + "\n}\n", encoding="utf-8")


def _store(table: dict[str, Facts], entry: Facts) -> str:
    """Add ``entry`` to ``table`` under a key that is derived from its content, and return that key."""
    key = sha256(json.dumps(entry, sort_keys=True).encode()).hexdigest()[:10]
    table[key] = entry
    return key
