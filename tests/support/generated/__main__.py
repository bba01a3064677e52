"""Check the verdicts on many generated procedures, and count the outcomes. Exit with code 1 if a check fails."""

import argparse
import sys
from collections import Counter

from ci.searches.state import SearchCase
from tests.support.generated.checks import CHECKS

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--first", type=int, default=0, help="the first seed")
parser.add_argument("--count", type=int, default=100, help="the number of procedures")
parser.add_argument("--check", default="", help="run only the checks whose name contains this text")
options = parser.parse_args()

has_failed = False
for check in (check for check in CHECKS if options.check in check.__name__):
    outcomes = Counter[str]()
    for seed in range(options.first, options.first + options.count):
        try:
            search = SearchCase(seed)
            outcome = check(search)
            assert not search.other_failures, search.other_failures
            outcomes[outcome] += 1
        except Exception as error:
            has_failed = True
            outcomes["FAILED"] += 1
            print(f"{check.__name__}({seed}): {type(error).__name__}: {error}", flush=True)
    print(f"{check.__name__}: {dict(outcomes)}", flush=True)
sys.exit(has_failed)
