"""The settings of a user's project in ``ovnswap.toml``, which every command and the pytest plugin apply.

``find.py`` locates the file and ``config.py`` parses it. This package imports nothing by itself, because most
commands only check whether the file exists.
"""
