"""Run a few cases on a slow, real lab, and compare each outcome with the simulator's prediction.

Start with ``runs.py``. ``selection.py`` chooses the riskiest cases, ``binding.py`` translates a case to the real lab's
nodes, and ``agreement.py`` decides whether two outcomes agree. None of them depends on a particular backend.
"""
