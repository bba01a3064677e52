"""Backups and restores: their files, their scripts and the differences between their rows."""
