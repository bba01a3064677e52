"""Tagged messages behave like plain strings, and keep their tags on the way from a check to a verdict."""

from __future__ import annotations

import copy
import json
import pickle

from harness.util.tagged_text import find_tag, has_tag, tag

MESSAGE = tag("any wording", 1)


def test_tagged_message_has_same_output_as_plain_text() -> None:
    plain = "any wording"
    assert (MESSAGE, hash(MESSAGE), repr(MESSAGE)) == (plain, hash(plain), repr(plain))
    assert json.dumps(MESSAGE) == json.dumps(plain)


def test_tags_survive_pickling_and_copying() -> None:
    for other in (pickle.loads(pickle.dumps(MESSAGE)), copy.deepcopy(MESSAGE)):
        assert find_tag(other, int) == 1


def test_has_tag_compares_fields_and_ignores_wording() -> None:
    assert has_tag(MESSAGE, "NO_QUORUM", 1)
    assert not has_tag(MESSAGE, 2)
    assert not has_tag("any wording", 1)


def test_tag_leaves_original_message_unchanged() -> None:
    assert has_tag(tag(MESSAGE, "NO_QUORUM"), 1)
    assert not has_tag(MESSAGE, "NO_QUORUM")
