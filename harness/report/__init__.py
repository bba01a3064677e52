"""Formatting of cluster status, plans, runs and rehearsals as text, JSON, Markdown, shell scripts and HTML.

Most module names give the subject and then the format, as in ``plan_markdown.py``. Start with ``text.py`` and
``plan_text.py``. ``plan_functions/`` implements the steps for exported scripts, and ``page`` renders the HTML
reports. The main tests are in ``tests/unit/report/test_report.py``.
"""
