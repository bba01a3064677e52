"""Formatting of cluster status, plans, runs and rehearsals as text, JSON and HTML.

Start with ``text.py`` and ``plan_text.py``. ``page`` renders the HTML reports. The files that an operator runs, such as
``plan.sh``, are in :mod:`harness.export`.
"""
