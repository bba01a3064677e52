"""Helpers that compare the built-in shell with real bash."""
