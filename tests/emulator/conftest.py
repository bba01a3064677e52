"""Fixtures for tests that need a running lab."""

from tests.support.lab.fixtures import lab

__all__ = ["lab"]
