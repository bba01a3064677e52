"""The object handling of the lab's API server: reads, writes, watches, defaults, validation and table output.

Both the network server and the in-process kubectl use this package. Start with ``requests.py``. ``schemas.py``,
``rules.toml`` and ``validation.py`` define which objects are accepted.
"""
