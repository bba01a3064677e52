"""The checks and records of backups and restores on a real cluster."""
