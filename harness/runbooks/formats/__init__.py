"""Extraction of commands from Markdown, wiki pages, Ansible playbooks, CI workflows and exported plans.

Start with ``source_file.py``, which defines the parts of a file, then read ``markdown.py``. ``exported_plans.py`` reads
the runbooks and scripts that ``ovnswap plan`` writes.
"""
