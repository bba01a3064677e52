"""Selection of the cases that a rehearsal runs, and shrinking of the cases that fail.

Start with ``single_faults.py``, which lists each fault at each injection point. ``fault_plans.py`` combines faults into
pairs, and ``shrink.py`` reduces a failure to a small reproducing case.
"""
