"""The reports of a rehearsal, as text, JSON and HTML.

Start with ``text.py``. ``page.py`` builds the HTML report, and ``progress.py`` reports on a running rehearsal. The
other modules format one subject each, and the gate's reports use several of them too.
"""
