"""The planning code that procedures share: ordering steps, validating plans and matching saved plans to a cluster.

Start with ``order_search.py``, which searches the model in ``_order`` for the safest order of commands.
``order_steps.py`` converts that order to steps, and ``validation.py`` adds the preflight checks to a plan.
"""
