"""Vary the random clusters of a test with ``--ovn-seed``, which ``make nightly`` sets to ``SEED``."""

from __future__ import annotations

import pytest

CLUSTERS_PER_SEED = 100_000
"""The distance between the numbers of two seeds. It exceeds every sample, so two seeds share no cluster."""


def shift_by_seed(numbers: range, config: pytest.Config) -> range:
    """Return the cluster numbers to test instead of ``numbers``. They are unchanged if no seed is set."""
    return range(shift_number(numbers.start, config), shift_number(numbers.stop, config))


def shift_number(number: int, config: pytest.Config) -> int:
    """Return the cluster number to test instead of ``number``. It is unchanged if no seed is set."""
    return number + (config.getoption("ovn_seed") or 0) * CLUSTERS_PER_SEED
