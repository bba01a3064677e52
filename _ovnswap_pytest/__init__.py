"""The implementation of ``harness.pytest_plugin``. Start with ``plugin.py``.

pytest loads this package in every project that has ovnswap installed. Such a project may have its own module named
``harness``, so this package imports ``harness`` only when a test or an option needs it.
"""
