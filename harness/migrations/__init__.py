"""Migrations, which convert the data that earlier releases stored to the current format.

Each module handles one kind of stored data, and the code that loads that data calls it once. A migration takes and
returns plain data, and imports nothing from the rest of ``harness``. No other package knows about earlier releases.
"""
