"""Find the calls of stubs that a script has dropped.

The lab cannot tell whether a stub takes a backup or only logs, so every dropped call needs an approval. The order and
the arguments of the calls do not count, because they change with every reworded message.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator

from harness.gate.bash_comparison import GENERATED_POD_NAME, TIME_DEPENDENT_TEXT
from harness.runbooks.execution.observed_changes import ExecutedCommand
from harness.runbooks.execution.result import ScriptRun

_COUNTER = re.compile(r"(?<![\w.-])\d+[smh]?(?![\w-]|\.\d)")
"""A number that is not part of a name or address, such as an attempt or an elapsed time."""


def find_dropped_stub_calls(old_run: ScriptRun, new_run: ScriptRun) -> Iterator[ExecutedCommand]:
    """Yield the calls in ``old_run`` that ``new_run`` lacks, for each stub that ``new_run`` calls less often."""
    old_calls = old_run.stub_calls
    if old_run.code != 0:  # The later calls may belong to an error handler, which a fixed script does not reach.
        last_change = max((change.at for change in old_run.changes), default=0.0)
        old_calls = tuple(call for call in old_calls if call.source.at < last_change)
    old, new = _merge_repetitions(old_calls), _merge_repetitions(new_run.stub_calls)
    fewer = Counter(call.source.what for call in old) - Counter(call.source.what for call in new)
    unmatched = Counter(map(_normalize, new))
    for call in old:
        if unmatched[_normalize(call)]:
            unmatched[_normalize(call)] -= 1
        elif call.source.what in fewer:
            yield call


def _merge_repetitions(calls: Iterable[ExecutedCommand]) -> list[ExecutedCommand]:
    """Keep the first of the equal calls from each position in the script. The number of polls depends on timing."""
    merged: dict[object, ExecutedCommand] = {}
    for call in calls:
        _, lines, files = call.site
        merged.setdefault((call.source.what, _normalize(call), lines, files), call)
    return list(merged.values())


def _normalize(call: ExecutedCommand) -> str:
    text = GENERATED_POD_NAME.sub(r"\1-*", call.source.typed)
    return _COUNTER.sub("*", TIME_DEPENDENT_TEXT.sub("*", text))
