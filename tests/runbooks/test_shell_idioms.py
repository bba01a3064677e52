"""Tests that common shell idioms neither exhaust the tracer nor force the sandbox."""

from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.runbooks.execution.result import INTERPRETED
from harness.runbooks.execution.script_run import run_script
from harness.runbooks.formats.source_file import SourceCommand
from tests.support.runbook_samples import trace_parts


@pytest.mark.parametrize(
    "loop",
    [
        "while getopts n: flag; do case $flag in n) node=$OPTARG ;; *) usage ;; esac; done",
        "set -- x; while [ $# -gt 0 ]; do case $1 in --yes) shift ;; *) exit 2 ;; esac; done",
        "until echo 1 | jq -e 'range(3)'; do :; done",
    ],
    ids=["getopts", "ignored-exit", "unsupported-condition"],
)
def test_tracer_continues_after_loop_that_it_cannot_evaluate(loop: str) -> None:
    parsed = trace_parts([SourceCommand(1, f"{loop}\nkubectl ko nb backup\n")], shell=True)
    assert parsed[-1].line == 2
    assert len(parsed) <= 2


def test_jq_reads_field_named_env(tmp_path: Path) -> None:
    query = '.spec.template.spec.containers[0].env[] | select(.name == "NODE_IPS") | .value'
    (path := tmp_path / "a.sh").write_text(f"kubectl -n kube-system get deploy ovn-central -o json | jq -r '{query}'\n")
    spec = ClusterSpec(versions=V1_17_6)
    assert run_script(path, spec, execution_method=INTERPRETED).output.strip() == ",".join(
        spec.addresses()[: spec.members]
    )


@pytest.mark.parametrize("query", ["env.HOME", ".a|env", ".[env:]", "$ENV.HOME"])
def test_jq_rejects_access_to_environment(tmp_path: Path, query: str) -> None:
    (path := tmp_path / "a.sh").write_text(f"echo '{{}}' | jq '{query}'\n")
    with pytest.raises(BadInput):
        run_script(path, ClusterSpec(versions=V1_17_6), execution_method=INTERPRETED)
