"""Constants that ovnswap no longer uses, kept so that code written for earlier releases can still import them.

``released_names.txt`` redirects their old locations to this module.
"""

from __future__ import annotations

import re

from harness.util.shipped import shipped_path

BAD_SIGN = re.compile(r": (?:no(?:body leads| majority)$|writes stop)")
BESIDE = ": automation kicks "
NOT_DONE = "L2: neither done nor refused"
SCENARIO = shipped_path("examples/scenarios/test_replace.py").read_text(encoding="utf-8")
