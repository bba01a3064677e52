"""Tagged messages behave like plain strings, and keep their tags on the way from a check to a verdict."""

from __future__ import annotations

import copy
import json
import pickle

from harness.cluster.event_tags import Outage, StepEvent, is_step_start
from harness.util.tagged_text import find_tag, has_tag, tag

MESSAGE = tag("any wording", StepEvent(1))


def test_tagged_message_has_same_output_as_plain_text() -> None:
    plain = "any wording"
    assert (MESSAGE, hash(MESSAGE), repr(MESSAGE)) == (plain, hash(plain), repr(plain))
    assert json.dumps(MESSAGE) == json.dumps(plain)


def test_tags_survive_pickling_and_copying() -> None:
    for other in (pickle.loads(pickle.dumps(MESSAGE)), copy.deepcopy(MESSAGE)):
        assert find_tag(other, StepEvent) == StepEvent(1)


def test_has_tag_compares_fields_and_ignores_wording() -> None:
    assert has_tag(MESSAGE, Outage.NO_QUORUM, StepEvent(1))
    assert not has_tag(MESSAGE, StepEvent(2))
    assert not has_tag("any wording", StepEvent(1))


def test_tag_leaves_original_message_unchanged() -> None:
    assert has_tag(tag(MESSAGE, Outage.NO_QUORUM), StepEvent(1))
    assert not has_tag(MESSAGE, Outage.NO_QUORUM)


def test_step_start_is_recognized_regardless_of_title() -> None:
    assert is_step_start(tag("step 1: report what failed: nothing", StepEvent(1)))
    assert not is_step_start(tag("step 1: error", StepEvent(1, failed=True)))
