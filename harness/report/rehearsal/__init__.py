"""The reports of a rehearsal, as text, JSON and HTML.

Start with ``decision.py``, whose result ``decision_text.py`` formats for a terminal and ``page.py`` as HTML.
``text.py`` formats the evidence, and ``progress.py`` reports on a running rehearsal. The other modules format one
subject each, and the gate's reports use several of them too.
"""
