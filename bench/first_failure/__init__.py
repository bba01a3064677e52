"""Measure the CPU time that the gate needs to find a bug that only a fault exposes. Start with ``__main__.py``."""
