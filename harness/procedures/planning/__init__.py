"""The planning code that procedures share: ordering steps, validating plans and matching saved plans to a cluster.

Start with the package ``order``, which searches a model for the safest order of commands and converts that order to
steps. ``validation.py`` adds the preflight checks to a plan.
"""
