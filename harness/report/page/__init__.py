"""Rendering of a report as one self-contained HTML file, which needs neither a network nor JavaScript.

Start with ``document.py``, which defines the content and fills in the template. ``charts.py`` draws the SVG charts.
"""

from harness.report.page.document import STOPPED_ON_REQUEST, DisplayedRecording, Page, ReportRun, Table, render

__all__ = ["STOPPED_ON_REQUEST", "DisplayedRecording", "Page", "ReportRun", "Table", "render"]
