"""Oversized YAML is refused before the input is split into commands, which takes most of the parsing time."""

import json

import pytest

from harness.errors import BadInput
from harness.pasted import facts, kube_objects, reader, transcript
from harness.pasted.transcript import Text
from tests.support.cli import PAGE, ovnswap

LIMIT = 2000


@pytest.fixture(autouse=True)
def small_limit(monkeypatch):
    monkeypatch.setattr(kube_objects, "MAX_YAML_SIZE", LIMIT)


def list_pods(count):
    return "$ kubectl get pods -o yaml\napiVersion: v1\nitems:\n" + "- apiVersion: v1\n  kind: Pod\n" * count


@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
def test_oversized_yaml_is_refused_before_parsing(monkeypatch, line_end):
    monkeypatch.delattr(facts, "split_sections")
    content = (list_pods(1) + list_pods(100) + "$ date\n").replace("\n", line_end)
    with pytest.raises(BadInput, match=r"pods\.txt\D+7\b.*-o json"):
        reader.read_cluster([Text("pods.txt", content)])


@pytest.mark.parametrize("content", [list_pods(50) * 3, json.dumps({"items": [list_pods(100)]})], ids=["yaml", "json"])
def test_limit_ignores_json_and_applies_to_each_command(content):
    assert len(content) > LIMIT
    assert kube_objects.check_yaml_size("pods.txt", content) is None


@pytest.mark.parametrize(("other_files", "exit_code"), [((), 2), (("pods.txt", "nb.txt", "sb.txt"), 0)])
def test_status_never_parses_oversized_yaml(monkeypatch, tmp_path, other_files, exit_code):
    parsed, split_sections = [], transcript.split_sections
    monkeypatch.setattr(facts, "split_sections", lambda text: parsed.append(text.name) or split_sections(text))
    (tmp_path / "large.yaml").write_text(list_pods(100))
    result = ovnswap("status", str(tmp_path / "large.yaml"), *(str(PAGE / name) for name in other_files))
    assert result.exit_code == exit_code
    assert "exceeds the limit" in result.stderr
    assert not any(name.endswith("large.yaml") for name in parsed)
