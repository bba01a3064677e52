"""Execute the text of an exported script or runbook in a rehearsal, so that only its own checks count.

Start with ``text.py``. ``operators.py`` follows the text step by step in the shell of ``shell.py``.
"""
