"""Formatting of cluster status, plans, runs and rehearsals as text, JSON and HTML.

Most module names give the subject and then the format, as in ``plan_text.py``. Start with that module and
``status_text.py``. ``rehearsal`` holds the reports of a rehearsal, and ``page`` renders the HTML reports. The main
tests are in ``tests/report/test_report.py``.
"""
