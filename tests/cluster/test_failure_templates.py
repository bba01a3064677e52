"""Tests that each failure template recognizes the messages that it formats."""

import pytest

from harness.cluster import problems
from harness.cluster.problems import TEMPLATES, FailureTemplate


@pytest.mark.parametrize("template", TEMPLATES, ids=lambda template: template.summary)
@pytest.mark.parametrize(("count", "seconds"), [(1, 0.4), (1234, 495.6)])
def test_failure_template_summarizes_only_messages_that_it_formatted(
    template: FailureTemplate, count: int, seconds: float
) -> None:
    phrase = template.format(count=count, seconds=seconds, row="m17", details="first m17 (read at 3 s)")
    assert template.summarize(f"S17: nb {phrase}") == f"S17: nb {template.summary}"
    for other in TEMPLATES:
        assert other is template or other.summarize(phrase) == phrase


def test_templates_constant_includes_every_defined_template() -> None:
    assert set(TEMPLATES) == {value for value in vars(problems).values() if isinstance(value, FailureTemplate)}
