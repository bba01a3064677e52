"""Helpers for the tests of ``ovnswap check stop`` and ``ovnswap apply stop``."""
